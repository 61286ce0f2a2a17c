//! How the tasks of a service are replaced.

/// How an update or a rollback is rolled out.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct UpdateConfig {
    /// How many slots are updated at once; 0 for all.
    #[prost(uint64, tag = "1")]
    pub parallelism: u64,
    /// The pause between two batches.
    #[prost(uint64, tag = "2")]
    pub delay_ms: u64,
    /// The action to take when too many tasks fail.
    #[prost(enumeration = "FailureAction", tag = "3")]
    pub failure_action: i32,
    /// How long a new task is monitored for failures; 0 for 5 s.
    #[prost(uint64, tag = "4")]
    pub monitor_ms: u64,
    /// The maximum ratio of failed slots, from 0 to 1.
    #[prost(double, tag = "5")]
    pub max_failure_ratio: f64,
    /// Whether the old task stops first, or the new one starts first.
    #[prost(enumeration = "UpdateOrder", tag = "6")]
    pub order: i32,
    /// Whether `parallelism` was asked for. A release then keeps to it, and has no sides.
    #[prost(bool, tag = "7")]
    pub is_paced: bool,
}

impl UpdateConfig {
    /// The default for updates and rollbacks.
    pub fn one_by_one() -> UpdateConfig {
        UpdateConfig {
            parallelism: 1,
            ..UpdateConfig::default()
        }
    }
}

/// The action to take when too many tasks of an update fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum FailureAction {
    /// The release of a stack is undone. An update of one service waits for a person.
    Auto = 0,
    /// The update continues.
    Continue = 1,
    /// The service returns to what it was before.
    Rollback = 2,
    /// It waits for a person.
    Pause = 3,
}

/// The order in which an update stops the old task and starts the new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum UpdateOrder {
    /// Start-first if the service takes connections, and has no host ports and no writable volumes.
    Auto = 0,
    /// The new task starts and becomes ready before the old one stops.
    StartFirst = 1,
    /// The old task stops before the new one starts.
    StopFirst = 2,
}
