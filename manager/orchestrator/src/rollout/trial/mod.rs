//! The verdict on a release, by the requests of all sites of its application. The leader of a
//! cluster and `minictl up` on one host both decide by this rule.
//!
//! 1. [`Trial::baseline`]: before a task is replaced, the ingress probes each site. A release is
//!    only asked for what worked then, so a fix can be deployed during an outage. If the old tasks
//!    of the updated site have never answered, they may be starting, and excuse nothing.
//! 2. [`Trial::judge`]: the new tasks get requests. They pass when they have lasted, every site has
//!    answered, and no request of that time is still open. They fail if probes keep failing, or if
//!    clearly more requests of visitors fail than before ([`super::errors`]).
//!
//! The site of the updated service is judged by its new tasks. The other sites are judged as a
//! whole, because it is unknown which task their requests reach.

mod site;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use model::http::Site;
use model::{Dependency, FailureAction, ResponseCounts, Service, ServiceSpec, SiteBaseline, Task};

use super::{DEFAULT_MONITOR, monitor_period};
use crate::acks::TaskResponses;
use site::SiteTrial;

/// How long the baseline waits for a site that doesn't answer.
pub const BASELINE_TIMEOUT: Duration = Duration::from_secs(10);
/// What to do about a release that doesn't listen.
pub const LISTEN_ADVICE: &str = "check that it listens on 0.0.0.0, not only on localhost";
/// What to do about a good release that has failed by [`start_timeout`].
pub const SLOW_START_ADVICE: &str =
    "if it needs longer to start, give it a health check, or raise x-gate-timeout";

/// The text of a verdict that only waits for time to pass.
pub(crate) const LASTING: &str = "checking that the new version lasts";

const START_TIMEOUT: Duration = Duration::from_mins(1);
/// A database may convert or recover its files before it listens.
const START_TIMEOUT_WITH_DATA: Duration = Duration::from_mins(5);
/// An error margin of this many percentage points can't be exceeded.
const FULL_MARGIN: u32 = 100;

/// Returns how long a new task may take to listen, and then how long to answer.
pub fn start_timeout(service: &ServiceSpec) -> Duration {
    if service.gate.timeout_ms > 0 {
        Duration::from_millis(service.gate.timeout_ms)
    } else if service.task.container.written_data().is_some() && !Site::is_served(service) {
        START_TIMEOUT_WITH_DATA
    } else {
        START_TIMEOUT
    }
}

/// Returns the [`start_timeout`] for a task that may install or migrate data before it listens.
pub fn slow_start_timeout(service: &ServiceSpec) -> Duration {
    match service.gate.timeout_ms {
        0 => START_TIMEOUT_WITH_DATA,
        own => Duration::from_millis(own),
    }
}

/// Whether an update of this service is undone if its new tasks don't listen or don't answer.
pub fn is_enforced(service: &ServiceSpec) -> bool {
    !service.is_job() && service.update_config().failure_action() != FailureAction::Continue
}

/// Whether the other sites of an application can judge a `service` that stops first. One of its
/// `dependencies` with `restart: true` says that they only work again after their own restart.
pub fn others_recover<'a>(
    service: &str,
    dependencies: impl IntoIterator<Item = &'a Dependency>,
) -> bool {
    !dependencies
        .into_iter()
        .any(|on| on.restart && on.service == service)
}

/// Returns the error margin of a site, in percentage points; `None` if the service is no site, or
/// if no update is to be judged by it.
pub fn margin_of(site: &ServiceSpec) -> Option<u32> {
    let margin = Site::served(site).first()?.rules.error_margin;
    (margin < FULL_MARGIN).then_some(margin)
}

/// What one ingress has counted for one task.
#[derive(Clone, Debug)]
pub struct Reading {
    /// The name of the task's service.
    pub site: String,
    /// Identifies the ingress and the task.
    pub source: String,
    /// What the task is to the update.
    pub role: Role,
    /// The counters.
    pub answers: ResponseCounts,
}

