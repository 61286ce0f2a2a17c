//! Ages in words, as Docker words them: `About a minute`, `3 weeks`.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// `age` in words, rounded to one unit: `Less than a second`, `5 seconds`, `About an hour`,
/// `2 weeks`.
pub fn words(age: Duration) -> String {
    let seconds = age.as_secs();
    let minutes = seconds / 60;
    let hours = (seconds + 1800) / 3600;
    match (seconds, minutes, hours) {
        (0, ..) => "Less than a second".to_owned(),
        (1, ..) => "1 second".to_owned(),
        (..60, ..) => format!("{seconds} seconds"),
        (_, 1, _) => "About a minute".to_owned(),
        (_, ..60, _) => format!("{minutes} minutes"),
        (_, _, 1) => "About an hour".to_owned(),
        (_, _, ..48) => format!("{hours} hours"),
        (_, _, hours) if hours < 24 * 14 => format!("{} days", hours / 24),
        (_, _, hours) if hours < 24 * 60 => format!("{} weeks", hours / 24 / 7),
        (_, _, hours) if hours < 24 * 365 * 2 => format!("{} months", hours / 24 / 30),
        (_, _, hours) => format!("{} years", hours / 24 / 365),
    }
}

/// The time from `then` to `now` in words; a `then` in the future counts as now.
pub fn between(then: Timestamp, now: Timestamp) -> String {
    words(elapsed(then, now))
}

/// [`between`] followed by `ago`.
pub fn ago(then: Timestamp, now: Timestamp) -> String {
    format!("{} ago", between(then, now))
}

fn elapsed(then: Timestamp, now: Timestamp) -> Duration {
    let gone: SignedDuration = now.duration_since(then);
    Duration::try_from(gone).unwrap_or(Duration::ZERO)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_read_as_docker_words_them() {
        fn check(seconds: u64, expected: &str) {
            assert_eq!(words(Duration::from_secs(seconds)), expected, "{seconds} s");
        }
        check(0, "Less than a second");
        check(1, "1 second");
        check(59, "59 seconds");
        check(60, "About a minute");
        check(119, "About a minute");
        check(120, "2 minutes");
        check(59 * 60, "59 minutes");
        check(3600, "About an hour");
        check(5399, "About an hour");
        check(5400, "2 hours");
        check(47 * 3600, "47 hours");
        check(48 * 3600, "2 days");
        check(13 * 24 * 3600, "13 days");
        check(14 * 24 * 3600, "2 weeks");
        check(59 * 24 * 3600, "8 weeks");
        check(60 * 24 * 3600, "2 months");
        check(729 * 24 * 3600, "24 months");
        check(730 * 24 * 3600, "2 years");
    }

    #[test]
    fn the_future_counts_as_now() {
        let now: Timestamp = "2026-01-02T03:04:05Z".parse().unwrap();
        let later: Timestamp = "2026-01-02T03:05:05Z".parse().unwrap();
        assert_eq!(ago(later, now), "Less than a second ago");
        assert_eq!(ago(now, later), "About a minute ago");
    }
}
