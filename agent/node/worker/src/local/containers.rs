//! Finds and creates the containers of tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{MutexGuard, PoisonError};

use engine::{SERVICE_ID_LABEL, TASK_LABEL};
use spec::network::NetworkAttach;

use super::observe::observed;
use super::run_spec::{compose_labels, run_spec, with_template_values};
use super::{Inner, data};
use crate::assigned_task::AssignedTask;
use crate::executor::Container;
use crate::failure::{Failure, absent};
use crate::step::Observed;
use crate::turns::Party;

impl Inner {
    pub(super) fn tasks(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn stopping(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.stopping.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn look(&self, container: &str) -> Result<Container, Failure> {
        match absent(self.engine.containers().get(container))? {
            Some(found) => self.settled(observed(&found)),
            None => Ok(Container::missing(container)),
        }
    }

    /// Removes an exited container's in-memory files; a start writes them again.
    pub(super) fn forget_files(&self, container: &str) -> Result<(), Failure> {
        let found = absent(self.engine.containers().get(container))?;
        let labels = found
            .as_ref()
            .map(|found| &found.record.spec.container.labels);
        match labels.and_then(|labels| labels.get(TASK_LABEL)) {
            Some(task) => self.files.remove(task),
            None => Ok(()),
        }
    }

    /// Waits until an exit is recorded: before that, the container looks as if it was never
    /// started. Every exit is seen here, so this also removes the container's in-memory files, and
    /// gives the running tasks their writable files back.
    pub(super) fn settled(&self, mut container: Container) -> Result<Container, Failure> {
        if container.observed == Observed::Created {
            absent(self.engine.containers().wait(&container.id))?;
            match absent(self.engine.containers().get(&container.id))? {
                Some(found) => container = observed(&found),
                None => container.observed = Observed::Missing,
            }
        }
        if matches!(container.observed, Observed::Exited { .. }) {
            self.forget_files(&container.id)?;
            if let Err(failure) = self.writable_files.hand_back(&self.engine, &container.id) {
                tracing::warn!(%failure, "running tasks keep the files of one that has ended");
            }
        }
        Ok(container)
    }

    /// Returns the ID of a task's container, if it was made or found.
    fn container_of(&self, task: &str) -> Option<String> {
        let tasks = self.tasks();
        let (container, _) = tasks.iter().find(|(_, id)| *id == task)?;
        Some(container.clone())
    }

    /// Finds a task's existing container.
    pub(super) fn known(&self, assigned: &AssignedTask) -> Result<Option<Container>, Failure> {
        let container = self.container_of(&assigned.task.id);
        let container = container.unwrap_or_else(|| assigned.container_name());
        let found = absent(self.engine.containers().get(&container))?;
        let own = found.filter(|found| {
            found.record.spec.container.labels.get(TASK_LABEL) == Some(&assigned.task.id)
        });
        own.map(|found| self.settled(observed(&found))).transpose()
    }

    pub(super) fn find(&self) -> Result<BTreeMap<String, Container>, Failure> {
        let mut result = BTreeMap::new();
        for found in self.engine.containers().list(true)? {
            let labels = &found.record.spec.container.labels;
            let Some(task) = labels.get(TASK_LABEL) else {
                continue;
            };
            let service_id = labels.get(SERVICE_ID_LABEL).map_or("", String::as_str);
            let party = Party::of_container(labels, service_id);
            self.parties().insert(task.clone(), party);

            let networks = found.record.spec.networks.iter();
            let names = networks.filter_map(|attach| match attach {
                NetworkAttach::Network(endpoint) => Some(endpoint.network.as_str()),
                _ => None,
            });
            self.networks.note(task, names);
            self.names.note(&found);
            let found = self.settled(observed(&found))?;
            self.tasks().insert(found.id.clone(), task.clone());
            result.insert(task.clone(), found);
        }
        self.files.sweep(|task| result.contains_key(task))?;
        self.copies.retain(|task| result.contains_key(task))?;
        self.networks.sweep(&self.engine)?;
        Ok(result)
    }

    pub(super) fn make(&self, assigned: &AssignedTask) -> Result<Container, Failure> {
        if let Some(known) = self.known(assigned)? {
            return Ok(known);
        }
        self.networks.ensure(&self.engine, assigned)?;
        let files = self.files.write(assigned)?;
        let node = self.node.0();

        let mut owners = BTreeMap::new();
        for (service, task) in &assigned.task.owners {
            let container = self
                .container_of(task)
                .ok_or_else(|| Failure::Invalid(format!("the container of {service} is gone")))?;
            owners.insert(service.clone(), container);
        }

        let mut spec = run_spec(assigned, &node, &files, &owners)?;
        if assigned.revision.task.naming.is_some() {
            let image_id = self.engine.images().id_of(&spec.container.image)?;
            spec.shown_labels = compose_labels(assigned, &image_id.unwrap_or_default());
        }
        spec.lease_file = assigned
            .needs_lease()
            .then(|| self.volumes.lease_file(&assigned.task.id));
        let image = &spec.container.image;
        let mounts = &mut spec.container.mounts;
        if data::keeps_anonymous_volumes(assigned) {
            // The volumes of another container take the place of those that the image declares.
            let mut of_image = self.engine.images().declared_volumes(image)?;
            for from in &spec.volumes_from {
                let theirs = self.engine.containers().get(&from.container)?.record.mounts;
                of_image.retain(|target| theirs.iter().all(|mount| mount.target != *target));
            }
            data::name_anonymous_volumes(mounts, of_image, assigned);
        }
        with_template_values(assigned, &node, |values| {
            data::require_existing(&self.engine, mounts, assigned, values)
        })?;
        self.copies.provide(&self.engine, assigned, mounts)?;
        self.writable_files
            .provide(&self.engine, assigned, &mut spec.container)?;
        let requested = assigned.revision.task.container.mounts.iter();
        for (name, volume) in requested.filter_map(model::MountSpec::volume_for_directory) {
            self.engine.volumes().ensure_for_directory(name, &volume)?;
        }

        // The task may have got another node, or somebody may have removed the container.
        if let Some(kept) = &assigned.task.resumes
            && let Some(reused) = self.names.reuse(&self.engine, &kept.id, &spec)?
        {
            return Ok(observed(&reused));
        }
        Ok(observed(&self.names.create(&self.engine, &spec)?))
    }

    /// Whether a later task has taken the container of this one over.
    pub(super) fn is_taken_over(&self, container: &str, task: &str) -> bool {
        self.tasks()
            .get(container)
            .is_some_and(|owner| owner != task)
    }
}
