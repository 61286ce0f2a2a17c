//! What people ask of stacks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::v1::planned_change::What;
use api::v1::{
    DeployStackReply, DeployStackRequest, ListStacksReply, PlannedChange, PrepareReleaseReply,
    RemoveStackReply, RollbackStackRequest, StackView, UpdateImagesRequest,
};
use model::{BuildSpec, Config, Deployment, Secret, Stack, StackSpec};
use orchestrator::author::{author_of, set_author};
use orchestrator::data::{Adoption, AnonymousVolume};
use orchestrator::exposure;
use orchestrator::stack::{self, DeploymentPlan, StackError};
use prost::Message;
use spec::Timestamp;
use store::change::Action;
use store::{Change, Kind, Object, View};
use tonic::Status;

use super::find::find;
use super::problems::Problems;
use super::request::{check_name, check_size};
use super::{keys, networks, services, strip};
use crate::clock::now;
use crate::manager::Manager;
use crate::{actor, failure};

/// The size in bytes above which the secrets and configs of a deployment, taken together, are
/// created before it.
const MAX_INLINE_BYTES: usize = 1 << 20;

pub(crate) async fn deploy(
    manager: &Manager,
    request_id: &str,
    key_id: Option<&str>,
    request: DeployStackRequest,
) -> Result<DeployStackReply, Status> {
    let spec = request
        .spec
        .ok_or_else(|| Status::invalid_argument("no stack given"))?;
    check_name("stack", &spec.name)?;
    if !spec.commit.is_empty() {
        check_name("commit", &spec.commit)?;
    }
    let adoption = request.adoption.map(adoption);
    let checked = |view: &View| -> Result<StackSpec, Status> {
        let key = key_id.map(|id| keys::valid(view, id)).transpose()?;
        if let Some(key) = key {
            orchestrator::keys::check_size(view, key, &spec).map_err(keys::status)?;
        }

        let mut spec = spec.clone();
        stack::name_secrets(view, &mut spec);
        stack::keep_existing(view, &mut spec);
        keys::check_spec(view, key_id, &spec)?;
        if !request.plan {
            super::variables::check_accepted(view, &spec)?;
        }
        if let Some(key) = key {
            set_author(key, &mut spec);
        }
        Ok(with_auth(view, spec))
    };
    if key_id.is_some() {
        // A request that is refused anyway must not make the nodes work.
        checked(&manager.read().await?)?;
    }
    super::storage::refresh_for_stack(manager, &spec).await?;
    carry_out(manager, request_id, request.plan, &spec.name, |view| {
        let spec = checked(view)?;
        let ids = &mut identity::new_id;
        let planned = match &adoption {
            Some(adoption) => stack::adopt(view, &spec, adoption, now(), ids),
            None => stack::deploy(view, &spec, "stack up", now(), ids),
        };
        let mut plan = planned.map_err(|error| match error {
            // The client repeats the request, so a plan is refused instead of hanging.
            StackError::Migrating(_) if request.plan => {
                Status::failed_precondition(error.to_string())
            }
            StackError::Watching { .. } | StackError::Migrating(_) => {
                Status::aborted(error.to_string())
            }
            _ => Status::invalid_argument(error.to_string()),
        })?;
        // The plans of a deploy key cost nothing, so they must not confirm a guess.
        if key_id.is_none() {
            exposure::check_changes(view, &plan.changes).map_err(failure::exposure)?;
        }
        for service in &spec.services {
            plan.warnings.extend(super::certificates::check(
                view,
                service,
                &spec.secrets,
                now(),
            )?);
        }
        Ok(plan)
    })
    .await
}

/// Fails unless the key with this ID may deploy a stack, and have these builds run on a manager.
pub(crate) async fn check_rights(
    manager: &Manager,
    key_id: &str,
    mut spec: StackSpec,
    builds: &[BuildSpec],
) -> Result<(), Status> {
    let view = manager.read().await?;
    let key = keys::valid(&view, key_id)?;
    orchestrator::keys::check_size(&view, key, &spec).map_err(keys::status)?;

    stack::name_secrets(&view, &mut spec);
    orchestrator::keys::check_with_builds(&view, key, &spec, builds).map_err(keys::status)
}

