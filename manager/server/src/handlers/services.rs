//! What people ask of services.

use std::time::Duration;

use api::v1::{
    CreateServiceRequest, ListServicesReply, MoveServiceRequest, RemoveServiceReply,
    RollbackServiceRequest, ServiceReply, ServiceView, UpdateServiceRequest,
};
use model::{Service, ServiceSpec};
use orchestrator::{allocator, check, data, endpoints, service, stack, status, volumes};
use spec::Timestamp;
use store::{Change, EventObject, View};
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::find::{find, find_node, find_service, named};
use super::problems::{Problems, status_of};
use super::request::check_size;
use super::{certificates, storage, strip};
use crate::actor;
use crate::clock::now;
use crate::dispatcher::covered;
use crate::manager::Manager;

pub(crate) async fn create(
    manager: &Manager,
    request_id: &str,
    request: CreateServiceRequest,
) -> Result<ServiceReply, Status> {
    let mut spec = request
        .spec
        .ok_or_else(|| Status::invalid_argument("no spec given"))?;
    respell(&manager.read().await?, &mut spec);
    storage::refresh_for(manager, std::slice::from_ref(&spec)).await?;
    let mut warnings = Vec::new();
    manager
        .change(request_id, |view| {
            warnings = check::service(view, &spec).map_err(Status::invalid_argument)?;
warnings.extend(certificates::check(view, &spec, &[], now())?);
            if view.services().named(&spec.name).is_some() {
                let name = &spec.name;
                return Err(Status::already_exists(format!(
                    "service `{name}` already exists; change it with `minictl service update {name}`"
                )));
            }
            specify(view, None, spec.clone())
        })
        .await?;
    let view = manager.replica().view();
    reply(manager, &named(view.services(), &spec.name)?.id, warnings)
}

pub(crate) async fn update(
    manager: &Manager,
    request_id: &str,
    request: UpdateServiceRequest,
) -> Result<ServiceReply, Status> {
    let spec = request
        .spec
        .ok_or_else(|| Status::invalid_argument("no spec given"))?;
    storage::refresh_for(manager, std::slice::from_ref(&spec)).await?;
    let action = action_of_update(changeable(&manager.read().await?, &request.service)?, &spec);
    let mut warnings = Vec::new();
    let change = manager.change(request_id, |view| {
        let known = changeable(view, &request.service)?;
        check_version(manager, known, request.version)?;
        let mut spec = spec.clone();
        respell(view, &mut spec);
        if spec.name != known.spec.name {
            return Err(Status::invalid_argument(format!(
                "service `{}` can't be renamed; create `{}` and remove the old one",
                known.spec.name, spec.name
            )));
        }
        keep_auth(known, &mut spec);
        // A specification that was read and sent back may contain the network `ingress`, which
        // was added automatically.
        let spec = allocator::attach_ingress(view, spec);
        warnings = check::service(view, &spec).map_err(Status::invalid_argument)?;
        warnings.extend(certificates::check(view, &spec, &[], now())?);
        let changes = specify(view, Some(known), spec)?;
        warnings.extend(volumes::ended_protection(view, &changes));
        Ok(changes)
    });
    actor::doing(action, change).await?;
    reply(manager, &request.service, warnings)
}

/// Describes an update for its event.
fn action_of_update(known: &Service, spec: &ServiceSpec) -> String {
    match &spec.mode {
        Some(model::ServiceMode::Replicated(mode)) if spec.mode != known.spec.mode => {
            format!("scaled to {}", mode.replicas)
        }
        _ if spec.task.force != known.spec.task.force => "restarted".to_owned(),
        _ => "updated".to_owned(),
    }
}

pub(crate) async fn roll_back(
    manager: &Manager,
    request_id: &str,
    request: &RollbackServiceRequest,
) -> Result<ServiceReply, Status> {
    crate::leader::requests::refresh_transfers(manager).await;

    let mut warnings = Vec::new();
    let change = manager.change(request_id, |view| {
        let known = changeable(view, &request.service)?;
        check_version(manager, known, request.version)?;
        let changes =
            service::roll_back(view, known, now()).map_err(Status::failed_precondition)?;
        warnings = check::rollback(view, known, &changes).map_err(Status::failed_precondition)?;
        Ok(changes)
    });
    actor::doing("rolled back", change).await?;
    reply(manager, &request.service, warnings)
}

pub(crate) async fn approve(
    manager: &Manager,
    request_id: &str,
    request: &api::v1::ApproveServiceRequest,
) -> Result<ServiceReply, Status> {
    let change = manager.change(request_id, |view| {
            let known = changeable(view, &request.service)?;
            if !request.page {
                return service::approve(known).map_err(Status::failed_precondition);
            }

            let name = &known.spec.name;
            let probes = manager.dispatcher().requests().page_probes(known, now());
            let change = orchestrator::pages::approve(view, known, &probes).ok_or_else(|| {
                Status::failed_precondition(format!(
                    "no front page of {name} is reported as changed, and an error can't be approved; see `minictl why {name}`"
                ))
            })?;
            Ok(vec![change])
        });
    actor::doing("approved", change).await?;
    reply(manager, &request.service, Vec::new())
}

