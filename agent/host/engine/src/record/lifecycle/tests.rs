//! Runs every pair of operations in every order of their steps, with a crash at each step.

use std::collections::BTreeSet;

use super::*;

const GRACE: Duration = Duration::from_secs(10);
const ON_FAILURE: RestartPolicy = RestartPolicy::OnFailure { max_retries: 1 };
const POLICIES: [RestartPolicy; 4] = [
    RestartPolicy::No,
    ON_FAILURE,
    RestartPolicy::UnlessStopped,
    RestartPolicy::Always,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Start,
    Stop,
    Restart,
    Remove,
    Shutdown,
    /// The program fails by itself.
    Fail,
}

/// A host with one container. All that a process knows is in `state`, so the one that takes over
/// after a crash is no different from the caller.
#[derive(Debug, Clone)]
struct World {
    policy: RestartPolicy,
    ignores_signal: bool,
    state: Lifecycle,
    has_process: bool,
    is_signalled: bool,
    /// The exit that the monitor has reported.
    report: Option<ExitStatus>,
    has_network: bool,
    is_removed: bool,
    runs: i64,
    uptime: Duration,
    /// The operations that have yet to begin, the next one last.
    waiting: Vec<Operation>,
    promise: Promise,
}

/// The outcome that the operations so far call for, worked out without the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Promise {
    /// The container runs, and has been started at least this often.
    Runs(i64),
    Failed,
    StoppedByPerson,
    StoppedByHost,
    Gone,
}

#[test]
fn every_order_of_two_operations_ends_as_promised_whatever_crashes() {
    use Operation::*;
    let operations = [Start, Stop, Restart, Remove, Shutdown, Fail];
    for policy in POLICIES {
        for ignores_signal in [false, true] {
            for first in operations {
                for second in operations {
                    let mut world = World::running(policy);
                    world.ignores_signal = ignores_signal;
                    world.waiting = vec![second, first];
                    let ends = explore(&world, &mut BTreeSet::new());
                    assert!(ends > 0, "it never ends: {world:?}");
                }
            }
        }
    }
}

/// Checks all futures of a world, and returns the number of their ends.
fn explore(world: &World, seen: &mut BTreeSet<String>) -> usize {
    if !seen.insert(format!("{world:?}")) {
        return 0;
    }
    world.clone().check_power_cut();

    let moves: [fn(&mut World) -> bool; 4] = [
        World::begin_operation,
        World::heed_signal,
        |world| world.take_step(false),
        |world| world.take_step(true),
    ];
    let mut ends = 0;
    let mut is_at_rest = true;
    for make_move in moves {
        let mut next = world.clone();
        if make_move(&mut next) {
            assert!(
                next.shown().started_at >= world.shown().started_at,
                "{next:?}"
            );
            is_at_rest = false;
            ends += explore(&next, seen);
        }
    }

    if is_at_rest {
        world.check_promise();
    }
    ends + usize::from(is_at_rest)
}

impl World {
    fn running(policy: RestartPolicy) -> World {
        let mut world = World {
            policy,
            ignores_signal: false,
            state: Lifecycle::default(),
            has_process: false,
            is_signalled: false,
            report: None,
            has_network: false,
            is_removed: false,
            runs: 0,
            uptime: Duration::ZERO,
            waiting: Vec::new(),
            promise: Promise::Runs(1),
        };
        world.launch(StartedBy::Person);
        world
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_second(self.runs).unwrap()
    }

    fn shown(&self) -> State {
        let is_alive = self.has_process || self.report.is_some();
        self.state.shown(is_alive.then_some(Status::Running))
    }

    fn apply(&mut self, input: Input) {
        self.state = self.state.clone().after(input, self.policy, self.now());
        assert!(
            self.runs <= 1 || self.shown().status != Status::Created,
            "{self:?}"
        );
    }

    /// Stores the monitor's report, as everybody does who opens the state.
    fn catch_up(&mut self) {
        if let Some(exit) = self.report.take() {
            self.apply(Input::Exited(exit));
        }
    }

    fn launch(&mut self, by: StartedBy) {
        assert!(!self.has_process, "it runs twice: {self:?}");
        self.runs += 1;
        self.apply(Input::Launching(by));
        self.has_network = true;
        self.has_process = true;
        self.is_signalled = false;
    }

    fn exit(&mut self, exit_code: i32) {
        if std::mem::take(&mut self.has_process) {
            self.report = Some(ExitStatus {
                exit_code,
                started_at: Some(self.now()),
                finished_at: Some(self.now()),
                ..ExitStatus::default()
            });
        }
    }

    fn heed_signal(&mut self) -> bool {
        let heeds = self.has_process && self.is_signalled && !self.ignores_signal;
        if heeds {
            self.exit(0);
        }
        heeds
    }

    fn begin_operation(&mut self) -> bool {
        let Some(operation) = self.waiting.pop() else {
            return false;
        };
        self.promise = self.promise_after(operation);
        self.catch_up();
        match operation {
            Operation::Start if self.has_process => self.apply(Input::KeepRunning),
            Operation::Start if self.state.is_being_removed() => {}
            Operation::Start => self.launch(StartedBy::Person),
            Operation::Stop => self.apply(end(DesiredState::Stopped(StoppedBy::Person), GRACE)),
            Operation::Restart => self.apply(end(DesiredState::Restarted, GRACE)),
            Operation::Remove => self.apply(end(
                DesiredState::Removed { volumes: false },
                Duration::ZERO,
            )),
            Operation::Shutdown => self.apply(end(DesiredState::Stopped(StoppedBy::Host), GRACE)),
            Operation::Fail => self.exit(1),
        }
        true
    }

