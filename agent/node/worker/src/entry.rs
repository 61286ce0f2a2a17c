//! A task of this node: its desired and observed state.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Cause, Health, Hook, Task, TaskState, TaskStatus};
use tokio::sync::{mpsc, oneshot, watch};

use crate::drain::{self, Stop, StopPlan, StopProgress};
use crate::event::Event;
use crate::executor::Container;
use crate::failure::Failure;
use crate::listening::PortWatch;
use crate::step::{Action, Desired, Observed};

/// A task of this node.
pub(crate) struct Entry {
    pub(crate) wanted: Desired,
    pub(crate) status: TaskStatus,
    /// The stop grace period; `None` uses the container's.
    pub(crate) grace: Option<Duration>,
    stop_plan: watch::Sender<StopPlan>,
    /// The hooks that run before it is stopped.
    pub(crate) pre_stop: Vec<Hook>,
    /// Whether the `post_start` hooks have run since its container was started.
    pub(crate) has_run_hooks: bool,
    /// Dropping it stops the `post_start` hook that runs.
    pub(crate) needs_hooks: Option<oneshot::Sender<()>>,
    /// See [`Task::owners`].
    pub(crate) owners: BTreeMap<String, String>,
    /// Whether this node has stopped routing to it.
    withdrawn: bool,
    pub(crate) container: Option<String>,
    pub(crate) observed: Observed,
    /// The running action.
    pub(crate) busy: Option<Action>,
    /// Dropping it cancels the pull of its image.
    pub(crate) needs_image: Option<oneshot::Sender<()>>,
    /// Whether it may have resources to clean up.
    pub(crate) touched: bool,
    pub(crate) watched: bool,
    pub(crate) ports: PortWatch,
    /// The volumes and paths that its container can write to.
    written: Vec<String>,
    /// Whether it is ready to start, but another task still writes to its data.
    pub(crate) is_held_back: bool,
    /// The task with the restarts in place counted; `None` if it has had none.
    pub(crate) restarted: Option<Box<Task>>,
}

impl Entry {
    pub(crate) fn new(wanted: Desired, status: TaskStatus, found: Option<Container>) -> Self {
        let mut entry = Entry {
            wanted,
            status,
            grace: None,
            stop_plan: watch::Sender::default(),
            pre_stop: Vec::new(),
            has_run_hooks: false,
            needs_hooks: None,
            owners: BTreeMap::new(),
            withdrawn: false,
            container: None,
            observed: Observed::Missing,
            busy: None,
            needs_image: None,
            touched: false,
            watched: false,
            ports: PortWatch::default(),
            written: Vec::new(),
            is_held_back: false,
            restarted: None,
        };
        if let Some(container) = found {
            entry.observe(container);
        }
        entry
    }

    /// Notes the state of its container.
    pub(crate) fn observe(&mut self, container: Container) {
        self.observed = container.observed;
        self.touched = true;
        if !self.status.state().is_final() {
            self.status.container_id.clone_from(&container.id);
            if self.observed.is_live() && self.status.state() < TaskState::Running {
                self.status.listening.get_or_insert_default();
            }
            if !container.addresses.is_empty() {
                self.status.addresses = container.addresses;
            }
            if !container.anonymous_volumes.is_empty() {
                self.status.anonymous_volumes = container.anonymous_volumes;
            }
        }
        self.written = container.written;
        self.container = Some(container.id);
    }

    /// Whether the managers want it to end.
    pub(crate) fn is_told_to_end(&self) -> bool {
        !self.wanted.assigned || self.wanted.desired > TaskState::Running
    }

    /// Whether its process runs in a namespace, or with the volumes, of the task with this ID.
    pub(crate) fn runs_with(&self, owner: &str) -> bool {
        self.observed.is_live() && self.owners.values().any(|id| id == owner)
    }

    /// Notes the result of its `post_start` hooks. A failure ends the task.
    pub(crate) fn end_hooks(&mut self, result: Result<(), Failure>) {
        self.busy = None;
        self.has_run_hooks = true;

        if let Err(failure) = result
            && !self.is_told_to_end()
            && !self.status.state().is_final()
        {
            self.status.set_state(TaskState::Failed);
            self.status.at = jiff::Timestamp::now().into();
            self.status.message = TaskState::Failed.to_string();
            self.status.error = failure.to_string();
        }
    }

