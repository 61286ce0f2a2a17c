//! What a person has to know about the tasks that a change has stopped. Pure.

use std::collections::BTreeMap;

use api::v1::TaskView;
use model::{Cause, Task};

/// Follows the tasks that were seen running while a command waits.
#[derive(Debug, Default)]
pub(crate) struct StopTracker(BTreeMap<String, (String, Task)>);

impl StopTracker {
    pub(crate) fn note(&mut self, tasks: Vec<TaskView>) {
        let mut earlier = std::mem::take(&mut self.0);
        for view in tasks {
            let Some(task) = view.task else { continue };
            if earlier.remove(&task.id).is_some() || task.is_live() {
                self.0.insert(task.id.clone(), (view.name, task));
            }
        }
        // Of the tasks that were removed, only a loss still matters.
        earlier.retain(|_, (_, task)| task.status.cause() == Cause::CutShort);
        self.0.append(&mut earlier);
    }

    /// Returns a warning for each task that was killed, or has lost requests.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        self.0
            .values()
            .filter(|(_, task)| task.status.cause() == Cause::CutShort)
            .map(|(name, task)| format!("{name} {}", task.status.error))
    }

    /// Returns a line for each old task that runs on.
    pub(crate) fn notes(&self) -> impl Iterator<Item = String> {
        let live = self.0.values().filter(|(_, task)| task.is_live());
        live.filter_map(|(name, task)| match task.reserved_until() {
            Some(_) => Some(format!("the old task of {name} is kept in reserve\n")),
            None if task.status.is_extended => Some(format!(
                "the old task of {name} is finishing its work in the background\n"
            )),
            None => None,
        })
    }
}