fn adoption(requested: api::v1::Adoption) -> Adoption {
    let volumes = requested.anonymous_volumes.into_iter();
    let volumes = volumes.map(|volume| AnonymousVolume {
        service: volume.service,
        slot: volume.slot,
        target: volume.target,
    });
    Adoption {
        node_id: requested.node_id,
        anonymous_volumes: volumes.collect(),
    }
}

pub(crate) async fn prepare_release(
    manager: &Manager,
    request_id: &str,
    stack: &str,
) -> Result<PrepareReleaseReply, Status> {
    let prepare = |view: &View| {
        let stack = find(view.stacks(), stack)?;
        let ids = &mut identity::new_id;
        Ok(orchestrator::volumes::prepare_snapshot(
            view,
            stack,
            now(),
            ids,
        ))
    };
    manager.change(request_id, prepare).await?;
    Ok(PrepareReleaseReply {})
}

pub(crate) async fn roll_back(
    manager: &Manager,
    request_id: &str,
    key_id: Option<&str>,
    request: RollbackStackRequest,
) -> Result<DeployStackReply, Status> {
    let to = (request.to != 0).then_some(request.to);
    let scope = if request.partial {
        stack::DataScope::Partial
    } else {
        stack::DataScope::Whole
    };
    carry_out(manager, request_id, request.plan, &request.stack, |view| {
        let known = find(view.stacks(), &request.stack)?;
        let ids = &mut identity::new_id;
        let planned = match key_id.map(|id| keys::valid(view, id)).transpose()? {
            Some(key) => stack::roll_back_as(view, key, known, to, now(), ids),
            None if request.with_data => {
                stack::roll_back_with_data(view, known, to, scope, now(), ids)
            }
            None => stack::roll_back(view, known, to, now(), ids),
        };
        let mut plan = planned.map_err(|error| Status::failed_precondition(error.to_string()))?;
        // Somebody with more rights may have made the earlier deployment.
        if let Some(restored) = new_deployment(&mut plan.changes) {
            keys::check_spec(view, key_id, &restored.spec)?;
        }
        Ok(plan)
    })
    .await
}

pub(crate) async fn update_images(
    manager: &Manager,
    request_id: &str,
    request: UpdateImagesRequest,
) -> Result<DeployStackReply, Status> {
    let mut images = BTreeMap::new();
    for (service, new) in request.images {
        let new = stack::NewImage {
            image: new.image,
            digest: new.digest,
            platforms: new.platforms,
        };
        images.insert(service, new);
    }

    let view = manager.read().await?;
    let known = find(view.stacks(), &request.stack)?;
    if let Some(newest) = view
        .deployments()
        .get(&Deployment::id_of(&known.id, known.deployment))
    {
        super::storage::refresh_for_stack(manager, &newest.spec).await?;
    }

    let update = carry_out(manager, request_id, false, &request.stack, |view| {
        let known = find(view.stacks(), &request.stack)?;
        let planned = stack::update_images(view, known, &images, now(), &mut identity::new_id);
        planned.map_err(|error| match error {
            StackError::Busy(_) | StackError::Migrating(_) | StackError::NoUpdates { .. } => {
                Status::aborted(error.to_string())
            }
            _ => Status::failed_precondition(error.to_string()),
        })
    });
    actor::scope(update_actor(&view, images.keys()), update).await
}

/// Returns the actor of an automatic update: the authors of the services with these names.
fn update_actor<'a>(view: &View, names: impl Iterator<Item = &'a String>) -> String {
    let mut actors = BTreeSet::new();
    for service in names.filter_map(|name| view.services().named(name)) {
        actors.insert(match author_of(view, &service.spec, now()) {
            Ok(Some(key)) => format!("key {}", key.name),
            _ => actor::current(),
        });
    }
    actors.into_iter().collect::<Vec<_>>().join(", ")
}

