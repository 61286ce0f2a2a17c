//! The tasks of this node: their desired state, their current state, and running actions.

mod hold_back;
mod ports;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::v1::AssignmentsMessage;
use model::{Health, Task, TaskState, TaskStatus};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::actions::{persist, prepare, set_paused};
use crate::assignments::Assignments;
use crate::drain::{StopPlan, StopProgress};
use crate::entry::Entry;
use crate::event::Event;
use crate::executor::{Container, Executor};
use crate::failure::Failure;
use crate::network_updater::NetworkUpdater;
use crate::state::WorkerState;
use crate::step::{Action, Desired, Observed, Step, step};
use crate::{hooks, in_place};

/// How often to check whether a task that has ended is to be restarted in place.
const RESTART_INTERVAL: Duration = Duration::from_millis(500);

/// Reacts to events, one after the other.
pub(crate) struct Actor {
    executor: Arc<dyn Executor>,
    /// The updater of the node's network; `None` when the node has left.
    network_updater: Option<NetworkUpdater>,
    /// Where its own jobs send events.
    events: mpsc::WeakUnboundedSender<Event>,
    state: Arc<WorkerState>,
    assignments: Assignments,
    entries: BTreeMap<String, Entry>,
    /// Existing containers of tasks that the managers have not mentioned yet.
    found: BTreeMap<String, Container>,
    jobs: JoinSet<Event>,
    leaving: Option<oneshot::Sender<()>>,
}

impl Actor {
    pub(crate) fn new(
        executor: Arc<dyn Executor>,
        node_id: &str,
        state: Arc<WorkerState>,
        events: mpsc::WeakUnboundedSender<Event>,
    ) -> Self {
        Actor {
            network_updater: Some(NetworkUpdater::begin(
                executor.clone(),
                state.clone(),
                node_id.to_owned(),
            )),
            executor,
            events,
            state,
            assignments: Assignments::default(),
            entries: BTreeMap::new(),
            found: BTreeMap::new(),
            jobs: JoinSet::new(),
            leaving: None,
        }
    }

