use model::{Cause, Health, TaskState, TaskStatus};
use proptest::prelude::*;

use super::{Action, Desired, Observed, Step, next, step};
use Health::{Healthy, Unhealthy, Unprobed};
use TaskState::*;

const RUN: Desired = Desired {
    desired: Running,
    assigned: true,
    draining: false,
    paused: false,
    awaited_port: None,
    is_check_excused: false,
    may_be_unhealthy: false,
    awaits_hooks: false,
};
const HOLD: Desired = Desired {
    desired: Ready,
    assigned: true,
    draining: false,
    paused: false,
    awaited_port: None,
    is_check_excused: false,
    may_be_unhealthy: false,
    awaits_hooks: false,
};
const END: Desired = Desired {
    desired: Shutdown,
    assigned: true,
    draining: false,
    paused: false,
    awaited_port: None,
    is_check_excused: false,
    may_be_unhealthy: false,
    awaits_hooks: false,
};
const GONE: Desired = Desired {
    desired: Running,
    assigned: false,
    draining: false,
    paused: false,
    awaited_port: None,
    is_check_excused: false,
    may_be_unhealthy: false,
    awaits_hooks: false,
};

fn at(state: TaskState) -> TaskStatus {
    let mut status = TaskStatus::default();
    status.set_state(state);
    status
}

fn ended(exit_code: i32) -> Observed {
    Observed::Exited {
        exit_code,
        out_of_memory: None,
        error: String::new(),
    }
}

/// The action, or the status without its message.
fn told(step: Step) -> String {
    match step {
        Step::Become(status) => {
            let routable = if status.routable { " routable" } else { "" };
            let code = status
                .exit_code
                .map_or(String::new(), |code| format!(" exit {code}"));
            let error = match status.error.as_str() {
                "" => String::new(),
                error => format!(" [{error}]"),
            };
            format!("{}{routable}{code}{error}", status.state())
        }
        Step::Do(action) => format!("{action:?}"),
        Step::Rest => "rest".to_owned(),
    }
}

#[test]
fn a_running_task_is_frozen_and_thawed_as_wanted_and_can_be_stopped_meanwhile() {
    for (wanted, should_pause, is_paused, expected) in [
        (RUN, true, false, "Pause"),
        (RUN, true, true, "rest"),
        (RUN, false, true, "Unpause"),
        (END, true, true, "Stop"),
    ] {
        let mut status = TaskStatus {
            paused: is_paused,
            ..at(Running)
        };
        let wanted = Desired {
            paused: should_pause,
            ..wanted
        };

        let observed = Observed::Running(Healthy);
        status = next(wanted, &status, &observed);
        assert_eq!(
            told(step(wanted, &status, &observed)),
            expected,
            "{wanted:?}"
        );
    }
}

#[test]
fn one_step_follows_another() {
    fn check(wanted: Desired, state: TaskState, observed: &Observed, expected: &str) {
        let mut status = at(state);
        if observed.is_live() {
            status.routable = state == Running && wanted == RUN;
        }
        let found = told(step(wanted, &status, observed));
        assert_eq!(found, expected, "{wanted:?} {state} {observed:?}");
    }
    let live = |health| Observed::Running(health);
    let refused = Observed::Failed(Cause::Unspecified, "no such image: app".to_owned());
    check(HOLD, Assigned, &Observed::Missing, "accepted");
    check(HOLD, Accepted, &Observed::Missing, "preparing");
    check(HOLD, Preparing, &Observed::Missing, "Prepare");
    check(HOLD, Preparing, &Observed::Created, "ready");
    check(HOLD, Preparing, &refused, "rejected [no such image: app]");
    check(HOLD, Ready, &Observed::Created, "rest");
    check(RUN, Ready, &Observed::Created, "Start");
    check(RUN, Ready, &refused, "failed [no such image: app]");
    check(
        RUN,
        Ready,
        &Observed::Missing,
        "failed [its container was removed]",
    );
    check(RUN, Ready, &live(Unprobed), "starting");
    check(RUN, Starting, &live(Unprobed), "running routable");
    check(RUN, Running, &live(Unprobed), "rest");
    check(RUN, Running, &ended(0), "complete exit 0");
    check(
        RUN,
        Running,
        &ended(1),
        "failed exit 1 [task: non-zero exit (1)]",
    );
    check(
        RUN,
        Starting,
        &ended(3),
        "failed exit 3 [task: non-zero exit (3)]",
    );
    check(
        RUN,
        Running,
        &Observed::Missing,
        "failed [its container was removed]",
    );
    check(RUN, Ready, &ended(0), "starting");
    // Told to end.
    check(END, Assigned, &Observed::Missing, "shutdown");
    check(END, Preparing, &Observed::Missing, "shutdown");
    check(END, Ready, &Observed::Created, "shutdown");
    check(END, Running, &ended(143), "shutdown exit 143");
    check(END, Shutdown, &Observed::Created, "rest");
    check(END, Shutdown, &ended(143), "rest");
    check(END, Failed, &live(Unprobed), "Stop");
    check(GONE, Failed, &live(Unprobed), "Stop");
    check(GONE, Shutdown, &ended(143), "Remove");
    check(GONE, Rejected, &refused, "Remove");
    check(GONE, Complete, &Observed::Missing, "Remove");
    // What has ended stays ended.
    check(RUN, Complete, &ended(0), "rest");
    check(RUN, Failed, &ended(1), "rest");
    check(RUN, Orphaned, &Observed::Missing, "rest");
    check(RUN, Orphaned, &live(Healthy), "Stop");
}

