//! What an ingress reports about the answers of one task.

use serde::{Deserialize, Serialize};

use super::Page;

/// How a task has answered one ingress. Updates and alerts are decided by these numbers alone.
///
/// A failed request is only in them if it says something about the task, and not only about the
/// visitor who sent it. A *probe* is a request for the front page that the ingress sends itself.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
pub struct ResponseCounts {
    /// The number of requests of visitors.
    #[prost(uint64, tag = "1")]
    pub total: u64,
    /// The number of those that have failed.
    #[prost(uint64, tag = "2")]
    pub failed: u64,
    /// The number of failures among the last [`RECENT`](Self::RECENT) requests.
    #[prost(uint64, tag = "3")]
    pub recently_failed: u64,
    /// The number of probes that got a status below 500.
    #[prost(uint64, tag = "4")]
    pub good_probes: u64,
    /// The number of probes that got an error of the application, such as 500.
    #[prost(uint64, tag = "5")]
    pub failed_probes: u64,
    /// The number of probes that got no answer, or 502, 503 or 504, which say the same.
    #[prost(uint64, tag = "6")]
    pub unanswered_probes: u64,
    /// How long the oldest open request or probe has waited for its answer, in milliseconds. It is
    /// only measured while an update is judged.
    #[prost(uint64, tag = "7")]
    pub longest_wait_ms: u64,
    /// Whether it has a long upload or download now, which will come to an end.
    #[prost(bool, tag = "8")]
    pub has_transfers: bool,
    /// How often the front page has worked again, after it had failed along with other requests.
    #[prost(uint64, tag = "9")]
    #[serde(default)]
    pub recoveries: u64,
    /// The number of probes that got a status below 500, but a page that is worse than the one
    /// that a release has to match. They don't count as good.
    #[prost(uint64, tag = "10")]
    #[serde(default)]
    pub worse_probes: u64,
    /// The page that the last probe got. Of a service with several sites, it is that of the first.
    #[prost(message, optional, tag = "11")]
    #[serde(default)]
    pub page: Option<Page>,
    /// The number of the last requests that have all failed, whatever they have asked for; 0 unless
    /// they are many, and from several visitors. It decides no update.
    #[prost(uint64, tag = "12")]
    #[serde(default)]
    pub failed_in_a_row: u64,
    /// Whether the last probe was worse only because of the site's `probe-path`.
    #[prost(bool, tag = "13")]
    #[serde(default)]
    pub is_probe_path_failing: bool,
}

impl ResponseCounts {
    /// The number of requests that count as recent.
    pub const RECENT: u64 = 32;

    /// Adds the numbers of another port, ingress or task.
    pub fn include(&mut self, other: ResponseCounts) {
        *self = ResponseCounts {
            longest_wait_ms: self.longest_wait_ms.max(other.longest_wait_ms),
            has_transfers: self.has_transfers || other.has_transfers,
            page: self.page.or(other.page),
            failed_in_a_row: self.failed_in_a_row.max(other.failed_in_a_row),
            is_probe_path_failing: self.is_probe_path_failing || other.is_probe_path_failing,
            ..self.combine(other, u64::saturating_add)
        };
    }

    /// Returns what the counters have gained since an `earlier` reading. Counters that have shrunk
    /// are those of an ingress that was restarted, so they count in full.
    #[must_use]
    pub fn since(self, earlier: ResponseCounts) -> ResponseCounts {
        if self.total < earlier.total || self.probes() < earlier.probes() {
            return self;
        }
        self.combine(earlier, u64::saturating_sub)
    }

    /// Returns the number of probes that have ended.
    pub fn probes(self) -> u64 {
        self.good_probes
            .saturating_add(self.failed_probes)
            .saturating_add(self.unanswered_probes)
            .saturating_add(self.worse_probes)
    }

    fn combine(self, other: ResponseCounts, operation: fn(u64, u64) -> u64) -> ResponseCounts {
        ResponseCounts {
            total: operation(self.total, other.total),
            failed: operation(self.failed, other.failed),
            recently_failed: operation(self.recently_failed, other.recently_failed),
            good_probes: operation(self.good_probes, other.good_probes),
            failed_probes: operation(self.failed_probes, other.failed_probes),
            unanswered_probes: operation(self.unanswered_probes, other.unanswered_probes),
            worse_probes: operation(self.worse_probes, other.worse_probes),
            recoveries: operation(self.recoveries, other.recoveries),
            ..self
        }
    }
}
