//! Notices what has changed in the Swarm since the plan was made.

use std::collections::{BTreeMap, BTreeSet};

use super::Swarm;
use super::plan::{Group, Service, task_files};
use super::written::StoppedTask;
use crate::docker::{ServiceSpec, SwarmService};
use crate::error::{Result, fail};
use crate::plan::{Loss, sample};
use crate::{LABEL, say};
use engine::journal::{Journal, Phase};

impl Swarm<'_> {
    /// Fails if stopping the services would discard something that the plan has not named.
    pub(super) fn check_unchanged(&self, journal: &Journal<Group>) -> Result<()> {
        let services = &journal.group.services;
        for service in services {
            let spec = &self.inspect(service)?.spec;
            check_spec(service, spec, &journal.id)?;
            if *spec == service.original && !self.context.options.accept.contains(&Loss::Files) {
                self.check_late_files(service)?;
            }
        }
        let planned: BTreeSet<_> = services
            .iter()
            .flat_map(|service| service.tasks.keys().cloned())
            .collect();
        let now: BTreeSet<_> = self.tasks_of_stacks(journal)?.into_keys().collect();
        if !now.is_subset(&planned) || (journal.phase == Phase::Preparing && now != planned) {
            fail!(
                "Swarm has started or stopped tasks after the plan was made, so a new plan is needed"
            );
        }
        Ok(())
    }

    /// Maps the ID of each running task of a group's stacks to its node. That includes the services
    /// that were added to the stacks after the plan was made.
    pub(super) fn tasks_of_stacks(
        &self,
        journal: &Journal<Group>,
    ) -> Result<BTreeMap<String, String>> {
        let all: Vec<SwarmService> = self.context.docker.get("/services")?;
        let current = all
            .iter()
            .filter(|service| journal.names.contains(service.stack()))
            .map(|service| &service.id);
        let planned = journal.group.services.iter().map(|service| &service.id);
        self.tasks(planned.chain(current))
    }

    /// Saves the stopped tasks of a service that have written files since the plan, unless the loss
    /// of files is accepted.
    pub(super) fn save_late_files(&self, service: &Service, phase: Phase) -> Result<()> {
        if self.context.options.accept.contains(&Loss::Files) {
            return Ok(());
        }
        for (container, node) in &service.tasks {
            match self
                .session(node)?
                .written_in_swarm(container, &service.changes)?
            {
                StoppedTask::Saved { line } => say(format!("  {node}: {line}")),
                StoppedTask::Unchanged => {}
                // The end of the move has examined it.
                StoppedTask::Removed if phase == Phase::Done => {}
                StoppedTask::Removed => say(format!(
                    "  {node}: warning: Docker has removed a task of {} before its files could be examined",
                    service.spec.name()
                )),
            }
        }
        Ok(())
    }

    fn check_late_files(&self, service: &Service) -> Result<()> {
        for (container, node) in &service.tasks {
            let Some(task) = self.session(node)?.observe(container)? else {
                continue;
            };
            let files = task_files(&service.spec, &task.inspect, &task.files);
            if !files.is_empty() {
                fail!(
                    "{} has written outside its volumes on {node} after the plan was made: {}; use a volume, or add --accept files",
                    service.spec.name(),
                    sample(&files)
                );
            }
        }
        Ok(())
    }
}

/// Fails unless `spec` is the one that was planned with, or one that this attempt has stopped.
pub(super) fn check_spec(service: &Service, spec: &ServiceSpec, attempt: &str) -> Result<()> {
    if *spec != service.original && spec.label(LABEL) != Some(attempt) {
        fail!(
            "{} was updated in the Swarm after the plan was made, so a new plan is needed",
            spec.name()
        );
    }
    Ok(())
}
