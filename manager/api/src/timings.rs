//! The timings of Raft as they are sent to a node that becomes a manager.

use model::ClusterSpec;

use crate::v1::RaftTimings;

impl RaftTimings {
    /// Returns the timings that a cluster's settings ask for.
    pub fn of(spec: &ClusterSpec) -> RaftTimings {
        RaftTimings {
            heartbeat_ms: spec.heartbeat_ms,
            election_ms: spec.election_ms,
        }
    }
}
