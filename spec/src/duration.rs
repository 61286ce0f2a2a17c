//! Durations: `30s`, `1m30s`, `1.5h`, `2d`.

use std::str::FromStr;
use std::time::Duration;

use crate::ParseError;

/// A duration in Go's notation, and also in days.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(pub Duration);

const EXAMPLES: &str = "30s, 1m30s or 500ms";

/// The units of durations, each with its length in nanoseconds. If one unit is the beginning of
/// another, the longer one comes first.
const UNITS: [(&str, u64); 9] = [
    ("ns", 1),
    ("us", 1_000),
    ("\u{b5}s", 1_000),
    ("\u{3bc}s", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
    ("d", 86_400_000_000_000),
];

impl FromStr for Span {
    type Err = ParseError;

    /// Decimal numbers, each with `ns`, `us`, `ms`, `s`, `m`, `h` or `d`; or `0`.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        let fail = |why: &str| ParseError::new("duration", text, why, EXAMPLES);
        if text == "0" {
            return Ok(Span(Duration::ZERO));
        }
        if text.starts_with('-') {
            return Err(fail("it is negative"));
        }
        if text.is_empty() {
            return Err(fail("it is empty"));
        }
        let mut rest = text;
        let mut total: u64 = 0;
        while !rest.is_empty() {
            let end = rest
                .find(|c: char| !(c.is_ascii_digit() || c == '.'))
                .ok_or_else(|| fail("a unit is missing"))?;
            let (number, behind) = rest.split_at(end);
            if number.is_empty() {
                return Err(fail("a number is missing"));
            }
            let (unit, nanoseconds) = UNITS
                .iter()
                .find(|(unit, _)| behind.starts_with(unit))
                .ok_or_else(|| fail("a unit is unknown"))?;
            total = part(number, *nanoseconds)
                .and_then(|part| total.checked_add(part))
                .ok_or_else(|| fail("it is not a number, or too large"))?;
            rest = &behind[unit.len()..];
        }
        Ok(Span(Duration::from_nanos(total)))
    }
}

/// Parses a duration. Every option, label and key that takes one uses this notation.
pub fn parse(text: &str) -> Result<Duration, ParseError> {
    text.parse().map(|Span(duration)| duration)
}

/// Parses a duration, or a plain number of seconds, as in `--wait-timeout 120`.
pub fn parse_or_seconds(text: &str) -> Result<Duration, ParseError> {
    match text.parse::<u32>() {
        Ok(seconds) => Ok(Duration::from_secs(seconds.into())),
        Err(_) => parse(text),
    }
}

/// Parses a duration as milliseconds, rounded up. It must be 0 or at least 1 ms.
pub fn milliseconds(text: &str) -> Result<u64, ParseError> {
    let span: Span = text.parse()?;
    if !span.0.is_zero() && span.0 < Duration::from_millis(1) {
        let why = "it must be at least 1ms";
        return Err(ParseError::new("duration", text, why, EXAMPLES));
    }
    let milliseconds = span.0.as_nanos().div_ceil(1_000_000);
    Ok(u64::try_from(milliseconds).unwrap_or(u64::MAX))
}

/// Returns the milliseconds of a duration, rounded down, and at most `u64::MAX`.
pub fn whole_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A duration in one unit, rounded up so that an age is never understated: `45s`, `3m`, `26h`.
pub fn rough(duration: Duration) -> String {
    match whole_millis(duration).div_ceil(1000) {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ ..7200 => format!("{}m", seconds.div_ceil(60)),
        seconds @ ..259_200 => format!("{}h", seconds.div_ceil(3600)),
        seconds => format!("{}d", seconds.div_ceil(86_400)),
    }
}

/// `number` units of so many nanoseconds.
fn part(number: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if (whole.is_empty() && fraction.is_empty()) || fraction.contains('.') {
        return None;
    }
    let whole: u64 = match whole {
        "" => 0,
        digits => digits.parse().ok()?,
    };
    let mut scale = unit;
    let mut beyond: u64 = 0;
    for digit in fraction.bytes() {
        scale /= 10;
        beyond += scale * u64::from(digit - b'0');
    }
    // Docker keeps them as signed nanoseconds.
    whole
        .checked_mul(unit)?
        .checked_add(beyond)
        .filter(|nanoseconds| i64::try_from(*nanoseconds).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_read() {
        fn check(text: &str, expected: Option<u64>) {
            let read = text.parse::<Span>().ok();
            let read = read.map(|span| span.0.as_nanos() as u64);
            assert_eq!(read, expected, "{text}");
        }
        check("0", Some(0));
        check("0s", Some(0));
        check("30s", Some(30_000_000_000));
        check("1m30s", Some(90_000_000_000));
        check("500ms", Some(500_000_000));
        check("1.5h", Some(5_400_000_000_000));
        check(".5s", Some(500_000_000));
        check("2us", Some(2_000));
        check("7ns", Some(7));
        check("1.0000000001s", Some(1_000_000_000));
        check("", None);
        check("30", None);
        check("-1s", None);
        check("s", None);
        check("1.2.3s", None);
        check("2d", Some(172_800_000_000_000));
        check("1w", None);
        check("1 s", None);
        check("99999999999h", None);
    }

    #[test]
    fn a_limit_is_seconds_or_a_duration() {
        assert_eq!(parse_or_seconds("90"), Ok(Duration::from_secs(90)));
        assert_eq!(parse_or_seconds("2m"), Ok(Duration::from_secs(120)));
        assert!(parse_or_seconds("soon").is_err());
    }

    #[test]
    fn milliseconds_are_rounded_up() {
        fn check(text: &str, expected: Option<u64>) {
            assert_eq!(milliseconds(text).ok(), expected, "{text}");
        }
        check("1.5s", Some(1_500));
        check("1h30m", Some(5_400_000));
        check("1001us", Some(2));
        check("999us", None);
        check("0", Some(0));
        check("10", None);
    }
}
