//! The one stored state of a container: what is wanted, what is, and who stopped it. Pure.
//!
//! Only [`Lifecycle::after`] changes it. An operation first stores what it wants, and then takes
//! the [next step](Lifecycle::next_step) until none is left. The steps follow from the state alone
//! and may be repeated, so any process can finish an operation whose caller has died.

mod file;
pub(crate) mod stored;
#[cfg(test)]
mod tests;

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use spec::restart::RestartPolicy;

use crate::record::{Backoff, ExitStatus, State, Status};

/// The exit code of a container that was running when the host went down.
pub const UNKNOWN_EXIT_CODE: i32 = 255;
/// The exit code of a container whose monitor was killed: the kernel kills its processes too.
const KILLED: i32 = 137;

/// The stored state of a container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lifecycle {
    pub(crate) wanted: DesiredState,
    pub(crate) phase: Phase,
    /// How the last run has ended, or why the last start has failed.
    pub(crate) last_exit: Option<ExitStatus>,
    pub(crate) backoff: Option<Backoff>,
}

/// The goal of the latest operation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DesiredState {
    /// The container was never started, or has ended and is not to be restarted.
    #[default]
    Nothing,
    /// If the container doesn't run, it starts when its backoff is over.
    Running,
    /// The current run ends, and another one follows at once.
    Restarted,
    Stopped(StoppedBy),
    /// The container is removed, and with `volumes` its anonymous volumes too. This is final.
    Removed {
        volumes: bool,
    },
}

/// Who has stopped a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoppedBy {
    /// The next boot starts it only if its policy is `always`.
    Person,
    /// After a shutdown or a power cut, the next boot starts it if it has any restart policy.
    Host,
}

/// How far the current run has come.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    #[default]
    Idle,
    Running(Run),
    /// The process has ended, but its network and its files below the run root may still exist.
    Ended,
}

/// A run of a container, from just before the start of its monitor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) started_at: Timestamp,
    /// The goal of the restart that this run belongs to, until its process is known. If the starter
    /// dies before that, the restart is repeated.
    pub(crate) restart: Option<DesiredState>,
    pub(crate) process: Option<ProcessIdentity>,
    pub(crate) stop: Option<Stop>,
}

/// Tells a process from any later one with the same number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessIdentity {
    pub(crate) boot_id: String,
    pub(crate) pid: i32,
    /// Field 22 of proc_pid_stat(5).
    pub(crate) start_time: String,
}

/// How a process is to be ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Termination {
    pub(crate) signal: i32,
    /// The time from the signal to SIGKILL; `None` is endless.
    pub(crate) grace: Option<Duration>,
}

/// A stop that has begun. Its times count from the boot, so setting the clock doesn't move them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stop {
    pub(crate) termination: Termination,
    pub(crate) signalled_at: Option<Duration>,
    pub(crate) kill_at: Option<Duration>,
    pub(crate) is_by_host: bool,
}

/// Who starts a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartedBy {
    /// A person, who is told if the start fails.
    Person,
    /// A boot, or a restart whose caller has died. If the start fails, the policy tries again.
    Host,
    /// The restart policy, which goes on counting its restarts.
    Policy,
}

/// A request, or something that has happened to a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Input {
    /// A person starts a container that still has a process.
    KeepRunning,
    /// The current run is to end. Without a termination, the caller sends a signal itself.
    End(DesiredState, Option<Termination>),
    /// The stop signal was sent at this time since the boot.
    Signalled(Duration),
    Launching(StartedBy),
    Launched(ProcessIdentity),
    StartFailed {
        by: StartedBy,
        exit_code: i32,
        error: String,
    },
    Exited(ExitStatus),
    MonitorKilled,
    HostWentDown,
    TornDown,
    PolicyRemoved,
    /// A container that doesn't run is given to a new request, and forgets its last exit.
    Reused,
}

/// The next thing to do for a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Signal(i32),
    /// Wait for the exit, for at most this time.
    AwaitExit(Option<Duration>),
    Kill(Termination),
    TearDown,
    Remove {
        volumes: bool,
    },
    Start,
    StartAfterBackoff,
    Rest,
}

