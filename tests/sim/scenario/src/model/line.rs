//! A line of the script, as the model sees it.

use crate::action::{Action, Outcome, Reply};
use crate::observation::Observation;

/// The line of the script that is being judged.
pub(super) struct Line {
    pub(super) index: usize,
    /// What was seen before it.
    pub(super) before: Observation,
    pub(super) commands: Vec<(Action, Reply)>,
}

impl Line {
    /// Returns its command, unless there were several, which may have been in each other's way.
    pub(super) fn only_command(&self) -> Option<&(Action, Reply)> {
        match self.commands.as_slice() {
            [only] => Some(only),
            _ => None,
        }
    }

    pub(super) fn restores_managers(&self) -> bool {
        let mut actions = self.commands.iter().map(|(action, _)| action);
        actions.any(|action| matches!(action, Action::RestoreManagers))
    }

    pub(super) fn restores_disk(&self) -> bool {
        matches!(self.only_command(), Some((Action::RestoreDisk(_), _)))
    }

    pub(super) fn warns_about(&self, name: &str) -> bool {
        let mut replies = self.commands.iter().map(|(_, reply)| reply);
        replies.any(|reply| reply.outcome != Outcome::Refused && reply.warns_about(name))
    }
}
