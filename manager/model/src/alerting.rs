//! What the managers store for alerts.

use crate::Meta;

/// Where the alerts of a cluster go, and which were sent. There is at most one. The leader's
/// `minid` runs `minictl alert check`, which reads and writes it.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Alerting {
    /// The ID of the cluster.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The pause between two checks, in milliseconds; 0 if alerts are off.
    #[prost(uint64, tag = "3")]
    pub interval_ms: u64,
    /// Whether the last request to the webhook or the heartbeat URL has failed.
    #[prost(bool, tag = "4")]
    pub failing: bool,
    /// Settings and state, as JSON that only `minictl` reads. It contains secret URLs.
    #[prost(string, tag = "5")]
    pub document: String,
    /// Why it is `failing`, without the secret parts of URLs.
    #[prost(string, tag = "6")]
    pub error: String,
    /// The acknowledged problems, as JSON that only `minictl` reads. They also count while alerts
    /// are off.
    #[prost(string, tag = "7")]
    pub acknowledged: String,
}
