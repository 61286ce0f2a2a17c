//! What a new container has to prove before it replaces one that runs: it listens, it lasts, and
//! the sites of the project answer with it. The rules are those of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use compose::{Project, Service};
use engine::Container;
use model::{ExpectedPorts, Listening, SiteBaseline};
use orchestrator::rollout::trial::{
    self, LISTEN_ADVICE, Reading, Role, SLOW_START_ADVICE, Trial, Verdict,
};

use crate::error::Result;
use crate::runner::Runner;
use crate::{desired, readiness, site};

/// The replacement of one container.
pub(crate) struct Replacement<'a> {
    pub(crate) project: &'a Project,
    pub(crate) service: &'a Service,
    /// The name of the replica.
    pub(crate) name: &'a str,
    pub(crate) old: &'a Container,
    pub(crate) new: &'a Container,
    /// The short IDs of the service's containers that have the old configuration.
    pub(crate) outdated: BTreeSet<String>,
    pub(crate) stops_first: bool,
    /// Whether an earlier command has begun it, so that nobody knows how the sites answered before.
    pub(crate) was_interrupted: bool,
    /// The baseline of the first replica that has passed. The sites may have changed by that one.
    pub(crate) passed: &'a OnceLock<Vec<SiteBaseline>>,
}

/// Follows one replacement.
pub(crate) struct ReplacementCheck<'a> {
    runner: &'a Runner<'a>,
    replacement: Replacement<'a>,
    expected: ExpectedPorts,
    /// The name that the service has as a site.
    own_site: String,
    /// The names of the sites that judge the new container.
    sites: Vec<String>,
    trial: Trial,
    baseline: Vec<SiteBaseline>,
    begun: Instant,
    /// Set from the stop of the old container until the new one listens.
    outage: Option<Outage<'a>>,
}

/// Counts a service as down until it is dropped.
struct Outage<'a>(&'a AtomicUsize);

impl<'a> Outage<'a> {
    fn begin(outages: &'a AtomicUsize) -> Outage<'a> {
        outages.fetch_add(1, Ordering::Relaxed);
        Outage(outages)
    }
}

impl Drop for Outage<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Returns where a container listens; `None` if it doesn't run.
pub(crate) fn listening(container: &Container) -> Option<Listening> {
    let ports = container.open_ports()?;
    Some(Listening::new(&ports.tcp, &ports.udp))
}

impl<'a> ReplacementCheck<'a> {
    /// Notes how the old container listens and how the sites answer, before anything is changed.
    pub(crate) fn begin(
        runner: &'a Runner<'a>,
        replacement: Replacement<'a>,
    ) -> Result<ReplacementCheck<'a>> {
        let Replacement {
            project, service, ..
        } = replacement;
        let old = listening(replacement.old);
        let published = desired::published_ports(service);
        let is_server = old.iter().all(|old| old.takes_connections(&published));
        // In a shared namespace, the ports may be those of a container that is replaced later.
        let is_judged = is_server && !desired::shares_namespace(project, service);

        let expected = match old {
            Some(old) if is_judged => ExpectedPorts::new(&old, &published),
            _ => ExpectedPorts::default(),
        };
        let margins = if is_judged && trial::is_enforced(&service.spec) {
            replacement.judging_sites()
        } else {
            BTreeMap::new()
        };

        let own_site = site::name(project, service);
        let mut proof = ReplacementCheck {
            runner,
            trial: Trial::new(&service.spec, &own_site, &margins),
            replacement,
            expected,
            own_site,
            sites: margins.into_keys().collect(),
            baseline: Vec::new(),
            begun: Instant::now(),
            outage: None,
        };

        proof.take_baseline()?;
        if let Some(baseline) = proof.replacement.passed.get() {
            proof.baseline.clone_from(baseline);
            proof.trial.note_lasted();
        } else if proof.replacement.was_interrupted {
            // If that asks too much, the old container returns, and the next `up` knows better.
            let working = |site: &String| SiteBaseline {
                site: site.clone(),
                works: true,
                page: None,
            };
            proof.baseline = proof.sites.iter().map(working).collect();
        }

        if proof.replacement.stops_first && is_server {
            proof.trial.note_own_outage();
            proof.outage = Some(Outage::begin(&runner.outages));
        }
        Ok(proof)
    }

    /// Notes that the new container has passed, for the replicas that follow.
    pub(crate) fn conclude(self) {
        self.replacement.passed.get_or_init(|| self.baseline);
    }

