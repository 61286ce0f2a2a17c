//! Planted mistakes, which the simulation must find. They are only in its own wrappers, not in the
//! product.

/// A mistake that proves that the checks can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Planted {
    /// A vote is acknowledged but never written to disk.
    VoteNotSynced,
    /// Entries are acknowledged before they are on disk.
    AppendNotSynced,
    /// A leader answers reads without checking that it still leads.
    StaleRead,
    /// A candidate counts votes that nobody gave.
    VotesInvented,
    /// A snapshot has all but its last command.
    SnapshotShort,
    /// One key keeps its old value when a snapshot is restored.
    SnapshotKeepsOld,
    /// A member leaves out one command.
    ApplySkipped,
    /// A member applies the first command after a restart twice.
    ApplyTwice,
    /// Truncated entries are back after a restart.
    TruncationLost,
    /// A write with an unknown result is reported as done.
    UnknownIsSuccess,
    /// The log is purged beyond the end of the snapshot.
    PurgedTooFar,
    /// A snapshot is acknowledged but gone after a restart, although the log before it was purged.
    SnapshotForgotten,
    /// When the leader steps down, a write that it has already sent to others is reported as
    /// refused.
    UnknownIsRefused,
}

impl Planted {
    /// All mistakes that can be planted.
    pub const ALL: [Planted; 13] = [
        Planted::VoteNotSynced,
        Planted::AppendNotSynced,
        Planted::StaleRead,
        Planted::VotesInvented,
        Planted::SnapshotShort,
        Planted::SnapshotKeepsOld,
        Planted::ApplySkipped,
        Planted::ApplyTwice,
        Planted::TruncationLost,
        Planted::UnknownIsSuccess,
        Planted::PurgedTooFar,
        Planted::SnapshotForgotten,
        Planted::UnknownIsRefused,
    ];
}
