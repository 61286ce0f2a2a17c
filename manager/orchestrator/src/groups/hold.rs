//! The answer to a member that may not stop now.

use std::fmt;

use model::IGNORE_DOWN_LABEL;

/// Why a member has to keep running. The more serious variant comes last.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Hold {
    /// Another member is being replaced or moved, or has only just started. This ends by itself.
    #[error("{0} of the same group has to be ready first")]
    Busy(Member),
    /// Another member may need a person.
    #[error(
        "{0} of the same group is down, so no other member is stopped; repair it, or go on without it: for a deployment, add `{IGNORE_DOWN_LABEL}=true` to the `deploy.labels` of {service}; for other commands, run `minictl service update --detach --label-add {IGNORE_DOWN_LABEL}=true {service}`",
        service = .0.service
    )]
    Down(Member),
}

/// A member of a group. It is shown as `SERVICE.SLOT`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// The name of its service.
    pub service: String,
    /// The number of its slot, from 1.
    pub slot: u64,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.service, self.slot)
    }
}
