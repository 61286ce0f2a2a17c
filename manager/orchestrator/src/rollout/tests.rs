//! SwarmKit's cases of the updater: parallelism, delay, failure action, timeout, rollback.

use std::time::Duration;

use model::rollout::RolloutWait;
use model::{Canary, FailureAction, Rollout, RolloutState, UpdateConfig};
use spec::Timestamp;

use super::{
    Gate, RolloutContext, RolloutStep, SLOW_ACK, SLOW_AFTER, SlotProgress, Stage, advance,
};

const OLD: Stage = old(true, false);
const DEAD: Stage = old(false, false);
const TRIED: Stage = old(true, true);
const NOW: Timestamp = Timestamp::from_secs(100);

const fn old(live: bool, tried: bool) -> Stage {
    Stage::Old { live, tried }
}

fn config(parallelism: u64, delay_ms: u64, action: FailureAction) -> UpdateConfig {
    UpdateConfig {
        parallelism,
        delay_ms,
        failure_action: action.into(),
        ..UpdateConfig::default()
    }
}

fn rollout(state: RolloutState, failed: usize) -> Rollout {
    Rollout {
        state: state.into(),
        to: 2,
        from: 1,
        failed: (0..failed).map(|task| task.to_string()).collect(),
        ..Rollout::default()
    }
}

fn step(rollout: &Rollout, config: UpdateConfig, gate: Gate<'_>, stages: &[Stage]) -> RolloutStep {
    with_canary(rollout, config, gate, stages, None)
}

#[test]
fn the_first_new_task_is_watched_before_others_follow() {
    use Stage::{Begun, Running, Settled};
    let check =
        |what: &str, parallelism: u64, proven: bool, stages: &[Stage], expected: RolloutStep| {
            let rollout = rollout(RolloutState::Updating, 0);
            let config = config(parallelism, 0, FailureAction::Pause);
            let slots = progress(stages);
            let got = advance(&RolloutContext {
                proven,
                ..situation(&rollout, config, Gate::Open, &slots)
            });
            assert_eq!(got, expected, "{what}");
        };
    let watched = |done: &str, until| wait(&format!("{done} tasks are of revision 2"), Some(until));
    let first = [Running(NOW - Duration::from_secs(1)), OLD, OLD];
    check(
        "one runs",
        1,
        false,
        &first,
        watched("1 of 3", NOW + Duration::from_secs(4)),
    );
    check("it is proven", 1, true, &first, RolloutStep::Start(vec![1]));
    let two = [Running(NOW - Duration::from_secs(1)), Begun(NOW), OLD];
    check(
        "one of two runs",
        2,
        false,
        &two,
        watched("2 of 3", NOW + Duration::from_secs(4)),
    );
    let failed = [Settled, OLD, OLD];
    check(
        "it has failed, and may",
        1,
        false,
        &failed,
        RolloutStep::Start(vec![1]),
    );
}

fn with_canary(
    rollout: &Rollout,
    config: UpdateConfig,
    gate: Gate<'_>,
    stages: &[Stage],
    canary: Option<Canary>,
) -> RolloutStep {
    let slots = progress(stages);
    advance(&RolloutContext {
        canary,
        ..situation(rollout, config, gate, &slots)
    })
}

fn progress(stages: &[Stage]) -> Vec<SlotProgress> {
    let slots = stages.iter().enumerate();
    slots
        .map(|(place, stage)| SlotProgress {
            stage: *stage,
            note: format!("slot {} is preparing", place + 1),
        })
        .collect()
}

fn situation<'a>(
    rollout: &'a Rollout,
    config: UpdateConfig,
    gate: Gate<'a>,
    slots: &'a [SlotProgress],
) -> RolloutContext<'a> {
    RolloutContext {
        rollout,
        config,
        gate,
        canary: None,
        proven: true,
        slots,
        now: NOW,
    }
}

fn wait(reason: &str, until: Option<Timestamp>) -> RolloutStep {
    let kind = match reason {
        _ if reason.ends_with("of revision 2") => RolloutWait::Tasks,
        _ if reason.ends_with("approved or cancelled") => RolloutWait::Approval,
        _ => RolloutWait::Other,
    };
    RolloutStep::Wait {
        kind,
        reason: reason.to_owned(),
        until,
    }
}