#[test]
fn oom_kills_and_lost_containers_are_reported() {
    fn check(observed: &Observed, cause: Cause, expected: &str) {
        let step = step(RUN, &at(Running), observed);
        assert!(matches!(&step, Step::Become(status) if status.cause() == cause));
        assert_eq!(told(step), expected);
    }
    check(
        &Observed::Exited {
            exit_code: 137,
            out_of_memory: Some(Cause::OutOfMemory),
            error: String::new(),
        },
        Cause::OutOfMemory,
        "failed exit 137 [task: non-zero exit (137): out of memory]",
    );
    check(
        &Observed::Exited {
            exit_code: 255,
            out_of_memory: None,
            error: "the host went down while the container was running".to_owned(),
        },
        Cause::Interrupted,
        "failed exit 255 [the host went down while the container was running]",
    );
}

/// Takes all steps until the task rests or something has to be done.
fn settle(
    wanted: Desired,
    status: &mut TaskStatus,
    observed: &Observed,
) -> (Vec<String>, Option<Action>) {
    let mut states = Vec::new();
    for _ in 0..20 {
        match step(wanted, status, observed) {
            Step::Become(next) => {
                states.push(told(Step::Become(next.clone())));
                *status = *next;
            }
            Step::Do(action) => return (states, Some(action)),
            Step::Rest => return (states, None),
        }
    }
    panic!("{wanted:?} {observed:?} never rests: {states:?}");
}

#[test]
fn a_task_is_not_routable_before_it_is_told_to_end() {
    let mut status = at(Starting);
    let (states, action) = settle(RUN, &mut status, &Observed::Running(Healthy));
    assert_eq!((states, action), (vec!["running routable".into()], None));
    let (states, action) = settle(END, &mut status, &Observed::Running(Healthy));
    assert_eq!(
        (states, action),
        (vec!["running".into()], Some(Action::Stop))
    );
    let (states, action) = settle(END, &mut status, &ended(143));
    assert_eq!((states, action), (vec!["shutdown exit 143".into()], None));
}

#[test]
fn a_withdrawn_task_stays_routable_until_it_has_ended() {
    let mut status = at(Starting);
    settle(RUN, &mut status, &Observed::Running(Healthy));
    let drained = |wanted: Desired| Desired {
        draining: true,
        ..wanted
    };
    let (states, action) = settle(drained(RUN), &mut status, &Observed::Running(Healthy));
    assert_eq!((states, action), (Vec::<String>::new(), None));
    let (_, action) = settle(drained(END), &mut status, &Observed::Running(Healthy));
    assert_eq!((status.routable, action), (true, Some(Action::Stop)));
    let mut gone = status.clone();
    settle(drained(GONE), &mut gone, &Observed::Running(Healthy));
    assert!(!gone.routable, "nobody wants it any more");
    let mut ill = status.clone();
    settle(drained(END), &mut ill, &Observed::Running(Unhealthy));
    assert!(!ill.routable);
    settle(drained(END), &mut status, &ended(143));
    assert!(!status.routable);
}

#[test]
fn health_decides() {
    let mut status = at(Ready);
    let (states, action) = settle(RUN, &mut status, &Observed::Running(Health::Starting));
    // It says "starting" with and without its health.
    assert_eq!(states, ["starting"]);
    assert_eq!((status.health(), action), (Health::Starting, None));
    let (states, _) = settle(RUN, &mut status, &Observed::Running(Healthy));
    assert_eq!(states, ["running routable"]);
    let (states, action) = settle(RUN, &mut status, &Observed::Running(Unhealthy));
    assert_eq!(
        (states, action),
        (
            vec!["running [unhealthy container]".into()],
            Some(Action::Stop)
        )
    );
    let (states, action) = settle(RUN, &mut status, &Observed::Running(Healthy));
    assert_eq!(
        (states, action),
        (vec![], Some(Action::Stop)),
        "it recovers too late"
    );
    let (states, action) = settle(RUN, &mut status, &ended(143));
    assert_eq!(
        (states, action),
        (vec!["failed exit 143 [unhealthy container]".into()], None)
    );
    let mut young = at(Starting);
    let (_, action) = settle(RUN, &mut young, &Observed::Running(Unhealthy));
    assert_eq!((young.state(), action), (Starting, Some(Action::Stop)));
}

