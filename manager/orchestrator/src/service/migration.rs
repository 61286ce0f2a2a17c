//! Keeps replacements from stopping a task that is busy before it listens, as during a migration.

use std::time::Duration;

use model::readiness::BUSY_REPORT_INTERVAL;
use model::{Task, TaskState};
use spec::Timestamp;

/// A task whose node has not repeated that it is busy within this time no longer is.
const BUSY_REPORT_LIFE: Duration = BUSY_REPORT_INTERVAL.saturating_mul(3);

/// Returns when to look again at a task that may be migrating data; `None` if it can be stopped. A
/// migration that is killed may be left half applied.
pub(super) fn migrates_until(task: &Task, now: Timestamp) -> Option<Timestamp> {
    let status = &task.status;
    let is_busy = task.is_wanted()
        && task.draining_since.is_none()
        && status.state() == TaskState::Starting
        && status.busy_for_ms > 0
        && task.expected_ports.is_some();

    let mut time_left = BUSY_REPORT_LIFE;
    if task.max_busy_ms > 0 {
        let allowed_ms = task.max_busy_ms.saturating_sub(status.busy_for_ms);
        time_left = time_left.min(Duration::from_millis(allowed_ms));
    }
    let until = task.meta.updated_at + time_left;
    (is_busy && now < until).then_some(until)
}