#[test]
fn pace() {
    use Stage::{Begun, Leaving, Running, Settled};
    let watched = Running(NOW - Duration::from_secs(5));
    let table: &[(&str, u64, u64, &[Stage], RolloutStep)] = &[
        (
            "one at once",
            1,
            0,
            &[OLD, OLD, OLD],
            RolloutStep::Start(vec![0]),
        ),
        (
            "two at once",
            2,
            0,
            &[OLD, OLD, OLD],
            RolloutStep::Start(vec![0, 1]),
        ),
        (
            "all at once",
            0,
            0,
            &[OLD, OLD, OLD],
            RolloutStep::Start(vec![0, 1, 2]),
        ),
        (
            "what doesn't run goes first",
            2,
            0,
            &[OLD, DEAD, OLD],
            RolloutStep::Start(vec![1, 0]),
        ),
        (
            "one is under way",
            1,
            0,
            &[Begun(NOW), OLD, OLD],
            wait("1 of 3 tasks are of revision 2", Some(NOW + SLOW_AFTER)),
        ),
        (
            "the next as one runs",
            2,
            0,
            &[Begun(NOW), Running(NOW), OLD],
            RolloutStep::Start(vec![2]),
        ),
        (
            "a pause",
            1,
            3_000,
            &[Running(NOW - Duration::from_secs(1)), OLD],
            wait(
                "1 of 2 tasks are of revision 2",
                Some(NOW + Duration::from_secs(2)),
            ),
        ),
        (
            "a pause that is over",
            1,
            3_000,
            &[Running(NOW - Duration::from_secs(3)), OLD],
            RolloutStep::Start(vec![1]),
        ),
        (
            "watched to the end",
            1,
            0,
            &[watched, Running(NOW - Duration::from_secs(1))],
            wait(
                "2 of 2 tasks are of revision 2",
                Some(NOW + Duration::from_secs(4)),
            ),
        ),
        (
            "no pause after the last",
            1,
            60_000,
            &[Settled, watched],
            RolloutStep::Done,
        ),
        ("nothing to do", 1, 0, &[], RolloutStep::Done),
        (
            "one that never gets to run is no failure",
            1,
            0,
            &[Begun(NOW - SLOW_AFTER), OLD],
            wait("slot 1 is preparing", None),
        ),
        (
            "what was tried in between goes before what works",
            1,
            0,
            &[OLD, TRIED, OLD],
            RolloutStep::Start(vec![1]),
        ),
        (
            "an old task that goes is under way",
            1,
            0,
            &[Leaving(NOW), OLD],
            wait("1 of 2 tasks are of revision 2", Some(NOW + SLOW_ACK)),
        ),
        (
            "nothing is begun while nodes are late",
            0,
            0,
            &[Leaving(NOW - SLOW_ACK), Begun(NOW), OLD],
            wait(
                "2 of 3 tasks are of revision 2; slot 1 is preparing",
                Some(NOW + SLOW_AFTER),
            ),
        ),
        (
            "one that never gets to run leaves room for others",
            2,
            0,
            &[Begun(NOW - SLOW_AFTER), OLD],
            RolloutStep::Start(vec![1]),
        ),
    ];
    for (what, parallelism, delay_ms, stages, expected) in table {
        let config = config(*parallelism, *delay_ms, FailureAction::Pause);
        let rollout = rollout(RolloutState::Updating, 0);
        assert_eq!(
            step(&rollout, config, Gate::Open, stages),
            *expected,
            "{what}"
        );
    }
}

#[test]
fn failures() {
    use FailureAction::{Continue, Pause, Rollback};
    use RolloutState::{RollingBack, Updating};
    let stages = [Stage::Settled, OLD, OLD, OLD];
    let reason = "1 of 4 tasks failed".to_owned();
    let table = [
        (Updating, Pause, 0.0, 1, RolloutStep::Pause(reason.clone())),
        (
            Updating,
            Rollback,
            0.0,
            1,
            RolloutStep::RollBack(reason.clone()),
        ),
        (Updating, Continue, 0.0, 1, RolloutStep::Start(vec![1])),
        (Updating, Rollback, 0.25, 1, RolloutStep::Start(vec![1])),
        (
            Updating,
            Pause,
            0.25,
            2,
            RolloutStep::Pause("2 of 4 tasks failed".into()),
        ),
        (Updating, Pause, 0.0, 0, RolloutStep::Start(vec![1])),
        (
            RollingBack,
            Rollback,
            0.0,
            1,
            RolloutStep::Pause(reason.clone()),
        ),
        (RollingBack, Pause, 0.0, 1, RolloutStep::Pause(reason)),
        (RollingBack, Continue, 0.0, 1, RolloutStep::Start(vec![1])),
    ];
    for (state, action, ratio, failed, expected) in table {
        let config = UpdateConfig {
            max_failure_ratio: ratio,
            ..config(1, 0, action)
        };
        let got = step(&rollout(state, failed), config, Gate::Open, &stages);
        assert_eq!(got, expected, "{state} {action:?} {ratio} {failed}");
    }
}

