//! Decides the result of a deployment. No other code does: the result is written into the
//! deployment's record once, and `stack up`, `stack history` and `stack rollback` only read it.
//!
//! - A deployment is judged by the services that it lists, as it specified them. If a later request
//!   changes one of them first, the deployment is *replaced*, whatever becomes of that request.
//! - It has no result while tasks of its services are stopping, because these can still fail
//!   requests, nor while an old version is on its way back.
//! - It has *succeeded* when its tasks are proven, and its sites answer ([`super::traffic`]).

use std::collections::BTreeMap;

use model::http::Site;
use model::{Deployment, DeploymentOutcome, RolloutState, Service, ServiceSpec};
use spec::Timestamp;
use store::{Change, View};

use super::traffic::{SiteCount, SiteHealth, SiteWatch};
use super::{history, records};
use crate::release::is_skipped;
use crate::rollout::trial::{Verdict, margin_of};
use crate::service::{self, slots};
use crate::status::{self, ServiceStatus};

/// What the leader knows besides the store.
pub struct Observations<'a> {
    /// Returns the status of a service, including the problems that nodes report for it.
    pub status_of: &'a dyn Fn(&Service) -> ServiceStatus,
    /// The requests of the sites, by service ID.
    pub counts: &'a BTreeMap<String, SiteCount>,
    /// Whether the nodes were asked for `counts` just now.
    pub counts_are_fresh: bool,
    /// The current time.
    pub now: Timestamp,
}

/// What one look at the pending deployments has found.
#[derive(Debug, Default)]
pub struct Decisions {
    /// The records that have got their result.
    pub changes: Vec<Change>,
    /// Whether the next look needs fresh counts of requests.
    pub needs_counts: bool,
}

/// Gives pending deployments their results. A leader has one for its term.
#[derive(Debug)]
pub struct OutcomeTracker {
    /// When the leader began to count requests.
    since: Timestamp,
    /// The watches of sites, by deployment ID and then by service ID.
    watches: BTreeMap<String, BTreeMap<String, SiteWatch>>,
}

/// Returns the deployments whose result is not known yet.
pub fn pending(view: &View) -> impl Iterator<Item = &Deployment> {
    view.stacks()
        .iter()
        .filter_map(|stack| records::newest(view, &stack.id))
        .filter(|deployment| deployment.is_pending())
}

/// Returns the sites whose front pages must answer before a pending rollback has succeeded, because
/// their data may have changed its form since the deployment that it returns to.
pub fn probed_sites(view: &View) -> impl Iterator<Item = &Service> {
    let crosses_change = move |deployment: &&Deployment| {
        let mut services = view.deployed_services_of(&deployment.stack_id);
        deployment.rollback_to.is_some()
            && (target_of(view, deployment).is_some_and(|target| !target.snapshots.is_empty())
                || services.any(|known| is_skipped(known)))
    };
    pending(view)
        .filter(crosses_change)
        .flat_map(move |deployment| sites(view, deployment))
        .filter(|site| margin_of(&site.spec).is_some())
}

/// Returns the deployment to which a rollback would lead from the `newest` one.
fn target_of<'a>(view: &'a View, newest: &Deployment) -> Option<&'a Deployment> {
    records::rollback_target(view, view.stacks().get(&newest.stack_id)?)
}

/// Returns the record of a rollback whose data can't go back.
pub(crate) fn abandon(deployment: &Deployment, why: String) -> Deployment {
    Ending::new(DeploymentOutcome::Failed, vec![why]).record_in(deployment)
}

impl OutcomeTracker {
    /// Creates the judge of a leader whose term began at `since`.
    pub fn new(since: Timestamp) -> OutcomeTracker {
        OutcomeTracker {
            since,
            watches: BTreeMap::new(),
        }
    }