    /// The data that this task, which is to stop, still writes to, and that `other` writes to too.
    pub(crate) fn still_writes(&self, other: &Entry) -> Option<&str> {
        let is_ending = self.is_told_to_end() || self.status.state().is_final();
        let may_run = self.observed.is_live() || self.busy == Some(Action::Start);
        let mut written = self.written.iter().filter(|_| is_ending && may_run);
        written
            .find(|source| other.written.contains(source))
            .map(String::as_str)
    }

    /// Says how it is to stop, even if it is stopping already. It only drains while it works.
    pub(crate) fn plan_stop(&self, mut plan: StopPlan) {
        plan.drains &= !self.withdrawn;
        self.stop_plan.send_replace(plan);
    }

    /// Notes the progress of its stop in its status.
    pub(crate) fn note(&mut self, progress: StopProgress) {
        let status = &mut self.status;
        match progress {
            StopProgress::Draining(flows) => status.message = drain::message(flows),
            StopProgress::Extension => status.is_extended = true,
            StopProgress::HookFailed(failure) if status.error.is_empty() => {
                status.set_cause(Cause::CutShort);
                status.error = failure.to_string();
            }
            StopProgress::Lost(loss) if status.error.is_empty() => {
                status.set_cause(Cause::CutShort);
                status.error = loss.to_string();
            }
            StopProgress::Lost(loss) if status.cause() == Cause::CutShort => {
                status.error += &format!("; it {loss}");
            }
            // It was stopped because it has failed, and that says more.
            StopProgress::Lost(_) | StopProgress::HookFailed(_) => {}
        }
    }

    /// Returns true once, when it has stopped serving but may still get traffic.
    pub(crate) fn stops_serving(&mut self) -> bool {
        let health = self.observed.health();
        // The peers of a member have to reach it, so that it can become healthy again.
        let serves = health
            .is_some_and(|health| health != Health::Unhealthy || self.wanted.may_be_unhealthy);
        let has_served = self.status.running_since.is_some() && !self.status.state().is_final();
        if serves || self.withdrawn || !has_served {
            return false;
        }
        self.withdrawn = true;
        self.stop_plan.send_modify(|plan| plan.drains = false);
        true
    }

    /// Returns true once, when it serves again after a restart in place.
    pub(crate) fn serves_again(&mut self) -> bool {
        let serves = self.withdrawn && self.restarted.is_some() && self.status.routable;
        if serves {
            self.withdrawn = false;
        }
        serves
    }

    /// Whether its process runs, and is not to be stopped.
    pub(crate) fn runs_on(&self) -> bool {
        self.observed.is_live()
            && self.wanted.assigned
            && self.wanted.desired == TaskState::Running
            && self.busy.is_none()
    }

    /// Whether it has served and should still run, but its container has ended.
    pub(crate) fn has_crashed(&self) -> bool {
        let Desired {
            desired,
            assigned,
            draining,
            ..
        } = self.wanted;
        let is_wanted = assigned && desired == TaskState::Running && !draining;
        let has_ended = matches!(
            self.observed,
            Observed::Exited { .. } | Observed::Failed(..)
        );
        is_wanted && has_ended && self.withdrawn && self.busy.is_none() && !self.watched
    }

    /// Takes it back to the state before its container was started.
    pub(crate) fn restart(&mut self, counted: Task) {
        self.restarted = Some(Box::new(counted));
        self.observed = Observed::Created;
        self.has_run_hooks = false;
        self.ports = PortWatch::default();
        self.status = TaskStatus::default();
        self.status.set_state(TaskState::Ready);
    }

    /// Whether it gets no new connections and is about to stop. Its last bytes may still be in
    /// flight.
    pub(crate) fn was_taken_out(&self) -> bool {
        self.wanted.draining && self.wanted.desired > TaskState::Running
    }

    /// Prepares its stop; `None` if it has no container.
    pub(crate) fn stop(
        &self,
        task: &str,
        events: mpsc::WeakUnboundedSender<Event>,
    ) -> Option<Stop> {
        let addresses = self.status.addresses.iter();
        Some(Stop {
            task: task.to_owned(),
            container: self.container.clone()?,
            addresses: addresses.filter_map(|on| on.address.parse().ok()).collect(),
            grace: self.grace,
            hooks: self.pre_stop.clone(),
            plan: self.stop_plan.subscribe(),
            events,
        })
    }
}
