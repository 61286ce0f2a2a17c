//! Whether a task works, or only happens to run at the moment.
//!
//! A task is *proven* when its health check has passed or, without one, when it has run for the
//! `monitor` time of the update config. A slot *keeps failing* when its tasks repeatedly end before
//! that, or when no node can run them. It is still retried, but nobody should wait for it.
//!
//! To replace an old task, a new one must have *lasted* for `monitor`, even if it is healthy.

#[cfg(test)]
mod tests;

use std::time::Duration;

use model::{Health, Task, TaskState};
use spec::Timestamp;

/// A task without a node for this long counts as failing.
pub const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a running task still has to run before it is proven.
pub fn time_until_proven(task: &Task, monitor: Duration, now: Timestamp) -> Duration {
    if task.status.health() == Health::Healthy {
        return Duration::ZERO;
    }
    time_until_lasted(task, monitor, now)
}

/// How long a running task still has to run before it has lasted.
pub fn time_until_lasted(task: &Task, monitor: Duration, now: Timestamp) -> Duration {
    if task.status.state() != TaskState::Running {
        return Duration::ZERO;
    }
    // Each of the two durations is measured by one clock, because the node's clock may differ.
    monitor.saturating_sub(task.status.run_time() + (now - task.meta.updated_at))
}

/// Whether a task of this revision has lasted, even if it has ended since.
pub fn has_lasted(tasks: &[&Task], revision: u64, monitor: Duration, now: Timestamp) -> bool {
    tasks.iter().any(|task| {
        task.revision == revision
            && match task.status.state() {
                TaskState::Running => time_until_lasted(task, monitor, now).is_zero(),
                _ => task.status.run_time() >= monitor,
            }
    })
}

/// Whether a slot keeps failing. `tasks` are its tasks of one revision, oldest first. If a task ran
/// for `worked_for` before it failed, it had worked.
pub fn keeps_failing(
    tasks: &[&Task],
    worked_for: Duration,
    monitor: Duration,
    now: Timestamp,
) -> bool {
    let Some(newest) = tasks.last() else {
        return false;
    };
    if newest.status.state() <= TaskState::Pending {
        return newest.meta.created_at + PLACEMENT_TIMEOUT <= now;
    }
    // One that is being tried may turn out well.
    if !has_ended(newest) && !newest.is_delayed(now) {
        return false;
    }
    let ended = tasks.iter().rev().skip_while(|task| !has_ended(task));
    let failures = ended.take_while(|task| has_ended(task) && task.status.run_time() < worked_for);
    let (count, first) = failures.fold((0, None), |(count, _), task| (count + 1, Some(task)));
    let Some(first) = first else {
        return false;
    };
    // A single failure is normal, for example while a dependency starts, unless the next attempt is
    // far away.
    let pause = newest
        .not_before
        .map_or(Duration::ZERO, |start| start - newest.meta.created_at);
    let is_hopeless = count > 1 || pause >= 2 * monitor.max(Duration::from_millis(1));
    is_hopeless && first.meta.updated_at + monitor <= now
}

/// Whether a slot of a job keeps failing, however long each of its attempts has run.
pub fn job_keeps_failing(tasks: &[&Task], monitor: Duration, now: Timestamp) -> bool {
    // After a late failure the next attempt begins at once, so there is no pause to judge it in.
    let fails_late = tasks
        .last()
        .is_some_and(|newest| newest.attempt > 1 && newest.delay_ms == 0);
    fails_late || keeps_failing(tasks, Duration::MAX, monitor, now)
}

/// Whether a task has ended by itself.
fn has_ended(task: &Task) -> bool {
    matches!(
        task.status.state(),
        TaskState::Failed | TaskState::Rejected | TaskState::Complete
    )
}
