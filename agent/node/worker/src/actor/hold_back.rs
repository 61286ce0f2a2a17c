//! Delays an action of a task for the sake of other tasks of this node.

use super::Actor;
use crate::entry::Entry;
use crate::step::Action;

const SHUTTING_DOWN: &str =
    "its node is shutting down; if it is to stay up, run `minictl system start-containers` there";

impl Actor {
    /// Delays an action if that is needed, and reports why. Returns whether it does.
    pub(super) fn hold_back(&mut self, task: &str, action: Action) -> bool {
        let Some(entry) = self.entries.get(task) else {
            return false;
        };
        let message = match action {
            Action::Prepare => self.missing_owner(task, entry),
            Action::Start => self.obstacle_to_start(entry),
            Action::Stop => self.running_sharer(task, entry),
            Action::RunHooks | Action::Pause | Action::Unpause | Action::Remove => None,
        };
        let Some((entry, message)) = self.entries.get_mut(task).zip(message) else {
            return false;
        };

        entry.is_held_back = true;
        if entry.status.message != message {
            entry.status.message = message;
            if entry.wanted.assigned {
                self.state.report(task, &entry.status);
            }
        }
        true
    }

    pub(super) fn retry_held_back(&mut self) {
        let entries = self.entries.iter_mut();
        let held_back: Vec<String> = entries
            .filter_map(|(task, entry)| {
                std::mem::take(&mut entry.is_held_back).then(|| task.clone())
            })
            .collect();
        for task in held_back {
            self.drive(&task);
        }
    }

    /// A container can only be created when those exist whose namespaces or volumes it shares.
    fn missing_owner(&self, task: &str, entry: &Entry) -> Option<String> {
        let spec = self.assignments.spec(self.assignments.tasks().get(task)?)?;
        let has_container = |service: &str| {
            let owner = entry
                .owners
                .get(service)
                .and_then(|id| self.entries.get(id));
            owner.is_some_and(|owner| owner.container.is_some())
        };

        let missing = spec.owners().find(|service| !has_container(service))?;
        Some(format!("waiting for the container of {missing}"))
    }

    /// A task that is to stop may still write to the same data. The managers can't see this if that
    /// task was stopped while this node was down, or if its service was removed.
    fn obstacle_to_start(&self, entry: &Entry) -> Option<String> {
        if self.executor.is_shutting_down() {
            return Some(SHUTTING_DOWN.to_owned());
        }

        let mut others = self.entries.values();
        let source = others.find_map(|other| other.still_writes(entry))?;
        Some(format!(
            "waiting until the previous task that writes to {source} has stopped"
        ))
    }

    /// The managers stop the tasks that share something with one that they stop. These need its
    /// network until they have ended, and the end of its PID namespace would kill them.
    fn running_sharer(&self, task: &str, entry: &Entry) -> Option<String> {
        let mut others = self.entries.values();
        (entry.is_told_to_end() && others.any(|other| other.runs_with(task)))
            .then(|| "shutting down".to_owned())
    }
}
