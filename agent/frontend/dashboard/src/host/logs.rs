//! Follows the logs of containers. Each has a thread, because following a log blocks.

use std::io::{self, PipeReader};
use std::os::fd::AsFd;
use std::sync::Arc;

use api::overview::Subject;
use api::v1::{LogLine, LogsReply};
use engine::{Container, LogEntry, LogOptions, LogStream};
use tokio::sync::mpsc;

use super::Host;

/// The maximum number of containers whose logs are merged.
const MAX_CONTAINERS: usize = 50;

impl Host {
    /// Sends the log of each container of a subject. Returns when a container of it has started or
    /// was removed, and the logs should be read again.
    pub(crate) async fn logs(
        &self,
        subject: &Subject,
        options: LogOptions,
        replies: mpsc::Sender<LogsReply>,
    ) -> io::Result<()> {
        let starts = |containers: &[Container]| -> Vec<_> {
            containers
                .iter()
                .map(|container| (container.record.id.clone(), container.state.started_at))
                .collect()
        };
        let mut listed = self.0.containers.subscribe();
        let containers = self.containers_of(subject);
        // The threads stop when this future is dropped, which closes the pipe.
        let (stop, _open) = io::pipe()?;
        let stop = Arc::new(stop);
        for container in containers.iter().take(MAX_CONTAINERS) {
            let container = container.clone();
            let options = options.clone();
            let host = self.clone();
            let stop = Arc::clone(&stop);
            let replies = replies.clone();
            std::thread::Builder::new()
                .spawn(move || host.read_log(&container, &options, &stop, &replies))?;
        }
        if containers.len() > MAX_CONTAINERS {
            let _ = replies
                .send(warning(format!(
                    "only the logs of {MAX_CONTAINERS} containers are shown"
                )))
                .await;
        }
        while listed.changed().await.is_ok()
            && starts(&self.containers_of(subject)) == starts(&containers)
        {}
        Ok(())
    }

    fn read_log(
        &self,
        container: &Container,
        options: &LogOptions,
        stop: &PipeReader,
        replies: &mpsc::Sender<LogsReply>,
    ) {
        let record = &container.record;
        let mut send = |entry: LogEntry<'_>| {
            let line = LogLine {
                task_id: record.id.clone(),
                task_name: record.name.clone(),
                node_name: String::new(),
                at_ns: i64::try_from(entry.time.as_nanosecond()).unwrap_or(i64::MAX),
                stderr: entry.stream == LogStream::Stderr,
                data: entry.bytes.to_vec().into(),
            };
            let reply = LogsReply {
                lines: vec![line],
                ..LogsReply::default()
            };
            replies.blocking_send(reply).is_ok()
        };
        if let Err(error) =
            self.0
                .engine
                .logs()
                .read_until(&record.id, options, stop.as_fd(), &mut send)
        {
            // The viewer may have left.
            let _ = replies.blocking_send(warning(sys::error::chain(&error)));
        }
    }
}

fn warning(warning: String) -> LogsReply {
    LogsReply {
        warning,
        ..LogsReply::default()
    }
}
