//! Removes mini's stacks and starts Swarm's services again, for an undo.

use serde_json::json;

use super::node::Request;
use super::plan::{Group, Service};
use super::{Swarm, stopped};
use crate::docker::Json;
use crate::error::{Error, Result, fail};
use crate::journal::Journal;
use crate::plan::Loss;
use crate::{LABEL, say};

impl Swarm<'_> {
    pub(super) fn remove_stacks(&self, journal: &Journal<Group>) -> Result<()> {
        let Journal { id, group, .. } = journal;
        if group.overlaps() {
            self.set_bypass(group, false)?;
            self.ask_all::<()>(|_| Request::Share(group.handed_over.clone(), false))?;
        }
        self.ask_all::<()>(|_| Request::Protect(journal.names.clone()))?;
        let timeout = format!(
            "--wait-timeout={}",
            self.context.options.wait_timeout.as_secs()
        );
        for stack in self
            .rows(&["stack", "ls"])?
            .iter()
            .map(|it| it["Name"].text())
            .filter(|it| journal.names.contains(*it))
        {
            self.minictl(&["stack", "down", "--quiet", &timeout, stack], &[])?;
        }
        // The managers don't wait for a node whose daemon is down.
        for (node, writer) in self.ask_all::<Option<String>>(|_| Request::Writer {
            attempt: id.clone(),
            stacks: journal.names.clone(),
        })? {
            if let Some(name) = writer {
                fail!(
                    "mini's container {name} still runs on {node}; stop it, and use --undo again"
                );
            }
        }
        Ok(())
    }

    /// Removes the containers that [`Self::remove_stacks`] has left, after saving their files.
    pub(super) fn remove_tasks(&self, journal: &Journal<Group>) -> Result<()> {
        let options = &self.context.options;
        // With --apply, the caller has only accepted to lose the files of Swarm's tasks.
        let save = !(options.undo && options.accept.contains(&Loss::Files));
        self.report_all(|_| Request::WrittenInMini {
            stacks: journal.names.clone(),
            save,
        })
        .map_err(can_be_skipped)?;
        self.ask_all::<()>(|_| Request::RemoveTasks(journal.names.clone()))
            .map(drop)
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
            self.report_late_files(service, true)
                .map_err(can_be_skipped)?;
            // From 0 replicas, all tasks start at once, whatever the settings for updates are.
            let mut empty = stopped(&service.spec, attempt);
            if let Some(replicated) = empty["Mode"].get_mut("Replicated") {
                replicated["Replicas"] = json!(0);
            }
            self.update(service, |_| Ok(empty.clone()))?;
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

fn can_be_skipped(error: Error) -> Error {
    Error::Failed(format!(
        "save the files of a task: {}; `--undo --accept files` goes back without them",
        sys::error::chain(&error)
    ))
}
