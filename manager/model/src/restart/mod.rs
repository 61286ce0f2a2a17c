//! When a task that has ended is restarted, and when it isn't.
//!
//! - The first restart waits for the policy's delay. The default is 5 s, but a task that ran for at
//!   least 10 s is restarted at once.
//! - If a task ended sooner, the delay doubles each time, up to 5 minutes.
//! - Restarts are counted within the policy's window. The first restart after the window starts a
//!   new one.
//! - A task that its host has ended is always restarted, like one whose node is lost.

#[cfg(test)]
mod tests;

use std::time::Duration;

use spec::Timestamp;

use crate::{Cause, RestartCondition, RestartPolicy, Task, TaskState};

/// The default delay before a restart.
pub const DEFAULT_DELAY: Duration = Duration::from_secs(5);
/// A task that ran for this long has worked.
pub const WORKED_AFTER: Duration = Duration::from_secs(10);
/// The maximum delay, unless the policy's own is longer.
pub const MAX_DELAY: Duration = Duration::from_mins(5);

/// What follows a task that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestartDecision {
    /// Start another task at once.
    Now,
    /// Restart at that time.
    At(Timestamp),
    /// Start no other task, for this reason.
    Never(String),
}

/// Decides whether and when a task that has ended is restarted.
pub fn next(policy: &RestartPolicy, task: &Task, now: Timestamp) -> RestartDecision {
    if let Some(reason) = refusal(policy, task) {
        return RestartDecision::Never(reason);
    }
    // A task that could not be prepared may end before its own delay is over.
    let not_before = task.not_before.unwrap_or_default();
    let ended_at = task.meta.updated_at.max(not_before).min(now);
    let due_at = ended_at + pause(policy, task);
    if due_at > now {
        RestartDecision::At(due_at)
    } else {
        RestartDecision::Now
    }
}

/// The restart policy of a job: completed tasks are not restarted.
pub fn of_job(policy: RestartPolicy) -> RestartPolicy {
    match policy.condition() {
        RestartCondition::Any => RestartPolicy {
            condition: RestartCondition::OnFailure.into(),
            ..policy
        },
        _ => policy,
    }
}

/// The values of `attempt` and `window_start` for the successor of a task that has ended.
pub fn history(policy: &RestartPolicy, task: &Task, now: Timestamp) -> (u32, Timestamp) {
    match counted(policy, task) {
        attempts if task.status.was_interrupted() => (attempts, task.window_start),
        0 => (1, now),
        attempts => (attempts.saturating_add(1), task.window_start),
    }
}

/// Whether a task has failed or waits after a failure, and a person has repeated the command since.
/// It is then replaced at once, whatever its policy says. See [`crate::Service::retry_version`].
pub fn is_retried(task: &Task, retry_version: u64, now: Timestamp) -> bool {
    let has_failed = matches!(task.status.state(), TaskState::Failed | TaskState::Rejected);
    (1..=retry_version).contains(&task.meta.version) && (has_failed || task.is_delayed(now))
}

fn refusal(policy: &RestartPolicy, task: &Task) -> Option<String> {
    if task.status.cause() == Cause::Interrupted {
        return None;
    }

    match policy.condition() {
        RestartCondition::None => return Some("its restart condition is none".to_owned()),
        RestartCondition::OnFailure if task.status.state() == TaskState::Complete => {
            return Some("it exited successfully".to_owned());
        }
        RestartCondition::OnFailure | RestartCondition::Any => {}
    }
    let most = policy.max_attempts;
    (most != 0 && u64::from(counted(policy, task)) >= most)
        .then(|| format!("restarted {most} of {most} times"))
}

/// How many restarts of the slot count when this task ends.
fn counted(policy: &RestartPolicy, task: &Task) -> u32 {
    let window = Duration::from_millis(policy.window_ms);
    if !window.is_zero() && task.meta.updated_at - task.window_start >= window {
        0
    } else {
        task.attempt
    }
}

/// The delay between the end of a task and its restart.
pub fn pause(policy: &RestartPolicy, task: &Task) -> Duration {
    let own_delay = (policy.delay_ms != 0).then(|| Duration::from_millis(policy.delay_ms));
    if task.status.run_time() >= WORKED_AFTER {
        return own_delay.unwrap_or_default();
    }
    let doubled = 2 * Duration::from_millis(task.delay_ms);
    doubled
        .min(MAX_DELAY)
        .max(own_delay.unwrap_or(DEFAULT_DELAY))
}
