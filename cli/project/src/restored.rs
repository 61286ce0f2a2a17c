//! Keeps the volumes of a project in step with its deployments. `up`, `start` and `restart` end
//! here, so that none of them succeeds while a restored volume lacks the work of a job.

use std::time::Duration;

use engine::{Container, State, Volume};
use model::DependencyCondition::CompletedSuccessfully;
use safeguards::provenance::Provenance;
use sys::error::chain;

use crate::error::Result;
use crate::history::Deployment;
use crate::runner::{Runner, is_active};
use crate::scope::Selection;
use crate::{labels, readiness};

impl Runner<'_> {
    /// Runs the jobs that a restore has undone, if the restored volume is in use again. The caller
    /// holds the lock.
    pub(crate) fn repeat_undone_jobs(&self, timeout: Option<Duration>) -> Result<()> {
        for volume in self.written_volumes(&self.replicas(&[])?)? {
            if !self.engine.copies().is_restored(&volume)? {
                continue;
            }

            let containers = self.replicas(&[])?;
            let is_in_use = containers
                .iter()
                .any(|container| is_active(container) && volume.is_written_by(&container.record));
            let undone = self.engine.copies().undone_jobs(&volume, &containers)?;
            if !is_in_use || undone.is_empty() {
                continue;
            }

            let mut selection = Selection::default();
            for job in &undone {
                let text = format!("Needed again: volume {} was restored", volume.name);
                self.tell("Container", job.name(), &text);
                selection.names.push(labels::service(job).to_owned());
            }
            self.start_locked(&selection, timeout)?;

            let judge = |state: &State| readiness::of_condition(CompletedSuccessfully, state);
            for job in undone {
                let name = labels::service(job);
                self.wait_for_containers(name, std::slice::from_ref(job), 1, timeout, judge)
                    .map_err(|error| error.of_service(name))?;
            }
        }
        Ok(())
    }

    /// Notes on the volumes that they belong to a deployment. One that still lacks a job keeps its
    /// record, except in a rollback, which runs no old jobs.
    pub(crate) fn note_deployment(&self, deployment: &Deployment, is_rollback: bool) {
        let provenance = Provenance {
            application: format!("project {}", self.name),
            deployment: deployment.number,
            deployed_at: deployment.time.into(),
            jobs: Vec::new(),
        };

        let note = || -> Result<()> {
            let copies = self.engine.copies();
            let containers = self.replicas(&[])?;
            for volume in self.written_volumes(&containers)? {
                if is_rollback || copies.undone_jobs(&volume, &containers)?.is_empty() {
                    copies.set_provenance(&volume, &provenance)?;
                }
            }
            Ok(())
        };

        if let Err(error) = note() {
            self.warn(&format!(
                "snapshots and backups won't name this deployment: {}",
                chain(&error)
            ));
        }
    }

    /// Ends a `start` or a `restart`. The caller holds the lock.
    pub(crate) fn catch_up(&self, timeout: Option<Duration>) -> Result<()> {
        self.repeat_undone_jobs(timeout)?;
        match self.history().as_deref() {
            Ok([newest, ..]) => self.note_deployment(newest, false),
            Ok([]) => {}
            Err(error) => self.warn(&chain(error)),
        }
        Ok(())
    }

    /// Prepares the volumes that no container will write to once these are removed: they remember
    /// which of them belong together, and their backups end, as those of a stack do.
    pub(crate) fn leave_volumes(&self, removed: &[Container]) -> Result<()> {
        let mut staying = self.engine.containers().list(true)?;
        staying.retain(|container| removed.iter().all(|other| other.id() != container.id()));

        for volume in self.written_volumes(removed)? {
            if staying
                .iter()
                .any(|container| volume.is_written_by(&container.record))
            {
                continue;
            }
            self.engine.copies().remember_group(&volume)?;
            if self.engine.backups().pause(&volume, self.name)? {
                self.warn(&format!(
                    "volume {} is no longer backed up, until the next `up`; its backups stay",
                    volume.name
                ));
            }
        }
        Ok(())
    }

    fn written_volumes(&self, containers: &[Container]) -> Result<Vec<Volume>> {
        let mut volumes = Vec::new();
        for container in containers {
            volumes.extend(self.engine.volumes().written_by(&container.record)?);
        }
        volumes.sort_by(|one, other| one.name.cmp(&other.name));
        volumes.dedup();
        Ok(volumes)
    }
}