pub(crate) async fn set_maintenance(
    manager: &Manager,
    request_id: &str,
    request: api::v1::SetMaintenanceRequest,
) -> Result<ServiceReply, Status> {
    let action = match request.page {
        Some(_) => "put into maintenance",
        None => "taken out of maintenance",
    };
    let maintenance = request.page.map(model::Maintenance::new).transpose();
    let maintenance = maintenance.map_err(|error| Status::invalid_argument(error.to_string()))?;

    let change = manager.change(request_id, |view| {
        let mut service = model::Service::clone(changeable(view, &request.service)?);
        service.maintenance.clone_from(&maintenance);
        Ok(vec![store::Change::update(service)])
    });
    actor::doing(action, change).await?;

    let version = manager.replica().view().version();
    let late = wait_for_nodes(manager, version).await;
    let warnings = late
        .iter()
        .map(|node| format!("node {node} has not confirmed it yet"));
    reply(manager, &request.service, warnings.collect())
}

/// Waits until the nodes that are up have programmed a version, and returns the names of those that
/// have not done so in time.
async fn wait_for_nodes(manager: &Manager, version: u64) -> Vec<String> {
    const TIMEOUT: Duration = Duration::from_secs(5);
    const INTERVAL: Duration = Duration::from_millis(20);

    let deadline = Instant::now() + TIMEOUT;
    loop {
        let view = manager.replica().view();
        let missing = covered(manager, &view).missing(&view, version);
        if missing.is_empty() || Instant::now() >= deadline {
            return missing;
        }
        sleep(INTERVAL).await;
    }
}

pub(crate) async fn cancel(
    manager: &Manager,
    request_id: &str,
    name_or_id: &str,
) -> Result<ServiceReply, Status> {
    let mut warnings = Vec::new();
    let change = manager.change(request_id, |view| {
        let known = changeable(view, name_or_id)?;
        let changes = service::cancel(view, known, now()).map_err(Status::failed_precondition)?;
        warnings = check::rollback(view, known, &changes).map_err(Status::failed_precondition)?;
        Ok(changes)
    });
    actor::doing("update cancelled", change).await?;
    reply(manager, name_or_id, warnings)
}

pub(crate) async fn move_slot(
    manager: &Manager,
    request_id: &str,
    request: &MoveServiceRequest,
) -> Result<ServiceReply, Status> {
    storage::refresh(manager, Vec::new()).await?;
    let (name, slot) = split_slot(&manager.replica().view(), &request.service);
    let mut warnings = Vec::new();
    let change = manager.change(request_id, |view| {
        let known = changeable(view, name)?;
        let node = find_node(view, &request.node)?;
        let moved = data::move_slot(view, known, slot, node, &request.only, now())
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        warnings = moved.warnings;
        Ok(moved.changes)
    });
    actor::doing("moved", change).await?;
    reply(manager, name, warnings)
}

/// Splits `db.2` into the service and the slot, unless a service has that whole name.
fn split_slot<'a>(view: &View, text: &'a str) -> (&'a str, Option<u64>) {
    let split = text
        .rsplit_once('.')
        .filter(|_| view.service_spelled(text).is_none());
    match split.map(|(name, slot)| (name, slot.parse())) {
        Some((name, Ok(slot))) => (name, Some(slot)),
        _ => (text, None),
    }
}

pub(crate) async fn get(manager: &Manager, name_or_id: &str) -> Result<ServiceReply, Status> {
    let view = manager.read().await?;
    let known = find_service(&view, name_or_id)?;
    Ok(ServiceReply {
        service: Some(show(&view, known, now(), &Problems::of(&view, manager))),
        warnings: Vec::new(),
        // Only nodes get the private keys of certificates.
        endpoints: endpoints::of(&view, known).map(|endpoints| model::ServiceEndpoints {
            site_keys: None,
            ..endpoints
        }),
    })
}

pub(crate) async fn list(manager: &Manager, stack: &str) -> Result<ListServicesReply, Status> {
    let view = manager.read().await?;
    let now = now();
    let problems = Problems::of(&view, manager);
    let show = |service: &Service| ServiceView {
        sites: super::diagnose::pages::states(manager, &view, service),
        ..show(&view, service, now, &problems)
    };
    let services = if stack.is_empty() {
        let all = view.services().iter();
        all.map(|service| show(service)).collect()
    } else {
        let of_stack = view.services_of(&find(view.stacks(), stack)?.id);
        of_stack.map(|service| show(service)).collect()
    };
    Ok(ListServicesReply {
        services,
        version: view.version(),
    })
}

