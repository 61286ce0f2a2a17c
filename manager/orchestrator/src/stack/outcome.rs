//! The result of a deployment. It is written into the deployment's record once, and `stack up`,
//! `deployments` and `rollback` only read it. A [release](super::release) decides it.

use model::http::Site;
use model::release::ReleaseFailure;
use model::{Deployment, DeploymentOutcome, Service, ServiceSpec};
use spec::Timestamp;
use store::View;

use super::{history, records};
use crate::service;
use crate::status::{self, ServiceStatus};

/// A final result, and its reasons for people.
#[derive(Debug, PartialEq)]
pub(super) struct Ending {
    outcome: DeploymentOutcome,
    reasons: Vec<String>,
    /// The full name of the service that has failed first; empty if none has.
    service: String,
}

impl Ending {
    pub(super) fn new(outcome: DeploymentOutcome, reasons: Vec<String>) -> Ending {
        Ending {
            outcome,
            reasons,
            service: String::new(),
        }
    }

    pub(super) fn of_failure(failure: &ReleaseFailure) -> Ending {
        Ending {
            service: failure.service.clone(),
            ..Ending::new(failure.outcome(), failure.reasons.clone())
        }
    }

    /// Adds a service that is left in a failed state.
    pub(super) fn add_failure(&mut self, reason: String) {
        if self.outcome != DeploymentOutcome::Replaced {
            self.outcome = DeploymentOutcome::Failed;
        }
        self.reasons.push(reason);
    }

    /// Adds something that has not gone back, without changing the outcome.
    pub(super) fn add_note(&mut self, note: String) {
        self.reasons.push(note);
    }

    pub(super) fn record_in(self, deployment: &Deployment) -> Deployment {
        let reasons = self.reasons.join("; ");
        let ending = self.outcome.failure_word();
        let error = ending.map_or_else(String::new, |ending| format!("{ending}: {reasons}"));
        Deployment {
            outcome: self.outcome.into(),
            error,
            failed_service: self.service,
            ..deployment.clone()
        }
    }
}

/// Returns the result of a release that has passed; `None` while a service is on its way. The
/// services that it has not changed count too, so that `up` doesn't call a broken stack deployed.
pub(super) fn of_services(
    view: &View,
    deployment: &Deployment,
    status_of: &dyn Fn(&Service) -> ServiceStatus,
) -> Option<Ending> {
    let mut ending = Ending::new(DeploymentOutcome::Succeeded, Vec::new());
    let mut is_settled = true;

    for requested in &deployment.spec.services {
        let service = history::find_service(view, deployment, requested);
        let Some(service) = service.filter(|service| !service.removing) else {
            continue;
        };
        if deployment.spec.untouched.contains(&requested.name) {
            continue;
        }

        let status = status_of(service);
        if status.failed || status.failing {
            let name = &requested.name;
            ending.add_failure(match status.reasons.first() {
                Some(reason) => format!("{name}: {reason}"),
                None => name.clone(),
            });
        }
        is_settled &= works(&status);
    }
    (is_settled || !ending.reasons.is_empty()).then_some(ending)
}

/// Returns the record of a rollback whose data can't go back.
pub(crate) fn abandon(deployment: &Deployment, why: String) -> Deployment {
    Deployment {
        release: None,
        ..Ending::new(DeploymentOutcome::Failed, vec![why]).record_in(deployment)
    }
}

/// Returns the record of a deployment as it is kept when the next one replaces it.
pub(super) fn close(view: &View, deployment: &Deployment, now: Timestamp) -> Deployment {
    let mut closed = deployment.clone();
    if deployment.is_pending() {
        let release = deployment.release.as_ref();
        let failure = release.and_then(|release| release.failure.as_ref());
        let next = format!("replaced by deployment {}", deployment.number + 1);
        closed = failure
            .map_or_else(
                || Ending::new(DeploymentOutcome::Replaced, vec![next]),
                Ending::of_failure,
            )
            .record_in(deployment);
    }
    closed.release = None;

    // Running tasks don't show that a site answers, unless its requests were watched.
    let has_sites = deployment.spec.services.iter().any(Site::is_served);
    let may_fail_requests = closed.outcome() == DeploymentOutcome::RequestsFailed
        || (deployment.is_pending() && has_sites);
    let runs = |requested: &ServiceSpec| {
        history::find_service(view, deployment, requested).is_some_and(|known| {
            service::matches_spec(view, known, requested)
                && known.suspension.is_none()
                && works(&status::of(view, known, now))
        })
    };

    closed.recovered = !closed.has_worked()
        && closed.outcome() != DeploymentOutcome::RolledBack
        && !may_fail_requests
        && deployment.spec.services.iter().all(runs);
    closed
}

/// Whether a stack has deployments, but none that is worth returning to.
pub(super) fn has_never_worked(view: &View, stack_id: &str, now: Timestamp) -> bool {
    let mut history = view.deployments_of(stack_id);
    !history.any(|earlier| earlier.has_worked())
        && records::newest(view, stack_id)
            .is_some_and(|newest| !close(view, newest, now).has_worked())
}

fn works(status: &ServiceStatus) -> bool {
    status.converged && status.unproven.is_zero()
}
