//! Why a service has not converged, or why a task waits. Reasons are computed for views, and never
//! stored.

use std::fmt;

/// One reason. Programs decide by its kind, and show it as a sentence.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Reason {
    /// The kind of the reason.
    #[prost(enumeration = "ReasonKind", tag = "1")]
    pub kind: i32,
    /// The particulars, for people.
    #[prost(string, tag = "2")]
    pub detail: String,
    /// How many tasks have this reason; 0 if they are not counted.
    #[prost(uint64, tag = "3")]
    pub tasks: u64,
}

/// The kinds of [`Reason`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ReasonKind {
    /// Any other obstacle, such as a task that fails or finds no node.
    Obstacle = 0,
    /// Nothing is in the way; the detail counts the states of the tasks.
    Progress = 1,
    /// An update or a rollback goes well.
    Rollout = 2,
    /// A startup gate waits for other services.
    Gate = 3,
    /// A dependency was fine when the service started, and no longer is.
    Degraded = 4,
    /// The restart policy allows no further attempt.
    GivenUp = 5,
    /// The last run of a scheduled job has failed.
    LastRun = 6,
    /// A node reports a problem of its own.
    Node = 7,
    /// An image is on its way to a node; the detail says how far it has come.
    Transfer = 8,
}

impl ReasonKind {
    /// A reason of this kind.
    pub fn with(self, detail: impl Into<String>) -> Reason {
        Reason {
            kind: self.into(),
            detail: detail.into(),
            tasks: 0,
        }
    }
}

impl Reason {
    /// Whether it is more than a report of progress.
    pub fn is_problem(&self) -> bool {
        !matches!(
            self.kind(),
            ReasonKind::Progress | ReasonKind::Rollout | ReasonKind::Transfer
        )
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Reason { detail, tasks, .. } = self;
        if *tasks > 1 {
            write!(f, "{tasks} tasks: ")?;
        }
        match self.kind() {
            ReasonKind::Gate => write!(f, "waiting: {detail}"),
            ReasonKind::Degraded => write!(f, "dependency degraded: {detail}"),
            ReasonKind::GivenUp => write!(f, "given up: {detail}"),
            ReasonKind::LastRun => write!(f, "its last run did not succeed ({detail})"),
            ReasonKind::Obstacle
            | ReasonKind::Progress
            | ReasonKind::Rollout
            | ReasonKind::Transfer
            | ReasonKind::Node => f.write_str(detail),
        }
    }
}

/// A sentence for each reason.
pub fn sentences<'a>(reasons: impl IntoIterator<Item = &'a Reason>) -> Vec<String> {
    reasons.into_iter().map(Reason::to_string).collect()
}
