//! `minirun events`

use std::time::{Duration, Instant};

use lexopt::prelude::*;
use serde_json::{Value as Json, json};

use super::arguments::{Id, text, usage};
use super::global::{Global, print};
use crate::cgroup::{Cgroups, Stats};
use crate::error::{Error, ErrorKind, Result};

pub(super) const HELP: &str = "\
Show the resource usage and the OOM events of a container as JSON lines

Usage: minirun events [OPTIONS] ID

Options:
      --stats          Print the current usage once
      --interval TIME  Print the usage this often until the container stops: 5s (default), 500ms, 1m
";

/// How often the count of processes that the OOM killer has killed is read.
const OOM_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let mut id = Id::default();
    let mut once = false;
    let mut interval = Duration::from_secs(5);
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("stats") => once = true,
            Long("interval") => interval = duration(&text(parser)?)?,
            Value(given) => id.set(given)?,
            other => return Err(usage(other.unexpected())),
        }
    }
    let id = id.get()?;
    let cgroups = Cgroups::from_paths(&global.runtime.state(&id)?.cgroup_paths);
    let oom_kills = || cgroups.stats().map_or(0, |stats| stats.memory.oom_kills);
    let mut reported_kills = oom_kills();
    loop {
        let stats = match global.runtime.stats(&id) {
            Err(error)
                if !once
                    && matches!(error.kind(), ErrorKind::WrongStatus | ErrorKind::NotFound) =>
            {
                return Ok(0);
            }
            other => other?,
        };
        print(&format!(
            "{}\n",
            json!({"type": "stats", "id": id.as_str(), "data": data(&stats)})
        ))?;
        if once {
            return Ok(0);
        }
        let due = Instant::now() + interval;
        while let Some(left) = due.checked_duration_since(Instant::now()) {
            std::thread::sleep(left.min(OOM_INTERVAL));
            let kills = oom_kills();
            if kills > reported_kills {
                reported_kills = kills;
                print(&format!("{}\n", json!({"type": "oom", "id": id.as_str()})))?;
            }
        }
    }
}

fn duration(text: &str) -> Result<Duration> {
    spec::duration::parse_or_seconds(text)
        .ok()
        .filter(|interval| !interval.is_zero())
        .ok_or_else(|| {
            Error::invalid(format!(
                "{text:?} is not a valid interval: use 5s, 500ms or 1m"
            ))
        })
}

/// The statistics in runc's format.
fn data(stats: &Stats) -> Json {
    let cpu = &stats.cpu;
    let memory = &stats.memory;
    let pids = &stats.pids;
    let unlimited = |limit: Option<u64>| limit.unwrap_or(0);
    let io = |operation: &str, read: fn(&crate::cgroup::IoStats) -> u64| -> Vec<Json> {
        let entry = |device: &crate::cgroup::IoStats| json!({"major": device.major, "minor": device.minor, "op": operation, "value": read(device)});
        stats.io.iter().map(entry).collect()
    };
    let bytes = [
        io("read", |io| io.read_bytes),
        io("write", |io| io.write_bytes),
    ]
    .concat();
    let operations = [
        io("read", |io| io.read_operations),
        io("write", |io| io.write_operations),
    ]
    .concat();
    let hugetlb: serde_json::Map<String, Json> = stats
        .hugetlb
        .iter()
        .map(|(size, pages)| {
            (
                size.clone(),
                json!({"usage": pages.usage, "max": pages.max_usage, "failcnt": pages.limit_hits}),
            )
        })
        .collect();
    json!({
        "cpu": {
            "usage": {"total": cpu.usage, "kernel": cpu.system, "user": cpu.user},
            "throttling": {"periods": cpu.periods, "throttledPeriods": cpu.throttled_periods, "throttledTime": cpu.throttled},
        },
        "memory": {
            "cache": memory.cache,
            "usage": {"limit": unlimited(memory.limit), "usage": memory.usage, "max": memory.max_usage, "failcnt": memory.limit_hits},
            "swap": {"limit": unlimited(memory.swap_limit), "usage": memory.swap, "max": 0, "failcnt": 0},
            "kernel": {"limit": 0, "usage": memory.kernel, "max": 0, "failcnt": 0},
            "raw": {"inactive_file": memory.inactive_file, "total_inactive_file": memory.inactive_file, "oom_kill": memory.oom_kills},
        },
        "pids": {"current": pids.current, "limit": unlimited(pids.limit)},
        "blkio": {"ioServiceBytesRecursive": bytes, "ioServicedRecursive": operations},
        "hugetlb": hugetlb,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals() {
        let check = |text: &str, expected: Option<u64>| {
            assert_eq!(
                duration(text)
                    .ok()
                    .map(|duration| duration.as_millis() as u64),
                expected,
                "{text:?}"
            );
        };
        check("5s", Some(5000));
        check("500ms", Some(500));
        check("2m", Some(120_000));
        check("1m30s", Some(90_000));
        check("3", Some(3000));
        for wrong in ["", "s", "-1s", "0s", "1w", "5ss", "99999999999999999999s"] {
            check(wrong, None);
        }
    }
}
