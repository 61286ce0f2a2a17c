//! What one site says about a release.

use std::collections::BTreeMap;
use std::time::Duration;

use model::http::Page;
use model::{ResponseCounts, SiteBaseline};

use super::{Limits, Reading, Role, SLOW_START_ADVICE, Verdict};
use crate::rollout::errors::{Comparison, all_of, recent_of};

/// Failures that go on for this long are no accident. A site must also be free of them for this
/// long before it passes.
const PERSISTENT: Duration = Duration::from_secs(3);
/// How long a site may fail after an outage of a service that it needs. Its connection pools are
/// stale, or its tasks have to be restarted.
const RECOVERY: Duration = Duration::from_secs(30);
/// A request that has waited for less than this holds up no verdict.
const USUAL_WAIT: Duration = Duration::from_secs(1);

/// Fewer failed requests of visitors prove nothing.
const MIN_FAILED: u64 = 3;
/// Old tasks count as broken when this many probes in a row have failed.
const MIN_FAILED_PROBES: u64 = 3;

const OVERRIDE_ADVICE: &str =
    "to deploy it anyway, set deploy.update_config.failure_action to continue";
const RECONNECT_ADVICE: &str = "if a service doesn't reconnect by itself, it still fails: restart it, and give its depends_on `restart: true`";

#[derive(Debug, Default)]
pub(super) struct SiteTrial {
    /// Whether it is the site of the updated service.
    is_own: bool,
    margin: u32,
    has_tasks: bool,
    has_visitors: bool,
    had_outage: bool,
    /// The last counters, by source.
    last: BTreeMap<String, ResponseCounts>,
    /// The last counters that show how the site did without the release, by source.
    reference: BTreeMap<String, ResponseCounts>,
    /// What those have gained since the first readings.
    without_release: ResponseCounts,
    /// What the site has answered with the release.
    with_release: ResponseCounts,
    /// The part of that which has not been judged yet.
    unjudged: ResponseCounts,
    /// Whether a probe was answered since the last one failed.
    has_answered: bool,
    /// The age of the trial since which that is not so.
    silent_since: Option<Duration>,
    /// The age of the trial at the first and the last of the failures that are going on.
    failing_since: Option<Duration>,
    last_failure: Option<Duration>,
    /// The page of the last probe without the release, and with it.
    old_page: Option<Page>,
    new_page: Option<Page>,
    /// Whether the last probe of a new task has failed at the site's `probe-path`.
    is_probe_path_failing: bool,
    /// The number of probes that the old tasks have failed since their last good one.
    old_failures: u64,
}

impl SiteTrial {
    pub(super) fn new(is_own: bool, margin: u32) -> SiteTrial {
        SiteTrial {
            is_own,
            margin,
            ..SiteTrial::default()
        }
    }

    pub(super) fn is_own(&self) -> bool {
        self.is_own
    }