pub(crate) async fn remove(
    manager: &Manager,
    request_id: &str,
    name_or_id: &str,
) -> Result<RemoveServiceReply, Status> {
    let mut warnings = Vec::new();
    manager
        .change(request_id, |view| {
            let changes = service::remove(find_service(view, name_or_id)?);
            warnings = volumes::ended_protection(view, &changes);
            Ok(changes)
        })
        .await?;
    Ok(RemoveServiceReply { warnings })
}

/// Registry credentials are never shown, so they are kept when a specification is sent back without
/// them.
pub(super) fn keep_auth(known: &Service, spec: &mut ServiceSpec) {
    let auth = &mut spec.task.container.registry_auth;
    if auth.is_none() {
        auth.clone_from(&known.spec.task.container.registry_auth);
    }
}

/// A service, and how far it has come.
pub(super) fn show(
    view: &View,
    service: &Service,
    now: Timestamp,
    problems: &Problems,
) -> ServiceView {
    with_status(
        view,
        service,
        status_of(view, service, now, problems),
        problems,
    )
}

fn with_status(
    view: &View,
    service: &Service,
    status: status::ServiceStatus,
    problems: &Problems,
) -> ServiceView {
    ServiceView {
        service: Some(strip::service(service)),
        running: status.running,
        wanted: status.wanted,
        completed: status.completed,
        current: status.current,
        stopping: status.stopping,
        converged: status.converged,
        reasons: status.reasons,
        failed: status.failed,
        node_names: node_names(view, service),
        problems: problems.of_service(view, service),
        run_failed: status.run_failed,
        failing: status.failing,
        unproven_ms: i64::try_from(status.unproven.as_millis()).unwrap_or(i64::MAX),
        progress: status.progress,
        images: status.images,
        sites: Vec::new(),
    }
}

/// The names of the nodes on which its tasks should run.
fn node_names(view: &View, service: &Service) -> String {
    let mut names: Vec<&str> = view
        .tasks_of(&service.id)
        .filter(|task| task.is_wanted())
        .filter_map(|task| view.nodes().get(&task.node_id))
        .map(|node| node.description.hostname.as_str())
        .collect();
    names.sort_unstable();
    names.dedup();
    names.join(", ")
}

fn changeable<'a>(view: &'a View, name_or_id: &str) -> Result<&'a Service, Status> {
    let known = find_service(view, name_or_id)?;
    if known.removing {
        return Err(Status::failed_precondition(format!(
            "service `{}` is being removed; wait until it is gone, then create it again",
            known.spec.name
        )));
    }
    Ok(known)
}

/// Refuses a change that is based on a spec that the service no longer has. The managers raise its
/// version too, when they allocate ports or record the progress of a rollout. That is no conflict.
pub(super) fn check_version(
    manager: &Manager,
    known: &Service,
    version: u64,
) -> Result<(), Status> {
    let had_this_spec = || {
        let events = manager.replica().events_of(version);
        events.iter().any(|event| {
            matches!(&event.object, EventObject::Service(then) if then.id == known.id && then.spec == known.spec)
        })
    };
    if version == 0 || version == known.meta.version || had_this_spec() {
        return Ok(());
    }
    Err(Status::aborted(format!(
        "service `{}` was changed in the meantime; check it and try again",
        known.spec.name
    )))
}

/// Gives a service, and those that it waits for, their own names in place of Swarm's spellings.
fn respell(view: &View, spec: &mut ServiceSpec) {
    if let Some(stack) = spec.labels.get(model::STACK_LABEL)
        && let Some(short) = spec.name.strip_prefix(&format!("{stack}_"))
    {
        spec.name = model::full_name(stack, short);
    }

    let dependencies = spec.depends_on.iter_mut().map(|on| &mut on.service);
    for name in dependencies.chain([&mut spec.name]) {
        if let Some(known) = view.service_spelled(name) {
            name.clone_from(&known.spec.name);
        }
    }
}

fn specify(view: &View, known: Option<&Service>, spec: ServiceSpec) -> Result<Vec<Change>, Status> {
    let ids = &mut identity::new_id;
    let (stack_id, mut changes) = stack::join(view, known, &spec, ids)
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    changes.extend(service::apply_spec(view, known, spec, &stack_id, now(), ids).changes);
    check_size("the service", &changes)?;
    Ok(changes)
}

fn reply(
    manager: &Manager,
    name_or_id: &str,
    warnings: Vec<String>,
) -> Result<ServiceReply, Status> {
    let view = manager.replica().view();
    let known = find_service(&view, name_or_id)?;
    let service = show(&view, known, now(), &Problems::of(&view, manager));
    Ok(ServiceReply {
        service: Some(service),
        warnings,
        endpoints: None,
    })
}
