//! A simulated node. It takes tasks through the same states as a real worker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::volume::LEASE;
use model::{Health, Revision, Task, TaskState, TaskStatus};
use orchestrator::volumes::may_lease;
use spec::Timestamp;
use store::View;

use crate::disk::Disk;
use crate::fabric::Fabric;
use crate::rng::Rng;

/// The behaviour of containers of an image. Times are in milliseconds, and vary for each task from
/// half to one and a half of the value.
#[derive(Clone, Debug)]
pub struct Behaviour {
    /// Time until the container is created.
    pub step_ms: u64,
    /// Until the image is pulled.
    pub pull_ms: u64,
    /// Whether there is such an image.
    pub exists: bool,
    /// Time until it is healthy, if it has a health check; `None` for never.
    pub healthy_ms: Option<u64>,
    /// Time until it is given up, if its health check never passes.
    pub unhealthy_ms: u64,
    /// Whether its health check fails although it has passed before.
    pub is_ill: bool,
    /// How long it runs, and its exit code; `None` for ever.
    pub ends: Option<(u64, i32)>,
    /// How long it takes to stop.
    pub stop_ms: u64,
    /// The paths at which the image declares volumes.
    pub volumes: Vec<String>,
    /// Where it is reported to listen, if that is known.
    pub listening: Option<model::Listening>,
    /// Whether its front page has status 500.
    pub answers_with_errors: bool,
}

impl Default for Behaviour {
    fn default() -> Self {
        Behaviour {
            step_ms: 5,
            pull_ms: 50,
            exists: true,
            healthy_ms: Some(500),
            unhealthy_ms: 5000,
            is_ill: false,
            ends: None,
            stop_ms: 100,
            volumes: Vec::new(),
            listening: None,
            answers_with_errors: false,
        }
    }
}

impl Behaviour {
    /// Returns a behaviour that exits with this code after this time.
    pub fn ending(after_ms: u64, code: i32) -> Self {
        Behaviour {
            ends: Some((after_ms, code)),
            ..Behaviour::default()
        }
    }

    /// Returns a behaviour whose health check never passes.
    pub fn unhealthy() -> Self {
        Behaviour {
            healthy_ms: None,
            ..Behaviour::default()
        }
    }
}

/// Behaviours by image.
pub(crate) type Images = BTreeMap<String, Behaviour>;

/// A node.
#[derive(Default)]
pub(crate) struct Machine {
    pub(crate) id: String,
    /// Its power is off.
    pub(crate) crashed: bool,
    /// It is cut off from the network.
    pub(crate) cut: bool,
    /// Since when the leader has not heard of it.
    pub(crate) unheard_since: Option<Timestamp>,
    /// How it sends to tasks.
    pub(crate) fabric: Fabric,
    pub(crate) disk: Disk,
    containers: BTreeMap<String, Container>,
}

#[derive(Debug)]
struct Container {
    /// The task as it was first assigned.
    task: Arc<Task>,
    status: TaskStatus,
    desired: TaskState,
    /// Whether it runs on while its health check fails.
    may_be_unhealthy: bool,
    not_before: Option<Timestamp>,
    revision: Arc<Revision>,
    /// When it came to the state that it is in.
    since: Timestamp,
    /// When it was told to end.
    told_at: Option<Timestamp>,
    /// Its own share of chance.
    luck: u64,
    /// Its process was lost with the power.
    lost: bool,
    /// Until when it may run, once it has got a lease.
    lease_end: Option<Timestamp>,
}

impl Machine {
    pub(crate) fn new(id: &str) -> Self {
        Machine {
            id: id.to_owned(),
            ..Machine::default()
        }
    }

    pub(crate) fn reaches(&self) -> bool {
        !self.crashed && !self.cut
    }

    /// The power goes: no process is left.
    pub(crate) fn crash(&mut self) {
        self.crashed = true;
        self.fabric.lose();
        for container in self.containers.values_mut() {
            container.lost |= is_live(&container.status);
        }
    }

    /// How many of its processes live.
    pub(crate) fn processes(&self) -> usize {
        if self.crashed {
            return 0;
        }
        self.containers
            .values()
            .filter(|container| is_live(&container.status) && !container.lost)
            .count()
    }

