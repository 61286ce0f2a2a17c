//! Stops the services of the Swarm, and starts them again.

use std::time::Duration;

use serde_json::{Value, json};

use super::node::Request;
use super::plan::{Group, Service, add};
use super::{Swarm, changes};
use crate::docker::Json;
use crate::error::{Error, Result};
use crate::journal::Journal;
use crate::mover::wait;
use crate::{LABEL, say};

impl Swarm<'_> {
    pub(super) fn stop_swarm(&self, Journal { id, group, .. }: &Journal<Group>) -> Result<()> {
        say("  stopping Swarm's services");
        for service in &group.services {
            self.stop(service, id)?;
            self.forget_previous_spec(service)?;
        }
        group
            .services
            .iter()
            .try_for_each(|service| self.wait_until_stopped(service))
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
            let name = service.spec["Name"].text();
            Ok((running > 0).then(|| format!("Swarm still runs {running} tasks of {name}")))
        })
    }

    /// Gives a stopped service its tasks and ports again. Swarm may delete its old containers.
    pub(super) fn start(&self, service: &Service, attempt: &str) -> Result<()> {
        // An update would replace the tasks that wait for a node one by one, a minute for each.
        let mut empty = stopped(&service.spec, attempt);
        if let Some(replicated) = empty["Mode"].get_mut("Replicated") {
            replicated["Replicas"] = json!(0);
        }
        self.update(service, |_| Ok(empty.clone()))?;
        wait(self.context.options.wait_timeout, Duration::ZERO, || {
            let tasks = self.context.docker.get("/tasks")?;
            let is_left = tasks.items().any(|task| {
                task["ServiceID"] == service.id
                    && ["ready", "running"].contains(&task["DesiredState"].text())
            });
            let name = service.spec["Name"].text();
            Ok(is_left.then(|| format!("Swarm has not scaled {name} to 0")))
        })?;
        // Without this, a task that its restart policy does not restart would keep its place.
        let mut spec = service.spec.clone();
        let forced = &mut spec["TaskTemplate"]["ForceUpdate"];
        *forced = json!(forced.as_u64().unwrap_or_default() + 1);
        self.update(service, |_| Ok(spec.clone()))
    }

    /// Keeps `docker service rollback` from reverting a stop or a start by an adoption.
    pub(super) fn forget_previous_spec(&self, service: &Service) -> Result<()> {
        let now = self.inspect(service)?;
        if now["PreviousSpec"]["Labels"][LABEL] != now["Spec"]["Labels"][LABEL] {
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
            .map_or(service.tasks.len(), |replicas| replicas as usize);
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

    pub(super) fn inspect(&self, service: &Service) -> Result<Value> {
        self.context
            .docker
            .get(&format!("/services/{}", service.id))
    }

    /// Replaces the spec of a service atomically. `change` gets the current one.
    fn update(&self, service: &Service, change: impl Fn(&Value) -> Result<Value>) -> Result<()> {
        loop {
            let read = self.inspect(service)?;
            let path = format!(
                "/services/{}/update?version={}",
                service.id, read["Version"]["Index"]
            );
            match self.context.docker.post(&path, &change(&read["Spec"])?) {
                // Swarm has changed the service's status meanwhile.
                Err(Error::Docker { .. })
                    if self.inspect(service)?["Version"] != read["Version"] => {}
                other => return other,
            }
        }
    }
}

/// The spec with which a service runs no tasks, and leaves its ports to mini.
///
/// It keeps its replicas, because Swarm deletes the containers of a service that is scaled down
/// as soon as they have stopped, but keeps those that an update has stopped.
fn stopped(spec: &Value, attempt: &str) -> Value {
    let mut spec = spec.clone();
    spec["Labels"][LABEL] = json!(attempt);
    spec["EndpointSpec"]["Ports"].take();
    add(
        &mut spec["TaskTemplate"]["Placement"]["Constraints"],
        json!("node.id==moved-to-mini"),
    );
    // No new task starts, so the old ones must all stop without waiting for one.
    spec["UpdateConfig"] =
        json!({"Parallelism": 0, "Order": "stop-first", "FailureAction": "continue"});
    spec
}
