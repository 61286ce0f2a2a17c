//! Decides whether and when to retry a request. Pure.

use std::time::Duration;

use jiff::Timestamp;

/// The longest delay that a server can ask for. With a longer one, the request fails.
const MAX_DELAY: Duration = Duration::from_secs(90);
/// Attempts to connect: few, so that a wrong address is reported soon.
const MAX_CONNECTS: u32 = 3;
/// Attempts that stall: few, because each takes a whole timeout, and other pulls may need the
/// layer.
const MAX_STALLS: u32 = 2;

/// An attempt that transfers this many bytes resets the count of attempts.
pub(crate) const GOOD_PART: u64 = 256 << 10;

/// Kinds of failures that are retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetryClass {
    /// The connection failed.
    Connect,
    /// The connection broke, or returned garbage.
    Broken,
    /// The connection made no progress for too long.
    Stalled,
    /// The server has an error or is overloaded. It may say when to try again.
    Busy(Option<Duration>),
}

/// The delay before the next try after `attempts_made` of them; `None` to give up. `jitter` is
/// between 0 and 1.
pub(crate) fn wait(
    class: RetryClass,
    attempts_made: u32,
    attempts: u32,
    jitter: f64,
) -> Option<Duration> {
    let allowed = match class {
        RetryClass::Connect => attempts.min(MAX_CONNECTS),
        RetryClass::Stalled => attempts.min(MAX_STALLS),
        RetryClass::Broken | RetryClass::Busy(_) => attempts,
    };
    if attempts_made >= allowed {
        return None;
    }
    let backoff = backoff(attempts_made).mul_f64(0.75 + jitter.clamp(0.0, 1.0) / 2.0);
    match class {
        RetryClass::Busy(Some(requested)) if requested > MAX_DELAY => None,
        RetryClass::Busy(Some(requested)) => {
            Some(requested.max(backoff.min(Duration::from_millis(250))))
        }
        _ => Some(backoff),
    }
}

/// A quarter of a second, doubled with each attempt, up to eight seconds.
fn backoff(attempts_made: u32) -> Duration {
    Duration::from_millis(250 << attempts_made.saturating_sub(1).min(5))
}

/// Parses `Retry-After`: seconds, or a date (RFC 9110, 10.2.3).
pub(super) fn parse_retry_after(text: &str, now: Timestamp) -> Option<Duration> {
    let text = text.trim();
    if let Ok(seconds) = text.parse::<u64>() {
        return Some(Duration::from_secs(seconds));
    }
    let until = jiff::fmt::rfc2822::parse(text).ok()?.timestamp();
    Some(Duration::try_from(until.duration_since(now)).unwrap_or(Duration::ZERO))
}

/// Whether another attempt may succeed after this status.
pub(super) fn is_transient(status: u16) -> bool {
    matches!(status, 408 | 425 | 429 | 500 | 502..=504 | 506..=599)
}

/// A random number between 0 and 1, so that many clients don't retry at the same moment.
pub(crate) fn jitter() -> f64 {
    // A retry without jitter is better than none.
    getrandom::u32().map_or(0.5, |random| f64::from(random) / f64::from(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn waits_longer_each_time_and_gives_up() {
        for (class, attempts_made, expected) in [
            (RetryClass::Broken, 1, Some(Duration::from_millis(250))),
            (RetryClass::Broken, 2, Some(Duration::from_millis(500))),
            (RetryClass::Broken, 5, Some(seconds(4))),
            (RetryClass::Broken, 6, None),
            (RetryClass::Connect, 2, Some(Duration::from_millis(500))),
            (RetryClass::Connect, 3, None),
            (RetryClass::Busy(None), 1, Some(Duration::from_millis(250))),
            (RetryClass::Busy(Some(seconds(7))), 1, Some(seconds(7))),
            (
                RetryClass::Busy(Some(seconds(0))),
                1,
                Some(Duration::from_millis(250)),
            ),
            (RetryClass::Busy(Some(seconds(7))), 6, None),
            (RetryClass::Busy(Some(seconds(3600))), 1, None),
        ] {
            assert_eq!(
                wait(class, attempts_made, 6, 0.5),
                expected,
                "{class:?} {attempts_made}"
            );
        }
        assert_eq!(wait(RetryClass::Broken, 30, 100, 0.5), Some(seconds(8)));
        let value = jitter();
        assert!((0.0..=1.0).contains(&value));
    }

    #[test]
    fn reads_both_forms_of_retry_after() {
        let now: Timestamp = "1994-11-06T08:49:30Z".parse().unwrap();
        for (text, expected) in [
            ("120", Some(seconds(120))),
            (" 0 ", Some(seconds(0))),
            ("Sun, 06 Nov 1994 08:49:37 GMT", Some(seconds(7))),
            ("Sun, 06 Nov 1994 08:49:00 GMT", Some(seconds(0))),
            ("soon", None),
            ("-3", None),
            ("", None),
        ] {
            assert_eq!(parse_retry_after(text, now), expected, "{text}");
        }
    }
}
