//! When a task that has ended is restarted, and when it isn't.
//!
//! - The first restart waits for the policy's delay. The default is 5 s, but a task that ran for at
//!   least 10 s is restarted at once.
//! - If a task ended sooner, the delay doubles each time, up to 5 minutes.
//! - Restarts are counted within the policy's window. The first restart after the window starts a
//!   new one.

#[cfg(test)]
mod tests;

use crate::{RestartCondition, RestartPolicy, Task, TaskState};

/// The default delay before a restart, in milliseconds.
pub const DEFAULT_DELAY_MS: u64 = 5_000;
/// A task that ran for this long has worked, in milliseconds.
pub const WORKED_MS: i64 = 10_000;
/// The maximum delay, unless the policy's own is longer, in milliseconds.
pub const MAX_DELAY_MS: i64 = 300_000;

/// What follows a task that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestartDecision {
    /// Start another task at once.
    Now,
    /// Restart at that time: milliseconds since 1970 (UTC).
    At(i64),
    /// Start no other task, for this reason.
    Never(String),
}

/// Decides whether and when a task that has ended is restarted.
pub fn next(policy: &RestartPolicy, task: &Task, now_ms: i64) -> RestartDecision {
    if let Some(reason) = refusal(policy, task) {
        return RestartDecision::Never(reason);
    }
    // A task that could not be prepared may end before its own delay is over.
    let ended_ms = task.meta.updated_ms.max(task.not_before_ms).min(now_ms);
    let due_ms = ended_ms + pause_ms(policy, task);
    if due_ms > now_ms {
        RestartDecision::At(due_ms)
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

/// The values of `attempt` and `window_ms` for the successor of a task that has ended.
pub fn history(policy: &RestartPolicy, task: &Task, now_ms: i64) -> (u32, i64) {
    match counted(policy, task) {
        0 => (1, now_ms),
        attempts => (attempts.saturating_add(1), task.window_ms),
    }
}

/// Whether a task has failed or waits after a failure, and a person has repeated the command since.
/// It is then replaced at once, whatever its policy says. See [`crate::Service::retry_version`].
pub fn is_retried(task: &Task, retry_version: u64, now_ms: i64) -> bool {
    let has_failed = matches!(task.status.state(), TaskState::Failed | TaskState::Rejected);
    (1..=retry_version).contains(&task.meta.version) && (has_failed || task.not_before_ms > now_ms)
}

fn refusal(policy: &RestartPolicy, task: &Task) -> Option<String> {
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
    let window_ms = i64::try_from(policy.window_ms).unwrap_or(i64::MAX);
    let passed = task.meta.updated_ms.saturating_sub(task.window_ms);
    if window_ms != 0 && passed >= window_ms {
        0
    } else {
        task.attempt
    }
}

/// The delay between the end of a task and its restart.
pub fn pause_ms(policy: &RestartPolicy, task: &Task) -> i64 {
    let delay_ms = match policy.delay_ms {
        0 => DEFAULT_DELAY_MS,
        delay_ms => delay_ms,
    };
    let delay_ms = i64::try_from(delay_ms)
        .unwrap_or(i64::MAX / 4)
        .min(i64::MAX / 4);
    if task.status.ran_ms() >= WORKED_MS {
        return if policy.delay_ms == 0 { 0 } else { delay_ms };
    }
    let doubled_ms = task.delay_ms.saturating_mul(2);
    doubled_ms.min(MAX_DELAY_MS).max(delay_ms)
}
