//! Whether a task works, or only happens to run at the moment.
//!
//! A task is *proven* when its health check has passed or, without one, when it has run for the
//! `monitor` time of the update config. A slot *keeps failing* when its tasks repeatedly end before
//! that, or when no node can run them. It is still retried, but nobody should wait for it.

#[cfg(test)]
mod tests;

use model::{Health, Task, TaskState};

/// A task without a node for this long counts as failing, in milliseconds.
pub const UNPLACED_MS: i64 = 30_000;

/// How long a running task still has to run before it is proven, in milliseconds.
pub fn unproven_ms(task: &Task, monitor_ms: i64, now_ms: i64) -> i64 {
    let status = &task.status;
    let is_watched = status.state() == TaskState::Running
        && status.health() != Health::Healthy
        && status.ran_ms() < monitor_ms;
    if is_watched {
        // This uses the managers' clock, because the node's clock may differ.
        (task.meta.updated_ms.min(now_ms) + monitor_ms - now_ms).max(0)
    } else {
        0
    }
}

/// Whether a task of this revision is proven, or was before it ended.
pub fn is_proven(tasks: &[&Task], revision: u64, monitor_ms: i64, now_ms: i64) -> bool {
    tasks.iter().any(|task| {
        task.revision == revision
            && match task.status.state() {
                TaskState::Running => unproven_ms(task, monitor_ms, now_ms) == 0,
                _ => task.status.ran_ms() >= monitor_ms,
            }
    })
}

/// Whether a slot keeps failing. `tasks` are its tasks of one revision, oldest first. If a task ran
/// for `worked_ms` before it failed, it had worked.
pub fn keeps_failing(tasks: &[&Task], worked_ms: i64, monitor_ms: i64, now_ms: i64) -> bool {
    let Some(newest) = tasks.last() else {
        return false;
    };
    if newest.status.state() <= TaskState::Pending {
        return newest.meta.created_ms + UNPLACED_MS <= now_ms;
    }
    // One that is being tried may turn out well.
    if !has_ended(newest) && newest.not_before_ms <= now_ms {
        return false;
    }
    let ended = tasks.iter().rev().skip_while(|task| !has_ended(task));
    let failures = ended.take_while(|task| has_ended(task) && task.status.ran_ms() < worked_ms);
    let (count, first) = failures.fold((0, None), |(count, _), task| (count + 1, Some(task)));
    let Some(first) = first else {
        return false;
    };
    // A single failure is normal, for example while a dependency starts, unless the next attempt is
    // far away.
    let pause_ms = newest.not_before_ms - newest.meta.created_ms;
    let is_hopeless = count > 1 || pause_ms >= 2 * monitor_ms.max(1);
    is_hopeless && first.meta.updated_ms + monitor_ms <= now_ms
}

/// Whether a task has ended by itself.
fn has_ended(task: &Task) -> bool {
    matches!(
        task.status.state(),
        TaskState::Failed | TaskState::Rejected | TaskState::Complete
    )
}
