//! Stores the specification that a user requests for a service.

use model::{ContainerSpec, Rollout, RolloutState, Service, ServiceMode, ServiceSpec};
use spec::Timestamp;
use store::{Change, View};

use super::approve::holding;
use super::details;
use super::folder_copies;
use super::releases::{self, ReleaseContext};
use super::revision;
use super::rollback::unfinished;
use super::rolling::new_rollout;
use super::slots::{SlotTasks, Slots, is_runnable};
use super::suspension;
use crate::plan::Ids;
use crate::{allocator, author, restart};

/// The result of applying a specification.
#[derive(Clone, Debug)]
pub struct AppliedSpec {
    /// The changes; empty if nothing differs.
    pub changes: Vec<Change>,
    /// The service as it will be.
    pub service: Service,
    /// Whether tasks are replaced, or a job runs again.
    pub replaces_tasks: bool,
    /// Whether nothing but the registry credentials has changed.
    pub only_credentials: bool,
    /// The differences, one per line, for people: `image: blog:v1 -> blog:v2`.
    pub details: Vec<String>,
}

impl AppliedSpec {
    /// Lets its rollout replace all tasks without an approval, as a rollback must.
    pub(crate) fn skip_canaries(&mut self) {
        if holding(&self.service).is_some() {
            self.edit_rollout(|rollout| rollout.approved = true);
        }
    }

    /// Gives the tasks that it replaces this time to stop, in milliseconds.
    pub(crate) fn set_stop_timeout(&mut self, timeout_ms: Option<u64>) {
        if self.replaces_tasks && timeout_ms.is_some() {
            self.edit_rollout(|rollout| rollout.stop_timeout_ms = timeout_ms);
        }
    }

    /// Changes the service further, in the same transaction.
    pub(crate) fn edit(&mut self, edit: impl FnOnce(&mut Service)) {
        let before = self.service.clone();
        edit(&mut self.service);
        if self.service == before {
            return;
        }

        self.only_credentials = false;
        let creation = Change::create(before.clone());
        let update = Change::update(before);
        let service = self.service.clone();
        if let Some(change) = self.changes.iter_mut().find(|change| **change == creation) {
            *change = Change::create(service);
        } else {
            self.changes.retain(|change| *change != update);
            self.changes.push(Change::update(service));
        }
    }

    fn edit_rollout(&mut self, edit: impl FnOnce(&mut Rollout)) {
        self.edit(|service| {
            if let Some(rollout) = &mut service.rollout {
                edit(rollout);
            }
        });
    }
}

/// Creates or updates a service.
///
/// If the tasks or the host ports change, there is a new revision and a rollout; other changes have
/// neither. New registry credentials replace no task, and the old ones are kept if none are given.
/// If ports are published on every node, tasks are attached to a network through which they can be
/// reached. The number of replicas that the autoscaler chose is kept within its limits.
///
/// A service that is stopped or paused is started by a change, because nothing else would prove it.
///
/// Applying the same specification again resumes a paused rollout, and a gate that has timed out.
/// It also accepts an automatic rollback, which then no longer counts as a failure. Tasks that have
/// failed are tried again.
pub fn apply_spec(
    view: &View,
    known: Option<&Service>,
    spec: ServiceSpec,
    stack_id: &str,
    now: Timestamp,
    ids: Ids<'_>,
) -> AppliedSpec {
    let context = ReleaseContext {
        application: &releases::application(view, known.map_or(stack_id, |known| &known.stack_id)),
        is_rollback: false,
    };
    apply_spec_on(context, view, known, spec, stack_id, now, ids)
}

/// Works like [`apply_spec`], for a service that is deployed together with others.
pub(crate) fn apply_spec_on(
    context: ReleaseContext<'_>,
    view: &View,
    known: Option<&Service>,
    spec: ServiceSpec,
    stack_id: &str,
    now: Timestamp,
    ids: Ids<'_>,
) -> AppliedSpec {
    let spec = allocator::attach_ingress(view, spec);
    let begin_release = |service: &mut Service| releases::begin(view, known, service, context, now);
    match known {
        None => create(spec, stack_id, ids, begin_release),
        Some(known) => update(view, known, spec, stack_id, now, begin_release),
    }
}

/// Whether the tasks of a service already match a specification.
pub(crate) fn matches_spec(view: &View, known: &Service, spec: &ServiceSpec) -> bool {
    let spec = carry_over(view, known, allocator::attach_ingress(view, spec.clone()));
    let renewed = folder_copies::renewed(view, known, &spec);
    let known = renewed.as_ref().map_or(known, |(service, _)| service);
    revision::is_same(&known.spec, &spec)
}

/// Whether two specifications differ in nothing but their registry credentials.
pub(crate) fn has_same_settings(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    revision::compared(one) == revision::compared(other)
}

/// Creates a service again that a failed release has removed.
pub(crate) fn recreate(spec: ServiceSpec, stack_id: &str, ids: Ids<'_>) -> Vec<Change> {
    create(spec, stack_id, ids, |_| {}).changes
}