impl Lifecycle {
    /// Returns the state that follows from an input. An input that doesn't fit changes nothing.
    pub(crate) fn after(mut self, input: Input, policy: RestartPolicy, now: Timestamp) -> Self {
        let is_running = self.run().is_some();
        match input {
            Input::KeepRunning if self.stop().is_some() => self.want(DesiredState::Restarted),
            Input::KeepRunning if is_running => self.want(DesiredState::Running),
            Input::End(goal, termination) => self.begin_stop(goal, termination),
            Input::Signalled(uptime) => {
                if let Some(stop) = self.stop_mut() {
                    let own = stop
                        .termination
                        .grace
                        .map(|grace| uptime.saturating_add(grace));
                    stop.signalled_at = Some(uptime);
                    stop.kill_at = earliest(stop.kill_at, own);
                }
            }
            Input::Launching(by) if !is_running => self.launch(by, now),
            Input::Launched(process) => {
                if let Phase::Running(run) = &mut self.phase {
                    run.process = Some(process);
                    run.restart = None;
                }
            }
            Input::StartFailed {
                by,
                exit_code,
                error,
            } => {
                self.fail_start(by, exit_code, error);
                if by != StartedBy::Person {
                    self.follow_policy(policy, exit_code, Duration::ZERO, now);
                }
            }
            Input::Exited(exit) if is_running => self.end_run(exit, policy, now),
            Input::MonitorKilled => match self.run().and_then(|run| run.restart) {
                Some(goal) if self.wanted == DesiredState::Running => {
                    self.phase = Phase::Idle;
                    self.wanted = goal;
                }
                _ => {
                    let why = "the monitor of the container was killed";
                    self.lose_run(KILLED, why, policy, now);
                }
            },
            Input::HostWentDown => {
                self.want(DesiredState::Stopped(StoppedBy::Host));
                let why = "the host went down while the container was running";
                self.lose_run(UNKNOWN_EXIT_CODE, why, policy, now);
            }
            Input::TornDown if !is_running => self.phase = Phase::Idle,
            Input::PolicyRemoved if self.awaits_backoff() => self.want(DesiredState::Nothing),
            Input::Reused if !is_running && !self.is_being_removed() => self = Lifecycle::default(),
            Input::KeepRunning
            | Input::Reused
            | Input::Launching(_)
            | Input::Exited(_)
            | Input::TornDown
            | Input::PolicyRemoved => {}
        }

        self
    }

    /// Decides what to do next. `auto_remove` is `--rm`, and `uptime` the time since the boot.
    pub(crate) fn next_step(&self, auto_remove: bool, uptime: Duration) -> Step {
        if let Some(run) = self.run() {
            return run.stop.map_or(Step::Rest, |stop| stop.next_step(uptime));
        }

        let is_used_up = auto_remove && self.last_exit.is_some();
        match self.wanted {
            wanted if is_used_up && wanted != DesiredState::Restarted => {
                Step::Remove { volumes: true }
            }
            DesiredState::Removed { volumes } => Step::Remove { volumes },
            _ if self.phase == Phase::Ended => Step::TearDown,
            DesiredState::Restarted => Step::Start,
            DesiredState::Running => Step::StartAfterBackoff,
            DesiredState::Nothing | DesiredState::Stopped(_) => Step::Rest,
        }
    }

    /// Decides whether a boot starts the container.
    pub(crate) fn starts_at_boot(&self, policy: RestartPolicy) -> bool {
        let Some(exit) = self.last_exit.as_ref().filter(|_| self.run().is_none()) else {
            return false;
        };
        match self.wanted {
            DesiredState::Stopped(StoppedBy::Host) => policy != RestartPolicy::No,
            DesiredState::Running | DesiredState::Restarted | DesiredState::Removed { .. } => false,
            DesiredState::Nothing | DesiredState::Stopped(StoppedBy::Person) => {
                let is_stopped = self.wanted != DesiredState::Nothing;
                exit.started_at.is_some()
                    && policy.starts_at_boot(exit.exit_code, self.restarts(), is_stopped)
            }
        }
    }

    /// Returns the state as people see it. `alive` is the status of its process, if it has one.
    /// Until a start has made a process, the container looks as it did before.
    pub(crate) fn shown(&self, alive: Option<Status>) -> State {
        let mut state = State::new(Status::Created);
        state.backoff.clone_from(&self.backoff);
        state.stopped = matches!(
            self.wanted,
            DesiredState::Stopped(StoppedBy::Person) | DesiredState::Removed { .. }
        );

        if let Some((run, status)) = self.run().zip(alive) {
            state.status = status;
            state.started_at = Some(run.started_at);
            return state;
        }

        state.stopped_by_host = self.wanted == DesiredState::Stopped(StoppedBy::Host);
        if let Some(exit) = &self.last_exit {
            state.exit_code = Some(exit.exit_code);
            state.signal = exit.signal;
            state.oom_killed = exit.oom_killed;
            state.host_out_of_memory = exit.host_out_of_memory;
            state.error.clone_from(&exit.error);
            state.started_at = exit.started_at;
            state.finished_at = exit.finished_at;

            if self
                .run()
                .map_or(self.is_restarting(), |run| run.restart.is_some())
            {
                state.status = Status::Restarting;
            } else if exit.started_at.is_some() {
                state.status = Status::Exited;
            }
        }

        state
    }

    pub(crate) fn run(&self) -> Option<&Run> {
        match &self.phase {
            Phase::Running(run) => Some(run),
            Phase::Idle | Phase::Ended => None,
        }
    }

    pub(crate) fn stop(&self) -> Option<Stop> {
        self.run()?.stop
    }

    /// Whether the restart policy is going to start the container.
    pub(crate) fn awaits_backoff(&self) -> bool {
        self.run().is_none() && self.wanted == DesiredState::Running
    }

