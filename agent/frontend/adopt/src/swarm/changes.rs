//! Notices what has changed in the Swarm since the plan was made.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Swarm;
use super::node::Request;
use super::plan::{Group, Service, stack_of, task_files};
use crate::docker::Json;
use crate::error::{Result, fail};
use crate::files::Files;
use crate::journal::{Journal, Phase};
use crate::plan::{Loss, sample};
use crate::{LABEL, say};

impl Swarm<'_> {
    /// Fails if stopping the services would discard something that the plan has not named.
    pub(super) fn check_unchanged(&self, journal: &Journal<Group>) -> Result<()> {
        let services = &journal.group.services;
        for service in services {
            let spec = &self.inspect(service)?["Spec"];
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

    /// Like [`Swarm::tasks`], also for services that were added to the stacks after the plan.
    pub(super) fn tasks_of_stacks(
        &self,
        journal: &Journal<Group>,
    ) -> Result<BTreeMap<String, String>> {
        let all = self.context.docker.get("/services")?;
        let current = all
            .items()
            .filter(|service| journal.names.contains(stack_of(service)));
        let current: Vec<_> = current.map(|service| service["ID"].string()).collect();
        self.tasks(
            journal
                .group
                .services
                .iter()
                .map(|service| &service.id)
                .chain(&current),
        )
    }

    /// Saves the stopped tasks of a service that have written files since the plan, unless the loss
    /// of files is accepted.
    pub(super) fn save_late_files(&self, service: &Service, phase: Phase) -> Result<()> {
        if self.context.options.accept.contains(&Loss::Files) {
            return Ok(());
        }
        for (container, node) in &service.tasks {
            let request = Request::WrittenInSwarm {
                container: container.clone(),
                known: service.changes.clone(),
            };
            match self.node(node)?.1.ask::<Option<Vec<String>>>(&request)? {
                Some(lines) => lines
                    .iter()
                    .for_each(|line| say(format!("  {node}: {line}"))),
                // The end of the move has examined it.
                None if phase == Phase::Done => {}
                None => say(format!(
                    "  {node}: warning: Docker has removed a task of {} before its files could be examined",
                    service.spec["Name"].text()
                )),
            }
        }
        Ok(())
    }

    fn check_late_files(&self, service: &Service) -> Result<()> {
        for (container, node) in &service.tasks {
            let task: Option<(Value, Files)> = self
                .node(node)?
                .1
                .ask(&Request::Observe(container.clone()))?;
            let written = task.map(|(inspect, files)| task_files(&service.spec, &inspect, &files));
            if let Some(files) = written.filter(|files| !files.is_empty()) {
                fail!(
                    "{} has written outside its volumes on {node} after the plan was made: {}; use a volume, or add --accept files",
                    service.spec["Name"].text(),
                    sample(&files)
                );
            }
        }
        Ok(())
    }
}

/// Fails unless `spec` is the one that was planned with, or one that this attempt has stopped.
pub(super) fn check_spec(service: &Service, spec: &Value, attempt: &str) -> Result<()> {
    if *spec != service.original && spec["Labels"][LABEL] != attempt {
        fail!(
            "{} was updated in the Swarm after the plan was made, so a new plan is needed",
            spec["Name"].text()
        );
    }
    Ok(())
}
