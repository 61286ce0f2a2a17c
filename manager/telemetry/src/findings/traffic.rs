//! Finds sites that have become slow, or whose requests keep failing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use diagnosis::Kind;
use jiff::{SignedDuration, Timestamp};

use super::finding::{Finding, between, clock, quoted};
use super::visitors::BadRequests;
use crate::frame::{Release, SiteKey, Traffic};
use crate::reply::Step;
use crate::text;

/// A site has become slow if its p99 has risen by this factor, and by at least [`NOTICEABLE`].
const FACTOR: u32 = 3;
const NOTICEABLE: Duration = Duration::from_millis(50);
/// A rise of this much needs a person, if it came with a release or has lasted for [`LASTING`].
const SERIOUS: Duration = Duration::from_millis(200);
const LASTING: SignedDuration = SignedDuration::from_mins(5);
/// A release is named if it came at most this long before the rise.
const AFTER_RELEASE: SignedDuration = SignedDuration::from_mins(10);
/// Older requests say nothing about the site as it is now.
const RECENT: SignedDuration = SignedDuration::from_mins(10);

/// The share of requests that the p99 leaves out.
const BEYOND_P99: f64 = 0.01;
/// This share of failing requests needs a person.
const SERIOUS_FAILURES: f64 = 0.05;

/// The requests of all nodes in one step. There is at least one.
pub(super) struct Sample {
    time: Range<Timestamp>,
    traffic: Traffic,
}

/// Returns the samples of each site, the oldest first.
pub(super) fn by_site<'a>(steps: &[Step<'a>]) -> BTreeMap<&'a SiteKey, Vec<Sample>> {
    let mut sites = BTreeMap::<&SiteKey, Vec<Sample>>::new();
    for step in steps {
        let rows = step.frames.iter().flat_map(|frame| &frame.sites);
        for (key, traffic) in rows.filter(|(_, traffic)| traffic.requests() > 0) {
            let samples = sites.entry(key).or_default();
            match samples.last_mut() {
                Some(last) if last.time == step.time => last.traffic.include(traffic),
                _ => samples.push(Sample {
                    time: step.time.clone(),
                    traffic: traffic.clone(),
                }),
            }
        }
    }
    sites
}

/// Returns the finding if a site has become slow, and still is.
pub(super) fn slowdown(
    key: &SiteKey,
    samples: &[Sample],
    releases: &BTreeSet<&Release>,
    now: Timestamp,
) -> Option<Finding> {
    let newest = samples
        .last()
        .filter(|newest| newest.time.end > now - RECENT)?;
    let own_releases = || {
        releases
            .iter()
            .filter(|release| release.service == key.service)
    };
    // The slow requests of a version that was replaced must not count against its successor.
    let replaced = own_releases().next_back().map_or(0, |release| {
        samples.partition_point(|sample| sample.time.start <= release.time)
    });
    let current = newest_requests(&samples[replaced..], 100)
        .p99()
        .filter(|p99| *p99 > NOTICEABLE)?;
    let rise = (1..samples.len())
        .filter_map(|index| Slowdown::at(samples, index, current))
        .max_by(|one, other| one.weight.total_cmp(&other.weight))?;
    // The release must lie between the two measurements.
    let earliest = (rise.time.start - AFTER_RELEASE).max(samples[0].time.end);
    let release = own_releases().rfind(|release| (earliest..rise.time.end).contains(&release.time));
    let began = release.map_or(rise.time.start, |release| release.time.max(rise.time.start));
    let with_release = match release {
        None => String::new(),
        Some(release) if began.duration_since(release.time).as_mins() < 2 => {
            format!(", with {}", release.version)
        }
        Some(release) => format!(
            ", {} after {}",
            between(release.time, began),
            release.version
        ),
    };
    let undo = release.map_or("", |_| "; a rollback returns to the version before");
    let lasted = newest.time.end.duration_since(rise.time.end);
    let needs_person =
        rise.after >= rise.before + SERIOUS && (release.is_some() || lasted >= LASTING);
    let requests = BadRequests {
        site: key.site.clone(),
        since: began.max(now - RECENT),
        slower_than: Some(rise.limit),
        excess: (rise.share / BEYOND_P99) as u64,
    };
    Some(Finding {
        requests: needs_person.then_some(requests),
        kind: if needs_person {
            Kind::Slow
        } else {
            Kind::Incident
        },
        cause: format!(
            "p99 of {} went from {} to {} at {}{with_release}",
            key.site,
            text::latency(rise.before),
            text::latency(rise.after),
            clock(began, now)
        ),
        advice: format!(
            "`minictl requests {} --by path --since {began:.0}` shows the slowest paths{undo}",
            quoted(&key.site)
        ),
    })
}

