//! Health checks: the monitor executes a command in the container at intervals.
//!
//! This module has the rules, with time as an argument. [`prober`] schedules the probes. Each probe
//! runs in its own forked process ([`probe`]), so that the monitor never waits for one, and does
//! not keep its memory.

mod file;
mod probe;
mod prober;
#[cfg(test)]
mod tests;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(super) use prober::{Prober, Wait};

/// A health check. Durations are at least a millisecond, but `start_period` may be zero.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The program and its arguments. It runs like the container's init. Exit code 0 means healthy.
    pub args: Vec<String>,
    /// The time between two probes, and before the first one.
    pub interval: Duration,
    /// A probe that takes longer has failed.
    pub timeout: Duration,
    /// How many consecutive failures make the container unhealthy.
    pub retries: u32,
    /// Failures in this time after the start do not count, unless a probe has succeeded before.
    pub start_period: Duration,
    /// The interval during the start period, until the first success.
    pub start_interval: Duration,
}

/// The health status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    /// The health is not known yet.
    Starting,
    Healthy,
    Unhealthy,
}

/// The health of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Health {
    status: Status,
    /// Consecutive failures that count.
    failing_streak: u32,
}

impl Health {
    const UNKNOWN: Health = Health {
        status: Status::Starting,
        failing_streak: 0,
    };
}

/// The health after a probe that began `since_start` after the container.
fn next_health(check: &Check, health: Health, exit_code: i32, since_start: Duration) -> Health {
    if exit_code == 0 {
        return Health {
            status: Status::Healthy,
            failing_streak: 0,
        };
    }
    if health.status == Status::Starting && since_start < check.start_period {
        return health;
    }
    let failing_streak = health.failing_streak.saturating_add(1);
    Health {
        status: if failing_streak >= check.retries {
            Status::Unhealthy
        } else {
            health.status
        },
        failing_streak,
    }
}

/// The delay before the next probe; `age` is the time since the container's start.
fn probe_delay(check: &Check, health: Health, age: Duration) -> Duration {
    if health.status == Status::Starting && age < check.start_period {
        check.start_interval
    } else {
        check.interval
    }
}