#[test]
fn gates() {
    use FailureAction::{Continue, Pause, Rollback};
    let db = "db service_healthy 1/2";
    let waits = wait(
        "0 of 2 tasks are of revision 2; waits for db service_healthy 1/2",
        None,
    );
    let gave_up = "gave up waiting for db service_healthy 1/2".to_owned();
    let table = [
        (Gate::Open, Pause, RolloutStep::Start(vec![0])),
        (Gate::Closed(db), Pause, waits.clone()),
        (
            Gate::Expired(db),
            Pause,
            RolloutStep::Pause(gave_up.clone()),
        ),
        (Gate::Expired(db), Rollback, RolloutStep::RollBack(gave_up)),
        (Gate::Expired(db), Continue, waits),
    ];
    for (gate, action, expected) in table {
        let rollout = rollout(RolloutState::Updating, 0);
        assert_eq!(
            step(&rollout, config(1, 0, action), gate, &[OLD, OLD]),
            expected,
            "{gate:?} {action:?}"
        );
    }
    let rollout = rollout(RolloutState::Updating, 0);
    let begun = step(
        &rollout,
        config(1, 0, Pause),
        Gate::Closed(db),
        &[Stage::Settled],
    );
    assert_eq!(
        begun,
        RolloutStep::Done,
        "a gate holds back what has not begun"
    );
}

#[test]
fn canaries() {
    use Stage::{Begun, Leaving, Running, Settled};
    let check = |what: &str,
                 (replicas, for_ms): (u64, u64),
                 failed: usize,
                 gate: Gate<'_>,
                 stages: &[Stage],
                 expected: RolloutStep| {
        let config = UpdateConfig {
            max_failure_ratio: 0.4,
            ..config(0, 0, FailureAction::Pause)
        };
        let rollout = rollout(RolloutState::Updating, failed);
        let canary = Some(Canary { replicas, for_ms });
        let got = with_canary(&rollout, config, gate, stages, canary);
        assert_eq!(got, expected, "{what}");
    };
    let open = Gate::Open;
    let of = |told: &str, until| {
        wait(
            &format!("{told} tasks are of revision 2, which are canaries"),
            until,
        )
    };
    check(
        "few at first",
        (2, 0),
        0,
        open,
        &[OLD, OLD, OLD],
        RolloutStep::Start(vec![0, 1]),
    );
    check(
        "one is missing",
        (2, 0),
        0,
        open,
        &[Begun(NOW), OLD, OLD],
        RolloutStep::Start(vec![1]),
    );
    check(
        "they start",
        (1, 0),
        0,
        open,
        &[Begun(NOW), OLD],
        of("1 of 2", Some(NOW + SLOW_AFTER)),
    );
    check(
        "they take over",
        (1, 0),
        0,
        open,
        &[Leaving(NOW), OLD],
        of("1 of 2", Some(NOW + SLOW_ACK)),
    );
    let asks =
        "1 of 2 tasks are of revision 2, which are canaries: it waits to be approved or cancelled";
    check(
        "until a person says so",
        (1, 0),
        0,
        open,
        &[Running(Timestamp::EPOCH), OLD],
        wait(asks, None),
    );
    let watched = "1 of 2 tasks are of revision 2, which are canaries: they are watched for 00:30";
    check(
        "watched",
        (1, 30_000),
        0,
        open,
        &[Running(NOW - Duration::from_secs(29)), OLD],
        wait(watched, Some(NOW + Duration::from_secs(1))),
    );
    check(
        "watched for long enough",
        (1, 30_000),
        0,
        open,
        &[Running(NOW - Duration::from_secs(30)), OLD],
        RolloutStep::Approve,
    );
    check(
        "all are",
        (2, 0),
        0,
        open,
        &[Running(Timestamp::EPOCH), Settled],
        RolloutStep::Done,
    );
    check(
        "a failure among canaries is a large part",
        (2, 0),
        1,
        open,
        &[Settled, Running(NOW), OLD, OLD, OLD],
        RolloutStep::Pause("1 of 2 canaries failed".to_owned()),
    );
    check(
        "a gate",
        (1, 0),
        0,
        Gate::Closed("db"),
        &[OLD, OLD],
        wait("0 of 2 tasks are of revision 2; waits for db", None),
    );
}
