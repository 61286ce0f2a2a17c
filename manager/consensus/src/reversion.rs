//! Protects the group from a member whose disk has gone back in time, as after a restored image.
//!
//! Raft assumes that a member forgets nothing. The leader sends such a member the log again, and
//! its first message restores the term and the vote. Three dangers remain:
//!
//! - The member may have been part of the majority that has an entry. Until it has that entry
//!   again, it must not help to elect a leader without it.
//! - If the image is from when it was the only member, it elects itself, and writes a second
//!   history. That can't be merged, so it stops.
//!
//! It can't know of either before a leader has reached it. So, third, it may form a majority with a
//! member that is behind, and elect a leader that lacks committed entries. A member that has those
//! stops, and keeps its log.

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use crate::record::LogIdRecord;

/// Why a member has shut itself down. Its history and that of the group can't be merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Divergence {
    /// It led a group of one, while the real group has gone on with more members.
    #[error("its state is from before the other managers joined")]
    LedAlone,
    /// The leader lacks entries that this member knows to be committed.
    #[error("it has acknowledged changes that the leader lacks")]
    LeaderLacksEntries,
}

/// What a member knows to be committed.
#[derive(Default)]
pub(crate) struct ReversionGuard {
    /// The term and the index of the newest entry that is known to be committed.
    committed: Mutex<Option<(u64, u64)>>,
    /// The newest such entry that is in the member's own log. This one outlasts a restart.
    own_commit: Mutex<Option<LogIdRecord>>,
    divergence: OnceLock<Divergence>,
}

impl ReversionGuard {
    /// Notes how far a leader has committed.
    pub(crate) fn note_commit(&self, commit: Option<LogIdRecord>) {
        let mut known = self.committed();
        *known = known.max(commit.map(|id| (id.term, id.index)));
    }

    /// Returns whether a candidate whose log ends here has all entries that are known to be
    /// committed. If no member has forgotten anything, no other candidate can win anyway.
    pub(crate) fn may_lead(&self, last: Option<LogIdRecord>) -> bool {
        last.map(|id| (id.term, id.index)) >= *self.committed()
    }

    /// Notes how far the member's own log is committed.
    pub(crate) fn note_own_commit(&self, commit: Option<LogIdRecord>) {
        let mut known = self
            .own_commit
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if commit.map(|id| id.index) > known.map(|id| id.index) {
            *known = commit;
        }
    }

    pub(crate) fn own_commit(&self) -> Option<LogIdRecord> {
        *self
            .own_commit
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether a log with one of these entries lacks one that this member has committed.
    /// The terms of a log never fall, so that needs only their IDs.
    pub(crate) fn is_contradicted_by(&self, mut ids: impl Iterator<Item = LogIdRecord>) -> bool {
        self.own_commit().is_some_and(|own| {
            ids.any(|id| {
                (id.index <= own.index && id.term > own.term)
                    || (id.index >= own.index && id.term < own.term)
            })
        })
    }

    pub(crate) fn note_divergence(&self, divergence: Divergence) {
        self.divergence.get_or_init(|| divergence);
    }

    pub(crate) fn divergence(&self) -> Option<Divergence> {
        self.divergence.get().copied()
    }

    fn committed(&self) -> MutexGuard<'_, Option<(u64, u64)>> {
        self.committed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_log_that_cannot_have_the_committed_entry_contradicts_it() {
        let guard = ReversionGuard::default();
        guard.note_own_commit(Some(LogIdRecord { term: 3, index: 10 }));

        for (term, index, expected) in [
            (2, 9, false),
            (3, 10, false),
            (4, 11, false),
            (4, 10, true),
            (4, 7, true),
            (2, 10, true),
        ] {
            let ids = std::iter::once(LogIdRecord { term, index });
            assert_eq!(guard.is_contradicted_by(ids), expected, "{term} {index}");
        }
    }
}