    pub(super) fn record<'a>(
        &mut self,
        readings: impl Iterator<Item = &'a Reading>,
        has_begun: bool,
    ) {
        self.has_tasks = false;
        self.is_probe_path_failing = false;
        self.unjudged.longest_wait_ms = 0;

        for reading in readings {
            self.has_tasks = true;
            let answers = reading.answers;
            let earlier = self.last.insert(reading.source.clone(), answers);
            let mut gained = match (earlier, reading.role) {
                (None, Role::New) => answers,
                _ => answers.since(earlier.unwrap_or(answers)),
            };
            self.has_visitors |= gained.total > 0;

            let shows_release = match reading.role {
                Role::Old => false,
                Role::New => true,
                Role::Other => has_begun,
            };
            // Visitors are kept from a task that has yet to answer, so it can take its time.
            if shows_release && !has_ever_answered(earlier) {
                gained.unanswered_probes = 0;
            }
            // The same holds for a waiting page, and for the 404 of a program that is starting.
            if shows_release && earlier.is_none_or(|earlier| earlier.good_probes == 0) {
                gained.worse_probes = 0;
            }

            if reading.role == Role::Old {
                self.old_failures = match gained.good_probes {
                    0 => self.old_failures + gained.probes(),
                    _ => 0,
                };
            }
            if shows_release {
                self.new_page = answers.page.or(self.new_page);
                self.is_probe_path_failing |= answers.is_probe_path_failing;
                self.with_release.include(gained);
                self.unjudged.include(gained);
            } else {
                self.old_page = answers.page.or(self.old_page);
                self.reference.insert(reading.source.clone(), answers);
                self.without_release.include(gained);
            }
        }
    }

    pub(super) fn has_visitors(&self) -> bool {
        self.has_visitors
    }

    pub(super) fn mostly_fails(&self) -> bool {
        let ResponseCounts { total, failed, .. } = self.with_release;
        failed >= MIN_FAILED && failed > total / 2
    }

    pub(super) fn only_new_tasks_answer(&self) -> bool {
        self.old_failures >= MIN_FAILED_PROBES && self.has_answered
    }

    pub(super) fn awaits_first_probe(&self) -> bool {
        !self.reference.is_empty() && self.without_release.probes() == 0
    }

    pub(super) fn baseline(&self, name: &str) -> Option<SiteBaseline> {
        let mut old_tasks = self.reference.values().copied().map(Some);
        if self.is_own && !old_tasks.any(has_ever_answered) {
            return Some(SiteBaseline {
                site: name.to_owned(),
                works: true,
                page: None,
            });
        }

        let probes = self.without_release;
        (probes.probes() > 0 && probes.unanswered_probes == 0).then(|| SiteBaseline {
            site: name.to_owned(),
            works: probes.failed_probes == 0,
            page: self.old_page.filter(|_| probes.failed_probes == 0),
        })
    }

    pub(super) fn note_outage(&mut self) {
        self.had_outage = true;
        self.silent_since = None;
        self.failing_since = None;
    }

    pub(super) fn forget_visitors(&mut self) {
        self.with_release = ResponseCounts::default();
        self.unjudged.failed = 0;
    }

    pub(super) fn forget_answers(&mut self) {
        self.with_release = ResponseCounts::default();
        self.unjudged = ResponseCounts::default();
        self.silent_since = None;
        self.has_answered = false;
        self.failing_since = None;
        self.last_failure = None;
    }

    /// `before` is `None` if the site answered no probe before the update.
    pub(super) fn judge(
        &mut self,
        name: &str,
        before: Option<&SiteBaseline>,
        limits: Limits,
        age: Duration,
    ) -> Verdict {
        let news = std::mem::take(&mut self.unjudged);
        if !self.is_own && !self.has_tasks {
            return Verdict::Ready;
        }

        // A site that was down before says nothing about the service behind it.
        let was_down = !before.is_some_and(|before| before.works)
            && self.reference.values().any(|old| old.recently_failed > 0);
        let of_visitors = if was_down && !self.is_own {
            None
        } else {
            self.judge_visitors(name, news, age)
        };

        let failure = of_visitors.or_else(|| self.judge_probes(name, before?, news, limits, age));
        if let Some(failure) = failure {
            return Verdict::Failed(failure);
        }
        if before.is_some() && !self.has_answered {
            return Verdict::Waiting(match before.and_then(|before| self.shortfall(before)) {
                Some(fault) => format!("the front page of {name} {fault} so far"),
                None if self.is_probe_path_failing => {
                    format!("the probe-path of {name} fails so far")
                }
                None => format!("{name} does not answer yet"),
            });
        }

        // Requests that hang don't fail before their visitors give up.
        let calm_at = self
            .last_failure
            .map_or(Duration::ZERO, |at| at + PERSISTENT);
        let watched_until = limits.monitor.max(calm_at);
        let longest_wait = Duration::from_millis(news.longest_wait_ms);
        let is_open = longest_wait > USUAL_WAIT.max(age.saturating_sub(watched_until));
        let has_time = age < limits.monitor + limits.start_timeout + PERSISTENT;
        if has_time && (age < calm_at || (is_open && before.is_some())) {
            return Verdict::Waiting(format!("checking that {name} answers as well as before"));
        }
        Verdict::Ready
    }

    /// Returns why the requests of visitors fail the release, if they do.
    fn judge_visitors(
        &mut self,
        name: &str,
        news: ResponseCounts,
        age: Duration,
    ) -> Option<String> {
        let mut comparison = Comparison {
            new: all_of(self.with_release),
            ..Comparison::default()
        };
        for answers in self.reference.values() {
            comparison.before = comparison.before + all_of(*answers);
            comparison.old = comparison.old + recent_of(*answers);
        }
        if news.failed == 0 || !comparison.is_worse(self.margin) {
            return None;
        }

        let failing_for = self.note_failure(age);
        if !comparison.is_clearly_worse(self.margin) || (self.had_outage && failing_for < RECOVERY)
        {
            return None;
        }
        let Comparison { before, new, .. } = comparison;
        Some(if self.is_own {
            format!("the new tasks failed {new} requests, and the old ones {before}")
        } else {
            format!(
                "{name} failed {new} requests with the new version, and {before} before; {}",
                self.advice()
            )
        })
    }

    /// Returns why the probes fail the release, if they do.
    fn judge_probes(
        &mut self,
        name: &str,
        before: &SiteBaseline,
        news: ResponseCounts,
        limits: Limits,
        age: Duration,
    ) -> Option<String> {
        let has_errors = before.works && news.failed_probes > 0;
        let has_failed = has_errors || news.unanswered_probes > 0 || news.worse_probes > 0;
        if news.probes() > 0 {
            self.has_answered = !has_failed;
        }

        if self.has_answered {
            self.silent_since = None;
            return None;
        }

        // If the old tasks have begun to fail too, the release is not the cause.
        let old = self.without_release;
        let is_excused = self.is_own && before.works && old.good_probes < old.probes();
        let max_wait = if self.had_outage {
            RECOVERY
        } else {
            PERSISTENT
        };

        if has_failed && !is_excused && self.note_failure(age) >= max_wait {
            let (page, fault) = match self.shortfall(before) {
                Some(fault) => ("front page", fault),
                None if has_errors => ("front page", self.describe_errors()),
                None if self.is_probe_path_failing => ("probe-path", "fails".to_owned()),
                None => ("front page", "does not answer".to_owned()),
            };
            return Some(format!(
                "the {page} of {name} {fault} with the new version; {}",
                self.advice()
            ));
        }

        let timeout = limits.start_timeout;
        let silent_since = *self.silent_since.get_or_insert(age);
        if age < silent_since + timeout {
            return None;
        }
        Some(match self.shortfall(before) {
            Some(fault) => format!(
                "the front page of {name} still {fault} with the new version after {timeout:?}; {OVERRIDE_ADVICE}"
            ),
            None if self.is_probe_path_failing => format!(
                "the probe-path of {name} still fails with the new version after {timeout:?}; {OVERRIDE_ADVICE}"
            ),
            None => format!(
                "the front page of {name} does not answer with the new version after {timeout:?}; {SLOW_START_ADVICE}; {OVERRIDE_ADVICE}"
            ),
        })
    }

    /// Says how the last page falls short, unless its status is an error anyway.
    fn shortfall(&self, before: &SiteBaseline) -> Option<String> {
        let page = self.new_page.filter(|page| page.status < 500)?;
        // A loop needs no earlier page to be an error.
        let expected = before.page.or(page.is_loop.then(Page::default))?;
        Some(page.shortfall(expected)?.to_string())
    }

    fn describe_errors(&self) -> String {
        match self.new_page.filter(|page| page.status >= 500) {
            Some(page) => format!("answers with errors (status {})", page.status),
            None => "answers with errors".to_owned(),
        }
    }

    fn advice(&self) -> String {
        if self.had_outage && !self.is_own {
            format!("{RECONNECT_ADVICE}; {OVERRIDE_ADVICE}")
        } else {
            OVERRIDE_ADVICE.to_owned()
        }
    }

    /// Returns for how long the site has been failing.
    fn note_failure(&mut self, age: Duration) -> Duration {
        if self
            .last_failure
            .replace(age)
            .is_some_and(|last| age > last + RECOVERY)
        {
            self.failing_since = None;
        }
        age.saturating_sub(*self.failing_since.get_or_insert(age))
    }
}

fn has_ever_answered(answers: Option<ResponseCounts>) -> bool {
    answers.is_some_and(|answers| {
        answers.total > answers.failed || answers.probes() > answers.unanswered_probes
    })
}
