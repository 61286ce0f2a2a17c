//! Sums up the services of a stack in one word. Pure.

use model::{Rollout, RolloutState};

use crate::v1::{ServiceView, StackView};

/// The state of a stack as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StackState {
    /// Its services are being removed.
    Removing,
    /// All services run as they were deployed.
    Converged,
    /// Its newest deployment has failed, and all services run as before.
    RolledBack,
    /// Some of its services have failed.
    Degraded,
    /// Its tasks are being started or replaced.
    Converging,
}

impl StackState {
    /// Sums up the services of a stack.
    pub fn of(view: &StackView) -> StackState {
        let mut services = view.services.iter();
        if view.stack.as_ref().is_some_and(|stack| stack.removing) {
            StackState::Removing
        } else if view.converged && view.undone {
            StackState::RolledBack
        } else if view.converged {
            StackState::Converged
        } else if !view.failed {
            StackState::Converging
        } else if services.all(|service| service.converged || runs_as_before(service)) {
            StackState::RolledBack
        } else {
            StackState::Degraded
        }
    }

    /// Returns the word for people.
    pub fn name(self) -> &'static str {
        match self {
            StackState::Removing => "removing",
            StackState::Converged => "converged",
            StackState::RolledBack => "rolled back",
            StackState::Degraded => "degraded",
            StackState::Converging => "converging",
        }
    }
}

/// Whether all that is wrong with a service is that its update was rolled back.
fn runs_as_before(view: &ServiceView) -> bool {
    let rollout = view
        .service
        .as_ref()
        .and_then(|service| service.rollout.as_ref());
    rollout.map(Rollout::state) == Some(RolloutState::RolledBack)
        && !view.failing
        && view.problems.is_empty()
        && view.running >= view.wanted
}
