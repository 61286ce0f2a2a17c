//! The delays between restarts, as in Docker. Pure.

use std::time::Duration;

use jiff::Timestamp;

use crate::record::{Backoff, ExitStatus};

/// The delay before the first restart. Each further one is twice as long.
const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(60);
/// After a run of this length, the delays begin again.
const STABLE_RUN: Duration = Duration::from_secs(10);

impl Backoff {
    /// The restart after `exit`. `ran` is how long the container has run; zero if it could not be
    /// started.
    pub(crate) fn next(
        previous: Option<&Backoff>,
        exit: &ExitStatus,
        ran: Duration,
        now: Timestamp,
    ) -> Backoff {
        let delay = match previous {
            Some(previous) if ran < STABLE_RUN => previous.delay.saturating_mul(2).min(MAX_DELAY),
            _ => FIRST_DELAY,
        };
        Backoff {
            count: previous.map_or(1, |previous| previous.count.saturating_add(1)),
            delay,
            due: now.checked_add(delay).unwrap_or(now),
            exit: exit.clone(),
        }
    }

    /// The time until the restart. It is never longer than the delay, even if the clock was set
    /// back.
    pub fn remaining(&self, now: Timestamp) -> Duration {
        let left = Duration::try_from(self.due.duration_since(now));
        left.unwrap_or_default().min(self.delay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(previous: Option<&Backoff>, ran_seconds: u64) -> Backoff {
        let exit = serde_json::from_str(r#"{"exit_code": 1}"#).unwrap();
        let ran = Duration::from_secs(ran_seconds);
        Backoff::next(previous, &exit, ran, Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn delays_double_until_a_run_is_stable() {
        fn check(runs: &[u64], expected_ms: &[u128]) {
            let mut backoff = None;
            let mut delays = Vec::new();
            for ran in runs {
                let latest = next(backoff.as_ref(), *ran);
                delays.push(latest.delay.as_millis());
                assert_eq!(latest.count as usize, delays.len());
                backoff = Some(latest);
            }
            assert_eq!(delays, expected_ms, "{runs:?}");
        }
        check(&[0, 9, 0, 10, 0], &[100, 200, 400, 100, 200]);
        let doubling = [100, 200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 51_200];
        check(&[0; 12], &[&doubling[..], &[60_000, 60_000]].concat());
    }

    #[test]
    fn a_changed_clock_does_not_prolong_a_delay() {
        let remaining = |now_ms| {
            let now = Timestamp::from_millisecond(now_ms).unwrap();
            next(None, 0).remaining(now).as_millis()
        };
        assert_eq!([30, 500, -3_600_000].map(remaining), [70, 0, 100]);
    }
}
