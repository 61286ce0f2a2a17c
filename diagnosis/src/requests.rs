//! Decides whether most requests to a site fail, from the counters of the proxies that serve it.
//!
//! A busy site is judged by its last seconds, and a quiet one by its last ten requests. So a site
//! that only a monitor visits is judged too, and a few good requests end the problem. So does a
//! front page that had failed too and works again, as after a boot.
//!
//! Only an answer of a task counts as a success. Otherwise the proxy's own redirects to HTTPS would
//! make a site that fails every request look half well.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::ops::Add;
use std::time::Duration;

use crate::{Advice, Kind, Problem, Subject};

/// The recent time whose requests are all judged. It covers one heartbeat of every node.
const RECENT: Duration = Duration::from_secs(6);
/// The size of a sample. If there are fewer recent requests, earlier ones fill it up.
const SAMPLE: u64 = 10;
/// Fewer failures than this are not a problem.
const MIN_FAILURES: u64 = 5;
/// Older requests say nothing about the site as it is now.
const MAX_AGE: Duration = Duration::from_mins(30);

/// A number of requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// The number of all requests.
    pub total: u64,
    /// The number of requests that have failed.
    pub failed: u64,
}

/// The counters that one proxy has for one site, since the proxy started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The number of requests that have failed without reaching a task.
    pub unserved: u64,
    /// The requests of each task that the proxy still knows, by its ID. Failures that the proxy
    /// doesn't hold against the task are left out.
    pub tasks: BTreeMap<String, Count>,
    /// How often the front page of one of these tasks has worked again after it had failed.
    pub recoveries: u64,
}

/// The last requests to one site. Times are durations since any one fixed point.
#[derive(Debug, Default)]
pub struct History {
    /// The last counters, by the name of the proxy.
    counters: BTreeMap<String, Counters>,
    /// The batches of requests, the oldest first.
    batches: VecDeque<Batch>,
    sum: Count,
}

/// The requests between two readings of a proxy.
#[derive(Debug)]
struct Batch {
    proxy: String,
    at: Duration,
    count: Count,
    /// Whether the front page has recovered since. It then counts only while it is recent.
    is_outdated: bool,
}

impl History {
    /// Takes the first counters of a proxy as its baseline, because their age is unknown.
    pub fn start_from(&mut self, proxy: &str, counters: &Counters) {
        if !self.counters.contains_key(proxy) {
            self.counters.insert(proxy.to_owned(), counters.clone());
        }
    }

    /// Records the requests that a proxy has answered since its last reading.
    pub fn record(&mut self, proxy: &str, counters: Counters, now: Duration) {
        let earlier = self.counters.remove(proxy).unwrap_or_default();
        let mut count = Count::default();
        for (task, current) in &counters.tasks {
            let before = earlier.tasks.get(task).copied().unwrap_or_default();
            count.include(current.increase_from(before));
        }
        let is_gone = |task: &String| !counters.tasks.contains_key(task);
        if earlier.tasks.keys().any(is_gone) {
            // The failures of a version that was replaced must not count against its successor.
            self.batches.retain(|batch| batch.proxy != proxy);
        } else {
            let unserved = counters.unserved.saturating_sub(earlier.unserved);
            count.include(Count {
                total: unserved,
                failed: unserved,
            });
        }

        let has_recovered = counters.recoveries > earlier.recoveries;
        self.sum.include(count);
        self.counters.insert(proxy.to_owned(), counters);
        if count.total > 0 {
            self.batches.push_back(Batch {
                proxy: proxy.to_owned(),
                at: now,
                count,
                is_outdated: false,
            });
        }
        if has_recovered {
            for batch in self.batches.iter_mut().filter(|batch| batch.proxy == proxy) {
                batch.is_outdated = true;
            }
        }

        let (_, used) = self.sample(now);
        self.batches.drain(..self.batches.len() - used);
    }

    /// Returns the sum of all requests that were recorded.
    pub fn sum(&self) -> Count {
        self.sum
    }

    /// Forgets the proxies that no longer exist, and their requests.
    pub fn retain_proxies(&mut self, exists: impl Fn(&str) -> bool) {
        self.counters.retain(|proxy, _| exists(proxy));
        self.batches.retain(|batch| exists(&batch.proxy));
    }

    /// Returns the problem if most of the last requests have failed. `logs` is the command that
    /// shows the site's log.
    pub fn check(&self, subject: Subject, logs: &str, now: Duration) -> Option<Problem> {
        let (count, _) = self.sample(now);
        if !count.mostly_fails() {
            return None;
        }
        let Count { total, failed } = count;
        let cause = format!("most of its requests fail: {failed} of the last {total}");
        let advice = format!(
            "read its log with `{logs}`; if the requests don't arrive there, check the site's port, protocol and forward-auth"
        );
        Some(Problem::new(subject, Kind::Requests, cause).with_advice(Advice::text(advice)))
    }

    /// Returns the requests that are judged, and the number of batches that they are from.
    fn sample(&self, now: Duration) -> (Count, usize) {
        let mut sample = Count::default();
        let mut used = 0;
        for batch in self.batches.iter().rev() {
            // The clock may have been set back.
            let age = now.abs_diff(batch.at);
            if age <= RECENT {
                sample.include(batch.count);
            } else if age <= MAX_AGE && sample.total < SAMPLE {
                if !batch.is_outdated {
                    sample.include(batch.count.scaled_down_to(SAMPLE - sample.total));
                }
            } else {
                break;
            }
            used += 1;
        }
        (sample, used)
    }
}

