//! Finds services that have run out of memory, or that their CPU limit holds back.

use diagnosis::Kind;
use jiff::{SignedDuration, Timestamp};

use super::finding::{Finding, between, clock, quoted};
use crate::frame::{Frame, Usage};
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
    let up_to_last_kill = reply.nodes.iter().filter_map(|node| {
        let frames = &node.answer.frames;
        let last = frames.iter().rposition(|frame| kills_in(frame) > 0)?;
        Some(&frames[..=last])
    });
    let frames = up_to_last_kill.max_by_key(|frames| frames.last().map(|frame| frame.start))?;
    let time = clock(frames.last()?.start, now);
    let mut cause = match reply.frames().map(kills_in).fold(0, u64::saturating_add) {
        1 => format!("it ran out of memory at about {time} (an OOM kill)"),
        count => format!(
            "it ran out of memory {count} times in the last 24 hours (OOM kills), last at about {time}"
        ),
    };
    cause.extend(memory_before_kill(service, frames));
    Some(Finding {
        kind: Kind::Incident,
        cause,
        advice: format!(
            "look for a leak; if it was at its limit, give it more memory, and otherwise free some on its host; `minictl stats --since 1m {}` shows what it uses now",
            quoted(service.trim_start_matches('/'))
        ),
    })
}

/// Describes the memory between the kill in the last frame and the kill or restart before it.
fn memory_before_kill(service: &str, frames: &[Frame]) -> Option<String> {
    /// A kill is reported when the container has been cleaned up. Until then, samples find nothing.
    const MAX_REPORT_DELAY: SignedDuration = SignedDuration::from_secs(30);
    let reported = frames.last()?.start;
    let mut run = Vec::new();
    for (age, frame) in frames.iter().rev().enumerate() {
        let Some(usage) = frame.services.get(service) else {
            if reported.duration_since(frame.start) <= MAX_REPORT_DELAY {
                continue;
            }
            break;
        };
        if usage.measured_ms > 0 {
            run.push((frame.time_of_peak(usage), usage));
        }
        if age > 0 && (usage.oom_kills > 0 || usage.restarts > 0) {
            break;
        }
    }
    let (peak_time, peak) = run.iter().max_by_key(|(_, usage)| usage.peak_memory_kib)?;
    let earlier = run.iter().filter(|(time, _)| time <= peak_time);
    let (low_time, low) = earlier.min_by_key(|(_, usage)| usage.peak_memory_kib)?;
    let mut words = String::new();
    if low.peak_memory_kib < peak.peak_memory_kib / 4 * 3 {
        words = format!(
            "; before that, its memory grew from {} to {} in {}",
            text::memory(low.peak_memory_kib),
            text::memory(peak.peak_memory_kib),
            between(*low_time, *peak_time)
        );
    }
    Some(match peak.memory_limit_kib {
        Some(limit) => format!("{words}; its limit was {}", text::memory(limit)),
        None => format!("{words}; it had no limit"),
    })
}