    /// Renews leases if it has a leader's view, and kills processes without one. Returns the
    /// volumes that the others write to.
    pub(crate) fn writing(&mut self, view: Option<&View>, now: Timestamp) -> BTreeSet<String> {
        let mut written = BTreeSet::new();
        for (id, container) in self
            .containers
            .iter_mut()
            .filter(|(_, container)| is_live(&container.status))
        {
            if view.is_some_and(|view| may_lease(view, &self.id, id, container.lease_end.is_none()))
            {
                container.lease_end = Some(now + LEASE);
            }
            container.lost |=
                container.revision.task.placement.at_most_one && container.lease_end < Some(now);
            let mounts = container
                .revision
                .task
                .container
                .mounts
                .iter()
                .filter(|mount| !mount.read_only && !container.lost);
            written.extend(mounts.map(|mount| mount.source.clone()));
        }
        written
    }

    /// Takes over what the managers want of it.
    pub(crate) fn listen(&mut self, view: &View, now: Timestamp, rng: &mut Rng) {
        self.fabric.listen(view, now, rng);
        let is_ours = |task: &&Arc<Task>| {
            task.status.state() >= TaskState::Assigned && !task.status.state().is_final()
        };
        let wanted: BTreeMap<&str, &Arc<Task>> = view
            .tasks_on(&self.id)
            .filter(is_ours)
            .map(|task| (task.id.as_str(), task))
            .collect();
        self.containers.retain(|id, container| {
            wanted.contains_key(id.as_str())
                || (container.status.state().is_final() && view.tasks().get(id).is_some())
        });
        for (id, task) in wanted {
            let Some(revision) = view.revision(&task.service_id, task.revision) else {
                continue;
            };
            let container = self
                .containers
                .entry(id.to_owned())
                .or_insert_with(|| Container {
                    task: task.clone(),
                    status: task.status.clone(),
                    desired: task.desired_state(),
                    may_be_unhealthy: false,
                    not_before: task.not_before,
                    revision: revision.clone(),
                    since: now,
                    told_at: None,
                    luck: rng.roll(),
                    lost: false,
                    lease_end: None,
                });
            container.desired = task.desired_state();
            container.may_be_unhealthy = task.may_be_unhealthy();
            container.not_before = task.not_before;
            container.status.paused = task.paused && is_live(&container.status);
            if container.desired > TaskState::Running {
                container.told_at.get_or_insert(now);
            }
        }
    }

    /// When the next of its containers is due.
    pub(crate) fn next_time(&self, images: &Images) -> Option<Timestamp> {
        if self.crashed {
            return None;
        }
        let containers = self.containers.values();
        let steps = containers.filter_map(|container| container.due_at(images));
        steps.chain(self.fabric.due_at()).min()
    }

    /// Advances every container and the node's network. Returns whether something was programmed.
    pub(crate) fn advance(&mut self, images: &Images, now: Timestamp) -> bool {
        if self.crashed {
            return false;
        }
        let has_programmed = self.fabric.advance(now);
        for container in self.containers.values_mut() {
            while container.due_at(images).is_some_and(|due_at| due_at <= now) {
                container.step(images, &mut self.disk, now);
            }
        }
        has_programmed
    }

    /// Status reports that the managers don't have yet.
    pub(crate) fn news(&self, view: &View) -> Vec<Task> {
        let mut news = Vec::new();
        for (id, container) in &self.containers {
            let Some(known) = view.tasks().get(id) else {
                continue;
            };
            let told = known.status.state();
            let state = container.status.state();
            if told.is_final() || state < told || known.status == container.status {
                continue;
            }
            news.push(Task {
                status: container.status.clone(),
                ..Task::clone(known)
            });
        }
        news
    }
}

