//! Watches the cluster for changes, in addition to polling.

use api::v1::watch_event::Object;
use api::v1::{WatchEvent, WatchRequest};
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::Streaming;

use client::Client;

/// A watch that is opened when it is needed first, and again after it broke.
#[derive(Debug, Default)]
pub struct ChangeWatcher {
    stream: Option<Streaming<WatchEvent>>,
}

impl ChangeWatcher {
    /// Ends when it is worth looking again: something has changed, and it is not too early; or it
    /// is late, for time passing is a reason too.
    pub async fn wait_for_change(&mut self, client: &Client, earliest: Instant, latest: Instant) {
        sleep_until(earliest).await;
        let _ = timeout_at(latest, self.next(client)).await;
    }

    /// Waits for the next change. Never returns if the watch fails: then polling must do.
    async fn next(&mut self, client: &Client) {
        if self.stream.is_none() {
            match client
                .connection()
                .watch(WatchRequest { after_version: 0 })
                .await
            {
                // Changes from before the watch are found by checking once more.
                Ok(stream) => {
                    self.stream = Some(stream);
                    return;
                }
                Err(_) => std::future::pending().await,
            }
        }
        loop {
            let Some(stream) = &mut self.stream else {
                return;
            };
            match stream.message().await {
                Ok(Some(event)) if concerns(&event) => return,
                Ok(Some(_)) => {}
                Ok(None) | Err(_) => {
                    self.stream = None;
                    return;
                }
            }
        }
    }
}

fn concerns(event: &WatchEvent) -> bool {
    matches!(
        event.object,
        Some(Object::Task(_) | Object::Service(_) | Object::Stack(_))
    )
}