/// Marks a service for removal.
pub fn remove(service: &Service) -> Vec<Change> {
    if service.removing {
        return Vec::new();
    }
    let mut removing = service.clone();
    removing.removing = true;
    vec![Change::update(removing)]
}

fn create(
    spec: ServiceSpec,
    stack_id: &str,
    ids: Ids<'_>,
    begin_release: impl FnOnce(&mut Service),
) -> AppliedSpec {
    let details = details::of_new(&spec);
    let mut service = Service {
        id: ids(),
        spec,
        revision: 1,
        stack_id: stack_id.to_owned(),
        ..Service::default()
    };
    service.job_iteration = u64::from(service.spec.is_job() && !service.spec.is_triggered());
    begin_release(&mut service);
    AppliedSpec {
        changes: vec![
            Change::create(revision::of(&service, 1)),
            Change::create(service.clone()),
        ],
        service,
        replaces_tasks: true,
        only_credentials: false,
        details,
    }
}

fn update(
    view: &View,
    known: &Service,
    spec: ServiceSpec,
    stack_id: &str,
    now: Timestamp,
    begin_release: impl FnOnce(&mut Service),
) -> AppliedSpec {
    let spec = carry_over(view, known, spec);
    let renewed = folder_copies::renewed(view, known, &spec);
    let known = renewed.as_ref().map_or(known, |(service, _)| service);

    let differs = !has_same_settings(&known.spec, &spec);
    let mut details = details::of_change(&known.spec, &spec);
    let mut service = known.clone();
    let mut changes = Vec::new();
    let mut replaces_tasks = false;
    let container = spec.task.container.clone();
    if !stack_id.is_empty() {
        stack_id.clone_into(&mut service.stack_id);
    }
    if differs {
        service.previous = Some(Box::new(before(known, &spec)));
        service.spec = spec;
        service.generation += 1;
        suspension::resume(&mut service);
        let revises = !revision::is_same(&known.spec, &service.spec);
        if revises {
            changes.extend(revise(view, known, &mut service, now));
        }
        let reruns = run_again(known, &mut service, revises);
        replaces_tasks = reruns || (revises && !service.spec.is_job());
    } else if resume(&mut service, now) {
        details.push("rollout: continues".to_owned());
        replaces_tasks = true;
    }
    if !differs && has_failed_tasks(view, known, now) {
        service.retry_version = view
            .tasks_of(&known.id)
            .map(|task| task.meta.version)
            .max()
            .unwrap_or(0);
        details.push("failed tasks: tried again".to_owned());
        replaces_tasks = true;
    }
    if !replaces_tasks && releases::may_be_missed(view, known) {
        details.push("left out by a rollback that has failed".to_owned());
        replaces_tasks = true;
    }
    if releases::snapshot_error(known).is_some() {
        details.push("failed snapshot: tried again".to_owned());
        replaces_tasks = true;
    }
    if replaces_tasks {
        begin_release(&mut service);
    }
    if accept_rollback(&mut service) {
        details.push("rollback: accepted".to_owned());
    }
    if service.waiting.as_ref().is_some_and(|wait| wait.expired) {
        service.waiting = None;
        details.push("gate: waits again".to_owned());
    }
    let mut only_credentials = false;
    if container.registry_auth != known.spec.task.container.registry_auth {
        only_credentials = service == *known;
        changes.extend(renew_credentials(view, &mut service, &container));
        details.push("registry credentials: changed".to_owned());
    }
    if let Some((_, revision)) = &renewed {
        changes.push(Change::update(revision.clone()));
        details.push("files: copied for nodes that join later".to_owned());
    }
    if service != *known || renewed.is_some() {
        changes.push(Change::update(service.clone()));
    }
    AppliedSpec {
        changes,
        service,
        replaces_tasks,
        only_credentials,
        details,
    }
}

/// Whether a slot has given up, or waits after a failure. A scheduled job waits for its next run.
fn has_failed_tasks(view: &View, service: &Service, now: Timestamp) -> bool {
    let slots = Slots::of(view, &service.id);
    let mut newest = slots.iter().filter_map(|slot| SlotTasks::of(slot).newest);
    !service.spec.is_triggered()
        && newest.any(|task| {
            task.revision == service.revision && restart::is_retried(task, u64::MAX, now)
        })
}

/// Stores new credentials wherever the service has an image of that registry, because a restart or
/// a rollback may have to pull an older one.
fn renew_credentials(view: &View, service: &mut Service, new: &ContainerSpec) -> Vec<Change> {
    let renew = |old: &mut ContainerSpec| {
        let is_same_registry = old.image.split('/').next() == new.image.split('/').next();
        if is_same_registry {
            old.registry_auth.clone_from(&new.registry_auth);
        }
        is_same_registry
    };
    renew(&mut service.spec.task.container);
    if let Some(previous) = &mut service.previous {
        renew(&mut previous.task.container);
    }
    let revisions = view
        .revisions_of(&service.id)
        .map(|revision| (**revision).clone());
    revisions
        .filter_map(|mut revision| {
            renew(&mut revision.task.container).then(|| Change::update(revision))
        })
        .collect()
}

