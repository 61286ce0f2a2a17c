use std::time::Duration;

use super::*;
use crate::{
    DiskSpace, Frame, MemoryGrowth, NodeResponse, OomKill, QueryResponse, Release, SiteKey, Usage,
};

/// Records some minutes up to 14:10, and returns the findings. `fill` gets each frame with the
/// seconds since its start.
fn findings(minutes: i64, fill: impl Fn(&mut Frame, i64)) -> Vec<String> {
    let now: Timestamp = "2026-03-01T14:10:00Z".parse().unwrap();
    let windows = query(now).windows;
    let mut frames = BTreeMap::new();
    for age in (1..=minutes * 6).rev().map(|steps| steps * 10) {
        let mut frame = Frame::starting_at(now - SignedDuration::from_secs(age));
        frame.host.measured_ms = 10_000;
        fill(&mut frame, age);
        let window = windows
            .iter()
            .find(|window| window.time().contains(&frame.start));
        let start = window.unwrap().floor(frame.start);
        frames
            .entry(start)
            .or_insert(Frame::starting_at(start))
            .append(&frame);
    }
    let node = NodeResponse {
        id: "n".to_owned(),
        name: "node1".to_owned(),
        answer: QueryResponse {
            frames: frames.into_values().collect(),
            ..QueryResponse::default()
        },
    };
    let found = Findings::of(
        &Reply {
            nodes: vec![node],
            ..Reply::default()
        },
        now,
    );
    let all = found
        .of_services
        .values()
        .flatten()
        .chain(found.of_nodes.values().flatten());
    all.map(|finding| format!("{}: {}", finding.kind, finding.cause))
        .collect()
}

fn serve(frame: &mut Frame, count: u32, ms: u64, has_failed: bool) {
    let key = SiteKey {
        site: "shop.test".to_owned(),
        service: "web".to_owned(),
    };
    let traffic = frame.sites.entry(key).or_default();
    for _ in 0..count {
        traffic.count(Duration::from_millis(ms), has_failed);
    }
}

fn release(frame: &mut Frame) {
    frame.releases.insert(Release {
        time: frame.start,
        version: "deployment 12".to_owned(),
        service: "web".to_owned(),
    });
}

fn usage(frame: &mut Frame) -> &mut Usage {
    let usage = frame.services.entry("web".to_owned()).or_default();
    usage.measured_ms = 10_000;
    usage
}

#[test]
fn a_slow_release_is_named_with_its_time_and_the_throttling() {
    for (began, time) in [(30, "14:09"), (480, "14:02"), (6 * 3600, "08:10")] {
        let found = findings(600, |frame, age| {
            serve(frame, 20, if age > began { 42 } else { 850 }, false);
            usage(frame).throttled_ms = 5000;
            if age == began {
                release(frame);
            }
        });
        let expected = format!(
            "slow: p99 of shop.test went from 42ms to 849ms at {time} UTC, with deployment 12; \
             it was throttled at its CPU limit for 50% of the last minute"
        );
        assert_eq!(found, [expected]);
    }
}

#[test]
fn without_a_release_a_slowdown_needs_a_person_only_if_it_lasts() {
    for (began, expected) in [
        (
            60,
            "incident: p99 of shop.test went from 42ms to 849ms at 14:09 UTC",
        ),
        (
            480,
            "slow: p99 of shop.test went from 42ms to 849ms at 14:02 UTC",
        ),
    ] {
        let found = findings(60, |frame, age| {
            serve(frame, 90, 42, false);
            serve(frame, 10, if age > began { 42 } else { 850 }, false);
            if age == 3000 {
                release(frame);
            }
        });
        assert_eq!(found, [expected]);
    }
}

#[test]
fn spikes_past_slowdowns_and_sites_that_were_always_slow_are_not_reported() {
    let cases: [fn(i64) -> bool; 4] = [
        |age| age <= 20,
        |age| age % 200 == 10,
        |age| (20..300).contains(&age),
        |_| true,
    ];
    for is_slow in cases {
        let found = findings(10, |frame, age| {
            serve(frame, 100, if is_slow(age) { 850 } else { 42 }, false)
        });
        assert_eq!(found, [""; 0]);
    }
}

#[test]
fn a_rollback_ends_the_slowdown_of_a_quiet_site_at_once() {
    let found = findings(20, |frame, age| {
        serve(
            frame,
            1,
            if (30..300).contains(&age) { 850 } else { 42 },
            false,
        );
        if age == 30 || age == 300 {
            release(frame);
        }
    });
    assert_eq!(found, [""; 0]);
}

#[test]
fn some_failures_need_a_person_while_they_go_on() {
    for (ages, expected) in [
        (
            10..310,
            "requests: 10% of the requests to shop.test failed in the last 10 minutes (60 of 600), the last at 14:10 UTC",
        ),
        (
            130..430,
            "incident: 10% of the requests to shop.test failed in the last 10 minutes (60 of 600), the last at 14:08 UTC",
        ),
    ] {
        let found = findings(20, |frame, age| {
            serve(frame, 8, 5, false);
            serve(frame, 2, 5, ages.contains(&age));
        });
        assert_eq!(found, [expected]);
    }
}

#[test]
fn an_oom_kill_has_the_numbers_of_its_container_and_not_those_of_all_replicas() {
    for (from_mib, to_mib, expected) in [
        (8, 190, "its memory grew from 8MiB to 190MiB in 5m"),
        (90, 95, "it used at most 95MiB"),
    ] {
        let found = findings(6, |frame, age| {
            usage(frame).peak_memory_kib = 300 << 10;
            usage(frame).memory_limit_kib = Some(400 << 10);
            if age == 50 {
                usage(frame).oom_kills = 1;
                let growth = MemoryGrowth {
                    from_kib: from_mib << 10,
                    to_kib: to_mib << 10,
                    took: Duration::from_mins(5),
                };
                let kill = OomKill {
                    time: frame.start,
                    container: "web.2".to_owned(),
                    limit_kib: Some(200 << 10),
                    growth: Some(growth),
                };
                frame.kills.insert("web".to_owned(), kill);
            }
        });
        let expected = format!(
            "incident: it ran out of memory at about 14:09 UTC in web.2 (an OOM kill); \
             before that, {expected}; its limit was 200MiB"
        );
        assert_eq!(found, [expected]);
    }
}

#[test]
fn only_a_disk_that_fills_steadily_within_two_days_is_a_problem() {
    let with_free_mib = |free: fn(i64) -> i64| {
        findings(120, |frame, age| {
            frame.disk = Some(DiskSpace {
                used: 0,
                available: (free(age) as u64) << 20,
            })
        })
    };
    let expected = "disk: its disk will be full in about 40h if it keeps filling as in the last 60m: \
                    360MiB an hour, with 14.06GiB left";
    assert_eq!(with_free_mib(|age| 14_399 + age / 10), [expected]);
    assert_eq!(with_free_mib(|age| 18_000 + age / 10), [""; 0]);
    assert_eq!(
        with_free_mib(|age| age / 300 + if age > 100 { 9000 } else { 1000 }),
        [""; 0]
    );
}
