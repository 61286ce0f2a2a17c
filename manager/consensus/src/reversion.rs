//! Protects the group from a member whose disk has gone back in time, as after a restored image.
//!
//! Raft assumes that a member forgets nothing. The leader sends such a member the log again, and
//! its first message restores the term and the vote. Two dangers remain:
//!
//! - The member may have been part of the majority that has an entry. Until it has that entry
//!   again, it must not help to elect a leader without it.
//! - If the image is from when it was the only member, it elects itself, and writes a second
//!   history. That can't be merged, so it stops.
//!
//! It can't know of either before a leader has reached it.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::record::LogIdRecord;

/// What leaders have told a member since it started.
#[derive(Default)]
pub(crate) struct ReversionGuard {
    /// The term and the index of the newest entry that is known to be committed.
    committed: Mutex<Option<(u64, u64)>>,
    has_diverged: AtomicBool,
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

    pub(crate) fn note_divergence(&self) {
        self.has_diverged.store(true, SeqCst);
    }

    pub(crate) fn has_diverged(&self) -> bool {
        self.has_diverged.load(SeqCst)
    }

    fn committed(&self) -> MutexGuard<'_, Option<(u64, u64)>> {
        self.committed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
