//! The clock of a member, which can run slower than real time.
//!
//! openraft takes its timings once, when it starts, and derives all its time limits from them. A
//! member that learns that the others are far away therefore slows down the clock that openraft
//! reads. That stretches heartbeats, elections and leases alike, without a restart.
//!
//! openraft asks for the time through static functions, so the clock is a task-local value. Its
//! tasks inherit it (see `runtime.rs`), and calls from outside run in [`Clock::scope`].

use std::future::Future;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

tokio::task_local! {
    static CURRENT: Clock;
}

/// The clock of one member; clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Clock(Arc<Mutex<Pace>>);

/// How the clock has run since its speed was last changed.
#[derive(Clone, Copy, Debug)]
struct Pace {
    since: Instant,
    /// The time that the clock showed at `since`.
    showed: Instant,
    /// How many real seconds one of its seconds takes; at least 1.
    slowdown: f64,
}

impl Pace {
    fn shows(&self, now: Instant) -> Instant {
        self.showed + (now - self.since).div_f64(self.slowdown)
    }
}

impl Clock {
    /// Creates a clock that runs like real time.
    pub(crate) fn new() -> Clock {
        let now = Instant::now();
        Clock(Arc::new(Mutex::new(Pace {
            since: now,
            showed: now,
            slowdown: 1.0,
        })))
    }

    /// Returns the clock of the running task, or else one that runs like real time.
    pub(crate) fn current() -> Clock {
        CURRENT
            .try_with(Clock::clone)
            .unwrap_or_else(|_| Clock::new())
    }

    /// Runs a future with this clock.
    pub(crate) fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), future)
    }

    /// Makes each second of the clock take this many real seconds, and returns the previous number.
    /// The clock doesn't jump.
    pub(crate) fn set_slowdown(&self, slowdown: f64) -> f64 {
        let mut pace = self.pace();
        let before = *pace;
        let now = Instant::now();
        *pace = Pace {
            since: now,
            showed: before.shows(now),
            slowdown,
        };
        before.slowdown
    }

    /// Converts a duration of this clock to real time, at the current speed.
    pub(crate) fn real(&self, duration: Duration) -> Duration {
        let seconds = duration.as_secs_f64() * self.pace().slowdown;
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }

    /// Returns the real time that has passed since an instant of this clock.
    pub(crate) fn real_since(&self, earlier: ClockInstant) -> Duration {
        self.real(self.now() - earlier)
    }

    /// Returns the real time until an instant of this clock.
    pub(crate) fn real_until(&self, later: ClockInstant) -> Duration {
        self.real(later - self.now())
    }

    fn now(&self) -> ClockInstant {
        let pace = self.pace();
        ClockInstant(pace.shows(Instant::now()))
    }

    fn pace(&self) -> MutexGuard<'_, Pace> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What the clock of a member shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClockInstant(Instant);

impl openraft::Instant for ClockInstant {
    fn now() -> Self {
        let now = CURRENT.try_with(Clock::now);
        now.unwrap_or_else(|_| ClockInstant(Instant::now()))
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(ClockInstant)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(ClockInstant)
    }
}

impl Add<Duration> for ClockInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        ClockInstant(self.0 + duration)
    }
}

impl AddAssign<Duration> for ClockInstant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for ClockInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        ClockInstant(self.0 - duration)
    }
}

impl SubAssign<Duration> for ClockInstant {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}

impl Sub for ClockInstant {
    type Output = Duration;

    /// Returns zero if `earlier` is later.
    fn sub(self, earlier: Self) -> Duration {
        self.0 - earlier.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_clock_stretches_time_and_never_jumps() {
        let clock = Clock::new();
        let start = clock.now();
        let seconds = Duration::from_secs;
        tokio::time::advance(seconds(2)).await;
        clock.set_slowdown(4.0);
        assert_eq!(clock.now() - start, seconds(2));
        tokio::time::advance(seconds(8)).await;
        assert_eq!(clock.now() - start, seconds(4));
        assert_eq!(clock.real_until(start + seconds(5)), seconds(4));
        clock.set_slowdown(1.0);
        tokio::time::advance(seconds(1)).await;
        assert_eq!(clock.now() - start, seconds(5));
    }
}