impl Reading {
    /// Returns what each node has counted for a task of a site.
    pub(crate) fn of_task<'a>(
        site: &'a Service,
        task: &'a Task,
        role: Role,
        answers: &'a TaskResponses,
    ) -> impl Iterator<Item = Reading> {
        let by_node = answers.get(&task.id).into_iter().flatten();
        by_node.map(move |(node_id, answers)| Reading {
            site: site.spec.name.clone(),
            source: format!("{node_id}/{}", task.id),
            role,
            answers: *answers,
        })
    }
}

/// What a task is to an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It is to be replaced.
    Old,
    /// It runs the release.
    New,
    /// It belongs to another site of the application.
    Other,
}

/// The result of one look at something that is waited for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It has got there.
    Ready,
    /// It may still get there. The text says what is missing: `is not healthy yet`.
    Waiting(String),
    /// It will not get there by itself. The text says why: `exited with code 1`.
    Failed(String),
}

/// Follows the sites of an application during the update of one service. Times are durations since
/// any one fixed point.
#[derive(Debug)]
pub struct Trial {
    sites: BTreeMap<String, SiteTrial>,
    limits: Limits,
    /// When the new tasks began to get requests.
    began: Option<Duration>,
    /// The site that has failed, and why, once one has.
    failure: Option<(String, String)>,
}

#[derive(Clone, Copy, Debug)]
struct Limits {
    monitor: Duration,
    start_timeout: Duration,
}

impl Trial {
    /// Creates the trial of an update of `service`. `margins` has the [`margin_of`] each site, by
    /// its name, and `own_name` is the name that the service itself has there if it is a site.
    pub fn new(service: &ServiceSpec, own_name: &str, margins: &BTreeMap<String, u32>) -> Trial {
        Trial {
            limits: Limits {
                monitor: monitor_period(&service.update_config()),
                start_timeout: start_timeout(service),
            },
            ..Trial::of_sites(margins, |name| name == own_name)
        }
    }

    /// Creates the trial of a release. `is_new` says which of the sites get new tasks.
    pub(crate) fn of_sites(
        margins: &BTreeMap<String, u32>,
        is_new: impl Fn(&str) -> bool,
    ) -> Trial {
        let site =
            |(name, margin): (&String, &u32)| (name.clone(), SiteTrial::new(is_new(name), *margin));
        Trial {
            sites: margins.iter().map(site).collect(),
            limits: Limits {
                monitor: Duration::ZERO,
                start_timeout: START_TIMEOUT,
            },
            began: None,
            failure: None,
        }
    }

    /// Sets how long the new tasks have to last.
    pub(crate) fn set_monitor(&mut self, monitor: Duration) {
        self.limits.monitor = monitor;
    }

    /// Sets how long the trial lasts if the sites have visitors. Otherwise one answer is enough.
    pub(crate) fn set_time_for_visitors(&mut self, time: Duration) {
        let has_visitors = self.sites.values().any(SiteTrial::has_visitors);
        self.set_monitor(if has_visitors { time } else { Duration::ZERO });
    }

    pub(crate) fn set_start_timeout(&mut self, timeout: Duration) {
        self.limits.start_timeout = timeout;
    }

    /// Stops judging a site.
    pub(crate) fn forget_site(&mut self, name: &str) {
        self.sites.remove(name);
    }

    /// Returns the name of the site that has failed the trial.
    pub(crate) fn failed_site(&self) -> Option<&str> {
        Some(&self.failure.as_ref()?.0)
    }

    /// Returns a site that fails most requests of its visitors, whatever it did before.
    pub(crate) fn mostly_failing_site(&self) -> Option<&str> {
        let (name, _) = self.sites.iter().find(|(_, site)| site.mostly_fails())?;
        Some(name)
    }

