//! Waits for conditions. A timeout only turns a test that hangs into one that fails, so there is
//! one for all tests, and it is long.

use std::time::{Duration, Instant};

/// The pause between two attempts.
const MIN_PAUSE: Duration = Duration::from_millis(5);
const MAX_PAUSE: Duration = Duration::from_millis(200);

/// How long a test waits for anything that must happen.
pub fn timeout() -> Duration {
    scaled(Duration::from_secs(60))
}

/// Multiplies a time by `MINI_TEST_TIMEOUT_FACTOR`, which is set on slow machines.
///
/// # Panics
/// If that variable is not a whole number.
pub fn scaled(time: Duration) -> Duration {
    let parse = |text: String| {
        text.parse()
            .expect("MINI_TEST_TIMEOUT_FACTOR is a whole number")
    };
    time * std::env::var("MINI_TEST_TIMEOUT_FACTOR").map_or(1, parse)
}

/// Calls `probe` until it returns a value. Panics with `what` after the [`timeout`].
#[track_caller]
pub fn eventually<T>(what: &str, probe: impl FnMut() -> Option<T>) -> T {
    match until(probe) {
        Some(found) => found,
        None => panic!("timed out: {what}"),
    }
}

/// Calls `probe` until it returns a value. Returns `None` after the [`timeout`], so that the caller
/// can say more.
pub fn until<T>(probe: impl FnMut() -> Option<T>) -> Option<T> {
    Wait::start().poll(probe)
}

/// Calls `probe` until it returns a value, or until `limit`, which is [`scaled`], has passed. Use
/// it for what may never happen in a good run.
pub fn within<T>(limit: Duration, probe: impl FnMut() -> Option<T>) -> Option<T> {
    Wait::at_most(scaled(limit)).poll(probe)
}

/// Waits in an async test until `condition` holds. Panics with `what` after the [`timeout`].
pub async fn holds(what: &str, mut condition: impl FnMut() -> bool) {
    let mut wait = Wait::start();
    while !condition() {
        assert!(wait.pause_async().await, "timed out: {what}");
    }
}

/// The pauses of a loop that waits for a condition:
///
/// ```text
/// let mut wait = Wait::start();
/// while !is_ready() {
///     assert!(wait.pause(), "it is not ready");
/// }
/// ```
#[derive(Debug)]
pub struct Wait {
    deadline: Instant,
    attempt_started: Instant,
}

impl Wait {
    /// Starts the [`timeout`].
    pub fn start() -> Wait {
        Wait::at_most(timeout())
    }

    fn at_most(limit: Duration) -> Wait {
        let now = Instant::now();
        Wait {
            deadline: now + limit,
            attempt_started: now,
        }
    }

    /// Sleeps until the next attempt. Returns false if the time is up.
    #[must_use]
    pub fn pause(&mut self) -> bool {
        self.next_pause().map(std::thread::sleep).is_some()
    }

    /// Sleeps until the next attempt, in an async test. Returns false if the time is up.
    #[must_use]
    pub async fn pause_async(&mut self) -> bool {
        let pause = self.next_pause();
        tokio::time::sleep(pause.unwrap_or_default()).await;
        pause.is_some()
    }

    /// Twice as long as the attempt took, which leaves most of the processor to what is awaited.
    fn next_pause(&mut self) -> Option<Duration> {
        let now = Instant::now();
        let pause = ((now - self.attempt_started) * 2).clamp(MIN_PAUSE, MAX_PAUSE);
        self.attempt_started = now + pause;
        (now < self.deadline).then_some(pause)
    }

    fn poll<T>(mut self, mut probe: impl FnMut() -> Option<T>) -> Option<T> {
        loop {
            let found = probe();
            if found.is_some() || !self.pause() {
                return found;
            }
        }
    }
}
