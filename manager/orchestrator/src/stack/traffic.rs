//! Whether a site answers once the tasks of a deployment run. Running tasks are no success if most
//! requests fail, as they do with a wrong port.

use std::time::Duration;

use diagnosis::requests::Count;
use model::ResponseCounts;
use spec::Timestamp;

use crate::release::FrontPage;
use crate::rollout::trial::Verdict;

/// The time between two counts.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long new tasks may keep requests waiting.
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(1);
/// Fewer failures prove nothing.
const MIN_FAILED: u64 = 3;

/// The requests of a site since the leader began to count.
#[derive(Clone, Copy, Debug, Default)]
pub struct SiteCount {
    /// The requests that have ended.
    pub ended: Count,
    /// The number of requests that wait for a task now.
    pub waiting: u64,
    /// The counters of the tasks that serve, if the site's front page is being probed.
    pub probes: Option<ResponseCounts>,
}

/// What the requests of a site have shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SiteHealth {
    Unknown,
    /// Most requests are answered, or there are none.
    Fine,
    Failing,
}

/// Follows the requests of one site during one deployment.
#[derive(Debug)]
pub(super) struct SiteWatch {
    /// The count when the deployment began.
    before: Count,
    /// Whether an earlier leader has begun the deployment, so that its counts are lost.
    is_inherited: bool,
    last: Option<Sample>,
    /// The failures since the last interval in which most requests were answered.
    failures: u64,
    /// The probes of its front page, and the time of the first look at them.
    front_page: Option<(FrontPage, Timestamp)>,
    answers: SiteHealth,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    ended: Count,
    at: Timestamp,
    first_at: Timestamp,
}

impl SiteWatch {
    pub(super) fn new(before: SiteCount, is_inherited: bool) -> SiteWatch {
        SiteWatch {
            before: before.ended,
            is_inherited,
            last: None,
            failures: 0,
            front_page: None,
            answers: SiteHealth::Unknown,
        }
    }

    pub(super) fn answers(&self) -> SiteHealth {
        self.answers
    }

    /// Judges the probes in a count from a time at which all tasks work.
    pub(super) fn judge_front_page(
        &mut self,
        site: &str,
        count: SiteCount,
        now: Timestamp,
    ) -> Verdict {
        let Some(probes) = count.probes else {
            return Verdict::Ready;
        };
        let (page, since) = self.front_page.get_or_insert((FrontPage::default(), now));
        page.judge(site, probes, now - *since)
    }

    /// Whether it is time for the next count. It is also if the clock was set back.
    pub(super) fn is_due(&self, now: Timestamp) -> bool {
        let is_recent = |last: Sample| last.at.is_within(INTERVAL, now);
        self.answers == SiteHealth::Unknown && !self.last.is_some_and(is_recent)
    }

    /// Takes a count from a time at which all tasks work.
    pub(super) fn observe(&mut self, count: SiteCount, now: Timestamp) {
        let first_at = self.last.map_or(now, |last| last.first_at);
        let sample = Sample {
            ended: count.ended,
            at: now,
            first_at,
        };
        let Some(last) = self.last.replace(sample) else {
            // A change that replaces no task can be over before the next request comes, so any
            // site that has visitors is watched.
            if count.ended.total == 0 && count.waiting == 0 && !self.is_inherited {
                self.answers = SiteHealth::Fine;
            }
            return;
        };
        let watched_for = now - first_at;
        let recent = count.ended.since(last.ended);
        // A request that is still connecting to its first task is in neither count.
        let has_stalled = recent.total == 0
            && count.ended.since(self.before).total > 0
            && watched_for < 2 * INTERVAL;
        let is_failing = recent.failed > recent.total / 2;
        if is_failing {
            self.failures += recent.failed;
        } else if recent.total > 0 {
            self.failures = 0;
        }
        let is_doubtful = count.waiting > 0 || has_stalled || is_failing;
        if self.failures >= MIN_FAILED || (is_doubtful && watched_for > RESPONSE_TIMEOUT) {
            self.answers = SiteHealth::Failing;
        } else if !is_doubtful {
            self.answers = SiteHealth::Fine;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the answers of a watch that has seen these counts, each `(total, failed, waiting)`.
    fn answers(is_inherited: bool, counts: &[(u64, u64, u64)]) -> SiteHealth {
        let mut watch = SiteWatch::new(SiteCount::default(), is_inherited);
        let mut now = Timestamp::EPOCH;
        for &(total, failed, waiting) in counts {
            assert!(watch.is_due(now), "it has decided early: {counts:?}");
            let ended = Count { total, failed };
            watch.observe(
                SiteCount {
                    ended,
                    waiting,
                    probes: None,
                },
                now,
            );
            now += INTERVAL;
        }
        watch.answers()
    }

    #[test]
    fn a_site_fails_if_most_of_its_requests_keep_failing() {
        use SiteHealth::{Failing, Fine, Unknown};
        assert_eq!(answers(false, &[(0, 0, 0)]), Fine);
        assert_eq!(answers(true, &[(0, 0, 0)]), Unknown);
        assert_eq!(answers(false, &[(9, 9, 0)]), Unknown);
        assert_eq!(answers(false, &[(9, 9, 0), (20, 12, 0)]), Fine);
        assert_eq!(answers(false, &[(9, 0, 0), (17, 8, 0)]), Failing);
        assert_eq!(answers(false, &[(9, 0, 0), (11, 2, 0)]), Unknown);
        assert_eq!(answers(false, &[(1, 0, 0), (3, 2, 0), (4, 3, 0)]), Failing);
        assert_eq!(answers(false, &[(9, 0, 0); 3]), Fine);
        assert_eq!(answers(false, &[(0, 0, 1); 31]), Unknown);
        assert_eq!(answers(false, &[(0, 0, 1); 32]), Failing);
    }
}
