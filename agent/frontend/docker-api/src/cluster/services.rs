//! `/services`.

use std::mem::discriminant;

use api::v1::{
    CreateServiceRequest, GetServiceRequest, ListServicesRequest, RemoveServiceRequest,
    RollbackServiceRequest, ServiceReply, ServiceView, UpdateServiceRequest,
};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use docker_objects::object::some;
use docker_objects::service::{FILTERS, insert_defaults, matches, show, show_counts};
use docker_objects::spec as translate;
use engine::Credentials;
use http::{Method, StatusCode};
use model::{RegistryAuth, Service, ServiceSpec};
use serde_json::{Value, json};
use spec::filter::passes;

use super::managers::{Managers, ask, load_names, version};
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

/// Returns all services with their progress. For Docker's clients, one that is being removed is
/// gone.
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
    let filters = call.query.filters(FILTERS)?;
    let managers = Managers::of(&call.state).await?;
    let (services, names) = tokio::try_join!(all(&managers), load_names(&managers))?;
    let mut listed = Vec::new();
    for (service, view) in services {
        if passes(&filters, |key, value| matches(&service, key, value)) {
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
    let (mut service, names) = tokio::try_join!(get(&managers, &call.name), load_names(&managers))?;
    if call.query.flag("insertDefaults") {
        insert_defaults(&mut service.spec);
    }
    Ok(response::json(&show(&service, &names)))
}

async fn create(mut call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let mut spec = translate::read(call.json().await?, &load_names(&managers).await?)?;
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
    if let Some(source) = call
        .query
        .text("registryAuthFrom")
        .filter(|source| *source != "spec")
    {
        return Err(ApiError::invalid(format!(
            "registryAuthFrom={source} is not supported; use rollback=previous, or send the credentials again"
        )));
    }
    let mut spec = translate::read_update(body, &current.spec, &load_names(&managers).await?)?;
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