    pub(crate) async fn run(mut self, mut events: mpsc::UnboundedReceiver<Event>) {
        let executor = self.executor.clone();
        self.found = persist("find the containers of tasks", || executor.find()).await;
        let mut restart_at = Instant::now();
        loop {
            let has_crashes = self.unreported_crashes().next().is_some();
            let has_held_back = self.entries.values().any(|entry| entry.is_held_back);
            let event = tokio::select! {
                // What a job has reported comes before its end.
                biased;
                event = events.recv() => event,
                Some(done) = self.jobs.join_next() => done.ok(),
                () = sleep_until(restart_at), if has_crashes || has_held_back => {
                    restart_at = Instant::now() + RESTART_INTERVAL;
                    self.restart_in_place();
                    self.retry_held_back();
                    None
                }
            };
            if let Some(event) = event {
                self.take(event);
                self.retry_held_back();
            }
            if self.entries.is_empty()
                && let Some(done) = self.leaving.take()
            {
                self.unprogram().await;
                // The caller may have timed out.
                let _ = done.send(());
                return;
            }
        }
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Assigned(message) if self.leaving.is_none() => self.assigned(message),
            Event::Assigned(_) => {}
            Event::Unknown(tasks) => {
                for task in tasks {
                    self.assignments.forget(&task);
                    self.unassign(&task);
                    self.drive(&task);
                }
            }
            Event::Hints(nodes) => {
                if let Some(network_updater) = &self.network_updater {
                    network_updater.set_hints(nodes);
                }
            }
            Event::Removed if self.leaving.is_none() => self.assigned(nothing()),
            Event::Removed => {}
            Event::Leave(done) => {
                self.leaving = Some(done);
                self.assigned(nothing());
            }
            Event::Count(answer) => {
                let mut tasks = BTreeMap::new();
                for entry in self.entries.values() {
                    *tasks.entry(entry.status.state()).or_default() += 1;
                }
                // The caller may have timed out.
                let _ = answer.send(tasks);
            }
            Event::ContainerOf(task, answer) => {
                let container = match self.entries.get(&task) {
                    Some(entry) => entry.container.clone(),
                    None => self.found.get(&task).map(|found| found.id.clone()),
                };
                // The request may have been cancelled.
                let _ = answer.send(container);
            }
            Event::Paused(task, paused) => self.note_paused(&task, paused),
            Event::Stopping(task, progress) => self.stopping(&task, progress),
            Event::Listening(task, listening, activity) => {
                self.note_ports(&task, listening, activity)
            }
            Event::Done(task, action, result) => self.done(&task, action, result),
            Event::HooksEnded(task, result) => {
                if let Some(entry) = self.entries.get_mut(&task) {
                    entry.end_hooks(result);
                    if entry.status.state().is_final() && entry.wanted.assigned {
                        self.state.report(&task, &entry.status);
                    }
                }
                self.drive(&task);
            }
            Event::Observed(task, container) => {
                if let Some(entry) = self.entries.get_mut(&task) {
                    entry.watched = false;
                    entry.observe(container);
                }
                self.drive(&task);
            }
        }
    }

    fn assigned(&mut self, message: AssignmentsMessage) {
        let complete = message.complete;
        self.assignments
            .apply(complete, message.put, message.remove);
        let assigned_state = self.assignments.take_changed_state();
        if let Some(network_updater) = &self.network_updater
            && self.leaving.is_none()
        {
            network_updater.update(message.version, assigned_state);
        }
        let tasks: Vec<Task> = self.assignments.tasks().values().cloned().collect();
        for task in &tasks {
            self.assign(task, complete);
        }
        if complete {
            for (task, container) in std::mem::take(&mut self.found) {
                let wanted = Desired {
                    desired: TaskState::Remove,
                    assigned: false,
                    draining: false,
                    paused: false,
                    awaited_port: None,
                    is_check_excused: false,
                    may_be_unhealthy: false,
                    awaits_hooks: false,
                };
                let entry = Entry::new(wanted, TaskStatus::default(), Some(container));
                self.entries.insert(task, entry);
            }
        }
        let known: Vec<String> = self.entries.keys().cloned().collect();
        for task in &known {
            if !self.assignments.tasks().contains_key(task) {
                self.unassign(task);
            }
        }
        for task in &known {
            self.drive(task);
        }
    }

    fn assign(&mut self, task: &Task, complete: bool) {
        let wanted = Desired {
            desired: task.desired_state(),
            assigned: true,
            draining: task.draining_since.is_some(),
            paused: task.paused,
            awaited_port: None,
            is_check_excused: false,
            may_be_unhealthy: task.may_be_unhealthy(),
            awaits_hooks: false,
        };
        let found = self.found.remove(&task.id);
        let entry = self
            .entries
            .entry(task.id.clone())
            .or_insert_with(|| Entry::new(wanted, task.status.clone(), found));
        entry.wanted = wanted;
        entry.grace = self.assignments.grace(task).or(entry.grace);
        entry.plan_stop(self.assignments.stop_plan(task));
        entry.owners.clone_from(&task.owners);
        if let Some(spec) = self.assignments.spec(task) {
            entry.pre_stop.clone_from(&spec.pre_stop);
        }
        let known = task.status.state();
        let now = entry.status.state();
        if known.is_final() && !now.is_final() {
            // The managers gave up on it and replaced it.
            entry.status.set_state(known);
        } else if complete && known != now && self.state.is_acknowledged(&task.id) {
            self.state.report(&task.id, &entry.status);
        }
    }

    fn unassign(&mut self, task: &str) {
        if let Some(entry) = self.entries.get_mut(task) {
            entry.wanted.assigned = false;
            entry.plan_stop(StopPlan::default());
            self.state.forget(task);
        }
    }

    fn done(&mut self, task: &str, action: Action, result: Result<Option<Container>, Failure>) {
        let Some(entry) = self.entries.get_mut(task) else {
            return;
        };
        entry.busy = None;
        match result {
            Ok(Some(container)) => entry.observe(container),
            Ok(None) => {
                self.entries.remove(task);
                self.state.set_container(task, None);
                return;
            }
            Err(failure) => {
                tracing::warn!(task, ?action, %failure, "a task can't go on");
                entry.observed = Observed::Failed(failure.task_cause(), failure.to_string());
            }
        }
        self.drive(task);
    }

    fn note_paused(&mut self, task: &str, paused: bool) {
        if let Some(entry) = self.entries.get_mut(task) {
            entry.busy = None;
            if entry.wanted.assigned && entry.status.paused != paused {
                entry.status.paused = paused;
                self.state.report(task, &entry.status);
            }
        }
        self.drive(task);
    }

    /// Stops routing to a task that no longer serves.
    fn withdraw(&mut self, task: &str) {
        let entry = self.entries.get_mut(task);
        if !entry.is_some_and(|entry| entry.stops_serving() && !entry.was_taken_out()) {
            return;
        }
        let executor = self.executor.clone();
        let task = task.to_owned();
        tokio::spawn(async move {
            if let Err(failure) = executor.withdraw(&task).await {
                tracing::warn!(task, %failure, "a task that has ended may still be sent to");
            }
        });
    }

    /// The tasks that have ended by themselves, while the managers think that they run.
    fn unreported_crashes(&self) -> impl Iterator<Item = (&String, &Entry)> {
        let entries = self.entries.iter();
        entries.filter(|(task, entry)| entry.has_crashed() && !self.state.is_acknowledged(task))
    }

    fn restart_in_place(&mut self) {
        if self.state.time_without_managers() < in_place::GRACE || self.executor.is_shutting_down()
        {
            return;
        }
        let now = jiff::Timestamp::now().into();
        let due = self.unreported_crashes().filter_map(|(id, entry)| {
            let task = self
                .assignments
                .tasks()
                .get(id)
                .filter(|task| !task.status.state().is_final())?;
            // Only the managers replace the tasks of a pod together.
            let mut others = self.entries.values();
            if !task.owners.is_empty() || others.any(|other| other.runs_with(id)) {
                return None;
            }
            let revision = self.assignments.assigned_task(task).ok()?.revision;
            let task = entry.restarted.as_deref().unwrap_or(task);
            in_place::restart(task, &revision.task, &entry.status, now)
        });
        for counted in due.collect::<Vec<_>>() {
            let task = counted.id.clone();
            if let Some(entry) = self.entries.get_mut(&task) {
                tracing::warn!(
                    task,
                    error = entry.status.error,
                    "no manager answers, so this node restarts a task itself"
                );
                entry.restart(counted);
                self.state.report(&task, &entry.status);
                self.drive(&task);
            }
        }
    }

    /// Routes to a task again that serves after a restart in place.
    fn reinstate(&mut self, task: &str) {
        if !self.entries.get_mut(task).is_some_and(Entry::serves_again) {
            return;
        }
        let executor = self.executor.clone();
        let task = task.to_owned();
        tokio::spawn(async move {
            if let Err(failure) = executor.reinstate(&task).await {
                tracing::warn!(task, %failure, "a restarted task may get no traffic yet");
            }
        });
    }

    /// Reports the progress of a task that is stopping.
    fn stopping(&mut self, task: &str, progress: StopProgress) {
        let Some(entry) = self.entries.get_mut(task) else {
            return;
        };
        if entry.wanted.assigned && !entry.status.state().is_final() {
            let before = entry.status.clone();
            entry.note(progress);
            if entry.status != before {
                self.state.report(task, &entry.status);
            }
        }
    }

    /// Removes the network state after the node has left.
    async fn unprogram(&mut self) {
        if let Some(network_updater) = self.network_updater.take() {
            network_updater.end().await;
        }
        let executor = self.executor.clone();
        persist("take away the networks of the cluster", || {
            executor.unprogram()
        })
        .await;
    }

    /// Takes a task's next steps.
    fn drive(&mut self, task: &str) {
        self.withdraw(task);
        loop {
            let Some(entry) = self.entries.get_mut(task) else {
                return;
            };
            if entry.is_told_to_end() {
                entry.needs_hooks = None;
            }
            if matches!(entry.busy, Some(busy) if busy != Action::Prepare) {
                break;
            }
            if entry.status.state().is_final() {
                entry.needs_image = None;
            }
            let assigned = self.assignments.tasks().get(task);
            entry.wanted.awaited_port = assigned
                .and_then(|assigned| assigned.expected_ports.as_ref())
                .and_then(|expected| entry.ports.awaited(expected, &entry.status));
            let fails_before_listening = entry.wanted.awaited_port.is_some()
                && entry.observed.health() == Some(Health::Unhealthy);
            let work = &mut entry.ports.work;
            entry.wanted.is_check_excused =
                work.excuses_check(fails_before_listening, Instant::now());
            let spec = assigned.and_then(|assigned| self.assignments.spec(assigned));
            entry.wanted.awaits_hooks =
                !entry.has_run_hooks && spec.is_some_and(|spec| !spec.post_start.is_empty());
            match step(entry.wanted, &entry.status, &entry.observed) {
                Step::Become(mut status) => {
                    tracing::debug!(task, from = %entry.status.state(), to = %status.state(), error = status.error, "task");
                    status.at = jiff::Timestamp::now().into();
                    entry.status = status.after(&entry.status);
                    if entry.wanted.assigned {
                        self.state.report(task, &entry.status);
                    }
                }
                Step::Do(_) if entry.busy.is_some() => break,
                Step::Do(action) => {
                    if !self.hold_back(task, action) {
                        self.begin(task, action);
                    }
                    break;
                }
                Step::Rest => break,
            }
        }
        self.reinstate(task);
        self.watch(task);
        self.read_ports(task);
    }

    fn begin(&mut self, task: &str, action: Action) {
        let Some(entry) = self.entries.get_mut(task) else {
            return;
        };
        let executor = self.executor.clone();
        let container = entry.container.clone();
        let id = task.to_owned();
        match action {
            Action::Prepare | Action::Start => {
                let Some(assigned) = self.assignments.tasks().get(task) else {
                    return;
                };
                let assigned = match self.assignments.assigned_task(assigned) {
                    Ok(assigned) => assigned,
                    Err(missing) => {
                        let message = missing.to_string();
                        if entry.status.message != message {
                            entry.status.message = message;
                            self.state.report(task, &entry.status);
                        }
                        return;
                    }
                };
                entry.touched = true;
                let (needs_image, cancelled) = oneshot::channel();
                entry.needs_image = Some(needs_image);
                self.jobs.spawn(async move {
                    let done = match (action, &container) {
                        (Action::Start, Some(container)) => {
                            executor.start(&assigned, container).await
                        }
                        _ => prepare(&*executor, &assigned, cancelled).await,
                    };
                    Event::Done(id, action, done.map(Some))
                });
            }
            Action::RunHooks => {
                let assigned = self.assignments.tasks().get(task);
                let spec = assigned.and_then(|assigned| self.assignments.spec(assigned));
                let Some((spec, container)) = spec.zip(container) else {
                    return;
                };
                let list = spec.post_start.clone();
                let observed = entry.observed.clone();
                let (needs_hooks, cancelled) = oneshot::channel();
                entry.needs_hooks = Some(needs_hooks);
                "running its post_start hook".clone_into(&mut entry.status.message);
                self.state.report(task, &entry.status);

                self.jobs.spawn(async move {
                    let result = tokio::select! {
                        result = hooks::after_start(&*executor, &container, &observed, &list) => result,
                        _ = cancelled => Err(Failure::Interrupted("a hook")),
                    };
                    Event::HooksEnded(id, result)
                });
            }
            Action::Stop => {
                let Some(stop) = entry.stop(&id, self.events.clone()) else {
                    return;
                };
                let state = self.state.clone();
                self.jobs.spawn(async move {
                    let stopped = stop.run(&*executor, &state).await;
                    Event::Done(id, action, Ok(Some(stopped)))
                });
            }
            Action::Pause | Action::Unpause => {
                let Some(container) = container else {
                    return;
                };
                let paused = action == Action::Pause;
                self.jobs.spawn(async move {
                    Event::Paused(id, set_paused(&*executor, &container, paused).await)
                });
            }
            Action::Remove if !entry.touched => {
                self.entries.remove(task);
                return;
            }
            Action::Remove => {
                self.jobs.spawn(async move {
                    let remove = || executor.remove(&id, container.as_deref());
                    persist("remove a container", remove).await;
                    Event::Done(id, action, Ok(None))
                });
            }
        }
        entry.busy = Some(action);
    }

    /// Ensures that a running container is watched.
    fn watch(&mut self, task: &str) {
        let Some(entry) = self.entries.get_mut(task) else {
            return;
        };
        let lives = entry.observed.is_live();
        self.state
            .set_container(task, entry.container.as_ref().map(|id| (id.clone(), lives)));
        if let Some(container) = entry.container.clone()
            && lives
            && !entry.watched
        {
            entry.watched = true;
            let executor = self.executor.clone();
            let observed = entry.observed.clone();
            let id = task.to_owned();
            self.jobs.spawn(async move {
                let next = || executor.next(&container, &observed);
                Event::Observed(id, persist("watch a container", next).await)
            });
        }
    }
}

/// An empty set of assignments.
fn nothing() -> AssignmentsMessage {
    AssignmentsMessage {
        complete: true,
        ..AssignmentsMessage::default()
    }
}