    /// Looks at all pending deployments, and records the results that are known now.
    pub fn look(&mut self, view: &View, observed: &Observations<'_>) -> Decisions {
        let mut decisions = Decisions::default();
        let mut earlier_watches = std::mem::take(&mut self.watches);

        for deployment in pending(view).filter(|deployment| deployment.restores.is_empty()) {
            let mut watches = earlier_watches.remove(&deployment.id).unwrap_or_default();
            let mut ending = of_tasks(view, deployment, observed.status_of);
            let tasks_work = ending == Some(Ending::success());

            let mut failing = Vec::new();
            for site in sites(view, deployment) {
                let count = observed.counts.get(&site.id).copied().unwrap_or_default();
                let is_inherited = deployment.meta.created_at < self.since;
                let watch = watches
                    .entry(site.id.clone())
                    .or_insert_with(|| SiteWatch::new(count, is_inherited));

                if tasks_work {
                    match watch.judge_front_page(&site.spec.name, count, observed.now) {
                        Verdict::Ready => {}
                        Verdict::Waiting(_) => ending = None,
                        Verdict::Failed(why) => failing.push(why),
                    }
                }

                if tasks_work && watch.is_due(observed.now) {
                    if observed.counts_are_fresh {
                        watch.observe(count, observed.now);
                    } else {
                        decisions.needs_counts = true;
                    }
                }

                match watch.answers() {
                    SiteHealth::Unknown if tasks_work => ending = None,
                    SiteHealth::Failing if tasks_work => failing.push(format!(
                        "{}: its tasks run, but its requests keep failing",
                        site.spec.name
                    )),
                    _ => {}
                }
            }

            if !failing.is_empty() {
                ending = Some(Ending::new(DeploymentOutcome::RequestsFailed, failing));
            }
            if let Some(ending) = ending {
                let decided = ending.record_in(deployment);
                decisions.changes.push(Change::update(decided));
            }
            self.watches.insert(deployment.id.clone(), watches);
        }

        decisions
    }
}

/// Returns the record of a deployment as it is kept when the next one replaces it.
pub(super) fn close(view: &View, deployment: &Deployment, now: Timestamp) -> Deployment {
    let status_of = |service: &Service| status::of(view, service, now);
    let mut closed = deployment.clone();
    if deployment.is_pending() {
        let states = states(view, deployment, &status_of);
        let next = format!("replaced by deployment {}", deployment.number + 1);
        let ending = replacement(&states).or_else(|| failure(&states));
        closed = ending
            .unwrap_or_else(|| Ending::new(DeploymentOutcome::Replaced, vec![next]))
            .record_in(deployment);
    }

    // Running tasks don't show that a site answers, unless its requests were watched.
    let has_sites = sites(view, deployment).next().is_some();
    let may_fail_requests = closed.outcome() == DeploymentOutcome::RequestsFailed
        || (deployment.outcome() == DeploymentOutcome::Pending && has_sites);
    let runs = |requested: &ServiceSpec| {
        history::find_service(view, deployment, requested).is_some_and(|known| {
            service::matches_spec(view, known, requested)
                && known.suspension.is_none()
                && works(&status_of(known))
        })
    };

    closed.recovered =
        !closed.has_worked() && !may_fail_requests && deployment.spec.services.iter().all(runs);
    closed
}

/// A final result, and its reasons for people.
#[derive(Debug, PartialEq)]
struct Ending {
    outcome: DeploymentOutcome,
    reasons: Vec<String>,
}

impl Ending {
    fn new(outcome: DeploymentOutcome, reasons: Vec<String>) -> Ending {
        Ending { outcome, reasons }
    }

    fn success() -> Ending {
        Ending::new(DeploymentOutcome::Succeeded, Vec::new())
    }

    fn record_in(self, deployment: &Deployment) -> Deployment {
        let reasons = self.reasons.join("; ");
        let ending = self.outcome.failure_word();
        let error = ending.map_or_else(String::new, |ending| format!("{ending}: {reasons}"));
        Deployment {
            outcome: self.outcome.into(),
            error,
            ..deployment.clone()
        }
    }
}

/// What has become of one service of a deployment. The texts are for people.
#[derive(Debug, PartialEq)]
enum ServiceState {
    UnderWay,
    Works,
    Failed(String),
    RollingBack(String),
    RolledBack(String),
    Replaced(String),
}

/// Returns the result as far as the tasks show it; `None` if it is not known yet.
fn of_tasks(
    view: &View,
    deployment: &Deployment,
    status_of: &dyn Fn(&Service) -> ServiceStatus,
) -> Option<Ending> {
    let stack = view.stacks().get(&deployment.stack_id)?;
    if stack.removing {
        let reason = "the stack was removed".to_owned();
        return Some(Ending::new(DeploymentOutcome::Replaced, vec![reason]));
    }

    let states = states(view, deployment, status_of);
    if let Some(ending) = replacement(&states) {
        return Some(ending);
    }

    let is_rolling_back = |state: &ServiceState| matches!(state, ServiceState::RollingBack(_));
    if states.iter().any(is_rolling_back) {
        return None;
    }

    let all_work = states.iter().all(|state| *state == ServiceState::Works);
    let ending = failure(&states).or_else(|| all_work.then(Ending::success))?;

    let is_stopping = view
        .deployed_services_of(&stack.id)
        .filter(|known| known.removing || deployment.generations.contains_key(&known.spec.name))
        .any(|known| {
            status_of(known).stopping > 0
                || has_tasks_to_remove(view, known)
                || service::proof::is_retreating(view, known)
        });
    (!is_stopping).then_some(ending)
}