    /// Waits until the new container, which has been started, may get connections.
    pub(crate) fn wait_until_ready(&mut self) -> Result<()> {
        let Replacement {
            service, name, new, ..
        } = self.replacement;
        let runner = self.runner;
        let timeout = trial::start_timeout(&service.spec);
        let mut healthy_since = None;
        let mut listening_since = None;

        let result = runner.wait("Container", name, None, |age| {
            self.read_sites()?;
            let now = runner.engine.containers().get(new.id())?;
            match of_successor(&now) {
                Verdict::Ready => {}
                // Unless a limit is set, the health check ends this wait by itself.
                Verdict::Waiting(why)
                    if service.spec.gate.timeout_ms > 0
                        && age >= timeout
                        && !now.state.is_recovering() =>
                {
                    return Ok(Verdict::Failed(format!("{why} after {timeout:?}")));
                }
                other => return Ok(other),
            }

            let open = listening(&now).unwrap_or_default();
            let listening_for = if open.tcp_ports.is_empty() {
                Duration::ZERO
            } else {
                age.saturating_sub(*listening_since.get_or_insert(age))
            };
            let Some(port) = self.expected.awaited(&open, listening_for) else {
                return Ok(Verdict::Ready);
            };

            let why = format!("the new container is not listening on port {port} yet");
            Ok(if age < *healthy_since.get_or_insert(age) + timeout {
                Verdict::Waiting(why)
            } else if trial::is_enforced(&service.spec) {
                Verdict::Failed(format!(
                    "{why} after {timeout:?}; {LISTEN_ADVICE}; {SLOW_START_ADVICE}"
                ))
            } else {
                Verdict::Ready
            })
        });
        self.outage = None;
        result.map_err(|error| runner.with_log(error, new))
    }

    /// Whether any site judges the new container, so that it needs requests for its trial.
    pub(crate) fn needs_requests(&self) -> bool {
        !self.sites.is_empty()
    }

    /// Waits for the verdict on the new container.
    pub(crate) fn judge(&mut self) -> Result<()> {
        let Replacement { name, new, .. } = self.replacement;
        let runner = self.runner;

        let result = runner.wait("Container", name, None, |_| {
            self.read_sites()?;
            Ok(
                match of_successor(&runner.engine.containers().get(new.id())?) {
                    failed @ Verdict::Failed(_) => failed,
                    _ => self.trial.judge(&self.baseline, self.begun.elapsed()),
                },
            )
        });
        result.map_err(|error| runner.with_log(error, new))
    }

    /// Whether the sites have to answer again when the old container has stopped. A proxy with a
    /// pool of connections may not have used the new one before.
    pub(crate) fn needs_last_check(&self) -> bool {
        !self.baseline.is_empty() && !self.sites.contains(&self.own_site)
    }

    /// Waits for new answers of all sites.
    pub(crate) fn judge_again(&mut self) -> Result<()> {
        self.trial.repeat();
        self.judge()
    }

    fn take_baseline(&mut self) -> Result<()> {
        let runner = self.runner;
        runner.wait("Container", self.replacement.name, None, |waited| {
            self.read_sites()?;
            let Some(baseline) = self.trial.baseline(waited) else {
                return Ok(Verdict::Waiting(
                    "checking how the sites answer now".to_owned(),
                ));
            };
            self.baseline = baseline;
            Ok(Verdict::Ready)
        })
    }

    /// Has the sites probed, and shows their counters to the trial.
    fn read_sites(&mut self) -> Result<()> {
        if self.sites.is_empty() {
            return Ok(());
        }

        let mut readings = Vec::new();
        for stats in sites::probe(self.runner.engine, &self.sites)? {
            for backend in stats.backends.into_iter().filter(|backend| backend.ready) {
                let role = if stats.service != self.own_site {
                    Role::Other
                } else if backend.id == self.replacement.new.short_id() {
                    Role::New
                } else if self.replacement.outdated.contains(&backend.id) {
                    Role::Old
                } else {
                    continue;
                };
                readings.push(Reading {
                    site: stats.service.clone(),
                    source: backend.id,
                    role,
                    answers: backend.answers,
                });
            }
        }

        self.trial.record(&readings);

        if self.runner.outages.load(Ordering::Relaxed) > usize::from(self.outage.is_some()) {
            self.trial.note_other_outage();
        }
        Ok(())
    }
}

impl Replacement<'_> {
    /// Returns the error margins of the sites that judge the new container, by their names.
    fn judging_sites(&self) -> BTreeMap<String, u32> {
        let services = &self.project.services;
        let others_recover = !self.stops_first
            || services.iter().all(|other| {
                trial::others_recover(
                    &self.service.name,
                    &desired::dependencies(self.project, other),
                )
            });

        services
            .iter()
            .filter(|other| others_recover || other.name == self.service.name)
            .filter_map(|other| {
                Some((
                    site::name(self.project, other),
                    trial::margin_of(&other.spec)?,
                ))
            })
            .collect()
    }
}

fn of_successor(new: &Container) -> Verdict {
    let verdict = readiness::of_successor(&new.state);
    readiness::of_service(&[("the new container", verdict)], 1)
}