    /// Whether the container is between two runs.
    pub(crate) fn is_restarting(&self) -> bool {
        self.run().is_none()
            && matches!(self.wanted, DesiredState::Running | DesiredState::Restarted)
    }

    pub(crate) fn is_being_removed(&self) -> bool {
        matches!(self.wanted, DesiredState::Removed { .. })
    }

    /// Whether a stop, a restart or a removal has begun and is not finished.
    pub(crate) fn has_open_operation(&self) -> bool {
        self.stop().is_some() || self.wanted == DesiredState::Restarted || self.is_being_removed()
    }

    fn stop_mut(&mut self) -> Option<&mut Stop> {
        match &mut self.phase {
            Phase::Running(run) => run.stop.as_mut(),
            Phase::Idle | Phase::Ended => None,
        }
    }

    fn restarts(&self) -> u32 {
        self.backoff.as_ref().map_or(0, |backoff| backoff.count)
    }

    /// The latest goal wins, except that a removal is final, and that the host only stops a
    /// container that would otherwise run.
    fn want(&mut self, goal: DesiredState) {
        match (self.wanted, goal) {
            (DesiredState::Removed { .. }, _)
            | (
                DesiredState::Nothing | DesiredState::Stopped(_),
                DesiredState::Stopped(StoppedBy::Host),
            ) => {}
            _ => self.wanted = goal,
        }
    }

    /// A second stop sends its own signal, but never postpones the SIGKILL of the first.
    fn begin_stop(&mut self, goal: DesiredState, termination: Option<Termination>) {
        self.want(goal);
        let (Phase::Running(run), Some(termination)) = (&mut self.phase, termination) else {
            return;
        };

        let mut stop = Stop {
            termination,
            signalled_at: None,
            kill_at: None,
            is_by_host: goal == DesiredState::Stopped(StoppedBy::Host),
        };

        if let Some(first) = run.stop {
            stop.kill_at = first.kill_at;
            stop.is_by_host |= first.is_by_host;
            if first.signalled_at.is_none() {
                stop.termination.grace = earliest(termination.grace, first.termination.grace);
            }
        }

        run.stop = Some(stop);
    }

    fn launch(&mut self, by: StartedBy, now: Timestamp) {
        self.phase = Phase::Running(Run {
            started_at: now,
            restart: self.is_restarting().then_some(self.wanted),
            process: None,
            stop: None,
        });
        self.want(DesiredState::Running);
        if by != StartedBy::Policy {
            self.backoff = None;
        }
    }

    /// A container that ran before keeps its exit status.
    fn fail_start(&mut self, by: StartedBy, exit_code: i32, error: String) {
        let former = self
            .last_exit
            .take()
            .filter(|exit| exit.started_at.is_some());
        let mut exit = former.unwrap_or(ExitStatus {
            exit_code,
            ..ExitStatus::default()
        });
        exit.error = Some(error);

        self.last_exit = Some(exit);
        self.phase = Phase::Idle;
        self.want(DesiredState::Nothing);
        if by != StartedBy::Policy {
            self.backoff = None;
        }
    }

    /// Ends a run whose exit nobody has seen.
    fn lose_run(&mut self, exit_code: i32, why: &str, policy: RestartPolicy, now: Timestamp) {
        if let Some(run) = self.run() {
            let exit = ExitStatus {
                exit_code,
                started_at: Some(run.started_at),
                finished_at: Some(now),
                error: Some(why.to_owned()),
                ..ExitStatus::default()
            };
            self.end_run(exit, policy, now);
        }
    }

    fn end_run(&mut self, mut exit: ExitStatus, policy: RestartPolicy, now: Timestamp) {
        if exit.error.is_none() && self.stop().is_some_and(|stop| stop.is_by_host) {
            exit.error = Some("the host shut down while the container was running".to_owned());
        }
        let exit_code = exit.exit_code;
        let run_time = exit.run_time();

        self.last_exit = Some(exit);
        self.phase = Phase::Ended;
        if self.wanted == DesiredState::Running {
            self.follow_policy(policy, exit_code, run_time, now);
        }
    }

    fn follow_policy(
        &mut self,
        policy: RestartPolicy,
        exit_code: i32,
        ran: Duration,
        now: Timestamp,
    ) {
        match &self.last_exit {
            Some(exit) if policy.restarts_after_exit(exit_code, self.restarts()) => {
                self.backoff = Some(Backoff::next(self.backoff.as_ref(), exit, ran, now));
                self.want(DesiredState::Running);
            }
            _ => self.want(DesiredState::Nothing),
        }
    }
}

impl Stop {
    fn next_step(self, uptime: Duration) -> Step {
        match self.kill_at {
            _ if self.signalled_at.is_none() => Step::Signal(self.termination.signal),
            Some(deadline) if deadline <= uptime => Step::Kill(self.termination),
            deadline => Step::AwaitExit(deadline.map(|deadline| deadline - uptime)),
        }
    }
}

/// Returns the earlier of two times, where `None` is never.
fn earliest(first: Option<Duration>, second: Option<Duration>) -> Option<Duration> {
    first.into_iter().chain(second).min()
}
