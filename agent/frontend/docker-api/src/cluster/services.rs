//! `/services`.

use std::mem::discriminant;

use api::v1::{
    CreateServiceRequest, GetServiceRequest, ListServicesRequest, RemoveServiceRequest,
    RollbackServiceRequest, ServiceReply, ServiceView, UpdateServiceRequest,
};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine::Credentials;
use http::{Method, StatusCode};
use model::{RegistryAuth, RolloutState, Service, ServiceMode, ServiceSpec, UpdateConfig};
use serde_json::{Value, json};
use spec::filter::{has_label, passes};

use super::managers::{Managers, ask};
use super::names::{Names, with_prefix};
use super::object::{object, some, time, version, without_nulls};
use super::spec as translate;
use crate::error::{ApiError, Result};
use crate::http::{Call, Response, Route, response};

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/services", list),
        Route::new(Method::POST, "/services/create", create),
        Route::new(Method::GET, "/services/{}", inspect),
        Route::new(Method::POST, "/services/{}/update", update),
        Route::new(Method::DELETE, "/services/{}", remove),
    ]
}

/// All services with their progress. For Docker's clients, one that is being removed is gone.
pub(super) async fn all(managers: &Managers) -> Result<Vec<(Service, ServiceView)>> {
    let reply = ask!(managers, list_services, ListServicesRequest::default()).await?;
    let views = reply.services.into_iter();
    let services = views.filter_map(|mut view| Some((view.service.take()?, view)));
    Ok(services.filter(|(service, _)| !service.removing).collect())
}

pub(super) async fn get(managers: &Managers, name: &str) -> Result<Service> {
    let service = name.to_owned();
    let reply = ask!(managers, get_service, GetServiceRequest { service }).await?;
    let service = reply.service.and_then(|view| view.service);
    let service = service.filter(|service| !service.removing);
    service.ok_or_else(|| ApiError::no_such("service", name))
}

async fn list(call: Call) -> Result<Response> {
    let filters = call
        .query
        .filters(&["id", "name", "label", "mode", "runtime"])?;
    let managers = Managers::of(&call.state).await?;
    let (services, names) = tokio::try_join!(all(&managers), Names::load(&managers))?;
    let mut listed = Vec::new();
    for (service, view) in services {
        let labels = translate::show_labels(&service.spec);
        let matches = |key: &str, value: &str| match key {
            "id" => service.id.starts_with(value),
            "name" => service.spec.name.starts_with(value),
            "label" => has_label(&labels, value),
            "mode" => mode_name(&service.spec) == value,
            _ => value == "container",
        };
        if passes(&filters, matches) {
            let mut shown = show(&service, &names);
            if call.query.flag("status") {
                shown["ServiceStatus"] = show_counts(&service.spec, &view);
            }
            listed.push(shown);
        }
    }
    Ok(response::json(&listed))
}

async fn inspect(call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let (mut service, names) =
        tokio::try_join!(get(&managers, &call.name), Names::load(&managers))?;
    if call.query.flag("insertDefaults") {
        insert_defaults(&mut service.spec);
    }
    Ok(response::json(&show(&service, &names)))
}

async fn create(mut call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let mut spec = translate::read(call.json().await?, &Names::load(&managers).await?)?;
    if spec.name.is_empty() {
        spec.name = model::notation::service_name(&spec.task.container.image, &identity::new_id());
    }
    let warnings = prepare(&mut spec, &call);
    let request = CreateServiceRequest { spec: Some(spec) };
    let attempt = || ask!(managers, create_service, request.clone());
    let mut reply = managers.after_removals(attempt).await?;
    let service = reply.service.take().and_then(|view| view.service);
    let mut answer = with_warnings(warnings, reply);
    answer["ID"] = json!(service.unwrap_or_default().id);
    Ok(response::created(&answer))
}

async fn update(mut call: Call) -> Result<Response> {
    let version = version(&call.query)?;
    let body = call.json().await?;
    let managers = Managers::of(&call.state).await?;
    let current = get(&managers, &call.name).await?;
    match call.query.text("rollback") {
        None | Some("none") => {}
        Some("previous") => return roll_back(&managers, current, version).await,
        Some(other) => {
            let message = format!("invalid parameter rollback: use previous, not {other:?}");
            return Err(ApiError::invalid(message));
        }
    }
    let mut spec = translate::read_update(body, &current.spec, &Names::load(&managers).await?)?;
    if spec.mode.as_ref().map(discriminant) != current.spec.mode.as_ref().map(discriminant) {
        let message = "service mode change is not allowed: remove the service and create it again";
        return Err(ApiError::new(StatusCode::NOT_IMPLEMENTED, message));
    }
    let warnings = prepare(&mut spec, &call);
    let request = UpdateServiceRequest {
        service: current.id,
        version,
        spec: Some(spec),
    };
    let reply = ask!(managers, update_service, request).await?;
    Ok(response::json(&with_warnings(warnings, reply)))
}

