//! What a decision comes to.

use spec::Timestamp;
use store::Change;

/// Draws a new id each time.
pub type Ids<'a> = &'a mut dyn FnMut() -> String;

/// Changes to commit together, and when to plan again.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The changes, in order.
    pub changes: Vec<Change>,
    /// When to plan again even if nothing has changed.
    pub next_check: Option<Timestamp>,
    /// The lowest version that nodes still have to program. Plan again when all of them have.
    pub unacknowledged: Option<u64>,
}

impl Plan {
    /// Whether there is nothing to commit.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Looks again at that time, or earlier.
    pub fn recheck_at(&mut self, at: Timestamp) {
        self.next_check = Some(self.next_check.map_or(at, |known| known.min(at)));
    }

    /// Waits until nodes have programmed a version, or an earlier one.
    pub fn wait_for(&mut self, version: u64) {
        self.unacknowledged = Some(
            self.unacknowledged
                .map_or(version, |known| known.min(version)),
        );
    }

    /// Takes over another plan.
    pub fn extend(&mut self, other: Plan) {
        self.changes.extend(other.changes);
        if let Some(at) = other.next_check {
            self.recheck_at(at);
        }
        if let Some(version) = other.unacknowledged {
            self.wait_for(version);
        }
    }
}

/// The state after changes that were planned on this view.
pub(crate) fn after(view: &store::View, changes: &[Change]) -> store::View {
    let mut after = view.clone();
    let applied = after.apply(store::Transaction {
        changes: changes.to_vec(),
        ..store::Transaction::default()
    });
    debug_assert_eq!(
        applied.reply.refusal, None,
        "the changes are based on this view"
    );
    after
}
