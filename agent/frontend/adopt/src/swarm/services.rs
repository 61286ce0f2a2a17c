//! Stops the services of the Swarm, and starts them again.

use std::time::Duration;

use super::plan::{Group, Service};
use super::{Swarm, changes};
use crate::docker::{ServiceSpec, SwarmService};
use crate::error::{Error, Result};
use crate::mover::wait;
use crate::{LABEL, say};
use engine::journal::Journal;

impl Swarm<'_> {
    pub(super) fn stop_swarm(&self, Journal { id, group, .. }: &Journal<Group>) -> Result<()> {
        say("  stopping Swarm's services");
        for service in &group.services {
            self.stop(service, id)?;
            self.forget_previous_spec(service)?;
        }
        for service in &group.services {
            self.wait_until_stopped(service)?;
        }
        Ok(())
    }

    /// Makes the tasks of a service stop. Fails if someone else has updated it.
    pub(super) fn stop(&self, service: &Service, attempt: &str) -> Result<()> {
        self.update(service, |spec| {
            changes::check_spec(service, spec, attempt)?;
            Ok(stopped(&service.spec, attempt))
        })
    }

    pub(super) fn wait_until_stopped(&self, service: &Service) -> Result<()> {
        let timeout = self.context.options.wait_timeout + service.grace_period();
        wait(timeout, Duration::ZERO, || {
            let running = self.tasks([&service.id])?.len();
            let name = service.spec.name();
            Ok((running > 0).then(|| format!("Swarm still runs {running} tasks of {name}")))
        })
    }

    /// Gives a stopped service its tasks and ports again. Swarm may delete its old containers.
    pub(super) fn start(&self, service: &Service, attempt: &str) -> Result<()> {
        // An update would replace the tasks that wait for a node one by one, a minute for each.
        let mut empty = stopped(&service.spec, attempt);
        empty.scale_to_zero();
        self.update(service, |_| Ok(empty.clone()))?;
        wait(self.context.options.wait_timeout, Duration::ZERO, || {
            let tasks = self.context.docker.tasks()?;
            let is_left = tasks
                .iter()
                .any(|task| task.service_id.as_ref() == Some(&service.id) && task.is_wanted());
            let name = service.spec.name();
            Ok(is_left.then(|| format!("Swarm has not scaled {name} to 0")))
        })?;
        // Without this, a task that its restart policy does not restart would keep its place.
        let mut spec = service.spec.clone();
        spec.force_update();
        self.update(service, |_| Ok(spec.clone()))
    }

    /// Keeps `docker service rollback` from reverting a stop or a start by an adoption.
    pub(super) fn forget_previous_spec(&self, service: &Service) -> Result<()> {
        let now = self.inspect(service)?;
        if now.previous_label(LABEL) != now.spec.label(LABEL) {
            self.update(service, |spec| Ok(spec.clone()))?;
        }
        Ok(())
    }

    /// Says why a service is not ready in the Swarm yet.
    pub(super) fn pending_in_swarm(&self, service: &Service) -> Result<Option<String>> {
        let spec = self.inspect(service)?.spec;
        let name = spec.name();
        let wanted = spec
            .replicas()
            .map_or(service.tasks.len(), |replicas| replicas as usize);
        let tasks = self.tasks([&service.id])?;
        if tasks.len() < wanted {
            return Ok(Some(format!(
                "{name} has {} of {wanted} tasks",
                tasks.len()
            )));
        }
        for (container, node) in tasks {
            let ports = self.session(&node)?.listening(&container)?;
            if let Some(port) = service.listens.difference(&ports).next() {
                return Ok(Some(format!(
                    "{name} does not listen on port {port} on {node}"
                )));
            }
        }
        Ok(None)
    }

    pub(super) fn inspect(&self, service: &Service) -> Result<SwarmService> {
        self.context
            .docker
            .get(&format!("/services/{}", service.id))
    }

    /// Replaces the spec of a service atomically. `change` gets the current one.
    fn update(
        &self,
        service: &Service,
        change: impl Fn(&ServiceSpec) -> Result<ServiceSpec>,
    ) -> Result<()> {
        loop {
            let read = self.inspect(service)?;
            let version = read.version();
            let path = format!("/services/{}/update?version={version}", service.id);
            let spec = change(&read.spec)?;
            match self.context.docker.post(&path, Some(spec.json())) {
                // Swarm has changed the service's status meanwhile.
                Err(Error::Docker { .. }) if self.inspect(service)?.version() != version => {}
                other => return other,
            }
        }
    }
}

/// Returns the spec with which a service runs no tasks, and leaves its ports to mini.
///
/// It keeps its replicas, because Swarm deletes the containers of a service that is scaled down
/// as soon as they have stopped, but keeps those that an update has stopped.
fn stopped(spec: &ServiceSpec, attempt: &str) -> ServiceSpec {
    let mut spec = spec.clone();
    spec.set_label(LABEL, attempt);
    spec.remove_ports();
    spec.add_constraint("node.id==moved-to-mini".to_owned());
    // No new task starts, so the old ones must all stop without waiting for one.
    spec.update_all_at_once();
    spec
}