pub(crate) async fn get(manager: &Manager, name_or_id: &str) -> Result<StackView, Status> {
    let view = manager.read().await?;
    let known = find(view.stacks(), name_or_id)?;
    Ok(with_deployments(
        &view,
        known,
        &Problems::of(&view, manager),
    ))
}

pub(super) fn with_deployments(view: &View, known: &Stack, problems: &Problems) -> StackView {
    let mut shown = show(view, known, now(), problems);
    shown.running = stack::running(view, known).unwrap_or(0);
    let mut deployments: Vec<&Arc<Deployment>> = view.deployments_of(&known.id).collect();
    deployments.sort_by_key(|deployment| std::cmp::Reverse(deployment.number));
    let stripped = deployments.into_iter().map(|one| strip::deployment(one));
    shown.deployments = stripped.collect();
    shown
}

pub(crate) async fn list(manager: &Manager) -> Result<ListStacksReply, Status> {
    let view = manager.read().await?;
    let now = now();
    let problems = Problems::of(&view, manager);
    let stacks = view.stacks().iter();
    let stacks = stacks.map(|stack| show(&view, stack, now, &problems));
    Ok(ListStacksReply {
        stacks: stacks.collect(),
    })
}

pub(crate) async fn remove(
    manager: &Manager,
    request_id: &str,
    name_or_id: &str,
) -> Result<RemoveStackReply, Status> {
    let mut warnings = Vec::new();
    manager
        .change(request_id, |view| {
            let changes = stack::remove(view, find(view.stacks(), name_or_id)?);
            warnings = orchestrator::volumes::ended_protection(view, &changes);
            Ok(changes)
        })
        .await?;
    Ok(RemoveStackReply { warnings })
}

/// Plans a deployment, and commits it unless only the plan is requested.
async fn carry_out(
    manager: &Manager,
    request_id: &str,
    plan_only: bool,
    name_or_id: &str,
    decide: impl Fn(&View) -> Result<DeploymentPlan, Status>,
) -> Result<DeployStackReply, Status> {
    let decide = |view: &View| -> Result<DeploymentPlan, Status> {
        let mut plan = decide(view)?;
        let usages = manager.dispatcher().usages();
        let memory = usages.memory(std::time::Instant::now());
        drop(usages);
        stack::fit_into(view, &mut plan, &memory);
        Ok(plan)
    };

    let mut view = manager.read().await?;
    if plan_only {
        let decided = decide(&view)?;
        admit_networks(&decided.changes)?;
        let version = view.version();
        return Ok(reply(decided, version));
    }
    let mut planned = None;
    if view.answered(request_id).is_none() {
        let first = decide(&view)?;
        if send_files(manager, &first.changes).await? {
            planned = Some(first.planned);
        }
    }
    let mut decided = None;
    let version = manager
        .change(request_id, |view| {
            let mut deploy = decide(view)?;
            if let Some(deployment) = new_deployment(&mut deploy.changes) {
                deployment.actor = actor::current();
                request_id.clone_into(&mut deployment.request_id);
            }
            let changes = deploy.changes.clone();
            admit_networks(&changes)?;
            decided = Some(deploy);
            check_size("the deployment", &changes)?;
            Ok(changes)
        })
        .await?;
    if let Some(mut decided) = decided {
        decided.planned = planned.unwrap_or(decided.planned);
        return Ok(reply(decided, version));
    }
    // It was done before, and the answer was lost.
    view = manager.replica().view();
    let known = find(view.stacks(), name_or_id)?;
    let own = view
        .deployments_of(&known.id)
        .find(|deployment| deployment.request_id == request_id);
    Ok(DeployStackReply {
        stack_id: known.id.clone(),
        // A request that only renews credentials makes no deployment.
        deployment: own.map_or(known.deployment, |own| own.number),
        version,
        ..DeployStackReply::default()
    })
}

/// The deployment that these changes record; `None` if the stack stays as it is.
fn new_deployment(changes: &mut [Change]) -> Option<&mut Deployment> {
    for change in changes {
        if let Some(Action::Create(object)) = &mut change.action
            && let Some(Kind::Deployment(deployment)) = &mut object.kind
        {
            return Some(deployment);
        }
    }
    None
}