/// Whether a service is being removed and still runs, even if its tasks were not told to stop yet.
fn has_tasks_to_remove(view: &View, service: &Service) -> bool {
    let mut tasks = view.tasks_of(&service.id);
    service.removing && tasks.any(|task| task.is_live() && slots::may_live(view, task))
}

fn replacement(states: &[ServiceState]) -> Option<Ending> {
    let mut reasons = Vec::new();
    for state in states {
        if let ServiceState::Replaced(reason) = state {
            reasons.push(reason.clone());
        }
    }
    (!reasons.is_empty()).then(|| Ending::new(DeploymentOutcome::Replaced, reasons))
}

/// A deployment counts as rolled back only if no service is left in a failed state.
fn failure(states: &[ServiceState]) -> Option<Ending> {
    let mut ending = Ending::new(DeploymentOutcome::RolledBack, Vec::new());
    for state in states {
        match state {
            ServiceState::Failed(reason) => {
                ending.outcome = DeploymentOutcome::Failed;
                ending.reasons.push(reason.clone());
            }
            ServiceState::RollingBack(reason) | ServiceState::RolledBack(reason) => {
                ending.reasons.push(reason.clone());
            }
            ServiceState::UnderWay | ServiceState::Works | ServiceState::Replaced(_) => {}
        }
    }
    (!ending.reasons.is_empty()).then_some(ending)
}

fn states(
    view: &View,
    deployment: &Deployment,
    status_of: &dyn Fn(&Service) -> ServiceStatus,
) -> Vec<ServiceState> {
    let services = deployment.spec.services.iter();
    services
        .filter(|requested| !deployment.spec.untouched.contains(&requested.name))
        .map(|requested| state_of(view, deployment, requested, status_of))
        .collect()
}

fn state_of(
    view: &View,
    deployment: &Deployment,
    requested: &ServiceSpec,
    status_of: &dyn Fn(&Service) -> ServiceStatus,
) -> ServiceState {
    let name = &requested.name;
    let known = history::find_service(view, deployment, requested);
    let Some(known) = known.filter(|known| !known.removing) else {
        return ServiceState::Replaced(format!("{name} was removed by a later command"));
    };

    let generation = deployment.generations.get(name);
    if generation.is_some_and(|generation| *generation != known.generation) {
        return ServiceState::Replaced(format!("{name} was changed by a later command"));
    }

    let mut service = known.clone();
    let mut rollback = None;
    if let Some(rollout) = &mut service.rollout
        && matches!(
            rollout.state(),
            RolloutState::RollingBack | RolloutState::RolledBack
        )
    {
        // A rollback that leads to this deployment's tasks is the failure of an earlier one.
        let reason = std::mem::take(&mut rollout.reason);
        if !service::matches_spec(view, known, requested) {
            rollback = Some((rollout.state(), format!("{name}: {reason}")));
        }
    }

    let status = status_of(&service);
    match rollback {
        Some((RolloutState::RolledBack, reason)) => ServiceState::RolledBack(reason),
        _ if status.failed || status.failing => {
            ServiceState::Failed(match status.reasons.first() {
                Some(reason) => format!("{name}: {reason}"),
                None => name.clone(),
            })
        }
        Some((_, reason)) => ServiceState::RollingBack(reason),
        None if works(&status) => ServiceState::Works,
        None => ServiceState::UnderWay,
    }
}

fn works(status: &ServiceStatus) -> bool {
    status.converged && status.unproven.is_zero()
}

/// Returns the services of a deployment that the HTTP ingress serves, and that should answer.
fn sites<'a>(view: &'a View, deployment: &'a Deployment) -> impl Iterator<Item = &'a Service> {
    let services = deployment.spec.services.iter();
    services
        .filter(|requested| Site::is_served(requested))
        .filter_map(|requested| history::find_service(view, deployment, requested))
        .filter(|site| site.suspension.is_none())
}
