//! Stops mini's containers and starts Docker's again, for an undo.

use std::time::Duration;

use engine::Container;
use spec::resources::Resources;
use spec::restart::RestartPolicy;

use super::Host;
use super::plan::{Group, Member};
use crate::error::{Result, fail};
use crate::mover::wait;
use crate::ports::listening;
use crate::say;
use engine::journal::Journal;

impl Host<'_> {
    /// Stops containers of mini so that a reboot does not start them beside Docker's.
    pub(super) fn retire(&self, containers: &[Container]) -> Result<()> {
        let engine = &self.context.engine;
        for container in containers {
            // Someone may start it again, and `minictl up` would not restore its policy.
            let policy = match container.record.spec.restart {
                RestartPolicy::Always | RestartPolicy::UnlessStopped if container.is_active() => {
                    RestartPolicy::UnlessStopped
                }
                _ => RestartPolicy::No,
            };
            if policy != container.record.spec.restart {
                engine
                    .containers()
                    .update(container.id(), &Resources::default(), Some(policy))?;
                say(format!(
                    "  mini's {} gets the restart policy {policy}",
                    container.name()
                ));
            }
        }
        for container in containers.iter().filter(|container| container.is_active()) {
            engine.containers().stop(container.id(), None)?;
        }
        Ok(())
    }

    /// Starts Docker's containers in the order of their dependencies. One that fails does not keep
    /// the others down.
    pub(super) fn start_in_docker(&self, journal: &Journal<Group>) -> Result<()> {
        let mut started = Vec::new();
        for wave in journal.group.waves() {
            let awaited: Vec<_> = journal.group.awaited_by(&wave).collect();
            if let Err(error) = self.wait_in_docker(&awaited, Duration::ZERO) {
                say(format!("  {}", sys::error::chain(&error)));
            }
            started.extend(wave.iter().map(|member| self.start_docker(journal, member)));
        }
        started.into_iter().collect()
    }

    /// Waits until these containers of Docker run, and listen on the same ports as before.
    pub(super) fn wait_in_docker(&self, members: &[&Member], settling: Duration) -> Result<()> {
        wait(self.context.options.wait_timeout, settling, || {
            for Member { name, listens, .. } in members {
                let now = self.context.docker.container(name)?;
                if !now.is_running() {
                    fail!("{name} has exited; see `docker logs {name}`");
                } else if now.is_restarting() {
                    return Ok(Some(format!("{name} keeps restarting")));
                } else if let Some(port) = listens.difference(&listening(&now)).next() {
                    return Ok(Some(format!("{name} does not listen on port {port}")));
                }
            }
            Ok(None)
        })
    }
}
