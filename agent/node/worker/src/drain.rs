//! A draining task keeps its connections until they close or the drain times out.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use crate::event::Event;
use crate::executor::Executor;

/// The minimum interval between connection counts. It grows if counting is slow.
const LOOK: Duration = Duration::from_millis(200);
const PART: u32 = 10;
/// How often the number of connections is reported, at most: the managers keep each report on their
/// disks.
const REPORT: Duration = Duration::from_secs(2);

/// The status message of a draining task with `flows` open connections.
pub(crate) fn message(flows: usize) -> String {
    match flows {
        0 => "shutting down".to_owned(),
        1 => "draining: 1 connection".to_owned(),
        flows => format!("draining: {flows} connections"),
    }
}

/// A wait for connections to be closed.
pub(crate) struct Drain {
    /// The task.
    pub(crate) task: String,
    /// The addresses of the task.
    pub(crate) addresses: Vec<IpAddr>,
    /// The drain timeout.
    pub(crate) patience: Duration,
    /// Set to cancel the wait.
    pub(crate) is_cancelled: Arc<AtomicBool>,
    /// The worker, which reports the number of connections; not kept alive by this.
    pub(crate) events: mpsc::WeakUnboundedSender<Event>,
}

impl Drain {
    /// Waits until no connection is left, or the drain times out or is cancelled.
    pub(crate) async fn wait(&self, executor: &dyn Executor) {
        if self.watch(executor).await {
            self.report(0);
        }
    }

    fn report(&self, flows: usize) {
        if let Some(events) = self.events.upgrade() {
            // The worker may be ending.
            let _ = events.send(Event::Draining(self.task.clone(), flows));
        }
    }

    /// Returns whether connections were reported.
    async fn watch(&self, executor: &dyn Executor) -> bool {
        let end = Instant::now() + self.patience;
        let mut reported: Option<(usize, Instant)> = None;
        while !self.is_cancelled.load(Ordering::Relaxed) {
            let begun = Instant::now();
            let flows = match executor.open_flows(&self.addresses).await {
                Ok(flows) => flows,
                Err(failure) => {
                    let task = &self.task;
                    tracing::warn!(task, %failure, "open connections of a task can't be counted: it ends now");
                    break;
                }
            };
            let now = Instant::now();
            if flows == 0 || now >= end {
                break;
            }
            if reported.is_none_or(|(last, at)| last != flows && now >= at + REPORT) {
                reported = Some((flows, now));
                self.report(flows);
            }
            let pause = LOOK.max((now - begun) * PART);
            sleep(pause.min(end - now)).await;
        }
        reported.is_some()
    }
}
