//! Decides a task's next step from its desired state, its status and its container's state. Pure; a
//! task only moves forward, one step at a time.

#[cfg(test)]
mod tests;

use model::{Cause, Health, TaskState, TaskStatus};

/// The desired state of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Desired {
    /// The state it shall reach.
    pub desired: TaskState,
    /// Whether it is assigned to this node still. One that isn't is ended, and its container
    /// removed.
    pub assigned: bool,
    /// Whether it is draining: it gets no new connections, and open ones last until it exits.
    pub draining: bool,
    /// Whether its processes are to be frozen.
    pub paused: bool,
    /// A port that it has to open before it counts as running.
    pub awaited_port: Option<u32>,
    /// Whether its health check has failed while it was busy with its start, and gets more time.
    pub is_check_excused: bool,
    /// Whether it runs on while its health check fails, because its peers may only be away.
    pub may_be_unhealthy: bool,
    /// Whether it has `post_start` hooks that have not run yet. It only counts as started then.
    pub awaits_hooks: bool,
}

/// The observed state of a task's container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observed {
    /// The task has no container.
    Missing,
    /// It was created but never started.
    Created,
    /// The container's process runs.
    Running(Health),
    /// Its process runs, and its last health check failed.
    CheckFailed {
        /// The resulting health.
        health: Health,
        /// What the check printed, in one line.
        output: String,
    },
    /// Its process has ended.
    Exited {
        /// The exit code as a shell reports it: 137 after SIGKILL.
        exit_code: i32,
        /// If it was OOM-killed, whether that was at its own limit or for its node's lack.
        out_of_memory: Option<Cause>,
        /// Why its end was not seen; empty otherwise.
        error: String,
    },
    /// Why it can't be created or started.
    Failed(Cause, String),
}

impl Observed {
    /// Whether its process runs.
    pub fn is_live(&self) -> bool {
        self.health().is_some()
    }

    /// The health of a running process.
    pub fn health(&self) -> Option<Health> {
        match self {
            Observed::Running(health) | Observed::CheckFailed { health, .. } => Some(*health),
            _ => None,
        }
    }
}

/// An action on a task's container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Pull its image and create it.
    Prepare,
    /// Start the container.
    Start,
    /// Run its `post_start` hooks.
    RunHooks,
    /// Freeze its processes.
    Pause,
    /// Thaw its processes.
    Unpause,
    /// Stop it, and kill it after the grace period.
    Stop,
    /// Remove it and its resources.
    Remove,
}

/// The next step of a task.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Set this status; the caller fills in `at`.
    Become(Box<TaskStatus>),
    /// Do this, then decide again.
    Do(Action),
    /// Nothing until something changes.
    Rest,
}

/// The error of a task whose container is unhealthy; what its health check printed follows.
pub const UNHEALTHY: &str = "unhealthy container";
const GONE: &str = "its container was removed";

/// Decides the next step.
pub fn step(wanted: Desired, status: &TaskStatus, observed: &Observed) -> Step {
    let next = next(wanted, status, observed);
    if next != *status {
        return Step::Become(Box::new(next));
    }
    match action(wanted, status, observed) {
        Some(action) => Step::Do(action),
        None => Step::Rest,
    }
}

/// Whether the task is to end.
fn ends(wanted: Desired) -> bool {
    !wanted.assigned || wanted.desired > TaskState::Running
}

/// Whether it may get traffic while it serves. Once it may not, all nodes forget its remaining
/// connections.
fn is_sent_to(wanted: Desired) -> bool {
    let is_taken_out = wanted.draining && wanted.desired > TaskState::Running;
    wanted.assigned && (wanted.desired == TaskState::Running || is_taken_out)
}

fn next(wanted: Desired, status: &TaskStatus, observed: &Observed) -> TaskStatus {
    let mut next = status.clone();
    if !status.state().is_final() {
        // An unhealthy container is stopped even if it recovers meanwhile.
        if let Some(health) = observed.health()
            && (status.health() != Health::Unhealthy || wanted.may_be_unhealthy)
        {
            let is_excused = health == Health::Unhealthy
                && wanted.is_check_excused
                && status.state() == TaskState::Starting;
            next.set_health(if is_excused { Health::Starting } else { health });
            if status.health() == Health::Unhealthy && next.health() != Health::Unhealthy {
                next.error.clear();
                next.set_cause(Cause::Unspecified);
                "healthy again".clone_into(&mut next.message);
            }
        }
        if ends(wanted) {
            towards_the_end(&mut next, observed)
        } else {
            onwards(wanted, &mut next, observed)
        }
    }
    next.paused &= observed.is_live();
    next.routable = next.state() == TaskState::Running
        && is_sent_to(wanted)
        && observed.is_live()
        && next.health() != Health::Unhealthy;
    next
}

fn towards_the_end(next: &mut TaskStatus, observed: &Observed) {
    match observed {
        Observed::Running(_) | Observed::CheckFailed { .. } => {
            "shutting down".clone_into(&mut next.message);
        }
        Observed::Exited { exit_code, .. } => {
            next.exit_code = Some(*exit_code);
            let was_cut_short = next.cause() == Cause::CutShort;
            become_state(next, TaskState::Shutdown, "shut down");
            if was_cut_short {
                next.set_cause(Cause::CutShort);
            }
        }
        Observed::Missing | Observed::Created | Observed::Failed(..) => {
            become_state(next, TaskState::Shutdown, "shut down before it ran");
        }
    }
}

