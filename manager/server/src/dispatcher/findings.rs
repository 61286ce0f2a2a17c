//! Caches the findings from the nodes' history. The leader refreshes them only while they have
//! readers, so an idle cluster transfers no history.

use std::sync::Arc;
use std::time::{Duration, Instant};

use telemetry::findings::Findings;
use tokio::sync::{Notify, watch};

/// A command gets findings of at most this age. Nodes have a new frame every 10 s.
const FRESH: Duration = Duration::from_secs(5);
/// The dashboard and the metrics read all the time, and have them made again only at this age.
const CURRENT: Duration = Duration::from_secs(20);
/// Older findings are not shown. Prometheus must scrape at least this often.
const STALE: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(crate) struct FindingsCache {
    latest: watch::Sender<Option<Latest>>,
    is_wanted: Notify,
}

struct Latest {
    made: Instant,
    findings: Arc<Findings>,
}

impl FindingsCache {
    /// Returns the latest findings at once, and has them made again if they are not current.
    pub(crate) fn latest(&self) -> Arc<Findings> {
        self.younger_than(CURRENT).unwrap_or_else(|| {
            self.is_wanted.notify_one();
            self.younger_than(STALE).unwrap_or_default()
        })
    }

    /// Waits until the findings are fresh, for `max_wait` at most.
    pub(crate) async fn refresh(&self, max_wait: Duration) {
        let mut latest = self.latest.subscribe();
        if self.younger_than(FRESH).is_none() {
            self.is_wanted.notify_one();
            // The other problems must be listed all the same.
            let _ = tokio::time::timeout(max_wait, latest.changed()).await;
        }
    }

    /// Waits until a reader wants new findings.
    pub(crate) async fn wanted(&self) {
        loop {
            self.is_wanted.notified().await;
            if self.younger_than(FRESH).is_none() {
                return;
            }
        }
    }

    pub(crate) fn set(&self, findings: Findings) {
        self.latest.send_replace(Some(Latest {
            made: Instant::now(),
            findings: Arc::new(findings),
        }));
    }

    fn younger_than(&self, age: Duration) -> Option<Arc<Findings>> {
        let latest = self.latest.borrow();
        let latest = latest
            .as_ref()
            .filter(|latest| latest.made.elapsed() < age)?;
        Some(latest.findings.clone())
    }
}
