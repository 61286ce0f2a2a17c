//! The automatic scaling of a service: its settings, and its last decision.

use spec::Timestamp;

/// Limits and targets of automatic scaling. A target of 0 is none.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Autoscale {
    /// The minimum number of replicas.
    #[prost(uint64, tag = "1")]
    pub min: u64,
    /// The maximum number of replicas.
    #[prost(uint64, tag = "2")]
    pub max: u64,
    /// The target CPU usage of a task, as a ratio of its reservation or limit, or of one CPU: 0.6.
    #[prost(double, tag = "3")]
    pub cpu: f64,
    /// The target memory usage, as a ratio of the reservation or limit.
    #[prost(double, tag = "4")]
    pub memory: f64,
    /// The target number of requests per second for each task.
    #[prost(double, tag = "5")]
    pub requests_per_second: f64,
    /// The pause between two changes; 0 for a minute.
    #[prost(uint64, tag = "6")]
    pub cooldown_ms: u64,
}

/// The last change that the autoscaler has made.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Autoscaled {
    /// When the number of replicas was changed.
    #[prost(message, required, tag = "1")]
    pub at: Timestamp,
    /// The number of replicas before the change.
    #[prost(uint64, tag = "2")]
    pub from: u64,
    /// The number of replicas after the change.
    #[prost(uint64, tag = "3")]
    pub to: u64,
    /// The reason for the change, for people.
    #[prost(string, tag = "4")]
    pub reason: String,
}