#[test]
fn the_output_of_a_failed_health_check_is_reported_and_kept() {
    let failed = |health, output: &str| Observed::CheckFailed {
        health,
        output: output.to_owned(),
    };
    let mut status = at(Starting);
    settle(RUN, &mut status, &failed(Health::Starting, "no route"));
    assert_eq!(status.message, "not healthy yet: no route");
    assert_eq!((status.state(), status.error.as_str()), (Starting, ""));
    settle(RUN, &mut status, &Observed::Running(Healthy));
    assert_eq!((status.state(), status.error.as_str()), (Running, ""));
    let expected = "unhealthy container: disk is full";
    let (_, action) = settle(RUN, &mut status, &failed(Unhealthy, "disk is full"));
    assert_eq!(
        (status.error.as_str(), action),
        (expected, Some(Action::Stop))
    );
    // What is printed while it is being stopped says nothing about why.
    settle(RUN, &mut status, &failed(Unhealthy, "no such process"));
    let mut replaced = status.clone();
    settle(RUN, &mut status, &ended(143));
    assert_eq!((status.state(), status.error.as_str()), (Failed, expected));
    settle(END, &mut replaced, &ended(143));
    assert_eq!(
        (replaced.state(), replaced.error.as_str()),
        (Shutdown, expected)
    );
}

#[test]
fn missed_transitions_are_caught_up() {
    let mut status = at(Assigned);
    let (states, action) = settle(RUN, &mut status, &ended(7));
    let expected = [
        "accepted",
        "preparing",
        "ready",
        "starting",
        "failed exit 7 [task: non-zero exit (7)]",
    ];
    assert_eq!(
        (states, action),
        (expected.map(String::from).to_vec(), None)
    );
}

const LADDER: [TaskState; 9] = [
    New, Pending, Assigned, Accepted, Preparing, Ready, Starting, Running, Complete,
];

fn rung(state: TaskState) -> usize {
    LADDER
        .iter()
        .position(|rung| *rung == state)
        .unwrap_or(LADDER.len() - 1)
}

fn any_state() -> impl Strategy<Value = TaskState> {
    proptest::sample::select(vec![
        New, Pending, Assigned, Accepted, Preparing, Ready, Starting, Running, Complete, Shutdown,
        Failed, Rejected, Remove, Orphaned,
    ])
}

fn any_seen() -> impl Strategy<Value = Observed> {
    let health = proptest::sample::select(vec![Unprobed, Health::Starting, Healthy, Unhealthy]);
    prop_oneof![
        Just(Observed::Missing),
        Just(Observed::Created),
        health.clone().prop_map(Observed::Running),
        health.prop_map(|health| Observed::CheckFailed {
            health,
            output: "no".to_owned(),
        }),
        (0..3).prop_map(ended),
        Just(Observed::Failed(Cause::Unspecified, "no".to_owned())),
    ]
}

proptest! {
    #[test]
    fn states_only_go_forward(
        begin in any_state(),
        events in proptest::collection::vec((any_state(), any::<bool>(), any_seen()), 1..12),
    ) {
        let mut status = at(begin);
        for (desired, assigned, observed) in events {
            let wanted = Desired {
                awaited_port: None,
                is_check_excused: false,
    may_be_unhealthy: false,
awaits_hooks: false,
                paused: false,
                desired,
                assigned,
                draining: false,
            };
            for turn in 0.. {
                prop_assert!(turn < 12, "never rests");
                match step(wanted, &status, &observed) {
                    Step::Become(next) => {
                        let (before, after) = (status.state(), next.state());
                        prop_assert!(after >= before, "{before} became {after}");
                        prop_assert!(!before.is_final() || after == before);
                        prop_assert!(after.is_final() || rung(after) <= rung(before).max(2) + 1);
                        prop_assert!(!next.routable || (after == Running && desired == Running && assigned));
                        status = *next;
                    }
                    Step::Do(action) => {
                        match action {
                            Action::Prepare => prop_assert!(assigned && observed == Observed::Missing && status.state() == Preparing),
                            Action::Start => prop_assert!(assigned && observed == Observed::Created && desired == Running && status.state() == Ready),
                            Action::RunHooks => prop_assert!(wanted.awaits_hooks && observed.is_live() && !status.routable),
                            Action::Pause | Action::Unpause => prop_assert!(false, "nobody has asked for it"),
                            Action::Stop => prop_assert!(observed.is_live() && !status.routable),
                            Action::Remove => prop_assert!(!assigned && !observed.is_live()),
                        }
                        break;
                    }
                    Step::Rest => break,
                }
            }
        }
    }
}
