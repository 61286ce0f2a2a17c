//! Continues a rollout after its canaries.

use model::{Canary, RolloutState, Service};
use store::Change;

/// Why the canaries of the named service can't be approved.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApproveError {
    /// It is being removed.
    #[error("service `{0}` is being removed")]
    Removing(String),
    /// Its update is paused.
    #[error("the update of service `{0}` is paused; cancel it, or update the service")]
    Paused(String),
    /// No canaries are waiting.
    #[error("service `{0}` has no canaries waiting to be approved")]
    NoCanaries(String),
}

spec::into_message!(ApproveError);

/// Lets the other tasks of a service follow its canaries.
///
/// # Errors
/// The service is being removed, or has no canaries that wait to be approved.
pub fn approve(service: &Service) -> Result<Vec<Change>, ApproveError> {
    let name = &service.spec.name;
    if service.removing {
        return Err(ApproveError::Removing(name.clone()));
    }
    let mut next = service.clone();
    match &mut next.rollout {
        Some(rollout) if holding(service).is_some() => rollout.approved = true,
        Some(rollout) if rollout.state() == RolloutState::Paused => {
            return Err(ApproveError::Paused(name.clone()));
        }
        _ => {
            return Err(ApproveError::NoCanaries(name.clone()));
        }
    }
    Ok(vec![Change::update(next)])
}

/// The canaries that the rollout waits for.
pub fn holding(service: &Service) -> Option<Canary> {
    let rollout = service.rollout.as_ref()?;
    let is_held = rollout.state() == RolloutState::Updating && !rollout.approved;
    service
        .spec
        .canary
        .filter(|canary| is_held && canary.replicas > 0)
}
