//! Follows the ports on which a task listens. The kernel has no event for that, so they are read
//! often while the task starts, and seldom afterwards.

use std::time::Duration;

use model::{ExpectedPorts, Listening, TaskState, TaskStatus};
use tokio::time::Instant;

use crate::startup::WorkWatch;

const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE_WHILE_STARTING: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The readings of one run of a task's container.
#[derive(Debug, Default)]
pub(crate) struct PortWatch {
    first_read_at: Option<Instant>,
    listening_since: Option<Instant>,
    is_reading: bool,
    /// The signs of work, while a port is awaited.
    pub(crate) work: WorkWatch,
}

impl PortWatch {
    /// Returns the pause before the next reading; `None` if one is under way.
    pub(crate) fn begin_reading(&mut self, state: TaskState) -> Option<Duration> {
        if std::mem::replace(&mut self.is_reading, true) {
            return None;
        }
        let age = self
            .first_read_at
            .get_or_insert_with(Instant::now)
            .elapsed();
        Some(if state < TaskState::Running {
            (age / 10).clamp(MIN_PAUSE, MAX_PAUSE_WHILE_STARTING)
        } else if self.listening_since.is_none() {
            (age / 3).clamp(MIN_PAUSE, MAX_PAUSE)
        } else {
            age.clamp(MAX_PAUSE_WHILE_STARTING, MAX_PAUSE)
        })
    }

    /// Notes the result of a reading.
    pub(crate) fn end_reading(&mut self, listening: Option<&Listening>) {
        self.is_reading = false;
        if listening.is_some_and(|listening| !listening.tcp_ports.is_empty()) {
            self.listening_since.get_or_insert_with(Instant::now);
        }
    }

    /// Returns a port that the task has to open before it gets connections.
    pub(crate) fn awaited(&self, expected: &ExpectedPorts, status: &TaskStatus) -> Option<u32> {
        // Without an address it has no network of its own, and its ports are not read.
        if status.addresses.is_empty() {
            return None;
        }
        let listening_for = self
            .listening_since
            .map_or(Duration::ZERO, |since| since.elapsed());
        expected.awaited(status.listening.as_ref()?, listening_for)
    }
}