/// Adds to the specification what only the managers know.
fn carry_over(view: &View, known: &Service, mut spec: ServiceSpec) -> ServiceSpec {
    spec.task.force = spec.task.force.max(known.spec.task.force);
    let auth = &mut spec.task.container.registry_auth;
    if auth.is_none() {
        auth.clone_from(&known.spec.task.container.registry_auth);
    }
    keep_origin(&known.spec, &mut spec);
    if let (Some(ServiceMode::Replicated(now)), Some(ServiceMode::Replicated(asked))) =
        (&known.spec.mode, &mut spec.mode)
        && let (Some(limits), Some(_)) = (&spec.autoscale, &known.autoscaled)
        && limits.min <= limits.max
    {
        // A request must not fail for replicas that only the autoscaler has asked for.
        let placed = now
            .replicas
            .saturating_sub(crate::autoscale::without_room(view, known));
        asked.replicas = placed.max(1).clamp(limits.min, limits.max);
    }
    spec
}

/// Keeps the paths of the compose files if nothing else replaces the tasks, so that the same files
/// in another folder are no change.
fn keep_origin(known: &ServiceSpec, spec: &mut ServiceSpec) {
    let (Some(old), Some(new)) = (&known.task.naming, &spec.task.naming) else {
        return;
    };
    if old.origin == new.origin {
        return;
    }

    let mut unmoved = spec.clone();
    unmoved.task.naming = Some(model::ComposeNaming {
        origin: old.origin.clone(),
        ..new.clone()
    });
    if revision::is_same(known, &unmoved) {
        *spec = unmoved;
    }
}

/// The specification for a rollback. During an update, it is still the one from before the update,
/// with changes that don't affect tasks.
fn before(known: &Service, spec: &ServiceSpec) -> ServiceSpec {
    let earlier = known
        .previous
        .as_deref()
        .filter(|_| unfinished(known).is_some());
    match earlier {
        Some(earlier) if revision::is_same(&known.spec, spec) => {
            let ports = revision::host_ports(earlier);
            let task = earlier.task.clone();
            let tasks = model::Revision {
                task,
                ports,
                ..model::Revision::default()
            };
            let mut before = revision::returned_to(&tasks, &earlier.volumes, spec);
            author::copy_author(earlier, &mut before);
            before
        }
        Some(earlier) => earlier.clone(),
        None => known.spec.clone(),
    }
}

/// Gives a service a new revision, or returns to the revision that an unfinished update started
/// from.
fn revise(view: &View, known: &Service, service: &mut Service, now: Timestamp) -> Option<Change> {
    let back = unfinished(known)
        .and_then(|rollout| view.revision(&known.id, rollout.from))
        .filter(|from| revision::is_of(from, &service.spec));
    let number = match back {
        Some(from) => from.number,
        None => revision::next_number(view, known),
    };
    // What worked last, not what was on its way.
    let from = match unfinished(known) {
        Some(rollout) if back.is_none() => rollout.from,
        _ => known.revision,
    };
    let is_left = view
        .tasks_of(&known.id)
        .any(|task| is_runnable(task) && task.revision != number);
    service.revision = number;
    service.waiting = None;
    service.rollout = (is_left && !service.spec.is_job()).then(|| new_rollout(from, number, now));
    back.is_none()
        .then(|| Change::create(revision::of(service, number)))
}

/// Whether a changed job runs again.
fn run_again(known: &Service, service: &mut Service, revises: bool) -> bool {
    let is_once = service.spec.is_job() && !service.spec.is_triggered();
    let was_once = known.spec.is_job() && !known.spec.is_triggered();
    let is_forced = service.spec.is_job() && service.spec.task.force > known.spec.task.force;
    let runs =
        is_forced || (is_once && (revises || !was_once || service.spec.mode != known.spec.mode));
    if runs {
        service.job_iteration += 1;
    }
    if service.spec.schedules() != known.spec.schedules()
        || service.spec.is_job() != known.spec.is_job()
    {
        service.next_run = None;
        service.queued_runs = 0;
    }
    runs
}

/// Resumes a paused rollout. Returns whether there was one.
fn resume(service: &mut Service, now: Timestamp) -> bool {
    let Some(rollout) = &service.rollout else {
        return false;
    };
    let state = match rollout.state() {
        RolloutState::Paused => RolloutState::Updating,
        RolloutState::RollbackPaused => RolloutState::RollingBack,
        _ => return false,
    };
    service.rollout = Some(Rollout {
        state: state.into(),
        reason: rollout.reason.clone(),
        approved: rollout.approved,
        ..new_rollout(rollout.from, rollout.to, now)
    });
    true
}

/// Accepts an automatic rollback as what the user wants. Returns whether there was one.
pub(crate) fn accept_rollback(service: &mut Service) -> bool {
    let Some(rollout) = &mut service.rollout else {
        return false;
    };
    let returned = rollout.state() == RolloutState::RolledBack && !rollout.reason.is_empty();
    if returned {
        rollout.reason.clear();
    }
    returned
}
