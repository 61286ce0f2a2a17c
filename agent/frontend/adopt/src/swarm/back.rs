//! Removes mini's stacks and starts Swarm's services again, for an undo.

use super::Swarm;
use super::node::Session;
use super::plan::{Group, Service};
use crate::error::{Error, Result, fail};
use crate::plan::Loss;
use crate::{LABEL, say};
use engine::journal::{Journal, Phase};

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
            for service in &group.services {
                save(service)?;
            }
        }
        if *phase >= Phase::Starting {
            self.remove_stacks(journal)?;
        }
        if *phase > Phase::Preparing {
            say("  starting Swarm's services");
            for service in &group.services {
                if self.inspect(service)?.spec.label(LABEL) == Some(id) {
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
            self.ask_all(|node| node.bypass(&group.handed_over, false))?;
            self.ask_all(|node| node.share(&group.handed_over, false))?;
        }
        self.ask_all(|node| node.protect(&journal.names))?;
        let grace = group.services.iter().map(Service::grace_period).max();
        let timeout = self.context.options.wait_timeout + grace.unwrap_or_default();
        let timeout = format!("--wait-timeout={}", timeout.as_secs());
        for stack in self.minictl.stack_names()? {
            if journal.names.contains(&stack) {
                self.minictl
                    .run(&["stack", "down", "--quiet", &timeout, &stack])?;
            }
        }
        // The managers don't wait for a node whose daemon is down.
        for (node, writer) in self.ask_all(|node| node.writer(id, &journal.names))? {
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
        self.report_all(|node| node.written_in_mini(&journal.names, save))
            .map_err(can_be_skipped)?;
        self.ask_all(|node| node.remove_tasks(&journal.names))?;
        Ok(())
    }

    /// Sends a request to all nodes, and prints the lines of their answers.
    pub(super) fn report_all(
        &self,
        ask: impl Fn(&Session) -> Result<Vec<String>> + Sync,
    ) -> Result<()> {
        for (node, lines) in self.ask_all(ask)? {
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