impl Add for Count {
    type Output = Count;

    fn add(self, other: Count) -> Count {
        Count {
            total: self.total.saturating_add(other.total),
            failed: self.failed.saturating_add(other.failed),
        }
    }
}

impl fmt::Display for Count {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} of {}", self.failed, self.total)
    }
}

impl Count {
    /// Returns the requests that a counter has got since it showed `earlier`.
    pub fn since(self, earlier: Count) -> Count {
        Count {
            total: self.total.saturating_sub(earlier.total),
            failed: self.failed.saturating_sub(earlier.failed),
        }
    }

    /// Like [`since`](Self::since), for the counter of one proxy. If it has shrunk, the proxy was
    /// restarted, and it counts in full.
    pub fn increase_from(self, earlier: Count) -> Count {
        if self.total < earlier.total {
            self
        } else {
            self.since(earlier)
        }
    }

    /// Returns the share of the requests that have failed.
    pub fn rate(self) -> f64 {
        self.failed as f64 / self.total.max(1) as f64
    }

    /// Whether most of the requests have failed, and more than a few.
    fn mostly_fails(self) -> bool {
        self.failed >= MIN_FAILURES && self.failed > self.total / 2
    }

    /// Adds other requests to these.
    fn include(&mut self, other: Count) {
        self.total = self.total.saturating_add(other.total);
        self.failed = self.failed.saturating_add(other.failed.min(other.total));
    }

    /// Returns at most `limit` requests with the same share of failures.
    fn scaled_down_to(self, limit: u64) -> Count {
        if self.total <= limit {
            return self;
        }
        let rounded = self
            .failed
            .saturating_mul(limit)
            .saturating_add(self.total / 2);
        Count {
            total: limit,
            failed: rounded / self.total,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A site, and the counters of its proxies.
    #[derive(Default)]
    struct Site {
        history: History,
        proxies: BTreeMap<&'static str, Counters>,
        now: Duration,
    }

    impl Site {
        /// Lets a task answer requests, and reads the proxy. Returns whether the site fails.
        fn answer(&mut self, proxy: &'static str, task: &str, good: u64, failed: u64) -> bool {
            let counters = self.proxies.entry(proxy).or_default();
            let count = counters.tasks.entry(task.to_owned()).or_default();
            count.total += good + failed;
            count.failed += failed;
            self.history.record(proxy, counters.clone(), self.now);
            self.fails_after(0)
        }

        fn fails_after(&mut self, seconds: u64) -> bool {
            self.now += Duration::from_secs(seconds);
            self.history.check(Subject::Host, "", self.now).is_some()
        }
    }

    #[test]
    fn a_site_fails_if_more_than_half_of_its_requests_and_at_least_five_do() {
        for (good, failed, expected) in
            [(0, 4, false), (0, 5, true), (50, 50, false), (49, 51, true)]
        {
            assert_eq!(Site::default().answer("a", "t", good, failed), expected);
        }
    }

    #[test]
    fn a_request_each_minute_begins_and_ends_the_problem_whatever_came_before() {
        let mut site = Site::default();
        site.answer("a", "t", 100_000, 0);
        let mut visit = |good, failed| {
            site.fails_after(60);
            site.answer("a", "t", good, failed)
        };
        let begins = [(); 6].map(|()| visit(0, 1));
        assert_eq!(begins, [false, false, false, false, false, true]);
        assert!(visit(0, 100_000));
        let ends = [(); 5].map(|()| visit(1, 0));
        assert_eq!(ends, [true, true, true, true, false]);
        assert!(site.history.batches.len() <= 10);
    }

    #[test]
    fn without_requests_the_problem_lasts_for_half_an_hour() {
        let mut site = Site::default();
        site.answer("a", "t", 0, 20);
        assert!(site.fails_after(29 * 60));
        assert!(!site.fails_after(2 * 60));
    }

    #[test]
    fn a_front_page_that_works_again_ends_the_problem_unless_requests_still_fail() {
        let mut site = Site::default();
        site.answer("a", "t", 0, 9);
        site.proxies.get_mut("a").unwrap().recoveries += 1;
        assert!(site.answer("a", "t", 1, 0));
        assert!(!site.fails_after(7));

        assert!(site.answer("a", "t", 0, 5));
        assert!(site.fails_after(60));
    }

    #[test]
    fn the_requests_of_all_proxies_are_added_up() {
        let mut site = Site::default();
        assert!(!site.answer("a", "t", 0, 3));
        assert!(site.answer("b", "t", 0, 3));
        assert!(!site.answer("c", "t", 90, 0));
        site.history.retain_proxies(|proxy| proxy != "c");
        assert!(site.fails_after(0));
    }

    #[test]
    fn failures_of_a_replaced_task_are_forgotten_even_if_they_are_reported_late() {
        let mut site = Site::default();
        assert!(site.answer("a", "bad", 0, 20));
        let counters = site.proxies.get_mut("a").unwrap();
        counters.unserved += 20;
        counters.tasks.clear();
        assert!(!site.answer("a", "good", 0, 0));
        assert!(site.answer("a", "good", 0, 5));
    }

    #[test]
    fn failures_that_reach_no_task_count_and_a_baseline_does_not() {
        let failures = |unserved| Counters {
            unserved,
            ..Counters::default()
        };
        let mut site = Site::default();
        for (failed, expected) in [(900, false), (905, true)] {
            site.history.start_from("a", &failures(failed));
            site.history.record("a", failures(failed), Duration::ZERO);
            assert_eq!(site.fails_after(0), expected);
        }
    }
}
