use std::time::Duration;

use model::{Health, Meta, Task, TaskState};
use spec::Timestamp;

use super::{PLACEMENT_TIMEOUT, keeps_failing, time_until_proven};

const MONITOR: Duration = Duration::from_secs(5);

fn at(millis: i64) -> Timestamp {
    Timestamp::from_millis(millis)
}

/// A task that was made at `created_ms`, is to start `pause_ms` later, and came to its state at
/// `updated_ms`.
fn task(state: TaskState, created_ms: i64, pause_ms: i64, updated_ms: i64) -> Task {
    let mut task = Task {
        meta: Meta {
            created_at: at(created_ms),
            updated_at: at(updated_ms),
            ..Meta::default()
        },
        not_before: Some(at(created_ms + pause_ms)),
        ..Task::default()
    };
    task.status.set_state(state);
    task.status.at = at(updated_ms);
    task
}

#[test]
fn a_task_is_proven_by_its_health_check_or_by_time() {
    fn check(state: TaskState, health: Health, ran_ms: i64, now_ms: i64, expected_ms: u128) {
        let mut task = task(state, 0, 0, 10_000);
        task.status.set_health(health);
        task.status.running_since = Some(at(10_000 - ran_ms));
        let found = time_until_proven(&task, MONITOR, at(now_ms)).as_millis();
        assert_eq!(found, expected_ms, "{state} {health} {ran_ms} {now_ms}");
    }
    use Health::{Healthy, Unprobed};
    check(TaskState::Running, Unprobed, 0, 10_000, 5_000);
    check(TaskState::Running, Unprobed, 0, 14_000, 1_000);
    check(TaskState::Running, Unprobed, 0, 15_000, 0);
    check(TaskState::Running, Healthy, 0, 10_000, 0);
    // It was changed a moment ago, and has been running for long.
    check(TaskState::Running, Unprobed, 60_000, 10_000, 0);
    check(TaskState::Starting, Unprobed, 0, 10_000, 0);
    check(TaskState::Failed, Unprobed, 0, 10_000, 0);
}

#[test]
fn a_crash_loop_is_not_waited_for() {
    fn check(what: &str, tasks: &[Task], now_ms: i64, expected: bool) {
        let tasks: Vec<&Task> = tasks.iter().collect();
        let found = keeps_failing(&tasks, MONITOR, MONITOR, at(now_ms));
        assert_eq!(found, expected, "{what}");
    }
    use TaskState::{Failed, Pending, Preparing, Ready, Rejected, Running};
    let crashed = task(Failed, 0, 0, 200);
    let next = task(Ready, 200, 5_000, 300);
    check("nothing", &[], 0, false);
    check("runs", &[task(Running, 0, 0, 100)], 60_000, false);
    check("one crash", &[crashed.clone(), next], 5_100, false);
    let tried = [crashed.clone(), task(Running, 200, 5_000, 5_200)];
    check("the second attempt runs", &tried, 5_300, false);
    let again = task(Failed, 200, 5_000, 5_400);
    let loops = [crashed.clone(), again, task(Ready, 5_400, 10_000, 5_500)];
    check("two crashes", &loops, 5_500, true);
    let quick = [
        crashed.clone(),
        task(Failed, 200, 100, 500),
        task(Ready, 500, 200, 600),
    ];
    check("two crashes within a second", &quick, 600, false);
    check("the next attempt is due", &quick, 5_300, false);
    let quick = [&quick[..2], &[task(Ready, 5_100, 3_200, 5_200)]].concat();
    check("as many for as long as one is watched", &quick, 5_300, true);
    let missing = [task(Rejected, 0, 0, 100), task(Rejected, 100, 5_000, 200)];
    check("no such image", &missing, 4_000, false);
    check("no such image, still", &missing, 5_100, true);
    let far = [crashed.clone(), task(Ready, 200, 60_000, 300)];
    check("the next attempt is far away", &far, 5_200, true);
    let mut worked = task(Failed, 0, 0, 90_000);
    worked.status.running_since = Some(at(1_000));
    let once = [crashed, worked, task(Ready, 90_000, 5_000, 90_100)];
    check("it worked in between", &once, 94_000, false);
    let of_job: Vec<&Task> = once.iter().collect();
    assert!(keeps_failing(&of_job, Duration::MAX, MONITOR, at(94_000)));
    let pulls = [&loops[..2], &[task(Preparing, 5_400, 0, 5_500)]].concat();
    check("is being tried", &pulls, 60_000, false);
    let waits = [task(Pending, 0, 0, 0)];
    let unplaced_ms = (at(0) + PLACEMENT_TIMEOUT).as_millis();
    check("no node yet", &waits, unplaced_ms - 1, false);
    check("no node", &waits, unplaced_ms, true);
}
