//! The volumes and directories of a simulated node.

use std::collections::BTreeSet;

use model::{NodeStorage, Revision, Task, anonymous_volume};

/// What a node keeps when its containers are gone.
#[derive(Default)]
pub(crate) struct Disk {
    /// The names of its volumes, and the paths that have content.
    pub(crate) data: BTreeSet<String>,
    /// The names of the slots that have started a process here.
    pub(crate) started: BTreeSet<String>,
}

impl Disk {
    /// Creates what a task mounts, with anonymous volumes at these paths. Returns false, as a
    /// worker rejects the task, if something is missing that must exist.
    pub(crate) fn prepare(
        &mut self,
        task: &Task,
        revision: &Revision,
        anonymous: &[String],
    ) -> bool {
        if !task
            .existing_data
            .iter()
            .all(|source| self.data.contains(source))
        {
            return false;
        }
        let mounts = revision.task.container.mounts.iter();
        let named = mounts.filter_map(|mount| mount.local_source());
        let slot = task.slot.to_string();
        self.data
            .extend(named.map(|source| source.replace("{{.Task.Slot}}", &slot)));
        let name = |target: &String| anonymous_volume(&revision.service_name, task.slot, target);
        self.data.extend(anonymous.iter().map(name));
        true
    }

    /// What the node tells the managers.
    pub(crate) fn report(&self) -> NodeStorage {
        NodeStorage {
            local: self.data.iter().cloned().collect(),
            ..NodeStorage::default()
        }
    }
}
