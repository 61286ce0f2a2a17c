//! Services that the operator has stopped or paused.

use std::fmt;

use spec::Timestamp;

/// The stored state of a service that doesn't run because the operator has said so.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Suspension {
    /// What becomes of its containers.
    #[prost(enumeration = "SuspensionKind", tag = "1")]
    pub kind: i32,
    /// When it began.
    #[prost(message, required, tag = "2")]
    pub since: Timestamp,
    /// The `--timeout` of the command, in milliseconds; `None` for the service's grace period.
    #[prost(uint64, optional, tag = "3")]
    pub timeout_ms: Option<u64>,
    /// Whether its tasks get SIGKILL at once.
    #[prost(bool, tag = "4")]
    pub kills: bool,
}

/// The state of the containers of a suspended service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum SuspensionKind {
    /// They have exited, and are kept for the next start.
    Stopped = 0,
    /// Their processes are frozen.
    Paused = 1,
    /// They exist, and have never been started.
    Created = 2,
    /// The service is stopped, and has none.
    Removed = 3,
}

/// The container of a stopped task, which the next task of its slot starts again.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct KeptContainer {
    /// The ID of the container.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The node that has it.
    #[prost(string, tag = "2")]
    pub node_id: String,
}

impl Suspension {
    /// Returns a suspension that begins now, with the usual way to stop.
    pub fn new(kind: SuspensionKind, now: Timestamp) -> Self {
        Suspension {
            kind: kind.into(),
            since: now,
            ..Suspension::default()
        }
    }
}

impl fmt::Display for SuspensionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            SuspensionKind::Stopped => "stopped",
            SuspensionKind::Paused => "paused",
            SuspensionKind::Created => "created, but not started",
            SuspensionKind::Removed => "stopped, and its containers are removed",
        })
    }
}
