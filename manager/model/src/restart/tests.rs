//! SwarmKit's cases of the restart supervisor: any, on failure, none, delay, attempts, window; and
//! the pauses that grow.

use std::time::Duration;

use spec::Timestamp;
use spec::duration::whole_millis;

use crate::{RestartCondition, RestartPolicy, Task, TaskState};

use super::{RestartDecision, history, next, of_job};

fn policy(condition: RestartCondition) -> RestartPolicy {
    RestartPolicy {
        condition: condition.into(),
        ..RestartPolicy::default()
    }
}

fn at(millis: i64) -> Timestamp {
    Timestamp::from_millis(millis)
}

/// Returns a task that was created at 0, and ended at `ended_at` after it ran for `ran_ms`.
fn ended(state: TaskState, ended_at: Timestamp, ran_ms: u64) -> Task {
    let mut task = Task::default();
    task.status.state = state.into();
    task.status.at = ended_at;
    task.status.running_since = Some(ended_at - Duration::from_millis(ran_ms));
    task.meta.updated_at = ended_at;
    task
}

#[test]
fn conditions() {
    use RestartCondition::{Any, None, OnFailure};
    use TaskState::{Complete, Failed, Rejected};
    let table = [
        (Any, Complete, true),
        (Any, Failed, true),
        (Any, Rejected, true),
        (OnFailure, Complete, false),
        (OnFailure, Failed, true),
        (OnFailure, Rejected, true),
        (None, Complete, false),
        (None, Failed, false),
    ];
    for (condition, state, again) in table {
        let verdict = next(&policy(condition), &ended(state, at(1000), 500), at(1000));
        let is_again = !matches!(verdict, RestartDecision::Never(_));
        assert_eq!(is_again, again, "{condition:?} {state}: {verdict:?}");
    }
    let job = of_job(policy(Any));
    let done = ended(Complete, at(1000), 500);
    assert!(matches!(
        next(&job, &done, at(1000)),
        RestartDecision::Never(_)
    ));
}

#[test]
fn delays() {
    let usual = policy(RestartCondition::Any);
    let own = RestartPolicy {
        delay_ms: 200,
        ..usual
    };
    let long = RestartPolicy {
        delay_ms: 600_000,
        ..usual
    };
    let table = [
        (
            "the usual pause",
            usual,
            1_000,
            500,
            1_000,
            RestartDecision::At(at(6_000)),
        ),
        (
            "one that worked",
            usual,
            60_000,
            10_000,
            60_000,
            RestartDecision::Now,
        ),
        (
            "an own pause",
            own,
            1_000,
            500,
            1_000,
            RestartDecision::At(at(1_200)),
        ),
        (
            "an own pause holds for one that worked",
            own,
            60_000,
            10_000,
            60_000,
            RestartDecision::At(at(60_200)),
        ),
        (
            "a pause that is over",
            usual,
            1_000,
            500,
            6_000,
            RestartDecision::Now,
        ),
        (
            "a longer one than the longest",
            long,
            1_000,
            500,
            1_000,
            RestartDecision::At(at(601_000)),
        ),
        (
            "a clock that was ahead",
            usual,
            9_000,
            500,
            1_000,
            RestartDecision::At(at(6_000)),
        ),
    ];
    for (what, policy, ended_ms, ran_ms, now_ms, expected) in table {
        let task = ended(TaskState::Failed, at(ended_ms), ran_ms);
        assert_eq!(next(&policy, &task, at(now_ms)), expected, "{what}");
    }
}

#[test]
fn pauses_grow_while_tasks_fail_quickly() {
    let policy = policy(RestartCondition::Any);
    let mut pauses = Vec::new();
    let mut task = ended(TaskState::Failed, at(100), 50);
    let mut now = at(100);
    for _ in 0..9 {
        let RestartDecision::At(due_at) = next(&policy, &task, now) else {
            panic!("{task:?} is followed");
        };
        pauses.push((due_at - now).as_secs());
        task = ended(TaskState::Failed, due_at + Duration::from_millis(100), 50);
        // A busy leader creates it only when most of the delay is over.
        task.meta.created_at = due_at - Duration::from_millis(15);
        task.delay_ms = whole_millis(due_at - now);
        task.not_before = Some(due_at);
        now = due_at + Duration::from_millis(100);
    }
    assert_eq!(pauses, [5, 10, 20, 40, 80, 160, 300, 300, 300]);
    task.status.running_since = Some(task.status.at - Duration::from_secs(20));
    assert_eq!(next(&policy, &task, now), RestartDecision::Now, "it worked");
}

#[test]
fn attempts_within_the_window() {
    let policy = |max_attempts, window_ms| RestartPolicy {
        max_attempts,
        window_ms,
        ..policy(RestartCondition::Any)
    };
    // Policy, attempts before, when the first was made, when it ended; whether it is followed, and
    // with which history.
    let table = [
        (policy(0, 0), 99, 1_000, 2_000, Some((100, 1_000))),
        (policy(2, 0), 0, 0, 2_000, Some((1, 2_000))),
        (policy(2, 0), 1, 1_000, 2_000, Some((2, 1_000))),
        (policy(2, 0), 2, 1_000, 9_000_000, None),
        (policy(2, 5_000), 2, 1_000, 5_999, None),
        (policy(2, 5_000), 2, 1_000, 6_000, Some((1, 6_000))),
        (policy(2, 5_000), 1, 1_000, 5_000, Some((2, 1_000))),
    ];
    for (row, (policy, attempt, first_ms, ended_ms, expected)) in table.into_iter().enumerate() {
        let ended_at = at(ended_ms);
        let mut task = ended(TaskState::Failed, ended_at, 100);
        task.attempt = attempt;
        task.window_start = at(first_ms);
        let followed = match next(&policy, &task, ended_at) {
            RestartDecision::Never(_) => None,
            _ => Some(history(&policy, &task, ended_at)),
        };
        let expected = expected.map(|(attempt, first_ms)| (attempt, at(first_ms)));
        assert_eq!(followed, expected, "row {row}");
    }
}