async fn roll_back(managers: &Managers, current: Service, version: u64) -> Result<Response> {
    if current.previous.is_none() {
        let message = format!(
            "service {} does not have a previous spec",
            current.spec.name
        );
        return Err(ApiError::invalid(message));
    }
    let service = current.id;
    let reply = ask!(
        managers,
        rollback_service,
        RollbackServiceRequest { service, version }
    )
    .await?;
    Ok(response::json(&with_warnings(Vec::new(), reply)))
}

async fn remove(call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let service = get(&managers, &call.name).await?.id;
    ask!(managers, remove_service, RemoveServiceRequest { service }).await?;
    Ok(response::empty(StatusCode::OK))
}

/// Adds the client's registry credentials to a spec, and returns warnings about the request.
fn prepare(spec: &mut ServiceSpec, call: &Call) -> Vec<String> {
    let mut warnings = translate::unknown_labels(spec);
    match crate::registry_auth::credentials(&call.headers) {
        Credentials::Anonymous => {}
        Credentials::Basic { username, password } => {
            let auth = STANDARD.encode(format!("{username}:{password}")).into();
            spec.task.container.registry_auth = Some(RegistryAuth { auth });
        }
        Credentials::IdentityToken(_) | Credentials::RegistryToken(_) => warnings
            .push("a registry token can't be sent to the nodes: log in with a password".to_owned()),
    }
    warnings
}

fn with_warnings(mut warnings: Vec<String>, reply: ServiceReply) -> Value {
    warnings.extend(reply.warnings);
    json!({ "Warnings": some(warnings) })
}

fn insert_defaults(spec: &mut ServiceSpec) {
    spec.task.container.stop_grace_ms.get_or_insert(10_000);
    for config in [&mut spec.update, &mut spec.rollback] {
        let config = config.get_or_insert(UpdateConfig {
            parallelism: 1,
            ..UpdateConfig::default()
        });
        config.monitor_ms = some(config.monitor_ms).unwrap_or(5_000);
    }
}

fn mode_name(spec: &ServiceSpec) -> &'static str {
    match spec.mode {
        None | Some(ServiceMode::Replicated(_)) => "replicated",
        Some(ServiceMode::Global(_)) => "global",
        Some(ServiceMode::ReplicatedJob(_)) => "replicated-job",
        Some(ServiceMode::GlobalJob(_)) => "global-job",
    }
}

pub(super) fn is_job(spec: &ServiceSpec) -> bool {
    matches!(
        spec.mode,
        Some(ServiceMode::ReplicatedJob(_) | ServiceMode::GlobalJob(_))
    )
}

fn show(service: &Service, names: &Names) -> Value {
    let ports: Vec<_> = service
        .allocation
        .ports
        .iter()
        .map(translate::show_port)
        .collect();
    let addresses = service.allocation.vips.iter().filter_map(|vip| {
        let address = with_prefix(&vip.address, names.network(&vip.network_id)?);
        Some(json!({ "NetworkID": vip.network_id, "Addr": address }))
    });
    let job = json!({ "JobIteration": { "Index": service.job_iteration } });
    let fields = json!({
        "Spec": translate::show(&service.spec, names),
        "PreviousSpec": service.previous.as_ref().map(|spec| translate::show(spec, names)),
        "Endpoint": without_nulls(json!({
            "Spec": translate::show_endpoint(&service.spec.endpoint),
            "Ports": some(ports),
            "VirtualIPs": some(addresses.collect::<Vec<_>>()),
        })),
        "UpdateStatus": show_rollout(service),
        "JobStatus": is_job(&service.spec).then_some(job),
    });
    object(&service.id, &service.meta, fields)
}

fn show_rollout(service: &Service) -> Option<Value> {
    let rollout = service.rollout.as_ref()?;
    // Docker forgets a finished update with the next change. `docker service scale` would take it for its own, and not wait.
    let is_finished = matches!(
        rollout.state(),
        RolloutState::Completed | RolloutState::RolledBack
    );
    let previous = service.previous.as_ref();
    if is_finished && previous.is_some_and(|previous| previous.task == service.spec.task) {
        return None;
    }
    Some(without_nulls(json!({
        "State": rollout.state().to_string(),
        "StartedAt": time(rollout.started_ms),
        "CompletedAt": time(rollout.completed_ms),
        "Message": rollout.message,
    })))
}

fn show_counts(spec: &ServiceSpec, view: &ServiceView) -> Value {
    let desired = match spec.mode {
        Some(ServiceMode::ReplicatedJob(job)) => some(job.concurrent).unwrap_or(job.completions),
        Some(ServiceMode::GlobalJob(_)) => view.wanted.saturating_sub(view.completed),
        _ => view.wanted,
    };
    json!({
        "RunningTasks": view.running,
        "DesiredTasks": desired,
        "CompletedTasks": view.completed,
    })
}
