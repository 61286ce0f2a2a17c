//! Finds services that have run out of memory, or that their CPU limit holds back.

use diagnosis::Kind;
use jiff::{SignedDuration, Timestamp};

use super::finding::{Finding, clock, quoted};
use crate::frame::{Frame, OomKill, Usage};
use crate::reply::{Reply, Step};
use crate::text;

/// Returns the finding if a service was throttled for at least a quarter of the last minute.
pub(super) fn throttling(service: &str, steps: &[Step<'_>], now: Timestamp) -> Option<Finding> {
    /// Many programs use all their quota while they start.
    const MIN_THROTTLED_MS: u64 = 10_000;
    let since = now - SignedDuration::from_mins(1);
    let mut sum = Usage::default();
    for step in steps.iter().filter(|step| step.time.end > since) {
        let of_nodes = step
            .frames
            .iter()
            .filter_map(|frame| frame.services.get(service));
        if let Some(worst) = of_nodes.max_by_key(|usage| usage.throttled_ms) {
            sum.append(worst, 0);
        }
    }
    let share = sum.throttled_share();
    (share >= 0.25 && sum.throttled_ms >= MIN_THROTTLED_MS).then(|| Finding {
        kind: Kind::Incident,
        requests: None,
        cause: format!(
            "it was throttled at its CPU limit for {} of the last minute",
            text::percent(share)
        ),
        advice: "if it should be faster, raise its CPU limit".to_owned(),
    })
}

/// Returns the finding if processes of a service were killed for lack of memory.
pub(super) fn oom_kills(service: &str, reply: &Reply, now: Timestamp) -> Option<Finding> {
    let kills_in = |frame: &Frame| {
        frame
            .services
            .get(service)
            .map_or(0, |usage| usage.oom_kills)
    };
    let last = reply
        .frames()
        .filter(|frame| kills_in(frame) > 0)
        .max_by_key(|frame| frame.start)?;
    let kill = last.kills.get(service);

    let time = clock(kill.map_or(last.start, |kill| kill.time), now);
    let place = kill.map_or_else(String::new, |kill| format!(" in {}", kill.container));
    let mut cause = match reply.frames().map(kills_in).fold(0, u64::saturating_add) {
        1 => format!("it ran out of memory at about {time}{place} (an OOM kill)"),
        count => format!(
            "it ran out of memory {count} times in the last 24 hours (OOM kills), last at about {time}{place}"
        ),
    };
    cause.extend(kill.map(text::memory_before));

    Some(Finding {
        kind: Kind::Incident,
        requests: None,
        cause,
        advice: format!(
            "{}; `minictl stats --since 1m {}` shows what it uses now",
            kill.map_or(MORE_MEMORY, remedy),
            quoted(service.trim_start_matches('/'))
        ),
    })
}

const MORE_MEMORY: &str =
    "if it was at its limit, give it more memory, and otherwise free some on its host";

/// Only memory that has crept up to its limit looks like a leak.
fn remedy(kill: &OomKill) -> &'static str {
    match (kill.growth, kill.limit_kib) {
        (Some(growth), Some(limit)) if growth.to_kib < limit / 4 * 3 => {
            "unless its host ran out, it took the rest within seconds: look for a large request or job, or give it more memory"
        }
        (Some(growth), Some(_)) if growth.is_marked() => "look for a leak, or give it more memory",
        (_, None) => "its host ran out of memory: free some, or give its containers limits",
        _ => MORE_MEMORY,
    }
}
