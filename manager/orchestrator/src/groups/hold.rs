//! The answer to a member that may not stop now.

/// Why a member has to keep running. Each variant has the name of the other member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Hold {
    /// That member is being replaced or moved, or has only just started. This ends by itself.
    #[error("{0} of the same group has to be ready first")]
    Busy(String),
    /// That member may need a person.
    #[error(
        "{0} of the same group is down, so no other member is stopped; repair it, or set `x-group: false` to go on anyway"
    )]
    Down(String),
}
