//! Decides when a node without managers restarts a task in its old container. Pure.
//!
//! The task keeps its ID and addresses, so other nodes reach it without new assignments. The report
//! of its end is dropped. If the managers have replaced it meanwhile, it stops when they are back.

use std::time::Duration;

use model::restart::{self, RestartDecision};
use model::{Task, TaskSpec, TaskState, TaskStatus};
use spec::Timestamp;

/// How long a node leaves restarts to the managers, which may only be electing a leader.
pub(crate) const GRACE: Duration = Duration::from_secs(5);

/// Returns the task with this restart counted, if a task that has ended with `status` is to start
/// again now.
pub(crate) fn restart(
    task: &Task,
    spec: &TaskSpec,
    status: &TaskStatus,
    now: Timestamp,
) -> Option<Task> {
    // A task with a lease may have a successor, and its volume may have failed over. Only the
    // managers count the runs of a job.
    let needs_managers = task.leased || spec.placement.at_most_one || task.job_iteration != 0;
    if needs_managers || !matches!(status.state(), TaskState::Failed | TaskState::Complete) {
        return None;
    }
    let mut task = task.clone();
    task.status = status.clone();
    task.meta.updated_at = status.at;
    if restart::next(&spec.restart, &task, now) != RestartDecision::Now {
        return None;
    }
    task.delay_ms = spec::duration::whole_millis(restart::pause(&spec.restart, &task));
    (task.attempt, task.window_start) = restart::history(&spec.restart, &task, now);
    Some(task)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds of one minute at which a task is restarted, if it always ends at once.
    fn restarts(end: TaskState, change: fn(&mut Task, &mut TaskSpec)) -> Vec<i64> {
        let (mut task, mut spec) = Default::default();
        change(&mut task, &mut spec);
        let mut status = TaskStatus::default();
        status.set_state(end);
        let restarted = (0..60).filter_map(|second| {
            task = restart(&task, &spec, &status, Timestamp::from_secs(second))?;
            status.at = Timestamp::from_secs(second);
            Some(second)
        });
        restarted.collect()
    }

    #[test]
    fn restarts_follow_the_policy_and_leave_out_leases_and_jobs() {
        use TaskState::{Complete, Failed, Shutdown};
        use model::RestartCondition::{None, OnFailure};
        assert_eq!(restarts(Failed, |_, _| {}), [5, 15, 35]);
        assert_eq!(
            restarts(Complete, |_, spec| spec.restart.max_attempts = 2),
            [5, 15]
        );
        assert!(restarts(Failed, |_, spec| spec.restart.set_condition(None)).is_empty());
        assert!(restarts(Complete, |_, spec| spec.restart.set_condition(OnFailure)).is_empty());
        assert!(restarts(Failed, |_, spec| spec.placement.at_most_one = true).is_empty());
        assert!(restarts(Failed, |task, _| task.job_iteration = 1).is_empty());
        assert!(restarts(Shutdown, |_, _| {}).is_empty());
    }
}
