//! Numbers for people, written alike in all views.

use std::time::Duration;

use crate::frame::OomKill;

/// Formats a latency, such as `0.4ms`, `38ms` or `1.2s`.
pub fn latency(latency: Duration) -> String {
    let ms = latency.as_secs_f64() * 1000.0;
    match ms {
        ..9.95 => format!("{ms:.1}ms"),
        ..999.5 => format!("{ms:.0}ms"),
        _ => format!("{:.1}s", latency.as_secs_f64()),
    }
}

/// Formats a share as a percentage. Only a share of zero is written as `0%`.
pub fn percent(share: f64) -> String {
    let percent = share * 100.0;
    match percent {
        0.0 => "0%".to_owned(),
        ..0.1 => "<0.1%".to_owned(),
        ..9.95 => format!("{percent:.1}%"),
        _ => format!("{percent:.0}%"),
    }
}

/// Formats a number of requests per second. Only a rate of zero is written as `0`.
pub fn rate(per_second: f64) -> String {
    match per_second {
        0.0 => "0".to_owned(),
        ..0.01 => "<0.01".to_owned(),
        ..1.0 => format!("{per_second:.2}"),
        ..100.0 => format!("{per_second:.1}"),
        _ => format!("{per_second:.0}"),
    }
}

/// Formats an amount of memory, such as `12.5MiB`.
pub fn memory(kib: u64) -> String {
    spec::units::binary(kib.saturating_mul(1024))
}

/// Describes the memory of a container that was killed, as the continuation of a sentence.
pub(crate) fn memory_before(kill: &OomKill) -> String {
    let usage = match kill.growth {
        None => String::new(),
        Some(growth) if growth.is_marked() => format!(
            "; before that, its memory grew from {} to {} in {}",
            memory(growth.from_kib),
            memory(growth.to_kib),
            spec::duration::rough(growth.took)
        ),
        Some(growth) => format!("; before that, it used at most {}", memory(growth.to_kib)),
    };

    match kill.limit_kib {
        Some(limit) => format!("{usage}; its limit was {}", memory(limit)),
        None => format!("{usage}; it had no limit"),
    }
}
