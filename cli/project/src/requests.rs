//! What the requests of a site say about its update. As in a cluster, a new container that fails
//! more of them than the old ones is rolled back, and the failed ones are counted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use diagnosis::requests::Count;
use engine::Container;
use model::http::Site;
use model::{FailureAction, ServiceSpec};
use orchestrator::rollout::errors::{Comparison, Requests};

use crate::error::Result;
use crate::readiness::{self, Expectation, Verdict};
use crate::runner::Runner;

/// An error margin of this many percentage points can't be exceeded.
const FULL_MARGIN: u32 = 100;

/// The counters of a site at one moment.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    of_site: Requests,
    /// The requests of each container, by short container ID.
    of_containers: BTreeMap<String, Requests>,
}

/// Compares the requests of a new container with those of the old ones.
#[derive(Debug)]
pub(crate) struct RequestWatch {
    site: String,
    margin: u32,
    monitor: Duration,
    /// The short IDs of the containers with the old configuration.
    old: BTreeSet<String>,
    /// Their requests before the new container was started.
    before: Requests,
    /// The highest counters so far. The ingress forgets those of a container that has stopped.
    seen: BTreeMap<String, Requests>,
}

impl Runner<'_> {
    /// Reads the counters of a site. They are all zero if the ingress doesn't serve it yet.
    pub(crate) fn count_requests(&self, site: &str) -> Result<Counts> {
        let Some(stats) = sites::counters(self.engine, site)? else {
            return Ok(Counts::default());
        };
        let mut of_containers = BTreeMap::<String, Requests>::new();
        // A container has one counter for each of its ports.
        for backend in stats.backends {
            let sum = of_containers.entry(backend.id).or_default();
            *sum = *sum
                + Requests {
                    total: backend.successes + backend.errors,
                    failed: backend.errors,
                };
        }
        let of_site = Requests {
            total: stats.requests,
            failed: stats.errors,
        };
        Ok(Counts {
            of_site,
            of_containers,
        })
    }

    /// Runs the update of a site until its old containers are gone, and warns if requests have
    /// failed meanwhile.
    pub(crate) fn counting_requests<T>(
        &self,
        service: &str,
        site: &str,
        update: impl FnOnce() -> T,
    ) -> T {
        let before = self.count_requests(site);
        let result = update();
        let count = before.and_then(|before| {
            let after = self.count_requests(site)?;
            Ok(after.of_site.since(before.of_site))
        });
        match count {
            Ok(Requests { failed: 0, .. }) => {}
            Ok(Requests { total, failed }) => self.warn(&format!(
                "{failed} of {total} requests failed during the update of {service}"
            )),
            Err(error) => self.warn(&format!(
                "the requests during the update of {service} were not counted: {}",
                sys::error::chain(&error)
            )),
        }
        result
    }
}

impl RequestWatch {
    /// Notes how the containers with the short IDs in `old` have answered. Returns `None` if there
    /// is nothing to compare: the service has no site, they have had no requests, or the settings
    /// turn this off.
    pub(crate) fn begin(
        runner: &Runner<'_>,
        service: &ServiceSpec,
        old: BTreeSet<String>,
        new: &Container,
    ) -> Result<Option<RequestWatch>> {
        let Some(mut watch) = RequestWatch::without_baseline(service, new) else {
            return Ok(None);
        };
        watch.old = old;
        watch.count(runner)?;
        watch.before = watch.of_old();
        Ok((watch.before.total > 0).then_some(watch))
    }

    /// Returns a watch that doesn't know how the old containers have answered. It only fails a new
    /// one if most of its requests fail. Returns `None` without a site, or if the settings say so.
    pub(crate) fn without_baseline(service: &ServiceSpec, new: &Container) -> Option<RequestWatch> {
        let http = new.record.spec.http.as_ref()?;
        let config = service.update_config();
        let margin = Site::served(service).first()?.rules.error_margin;
        if margin >= FULL_MARGIN || config.failure_action() == FailureAction::Continue {
            return None;
        }
        let monitor = orchestrator::rollout::monitor_period(&config);
        Some(RequestWatch {
            site: http.service.clone(),
            margin,
            monitor,
            old: BTreeSet::new(),
            before: Requests::default(),
            seen: BTreeMap::new(),
        })
    }

    /// Reads the counters again.
    pub(crate) fn count(&mut self, runner: &Runner<'_>) -> Result<()> {
        for (id, now) in runner.count_requests(&self.site)?.of_containers {
            let seen = self.seen.entry(id).or_default();
            if now.total >= seen.total {
                *seen = now;
            }
        }
        Ok(())
    }

    /// Watches the new container, which gets requests now, for the monitor time. Fails as soon as
    /// it answers worse than the old ones, or stops working.
    pub(crate) fn judge(mut self, runner: &Runner<'_>, name: &str, new: &Container) -> Result<()> {
        let result = runner.wait("Container", name, None, |age| {
            self.count(runner)?;
            let comparison = Comparison {
                before: self.before,
                old: self.of_old().since(self.before),
                new: self.seen.get(new.short_id()).copied().unwrap_or_default(),
            };
            if let Some(regression) = comparison.regression(self.margin) {
                return Ok(Verdict::Failed(regression));
            }
            let Requests { total, failed } = comparison.new;
            if self.before.total == 0 && (Count { total, failed }).mostly_fails() {
                let why = format!("the new container has failed {failed} of {total} requests");
                return Ok(Verdict::Failed(why));
            }
            let state = runner.engine.containers().get(new.id())?.state;
            let no_ports = BTreeSet::new();
            let verdict = readiness::of_successor(&Expectation::default(), &state, &no_ports, age);
            Ok(match verdict {
                Verdict::Failed(why) => Verdict::Failed(format!("the new container {why}")),
                _ if age >= self.monitor => Verdict::Ready,
                _ => Verdict::Waiting("checking that no more requests fail than before".to_owned()),
            })
        });
        result.map_err(|error| runner.with_log(error, new))
    }

    fn of_old(&self) -> Requests {
        let counts = self.old.iter().filter_map(|id| self.seen.get(id));
        counts.fold(Requests::default(), |sum, count| sum + *count)
    }
}