    /// Whether the old tasks of a site keep failing their probes, while its new ones answer.
    pub(crate) fn only_new_tasks_answer(&self) -> bool {
        self.sites.values().any(SiteTrial::only_new_tasks_answer)
    }

    /// Whether the new tasks have begun to get requests.
    pub fn has_begun(&self) -> bool {
        self.began.is_some()
    }

    /// Takes the current counters of all tasks of the sites.
    pub fn record(&mut self, readings: &[Reading]) {
        for (name, site) in &mut self.sites {
            let own = readings.iter().filter(|reading| reading.site == *name);
            site.record(own, self.began.is_some());
        }
    }

    /// Returns the sites that answer their probes; `None` while that is not known of all. `waited`
    /// is the time since the first readings.
    pub fn baseline(&self, waited: Duration) -> Option<Vec<SiteBaseline>> {
        if waited < BASELINE_TIMEOUT && self.sites.values().any(SiteTrial::awaits_first_probe) {
            return None;
        }
        let sites = self.sites.iter();
        Some(
            sites
                .filter_map(|(name, site)| site.baseline(name))
                .collect(),
        )
    }

    /// Notes that the updated service has no task at the moment. The other sites may need a while
    /// to recover from that.
    pub fn note_own_outage(&mut self) {
        for site in self.sites.values_mut().filter(|site| !site.is_own()) {
            site.note_outage();
        }
    }

    /// Notes that another service of the application, such as its database, has no task at the
    /// moment because it is updated too.
    pub fn note_other_outage(&mut self) {
        for site in self.sites.values_mut() {
            site.note_outage();
        }
    }

    /// Notes that the service with this name stops before its successor starts.
    pub(crate) fn note_outage_of(&mut self, service: &str) {
        for (_, site) in self.sites.iter_mut().filter(|(name, _)| *name != service) {
            site.note_outage();
        }
    }

    /// Notes that an old task is stopping. If a site loses requests on its pooled connections to
    /// that, it is not the fault of the release.
    pub fn note_stopping_task(&mut self) {
        for site in self.sites.values_mut().filter(|site| !site.is_own()) {
            site.forget_visitors();
        }
    }

    /// Asks for new answers of all sites, from a release that has lasted already. If they have
    /// visitors, those get a few seconds to try it too.
    pub fn repeat(&mut self) {
        self.set_time_for_visitors(DEFAULT_MONITOR);
        self.began = None;
        for site in self.sites.values_mut() {
            site.forget_answers();
        }
    }

    /// Judges the readings so far. The first call says that the new tasks get requests now.
    pub fn judge(&mut self, baseline: &[SiteBaseline], now: Duration) -> Verdict {
        self.judge_some(|_| true, baseline, now)
    }

    /// Judges only the sites that have new tasks, because the others can't reach those yet.
    pub(crate) fn judge_own_sites(&mut self, baseline: &[SiteBaseline], now: Duration) -> Verdict {
        self.judge_some(SiteTrial::is_own, baseline, now)
    }

    fn judge_some(
        &mut self,
        is_judged: fn(&SiteTrial) -> bool,
        baseline: &[SiteBaseline],
        now: Duration,
    ) -> Verdict {
        let age = now.saturating_sub(*self.began.get_or_insert(now));
        let mut verdict = if age < self.limits.monitor {
            Verdict::Waiting(LASTING.to_owned())
        } else {
            Verdict::Ready
        };

        for (name, site) in self.sites.iter_mut().filter(|(_, site)| is_judged(site)) {
            let before = baseline.iter().find(|before| before.site == *name);
            match site.judge(name, before, self.limits, age) {
                Verdict::Ready => {}
                waiting @ Verdict::Waiting(_) => verdict = waiting,
                Verdict::Failed(why) => drop(self.failure.get_or_insert((name.clone(), why))),
            }
        }
        self.failure
            .clone()
            .map_or(verdict, |(_, why)| Verdict::Failed(why))
    }
}
