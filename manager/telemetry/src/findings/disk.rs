//! Finds a disk that will soon be full.

use std::collections::BTreeMap;
use std::time::Duration;

use diagnosis::Kind;
use jiff::{SignedDuration, Timestamp};
use spec::duration::rough;
use spec::units::binary;

use super::finding::Finding;
use crate::frame::Frame;
use crate::reply::Step;

/// A time in which the disk is watched, and how far ahead that may be extended.
struct Trend {
    watched: SignedDuration,
    ahead: SignedDuration,
}

const TWO_DAYS: SignedDuration = SignedDuration::from_hours(48);

/// A few minutes of growth say little about tomorrow, but enough about the next hour.
const TRENDS: [Trend; 5] = [
    Trend {
        watched: SignedDuration::from_mins(2),
        ahead: SignedDuration::from_mins(30),
    },
    Trend {
        watched: SignedDuration::from_mins(10),
        ahead: SignedDuration::from_hours(6),
    },
    Trend {
        watched: SignedDuration::from_hours(1),
        ahead: TWO_DAYS,
    },
    Trend {
        watched: SignedDuration::from_hours(6),
        ahead: TWO_DAYS,
    },
    Trend {
        watched: SignedDuration::from_hours(23),
        ahead: TWO_DAYS,
    },
];

/// Returns the finding if the disk of one node will soon be full.
pub(super) fn forecast(frames: &[Frame], steps: &[Step<'_>], now: Timestamp) -> Option<Finding> {
    let free_at_end = |step: &Step<'_>| {
        let index = frames
            .binary_search_by_key(&step.time.start, |frame| frame.start)
            .ok()?;
        Some((step.time.end, frames[index].disk?.available))
    };
    let free: BTreeMap<Timestamp, u64> = steps.iter().filter_map(free_at_end).collect();
    let (&newest, &left) = free
        .range(now - SignedDuration::from_mins(1)..)
        .next_back()?;
    TRENDS.iter().find_map(|trend| {
        let bytes_per_second = steady_growth(&free, newest, trend.watched)?;
        let seconds_left = left as f64 / bytes_per_second;
        (seconds_left <= trend.ahead.as_secs_f64()).then(|| Finding {
            kind: Kind::Disk,
            requests: None,
            cause: format!(
                "its disk will be full in about {} if it keeps filling as in the last {}: {} an hour, with {} left",
                rough(Duration::from_millis((seconds_left * 1000.0) as u64)),
                rough(Duration::from_secs(trend.watched.as_secs().max(0).unsigned_abs())),
                binary((bytes_per_second * 3600.0) as u64),
                binary(left)
            ),
            advice: "`minictl stats --since 1h` shows who writes, and `minictl system df` what uses the space".to_owned(),
        })
    })
}

/// Returns the bytes per second of the slowest quarter of a time, if the disk has filled in each.
/// So one large download is no trend.
fn steady_growth(
    free: &BTreeMap<Timestamp, u64>,
    end: Timestamp,
    watched: SignedDuration,
) -> Option<f64> {
    let sample = |quarters_ago: i32| free.range(..=end - watched / 4 * quarters_ago).next_back();
    let mut slowest = f64::MAX;
    for quarter in 0..4 {
        let (later_time, later) = sample(quarter)?;
        let (earlier_time, earlier) = sample(quarter + 1)?;
        let filled = earlier.checked_sub(*later).filter(|filled| *filled > 0)?;
        slowest =
            slowest.min(filled as f64 / later_time.duration_since(*earlier_time).as_secs_f64());
    }
    Some(slowest)
}
