//! Logs when managers stop answering the leader, and when they answer again, once each.

use std::collections::BTreeSet;

use consensus::{MemberStatus, Status};

/// The managers that do not answer.
#[derive(Default)]
pub(super) struct SilentManagers(BTreeSet<u64>);

impl SilentManagers {
    /// Looks at the group, and tells what has changed.
    pub(super) fn look(&mut self, status: &Status) {
        let silent = |member: &MemberStatus| {
            member.id != status.id && member.silent_for.is_some_and(|ago| ago > status.max_wait)
        };
        for member in &status.members {
            let was = self.0.contains(&member.id);
            match (was, silent(member)) {
                (false, true) => {
                    self.0.insert(member.id);
                    tracing::warn!(manager = %member.member, "a manager does not answer");
                }
                (true, false) => {
                    self.0.remove(&member.id);
                    tracing::info!(manager = %member.member, "a manager answers again");
                }
                _ => {}
            }
        }
    }
}