fn onwards(wanted: Desired, next: &mut TaskStatus, observed: &Observed) {
    match (next.state(), observed) {
        (state, _) if state < TaskState::Accepted => {
            become_state(next, TaskState::Accepted, "accepted");
        }
        (TaskState::Accepted, _) => become_state(next, TaskState::Preparing, "preparing"),
        (TaskState::Preparing, Observed::Missing) => {}
        (TaskState::Preparing, Observed::Failed(cause, why)) => {
            fail(next, TaskState::Rejected, *cause, why)
        }
        (TaskState::Preparing, _) => become_state(next, TaskState::Ready, "ready to start"),
        (TaskState::Ready, Observed::Created) => {}
        (TaskState::Ready, _) if wanted.awaits_hooks && observed.is_live() => {}
        (
            TaskState::Ready,
            Observed::Running(_) | Observed::CheckFailed { .. } | Observed::Exited { .. },
        ) => {
            become_state(next, TaskState::Starting, "starting");
        }
        (_, Observed::Failed(cause, why)) => fail(next, TaskState::Failed, *cause, why),
        (_, Observed::Missing | Observed::Created) => {
            fail(next, TaskState::Failed, Cause::Unspecified, GONE)
        }
        (_, Observed::Exited { .. }) => ended(next, observed),
        (_, Observed::Running(_) | Observed::CheckFailed { .. }) => live(wanted, next, observed),
    }
}

/// A process that should keep running.
fn live(wanted: Desired, next: &mut TaskStatus, observed: &Observed) {
    let output = match observed {
        Observed::CheckFailed { output, .. } => output.as_str(),
        _ => "",
    };

    match (next.state(), next.health()) {
        // Keep the check that made it unhealthy: later ones see a container that is being stopped.
        (_, Health::Unhealthy) if next.error.is_empty() => {
            next.set_cause(Cause::HealthCheck);
            next.error = told(UNHEALTHY, output);
            UNHEALTHY.clone_into(&mut next.message);
        }
        (TaskState::Starting, Health::Unprobed | Health::Healthy) => match wanted.awaited_port {
            None => become_state(next, TaskState::Running, "started"),
            Some(port) => {
                next.set_cause(Cause::NotListening);
                let busy = if next.busy_for_ms > 0 {
                    "busy, and "
                } else {
                    ""
                };
                next.message = format!("{busy}not listening on port {port} yet");
            }
        },
        (TaskState::Starting, Health::Starting) if !output.is_empty() => {
            next.set_cause(Cause::HealthCheck);
            next.message = told("not healthy yet", output);
        }
        (TaskState::Starting, Health::Recovering) if !output.is_empty() => {
            next.set_cause(Cause::HealthCheck);
            next.message = told("not healthy yet, and may be recovering its data", output);
        }
        _ => {}
    }
}

fn told(what: &str, output: &str) -> String {
    match output {
        "" => what.to_owned(),
        output => format!("{what}: {output}"),
    }
}

/// A process that has ended without being told to.
fn ended(next: &mut TaskStatus, observed: &Observed) {
    let Observed::Exited {
        exit_code,
        out_of_memory,
        error,
    } = observed
    else {
        return;
    };

    next.exit_code = Some(*exit_code);
    if next.health() == Health::Unhealthy {
        let why = match next.error.as_str() {
            "" => UNHEALTHY.to_owned(),
            known => known.to_owned(),
        };
        fail(next, TaskState::Failed, Cause::HealthCheck, &why);
    } else if !error.is_empty() {
        fail(next, TaskState::Failed, Cause::Interrupted, error);
    } else if *exit_code == 0 {
        become_state(next, TaskState::Complete, "finished");
    } else {
        let (cause, memory) = match *out_of_memory {
            Some(cause @ Cause::NodeOutOfMemory) => (cause, ": its node ran out of memory"),
            Some(cause) => (cause, ": out of memory"),
            None => (Cause::ExitCode, ""),
        };
        let why = format!("task: non-zero exit ({exit_code}){memory}");
        fail(next, TaskState::Failed, cause, &why);
    }
}

fn become_state(next: &mut TaskStatus, state: TaskState, message: &str) {
    next.set_state(state);
    next.set_cause(Cause::Unspecified);
    message.clone_into(&mut next.message);
}

fn fail(next: &mut TaskStatus, state: TaskState, cause: Cause, why: &str) {
    become_state(next, state, &state.to_string());
    next.set_cause(cause);
    why.clone_into(&mut next.error);
}

fn action(wanted: Desired, status: &TaskStatus, observed: &Observed) -> Option<Action> {
    let state = status.state();
    match observed {
        Observed::Running(_) | Observed::CheckFailed { .. } => {
            let unhealthy = status.health() == Health::Unhealthy && !wanted.may_be_unhealthy;
            match (wanted.paused, status.paused) {
                _ if ends(wanted) || state.is_final() || unhealthy => Some(Action::Stop),
                _ if state == TaskState::Ready && wanted.awaits_hooks => Some(Action::RunHooks),
                (true, false) => Some(Action::Pause),
                (false, true) => Some(Action::Unpause),
                _ => None,
            }
        }
        _ if !wanted.assigned => Some(Action::Remove),
        Observed::Missing => (state == TaskState::Preparing).then_some(Action::Prepare),
        Observed::Created => {
            let starts = state == TaskState::Ready && wanted.desired == TaskState::Running;
            starts.then_some(Action::Start)
        }
        Observed::Exited { .. } | Observed::Failed(..) => None,
    }
}