/// Refuses networks that nodes could not have.
fn admit_networks(changes: &[Change]) -> Result<(), Status> {
    for change in changes {
        if let Some(Action::Create(object)) = &change.action
            && let Some(Kind::Network(network)) = &object.kind
        {
            networks::admit(&network.spec)?;
        }
    }
    Ok(())
}

fn reply(mut decided: DeploymentPlan, version: u64) -> DeployStackReply {
    let rollback_to = new_deployment(&mut decided.changes).and_then(|new| new.rollback_to);
    DeployStackReply {
        rollback_to: rollback_to.unwrap_or(0),
        release: decided.describe_release(),
        stack_id: decided.stack_id,
        deployment: decided.deployment,
        changes: decided.planned.into_iter().map(show_planned).collect(),
        warnings: decided.warnings,
        version,
    }
}

/// Creates the secrets and configs of a deployment before it if they are too large for one
/// transaction. Each content has a name of its own, so this has no visible effect. Returns
/// whether it did.
async fn send_files(manager: &Manager, changes: &[Change]) -> Result<bool, Status> {
    let files: Vec<&Change> = changes
        .iter()
        .filter(|change| file(change).is_some())
        .collect();
    let bytes: usize = files.iter().map(|change| change.encoded_len()).sum();
    if bytes <= MAX_INLINE_BYTES {
        return Ok(false);
    }
    for change in files {
        check_size("a secret or config", std::slice::from_ref(change))?;
        manager
            .change("", |view| {
                let there = match file(change) {
                    Some(File::Secret(secret)) => view.secrets().named(&secret.spec.name).is_some(),
                    Some(File::Config(config)) => view.configs().named(&config.spec.name).is_some(),
                    None => true,
                };
                Ok(if there {
                    Vec::new()
                } else {
                    vec![change.clone()]
                })
            })
            .await?;
    }
    Ok(true)
}

enum File<'a> {
    Secret(&'a Secret),
    Config(&'a Config),
}

/// The secret or config that a change creates.
fn file(change: &Change) -> Option<File<'_>> {
    let Some(Action::Create(Object { kind: Some(kind) })) = &change.action else {
        return None;
    };
    match kind {
        Kind::Secret(secret) => Some(File::Secret(secret)),
        Kind::Config(config) => Some(File::Config(config)),
        _ => None,
    }
}

/// Keeps the registry credentials of services for which none are sent.
fn with_auth(view: &View, mut spec: StackSpec) -> StackSpec {
    for service in &mut spec.services {
        if let Some(known) = view.services().named(&service.name) {
            services::keep_auth(known, service);
        }
    }
    spec
}

fn show(view: &View, stack: &Stack, now: Timestamp, problems: &Problems) -> StackView {
    let services: Vec<_> = view
        .deployed_services_of(&stack.id)
        .map(|service| services::show(view, service, now, problems))
        .collect();
    StackView {
        stack: Some(stack.clone()),
        converged: !stack.removing && services.iter().all(|service| service.converged),
        failed: services
            .iter()
            .any(|service| service.failed || service.failing),
        services,
        deployments: Vec::new(),
        version: view.version(),
        running: 0,
        undone: view
            .deployments()
            .get(&Deployment::id_of(&stack.id, stack.deployment))
            .is_some_and(|newest| newest.outcome() == model::DeploymentOutcome::RolledBack),
    }
}

fn show_planned(planned: stack::PlannedChange) -> PlannedChange {
    let what = match planned.kind {
        stack::ChangeKind::Create => What::Create,
        stack::ChangeKind::Update => What::Update,
        stack::ChangeKind::Adjust => What::Adjust,
        stack::ChangeKind::Remove => What::Remove,
    };
    PlannedChange {
        what: what.into(),
        noun: planned.noun.to_owned(),
        name: planned.name,
        details: planned.details,
        wave: planned.wave,
    }
}
