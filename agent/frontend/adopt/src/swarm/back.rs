//! Removes mini's stacks and starts Swarm's services again, for an undo.

use super::Swarm;
use super::node::Request;
use super::plan::{Group, Service};
use crate::docker::Json;
use crate::error::{Error, Result, fail};
use crate::journal::{Journal, Phase};
use crate::plan::Loss;
use crate::{LABEL, say};

impl Swarm<'_> {
    /// Stops mini's side and starts Swarm's, as far as the move had changed them.
    pub(super) fn switch_back(&self, journal: &Journal<Group>) -> Result<()> {
        let Journal {
            id, group, phase, ..
        } = journal;
        let save = |service| {
            self.save_late_files(service, *phase)
                .map_err(can_be_skipped)
        };
        // If Swarm's tasks have stopped for certain, this need not be part of the pause.
        if *phase == Phase::Done {
            group.services.iter().try_for_each(save)?;
        }
        if *phase >= Phase::Starting {
            self.remove_stacks(journal)?;
        }
        if *phase > Phase::Preparing {
            say("  starting Swarm's services");
            for service in &group.services {
                if self.inspect(service)?["Spec"]["Labels"][LABEL] == *id {
                    // An old or manually started task may still run.
                    self.stop(service, id)?;
                    self.wait_until_stopped(service)?;
                    if *phase != Phase::Done {
                        save(service)?;
                    }
                    self.start(service, id)?;
                }
                self.forget_previous_spec(service)?;
            }
        }
        Ok(())
    }

    fn remove_stacks(&self, journal: &Journal<Group>) -> Result<()> {
        let Journal { id, group, .. } = journal;
        if group.overlaps() {
            self.set_bypass(group, false)?;
            self.ask_all::<()>(|_| Request::Share(group.handed_over.clone(), false))?;
        }
        self.ask_all::<()>(|_| Request::Protect(journal.names.clone()))?;
        let grace = group.services.iter().map(Service::grace_period).max();
        let timeout = self.context.options.wait_timeout + grace.unwrap_or_default();
        let timeout = format!("--wait-timeout={}", timeout.as_secs());
        for stack in self
            .rows(&["stack", "ls"])?
            .iter()
            .map(|row| row["Name"].text())
            .filter(|name| journal.names.contains(*name))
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

    /// Removes the containers that [`Self::switch_back`] has left, after saving their files.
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
}

fn can_be_skipped(error: Error) -> Error {
    Error::Failed(format!(
        "save the files of a task: {}; `--undo --accept files` goes back without them",
        sys::error::chain(&error)
    ))
}