/// A step from which on a site is slower than before.
struct Slowdown {
    time: Range<Timestamp>,
    before: Duration,
    after: Duration,
    /// The latency above which a request counts as slow.
    limit: Duration,
    /// The share of slow requests since then, from 0 to 1.
    share: f64,
    /// The number of slow requests since then, times their share. It is highest at the true
    /// beginning: an earlier step has a lower share, and a later one has fewer of them.
    weight: f64,
}

impl Slowdown {
    /// Compares the requests before a sample with those from it on. `current` is the latest p99.
    fn at(samples: &[Sample], index: usize, current: Duration) -> Option<Slowdown> {
        const MIN_BASELINE: u64 = 20;
        const MIN_SLOW_REQUESTS: u64 = 10;
        /// One stall, such as that of a restart, can touch two steps.
        const MIN_SLOW_STEPS: usize = 3;
        let (earlier, later) = samples.split_at(index);
        let baseline = newest_requests(earlier, 1000);
        let before = baseline
            .p99()
            .filter(|_| baseline.requests() >= MIN_BASELINE)?;
        let limit = (before * FACTOR).max(before + NOTICEABLE);
        let is_slow = |sample: &Sample| sample.traffic.p99() > Some(limit);
        if current <= limit || !is_slow(&later[0]) {
            return None;
        }
        let since = newest_requests(later, u64::MAX);
        let slow = since.latency.count_above(limit);
        let slow_steps = later.iter().filter(|sample| is_slow(sample)).count();
        // Otherwise these are separate spikes.
        let is_steady = slow_steps >= MIN_SLOW_STEPS.max(later.len() / 2);
        let share = slow as f64 / since.requests() as f64;
        (is_steady && slow >= MIN_SLOW_REQUESTS).then_some(Slowdown {
            time: later[0].time.clone(),
            before,
            after: since.p99().filter(|after| *after > limit)?,
            limit,
            share,
            weight: slow as f64 * share,
        })
    }
}

/// Adds up the newest samples until they have `enough` requests.
fn newest_requests(samples: &[Sample], enough: u64) -> Traffic {
    let mut sum = Traffic::default();
    for sample in samples.iter().rev() {
        sum.include(&sample.traffic);
        if sum.requests() >= enough {
            break;
        }
    }
    sum
}

/// Returns the finding if at least 1 % of a site's recent requests have failed.
///
/// It needs a person if at least 5 % have failed throughout the last minute. If requests that have
/// worked before mostly fail, [`diagnosis::requests`] reacts sooner.
pub(super) fn errors(key: &SiteKey, samples: &[Sample], now: Timestamp) -> Option<Finding> {
    const MIN_FAILURES: u64 = 5;
    const THIRD_OF_MINUTE: SignedDuration = SignedDuration::from_secs(20);
    let during = |time: Range<Timestamp>| {
        let index = |bound| samples.partition_point(|sample| sample.time.start < bound);
        newest_requests(&samples[index(time.start)..index(time.end)], u64::MAX)
    };
    let recent = during(now - RECENT..now);
    let share = recent
        .failed_share()
        .filter(|share| *share >= 0.01 && recent.failed >= MIN_FAILURES)?;
    let last_failure = samples
        .iter()
        .rfind(|sample| sample.traffic.failed > 0)?
        .time
        .end;
    let keeps_failing = now.duration_since(last_failure) <= THIRD_OF_MINUTE
        && (0..3).all(|third| {
            let end = last_failure - THIRD_OF_MINUTE * third;
            let share = during(end - THIRD_OF_MINUTE..end).failed_share();
            share.is_some_and(|share| share >= SERIOUS_FAILURES)
        });
    let last_minute = last_failure - THIRD_OF_MINUTE * 3..last_failure;
    let requests = BadRequests {
        site: key.site.clone(),
        since: last_minute.start,
        slower_than: None,
        excess: (during(last_minute).failed_share().unwrap_or(share) / SERIOUS_FAILURES) as u64,
    };
    Some(Finding {
        requests: keeps_failing.then_some(requests),
        kind: if keeps_failing {
            Kind::Requests
        } else {
            Kind::Incident
        },
        cause: format!(
            "{} of the requests to {} failed in the last {} minutes ({} of {}), the last at {}",
            text::percent(share),
            key.site,
            RECENT.as_mins(),
            recent.failed,
            recent.requests(),
            clock(last_failure, now)
        ),
        advice: format!(
            "`minictl requests {} --by path --since 10m` shows the paths that fail",
            quoted(&key.site)
        ),
    })
}