    fn promise_after(&self, operation: Operation) -> Promise {
        match (self.promise, operation) {
            (Promise::Gone, _) | (_, Operation::Remove) => Promise::Gone,
            (_, Operation::Stop) => Promise::StoppedByPerson,
            (Promise::Runs(runs), Operation::Start) => Promise::Runs(runs),
            (_, Operation::Start | Operation::Restart) => Promise::Runs(self.runs + 1),
            (Promise::Runs(_), Operation::Shutdown) => Promise::StoppedByHost,
            (Promise::Runs(runs), Operation::Fail) if runs == self.runs => {
                if self
                    .policy
                    .restarts_after_exit(1, self.shown().restart_count())
                {
                    Promise::Runs(runs + 1)
                } else {
                    Promise::Failed
                }
            }
            (promise, Operation::Shutdown | Operation::Fail) => promise,
        }
    }

    /// Takes the next step. A process that `crashes` has acted, but not stored that.
    fn take_step(&mut self, crashes: bool) -> bool {
        if self.report.is_some() {
            self.catch_up();
            return true;
        }

        let mut done = None;
        match self.state.next_step(false, self.uptime) {
            _ if self.is_removed => return false,
            Step::Rest | Step::AwaitExit(None) => return false,
            Step::Signal(_) => {
                self.is_signalled = true;
                done = Some(Input::Signalled(self.uptime));
            }
            Step::AwaitExit(Some(time)) => self.uptime += time,
            Step::Kill(_) => {
                assert!(self.is_signalled, "killed without a warning: {self:?}");
                self.exit(KILLED);
            }
            Step::TearDown => {
                self.has_network = false;
                done = Some(Input::TornDown);
            }
            Step::Remove { .. } => {
                self.has_network = false;
                self.is_removed = !crashes;
            }
            Step::Start | Step::StartAfterBackoff if crashes => self.crash_in_launch(),
            Step::Start => self.launch(StartedBy::Host),
            Step::StartAfterBackoff => self.launch(StartedBy::Policy),
        }
        if let Some(input) = done.filter(|_| !crashes) {
            self.apply(input);
        }
        true
    }

    /// The starter dies before there is a monitor, and the next process finds that out.
    fn crash_in_launch(&mut self) {
        self.apply(Input::Launching(StartedBy::Policy));
        self.apply(Input::MonitorKilled);
    }

    fn check_promise(&self) {
        let shown = self.shown();
        let is_kept = match self.promise {
            Promise::Runs(runs) => shown.status == Status::Running && self.runs == runs,
            Promise::Failed => shown.exit_code == Some(1) && !shown.stopped_by_host,
            Promise::StoppedByPerson => shown.stopped,
            Promise::StoppedByHost => shown.stopped_by_host,
            Promise::Gone => self.is_removed,
        };
        assert!(is_kept, "{self:?}");
        assert_eq!(
            self.has_process,
            matches!(self.promise, Promise::Runs(_)),
            "{self:?}"
        );
        assert_eq!(self.has_network, self.has_process, "{self:?}");
    }

    fn check_power_cut(mut self) {
        self.catch_up();
        self.has_process = false;
        self.apply(Input::HostWentDown);
        let returns = match self.promise {
            Promise::Runs(_) | Promise::StoppedByHost => self.policy != RestartPolicy::No,
            Promise::StoppedByPerson => self.policy == RestartPolicy::Always,
            Promise::Failed | Promise::Gone => false,
        };
        assert_eq!(self.state.starts_at_boot(self.policy), returns, "{self:?}");
    }
}

fn end(goal: DesiredState, grace: Duration) -> Input {
    let termination = Termination {
        signal: libc::SIGTERM,
        grace: Some(grace),
    };
    Input::End(goal, Some(termination))
}

#[test]
fn a_second_stop_never_postpones_the_kill() {
    for (second_grace, expected) in [(GRACE * 9, GRACE), (GRACE / 2, GRACE / 2)] {
        let mut world = World::running(RestartPolicy::No);
        for grace in [GRACE, second_grace] {
            world.apply(end(DesiredState::Stopped(StoppedBy::Person), grace));
            world.take_step(false);
        }
        assert_eq!(
            world.state.next_step(false, Duration::ZERO),
            Step::AwaitExit(Some(expected))
        );
    }
}

#[test]
fn a_start_that_fails_at_boot_is_retried_although_the_last_exit_code_was_zero() {
    let mut world = World::running(ON_FAILURE);
    world.apply(end(DesiredState::Stopped(StoppedBy::Host), GRACE));
    world.exit(0);
    world.catch_up();
    assert!(world.shown().error.unwrap().contains("the host shut down"));

    for (by, expected) in [
        (StartedBy::Host, Status::Restarting),
        (StartedBy::Policy, Status::Exited),
    ] {
        let error = "port 80 is in use".to_owned();
        world.apply(Input::StartFailed {
            by,
            exit_code: 125,
            error,
        });
        assert_eq!(world.shown().status, expected);
        assert_eq!(world.shown().restart_count(), 1);
    }
}