impl Container {
    fn behaviour<'a>(&self, images: &'a Images) -> Option<&'a Behaviour> {
        images.get(&self.revision.task.container.image)
    }

    fn probed(&self) -> bool {
        let health = &self.revision.task.container.healthcheck;
        health
            .as_ref()
            .is_some_and(|health| health.test.first().is_some_and(|word| word != "NONE"))
    }

    /// When its state changes next; `None` if it waits for something.
    fn due_at(&self, images: &Images) -> Option<Timestamp> {
        let usual = Behaviour::default();
        let behaviour = self.behaviour(images).unwrap_or(&usual);
        let mut rng = Rng::new(self.luck);
        let mut after =
            |from: Timestamp, mean_ms: u64| from + Duration::from_millis(rng.about(mean_ms));
        let state = self.status.state();
        if state.is_final() {
            return None;
        }
        if self.lost {
            return Some(self.since);
        }
        if let Some(told_at) = self.told_at {
            let live = is_live(&self.status);
            return Some(if live {
                after(told_at, behaviour.stop_ms)
            } else {
                told_at
            });
        }
        let is_unhealthy = self.status.health() == Health::Unhealthy;
        match state {
            _ if is_unhealthy && !self.may_be_unhealthy => Some(self.since),
            TaskState::Starting if is_unhealthy && behaviour.healthy_ms.is_none() => None,
            TaskState::Running if is_unhealthy != behaviour.is_ill => Some(self.since),
            _ if self.status.paused => None,
            TaskState::Assigned | TaskState::Accepted => Some(after(self.since, behaviour.step_ms)),
            TaskState::Preparing => Some(after(self.since, behaviour.pull_ms)),
            TaskState::Ready if self.desired == TaskState::Running => {
                Some(self.since).max(self.not_before)
            }
            TaskState::Starting if !self.probed() => Some(self.since),
            TaskState::Starting => Some(match behaviour.healthy_ms {
                Some(healthy_ms) => after(self.since, healthy_ms),
                None => after(self.since, behaviour.unhealthy_ms),
            }),
            TaskState::Running => behaviour
                .ends
                .map(|(ends_ms, _)| after(self.since, ends_ms)),
            _ => None,
        }
    }

    fn step(&mut self, images: &Images, disk: &mut Disk, now: Timestamp) {
        let usual = Behaviour::default();
        let behaviour = self.behaviour(images).unwrap_or(&usual);
        if self.lost {
            return self.end(TaskState::Failed, Some(137), "its node went down", now);
        }
        if self.told_at.is_some() {
            let code = is_live(&self.status).then_some(0);
            return self.end(TaskState::Shutdown, code, "", now);
        }
        let is_unhealthy = self.status.health() == Health::Unhealthy;
        match self.status.state() {
            _ if is_unhealthy && !self.may_be_unhealthy => {
                self.end(TaskState::Failed, Some(137), "its health check failed", now);
            }
            TaskState::Running if is_unhealthy != behaviour.is_ill => {
                self.status.routable = is_unhealthy;
                self.status.set_health(if is_unhealthy {
                    Health::Healthy
                } else {
                    Health::Unhealthy
                });
            }
            TaskState::Assigned => self.reach(TaskState::Accepted, now),
            TaskState::Accepted => self.reach(TaskState::Preparing, now),
            TaskState::Preparing if !behaviour.exists => {
                self.end(TaskState::Rejected, None, "no such image", now);
            }
            TaskState::Preparing => {
                if !disk.prepare(&self.task, &self.revision, &behaviour.volumes) {
                    return self.end(TaskState::Rejected, None, "its data is missing", now);
                }
                self.status.anonymous_volumes.clone_from(&behaviour.volumes);
                let kept = self.task.resumes.as_ref();
                let kept = kept.filter(|kept| kept.node_id == self.task.node_id);
                self.status.container_id = kept.map_or(&self.task.id, |kept| &kept.id).clone();
                self.reach(TaskState::Ready, now);
            }
            TaskState::Ready => {
                disk.started
                    .insert(self.task.name(&self.revision.service_name));
                self.status.listening.clone_from(&behaviour.listening);
                self.reach(TaskState::Starting, now);
                if self.probed() {
                    self.status.health = Health::Starting.into();
                }
            }
            TaskState::Starting if !self.probed() => {
                self.status.routable = true;
                self.reach(TaskState::Running, now);
            }
            TaskState::Starting if behaviour.healthy_ms.is_some() => {
                self.status.routable = true;
                self.status.health = Health::Healthy.into();
                self.reach(TaskState::Running, now);
            }
            TaskState::Starting => self.status.set_health(Health::Unhealthy),
            _ => match behaviour.ends {
                Some((_, 0)) => self.end(TaskState::Complete, Some(0), "", now),
                Some((_, code)) => {
                    let error = format!("it ended with {code}");
                    self.end(TaskState::Failed, Some(code), &error, now);
                }
                None => {}
            },
        }
    }

    fn reach(&mut self, state: TaskState, now: Timestamp) {
        self.status.set_state(state);
        self.status.at = now;
        self.status.message = state.to_string();
        self.since = now;
    }

    fn end(&mut self, state: TaskState, code: Option<i32>, error: &str, now: Timestamp) {
        self.reach(state, now);
        self.status.routable = false;
        self.status.paused = false;
        self.status.exit_code = code;
        error.clone_into(&mut self.status.error);
    }
}

fn is_live(status: &TaskStatus) -> bool {
    matches!(status.state(), TaskState::Starting | TaskState::Running)
}
