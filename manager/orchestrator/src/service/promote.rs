//! Continues a rollout after its canaries.

use model::{Canary, RolloutState, Service};
use store::Change;

/// Lets the other tasks of a service follow its canaries.
///
/// Errors: the service is being removed, or has no canaries that wait to be promoted.
pub fn promote(service: &Service) -> Result<Vec<Change>, String> {
    let name = &service.spec.name;
    if service.removing {
        return Err(format!("service `{name}` is being removed"));
    }
    let mut next = service.clone();
    match &mut next.rollout {
        Some(rollout) if holding(service).is_some() => rollout.promoted = true,
        Some(rollout) if rollout.state() == RolloutState::Paused => {
            return Err(format!(
                "the update of service `{name}` is paused; abort it, or update the service"
            ));
        }
        _ => {
            return Err(format!(
                "service `{name}` has no canaries waiting to be promoted"
            ));
        }
    }
    Ok(vec![Change::update(next)])
}

/// The canaries that the rollout waits for.
pub fn holding(service: &Service) -> Option<Canary> {
    let rollout = service.rollout.as_ref()?;
    let is_held = rollout.state() == RolloutState::Updating && !rollout.promoted;
    service
        .spec
        .canary
        .filter(|canary| is_held && canary.replicas > 0)
}
