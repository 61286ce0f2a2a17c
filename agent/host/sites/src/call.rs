//! A call of the controller by another process: see [`engine::Sites::socket`].

use std::path::{Path, PathBuf};
use std::time::Duration;

use diagnosis::Problem;
use ingress::{Client, Source};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

/// How long a container that is about to stop gets for its requests. After that, it is up to the
/// container to finish them.
const DRAIN: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A process that waits until the ingress is up to date.
pub(crate) struct Call {
    stream: UnixStream,
    /// The ID of the container that the caller is about to stop.
    pub(crate) leaving: Option<String>,
}

impl Call {
    /// Reads the line that a caller sends.
    pub(crate) async fn read(mut stream: UnixStream) -> Call {
        let mut line = String::new();
        // A caller that is gone needs no drain.
        let _ = timeout(DRAIN, BufReader::new(&mut stream).read_line(&mut line)).await;
        let leaving = Some(line.trim().to_owned()).filter(|id| !id.is_empty());
        Call { stream, leaving }
    }

    /// Replies when the leaving container has no more requests from the proxy at `proxy_socket`.
    pub(crate) async fn drain_and_reply(self, proxy_socket: PathBuf, problems: Vec<Problem>) {
        if let Some(id) = &self.leaving {
            // A proxy that doesn't answer has no requests to wait for.
            let _ = timeout(DRAIN, drain(&proxy_socket, id)).await;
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

/// Waits until a container has no requests.
async fn drain(proxy_socket: &Path, id: &str) -> ingress::Result<()> {
    let mut client = Client::connect(proxy_socket, Source::Projects).await?;
    loop {
        let stats = client.stats().await?;
        let mut backends = stats.services.iter().flat_map(|service| &service.backends);
        if !backends.any(|backend| id.starts_with(&backend.id) && backend.in_flight > 0) {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}
