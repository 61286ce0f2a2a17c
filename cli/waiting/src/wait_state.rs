//! Whether the change that a command waits for is still its own to report. Pure.

use api::v1::StackView;
use model::{Deployment, DeploymentOutcome, Service};

use crate::WaitOutcome;

/// The deployment that a command has made, or has found in place.
#[derive(Debug, Clone)]
pub struct OwnDeployment {
    /// A stack that was removed and deployed again has another ID.
    pub stack_id: String,
    /// The number of the deployment in that stack.
    pub number: u64,
    /// Whether the command had nothing to change. An earlier success then doesn't say that the
    /// services still run.
    pub is_repeated: bool,
}

/// What decides the result of a wait.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum WaitState {
    /// The present state of the services does.
    Live,
    /// The record of a deployment will, but it has no result yet.
    Pending,
    /// The result is known.
    Ended(WaitOutcome),
}

/// Reads the record of a deployment.
pub(crate) fn of_deployment(view: &StackView, own: &OwnDeployment) -> WaitState {
    let newest = view.stack.as_ref().map_or(0, |stack| stack.deployment);
    let is_newest = newest == own.number;
    let Some(record) = record(view, own) else {
        let reason = format!("deployment {} is no longer in the history", own.number);
        return WaitState::Ended(WaitOutcome::Replaced(vec![reason]));
    };
    let mut reasons = Vec::new();
    reasons.extend(record.error_parts().map(|(_, why)| why.to_owned()));
    WaitState::Ended(match record.outcome() {
        DeploymentOutcome::Pending if is_newest => return WaitState::Pending,
        DeploymentOutcome::Succeeded if own.is_repeated && is_newest => return WaitState::Live,
        DeploymentOutcome::Succeeded => WaitOutcome::Converged,
        DeploymentOutcome::Failed => WaitOutcome::Failed(reasons),
        DeploymentOutcome::RequestsFailed => {
            let stack = &record.spec.name;
            let mut deployments = view.deployments.iter();
            reasons.push(if deployments.any(Deployment::has_worked) {
                format!("check the ports and HTTP rules, or use `minictl rollback -p {stack}`")
            } else {
                "check the ports and HTTP rules; the stack keeps running".to_owned()
            });
            WaitOutcome::Failed(reasons)
        }
        DeploymentOutcome::RolledBack => WaitOutcome::RolledBack(reasons),
        DeploymentOutcome::Replaced => WaitOutcome::Replaced(reasons),
        DeploymentOutcome::Pending => {
            WaitOutcome::Replaced(vec![format!("replaced by deployment {}", own.number + 1)])
        }
    })
}

pub(crate) fn record<'a>(view: &'a StackView, own: &OwnDeployment) -> Option<&'a Deployment> {
    let mut deployments = view.deployments.iter();
    deployments.find(|deployment| deployment.number == own.number)
}

/// The state of a service says something about a change only until the next one.
pub(crate) fn of_service(service: &Service, own_generation: u64) -> WaitState {
    if service.generation == own_generation {
        return WaitState::Live;
    }
    let reason = format!("{} was changed by a later command", service.spec.name);
    WaitState::Ended(WaitOutcome::Replaced(vec![reason]))
}

#[cfg(test)]
mod tests {
    use model::Stack;

    use super::*;

    /// The wait state of deployment 2, in a stack whose services have converged.
    fn wait_state(outcome: DeploymentOutcome, newest: u64, is_repeated: bool) -> WaitState {
        let view = StackView {
            stack: Some(Stack {
                deployment: newest,
                ..Stack::default()
            }),
            deployments: vec![Deployment {
                number: 2,
                outcome: outcome.into(),
                error: format!("{}: why", outcome.failure_word().unwrap_or_default()),
                ..Deployment::default()
            }],
            converged: true,
            ..StackView::default()
        };
        let own = OwnDeployment {
            stack_id: String::new(),
            number: 2,
            is_repeated,
        };
        of_deployment(&view, &own)
    }

    #[test]
    fn the_record_decides_whatever_runs_now() {
        use DeploymentOutcome::{Failed, Pending, Replaced, RolledBack, Succeeded};
        let why = || vec!["why".to_owned()];
        for (outcome, expected) in [
            (Succeeded, WaitOutcome::Converged),
            (Failed, WaitOutcome::Failed(why())),
            (RolledBack, WaitOutcome::RolledBack(why())),
            (Replaced, WaitOutcome::Replaced(why())),
        ] {
            for newest in [2, 3] {
                let ended = WaitState::Ended(expected.clone());
                assert_eq!(wait_state(outcome, newest, false), ended);
            }
        }
        assert_eq!(wait_state(Pending, 2, false), WaitState::Pending);
        assert_eq!(wait_state(Pending, 2, true), WaitState::Pending);
        assert_eq!(wait_state(Succeeded, 2, true), WaitState::Live);
        let superseded = wait_state(Pending, 3, false);
        assert!(matches!(
            superseded,
            WaitState::Ended(WaitOutcome::Replaced(_))
        ));
    }
}
