//! Helpers for the messages of `overview.proto`, shared by the leader and the dashboard. Pure.

pub use crate::v1::subject_ref::Subject;
pub use crate::v1::task_summary::Phase;
use crate::v1::{Fact, Link, SubjectRef};

impl Phase {
    /// The word for people: `running`.
    pub fn name(self) -> &'static str {
        match self {
            Phase::Starting => "starting",
            Phase::Waiting => "waiting",
            Phase::Running => "running",
            Phase::Draining => "draining",
            Phase::Failed => "failed",
            Phase::Done => "done",
            Phase::Stopped => "stopped",
            Phase::Unknown => "unknown",
        }
    }
}

pub(crate) fn serialize_phase<S: serde::Serializer>(phase: &i32, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(Phase::try_from(*phase).unwrap_or(Phase::Unknown).name())
}

impl From<Subject> for SubjectRef {
    fn from(subject: Subject) -> Self {
        SubjectRef {
            subject: Some(subject),
        }
    }
}

impl Fact {
    /// A fact without a time.
    pub fn new(name: &str, value: impl ToString) -> Fact {
        Fact::at(name, value, 0)
    }

    /// A fact with a time, in milliseconds since 1970 (UTC).
    pub fn at(name: &str, value: impl ToString, at_ms: i64) -> Fact {
        Fact {
            name: name.to_owned(),
            value: value.to_string(),
            at_ms,
        }
    }
}

impl Link {
    /// A link to another subject.
    pub fn new(to: Subject, label: String) -> Link {
        Link {
            to: Some(to.into()),
            label,
            at_ms: 0,
        }
    }
}
