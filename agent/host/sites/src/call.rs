//! A call of the controller by another process: see [`engine::Sites::socket`].

use std::path::{Path, PathBuf};
use std::time::Duration;

use diagnosis::Problem;
use ingress::{Client, Source};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

/// How long a caller may take to send its line.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A process that waits until the ingress is up to date.
pub(crate) struct Call {
    stream: UnixStream,
    /// The ID of the container that the caller is about to stop.
    leaving: Option<String>,
}

impl Call {
    /// Reads the line that a caller sends.
    pub(crate) async fn read(mut stream: UnixStream) -> Call {
        let mut line = String::new();
        // A caller that is gone needs no reply.
        let _ = timeout(
            READ_TIMEOUT,
            BufReader::new(&mut stream).read_line(&mut line),
        )
        .await;
        let leaving = Some(line.trim().to_owned()).filter(|id| !id.is_empty());
        Call { stream, leaving }
    }

    /// Replies when the leaving container has served the files of its last page.
    pub(crate) async fn wait_and_reply(self, proxy_socket: PathBuf, problems: Vec<Problem>) {
        if let Some(id) = &self.leaving {
            // A proxy that doesn't answer has no pages to wait for.
            let _ = timeout(
                safeguards::stop::page_time(true),
                wait_for_pages(&proxy_socket, id),
            )
            .await;
        }
        self.reply(&problems).await;
    }

    /// Sends the problems of the sites, and ends the call.
    pub(crate) async fn reply(mut self, problems: &[Problem]) {
        if let Ok(text) = serde_json::to_vec(problems) {
            // The caller may be gone.
            let _ = self.stream.write_all(&text).await;
        }
    }
}

/// Waits until the proxy no longer asks a withdrawn container for files.
async fn wait_for_pages(proxy_socket: &Path, id: &str) -> ingress::Result<()> {
    let mut client = Client::connect(proxy_socket, Source::Projects).await?;
    loop {
        let stats = client.stats().await?;
        let mut backends = stats.services.iter().flat_map(|service| &service.backends);
        if !backends.any(|backend| id.starts_with(&backend.id) && backend.serves_files) {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}
