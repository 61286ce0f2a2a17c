//! Rolls a service back to its previous revision. Tasks that still run that revision stay.

use model::http::keep_secrets;
use model::{Rollout, RolloutState, Service, ServiceSpec};
use spec::Timestamp;
use store::{Change, View};

use super::draft::Draft;
use super::{releases, revision, suspension};

/// Why the named service can't be rolled back.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RollbackError {
    /// It is being removed.
    #[error("service `{0}` is being removed")]
    Removing(String),
    /// There is nothing to return to.
    #[error(
        "service `{0}` has no previous configuration: it has not been updated since it was created or rolled back"
    )]
    NoPrevious(String),
    /// A rollback can't be cancelled.
    #[error("service `{0}` is already being rolled back")]
    RollingBack(String),
    /// There is nothing to cancel.
    #[error("service `{0}` has no update in progress to cancel")]
    NoUpdate(String),
}

spec::into_message!(RollbackError);

/// Rolls a service back to the specification before its last update. During an update, that is the
/// one before this update.
///
/// # Errors
/// There is no previous specification, or the service is being removed.
pub fn roll_back(
    view: &View,
    service: &Service,
    now: Timestamp,
) -> Result<Vec<Change>, RollbackError> {
    let name = &service.spec.name;
    if service.removing {
        return Err(RollbackError::Removing(name.clone()));
    }
    let mut next = service.clone();
    next.generation += 1;
    suspension::resume(&mut next);
    next.previous = Some(Box::new(service.spec.clone()));
    let mut changes = Vec::new();
    if let Some(rollout) = unfinished(service)
        && let Some(spec) = spec_of(view, service, rollout.from)
    {
        return_to(view, &mut next, spec, rollout.from, now);
        changes.push(Change::update(next));
        return Ok(changes);
    }
    let Some(previous) = service.previous.as_deref() else {
        return Err(RollbackError::NoPrevious(name.clone()));
    };
    if revision::is_same(previous, &service.spec) {
        next.spec = previous.clone();
        keep_secrets(&service.spec.labels, &mut next.spec.labels);
        changes.push(Change::update(next));
        return Ok(changes);
    }
    let known = view
        .revisions_of(&service.id)
        .filter(|known| revision::is_of(known, previous))
        .map(|known| known.number)
        .max();
    let number = known.unwrap_or_else(|| revision::next_number(view, service));
    return_to(view, &mut next, previous.clone(), number, now);
    if known.is_none() {
        changes.push(Change::create(revision::of(&next, number)));
    }
    changes.push(Change::update(next));
    Ok(changes)
}

/// Cancels an update, and rolls back to the specification before it.
///
/// # Errors
/// No update is in progress or paused, or the service is being removed.
pub fn cancel(
    view: &View,
    service: &Service,
    now: Timestamp,
) -> Result<Vec<Change>, RollbackError> {
    let name = &service.spec.name;
    match &service.rollout {
        Some(rollout) if rollout.state() == RolloutState::RollingBack => {
            return Err(RollbackError::RollingBack(name.clone()));
        }
        _ if service.removing || unfinished(service).is_some() => {}
        _ => {
            return Err(RollbackError::NoUpdate(name.clone()));
        }
    }
    roll_back(view, service, now)
}

/// Rolls back after a failed rollout, or pauses if the old revision no longer exists.
pub(super) fn roll_back_failed(draft: &mut Draft<'_, '_>, failed: &Rollout, reason: &str) {
    let Some(spec) = spec_of(draft.view, &draft.service, failed.from) else {
        if let Some(rollout) = &mut draft.service.rollout {
            rollout.set_state(RolloutState::Paused);
            rollout.message = format!(
                "{reason}; revision {} no longer exists, so it can't be rolled back",
                failed.from
            );
        }
        return;
    };
    return_to(draft.view, &mut draft.service, spec, failed.from, draft.now);
    draft.service.previous = None;
    if let Some(rollout) = &mut draft.service.rollout {
        rollout.message = format!("revision {} has failed: {reason}", failed.to);
        reason.clone_into(&mut rollout.reason);
    }
}

/// The state to which a failed release returns a service.
pub(crate) struct WayBack<'a> {
    pub(crate) spec: &'a ServiceSpec,
    /// The number of the revision that belongs to `spec`.
    pub(crate) revision: u64,
    /// Whether its other settings stay, because a later command has changed them.
    pub(crate) only_tasks: bool,
    /// Why the release has failed, for people.
    pub(crate) reason: &'a str,
}

/// Returns a service as it was before a release. No job runs again for that.
pub(crate) fn restore(view: &View, known: &Service, to: WayBack<'_>, now: Timestamp) -> Service {
    let old = view.revision(&known.id, to.revision);
    let mut spec = match old {
        Some(old) if to.only_tasks => revision::returned_to(old, &to.spec.volumes, &known.spec),
        _ => to.spec.clone(),
    };
    if let Some(old) = old {
        // The credentials of revisions are renewed by each deployment.
        let credentials = &old.task.container.registry_auth;
        spec.task.container.registry_auth.clone_from(credentials);
    }

    let mut service = known.clone();
    service.previous = None;
    let labels = spec.labels.clone();
    if known.revision == to.revision {
        service.spec = spec;
        return service;
    }

    return_to(view, &mut service, spec, to.revision, now);
    service.spec.labels = labels;
    if service.spec.is_job() && !service.spec.is_triggered() {
        service.release.skipped = Some(crate::release::current_run(&service));
    }
    if let Some(rollout) = &mut service.rollout {
        to.reason.clone_into(&mut rollout.reason);
    }
    service
}

/// The rollout of an update that has not ended.
pub fn unfinished(service: &Service) -> Option<&Rollout> {
    service.rollout.as_ref().filter(|rollout| {
        matches!(
            rollout.state(),
            RolloutState::Updating | RolloutState::Paused
        )
    })
}

/// The specification that belongs to a revision.
fn spec_of(view: &View, service: &Service, number: u64) -> Option<ServiceSpec> {
    let known = view.revision(&service.id, number)?;
    match service.previous.as_deref() {
        Some(previous) if revision::is_of(known, previous) => Some(previous.clone()),
        _ => Some(revision::returned_to(known, &[], &service.spec)),
    }
}

fn return_to(
    view: &View,
    service: &mut Service,
    mut spec: ServiceSpec,
    number: u64,
    now: Timestamp,
) {
    if service.autoscaled.is_some() && spec.autoscale.is_some() {
        spec.mode.clone_from(&service.spec.mode);
    }
    keep_secrets(&service.spec.labels, &mut spec.labels);
    let from = service.revision;
    service.spec = spec;
    service.revision = number;
    service.waiting = None;
    if service.spec.is_job() {
        service.rollout = None;
        service.job_iteration += u64::from(!service.spec.is_triggered());
    } else {
        service.rollout = Some(Rollout {
            state: RolloutState::RollingBack.into(),
            to: number,
            from,
            started_at: now,
            ..Rollout::default()
        });
    }

    let application = releases::application(view, &service.stack_id);
    releases::note_rollback(service, &application);
}
