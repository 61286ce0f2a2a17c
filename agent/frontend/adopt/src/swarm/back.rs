//! Removes mini's stacks and starts Swarm's services again, for an undo.

use std::collections::BTreeSet;

use super::node::Request;
use super::plan::{Group, Service};
use super::{Swarm, stopped};
use crate::docker::Json;
use crate::error::{Result, fail};
use crate::journal::Journal;
use crate::mover::Mover;
use crate::plan::Loss;
use crate::{LABEL, say};

impl Swarm<'_> {
    pub(super) fn remove_stacks(&self, journal: &Journal<Group>) -> Result<()> {
        let Journal { id, group, .. } = journal;
        if group.overlaps() {
            self.set_bypass(group, false)?;
            self.ask_all::<()>(|_| Request::Share(group.handed_over.clone(), false))?;
        }
        let options = &self.context.options;
        // With --apply, the caller has only accepted to lose the files that the plan named.
        if options.undo && options.accept.contains(&Loss::Files) {
            for files in self.discarded(journal)? {
                say(format!("  deleting {files}"));
            }
        } else {
            self.report_all(|_| Request::SaveWritten(journal.names.clone()))?;
        }
        let timeout = format!("--wait-timeout={}", options.wait_timeout.as_secs());
        for stack in self
            .rows(&["stack", "ls"])?
            .iter()
            .map(|it| it["Name"].text())
            .filter(|it| journal.names.contains(*it))
        {
            self.minictl(&["stack", "down", "--quiet", &timeout, stack], &[])?;
        }
        // The managers don't wait for a node whose daemon is down.
        let services = BTreeSet::from_iter(group.services.iter().map(|it| it.name.clone()));
        for (node, writer) in self.ask_all::<Option<String>>(|_| Request::Writer {
            attempt: id.clone(),
            services: services.clone(),
        })? {
            if let Some(name) = writer {
                fail!(
                    "mini's container {name} still runs on {node}; stop it, and use --undo again"
                );
            }
        }
        Ok(())
    }

    /// Sends a request to all nodes, and prints the lines of their answers.
    pub(super) fn report_all(&self, request: impl Fn(&str) -> Request + Sync) -> Result<()> {
        for (node, lines) in self.ask_all::<Vec<String>>(request)? {
            for line in lines {
                say(format!("  {node}: {line}"));
            }
        }
        Ok(())
    }

    /// Gives a service its tasks and ports again, if this attempt has taken them.
    pub(super) fn restore(&self, service: &Service, attempt: &str) -> Result<()> {
        if self.inspect(service)?["Spec"]["Labels"][LABEL] == attempt {
            // Stop the service first, because an old or manually started task may still run.
            self.update(service, |_| Ok(stopped(&service.spec, attempt)))?;
            self.wait_until_stopped(service)?;
            self.update(service, |_| Ok(service.spec.clone()))?;
        }
        // Otherwise `docker service rollback` would stop it again.
        if self.inspect(service)?["PreviousSpec"]["Labels"][LABEL] == attempt {
            self.update(service, |spec| Ok(spec.clone()))?;
        }
        Ok(())
    }

    /// Says why a service is not ready in the Swarm yet.
    pub(super) fn pending_in_swarm(&self, service: &Service) -> Result<Option<String>> {
        let spec = &self.inspect(service)?["Spec"];
        let name = spec["Name"].text();
        let wanted = spec["Mode"]["Replicated"]["Replicas"]
            .as_u64()
            .map_or(service.tasks.len(), |it| it as usize);
        let tasks = self.tasks([&service.id])?;
        if tasks.len() < wanted {
            return Ok(Some(format!(
                "{name} has {} of {wanted} tasks",
                tasks.len()
            )));
        }
        for (container, node) in tasks {
            let ports = self.node(&node)?.1.ask(&Request::Listening(container))?;
            if let Some(port) = service.listens.difference(&ports).next() {
                return Ok(Some(format!(
                    "{name} does not listen on port {port} on {node}"
                )));
            }
        }
        Ok(None)
    }
}
