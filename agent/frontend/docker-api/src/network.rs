//! `/networks`.

use bollard_stubs::models::{NetworkCreateRequest, NetworkDisconnectRequest};
use engine::docker::network::{FILTERS, describe, describe_predefined, of_host, retain};
use engine::{NetworkSpec, PruneCondition, PruneSpec, predefined};
use http::{Method, StatusCode};
use jiff::ZonedDateTime;
use serde_json::{Value, json};
use spec::subnet::SubnetKeys;

use crate::cluster::networks as overlay;
use crate::endpoint;
use crate::error::{ApiError, Result};
use crate::fields::Fields;
use crate::http::{Call, Response, Route, response};

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/networks", list),
        Route::new(Method::GET, "/networks/{}", inspect),
        Route::new(Method::POST, "/networks/create", create),
        Route::new(Method::POST, "/networks/prune", prune),
        Route::new(Method::POST, "/networks/{}/connect", connect),
        Route::new(Method::POST, "/networks/{}/disconnect", disconnect),
        Route::new(Method::DELETE, "/networks/{}", remove),
    ]
}

async fn list(call: Call) -> Result<Response> {
    let filters = call.query.filters(FILTERS)?;
    let local = call.blocking(move |engine, _| Ok((of_host(engine, &filters)?, filters)));
    let (mut networks, filters) = local.await?;
    overlay::add_to(&call.state, &mut networks).await;
    retain(&mut networks, &filters)?;
    Ok(response::json(&networks))
}

async fn inspect(mut call: Call) -> Result<Response> {
    let network = find(&mut call).await?;
    // For a network of one host, Docker adds nothing either.
    if call.query.flag("verbose") && network["Scope"] == "swarm" {
        return Err(ApiError::invalid(
            "the parameter verbose is not supported for a network of the cluster; GET /tasks has the addresses on all nodes",
        ));
    }
    Ok(response::json(&network))
}

/// The network of a request. One of this host comes before one of the cluster, unless the request
/// has the whole ID of that one, or the parameter `scope` says otherwise.
async fn find(call: &mut Call) -> Result<Value> {
    let scope = call.query.text("scope").map(str::to_owned);
    let wants_swarm = scope.as_deref() == Some("swarm");
    if let Some(network) = predefined::find(&call.name) {
        // The docker command attaches a service to the ID that it gets here, and services know
        // these networks by name.
        let containers = call.blocking(|engine, _| Ok(engine.containers().list(false)?));
        let mut shown = describe_predefined(network, &containers.await?);
        if wants_swarm {
            shown["Id"] = json!(network.name);
        }
        return Ok(shown);
    }
    let local = call.blocking(|engine, name| {
        Ok(describe(
            &engine.networks().get(name)?,
            &engine.containers().list(false)?,
        ))
    });
    let local = local.await;
    let part = local
        .as_ref()
        .ok()
        .filter(|network| network["Scope"] == "swarm");
    let is_local = local.is_ok() && part.is_none();
    if scope.as_deref() == Some("local") && part.is_some() {
        return Err(ApiError::no_such("network", &call.name));
    }
    if scope.as_deref() == Some("local") {
        return local;
    }
    if identity::is_id(&call.name) {
        let own = part.filter(|part| part["Id"] == call.name);
        let found = overlay::inspect(&call.state, &call.name, own).await?;
        if let Some(network) = found.filter(|network| network["Id"] == call.name) {
            return Ok(network);
        }
    }
    if is_local && !wants_swarm {
        return local;
    }
    let name = part
        .and_then(|part| part["Name"].as_str())
        .unwrap_or(&call.name);
    match overlay::inspect(&call.state, name, part).await? {
        Some(network) => Ok(network),
        None if is_local => Err(ApiError::no_such("network", &call.name)),
        None => local,
    }
}

async fn create(mut call: Call) -> Result<Response> {
    let request: NetworkCreateRequest = call.json().await?;
    refuse_predefined("create", &request.name)?;
    if overlay::is_requested(&request) {
        let is_attachable = request.attachable == Some(true);
        let id = overlay::create(&call.state, request).await?;
        let created = call.blocking(move |engine, _| {
            let mut warning = None;
            if is_attachable {
                warning = engine.networks().wait_for_overlay(&id)?;
            }
            Ok(json!({ "Id": id, "Warning": warning.unwrap_or_default() }))
        });
        return Ok(response::created(&created.await?));
    }
    let spec = local_spec(request)?;
    let network = call.blocking(move |engine, _| Ok(engine.networks().create(&spec)?));
    Ok(response::created(
        &json!({ "Id": network.await?.id, "Warning": "" }),
    ))
}

fn local_spec(request: NetworkCreateRequest) -> Result<NetworkSpec> {
    let ipam = request.ipam.unwrap_or_default();
    let mut keys = SubnetKeys::default();
    for range in ipam.config.into_iter().flatten() {
        let given = |text: Option<String>| text.filter(|text| !text.is_empty());
        keys.subnets.extend(given(range.subnet));
        keys.gateways.extend(given(range.gateway));
        keys.ip_ranges.extend(given(range.ip_range));
        keys.aux_addresses
            .extend(range.auxiliary_addresses.into_iter().flatten());
    }
    let is_other = |text: &Option<String>, known: &[&str]| {
        text.as_deref()
            .is_some_and(|text| !text.is_empty() && !known.contains(&text))
    };
    refuse_any(&[
        ("this IPAM.Driver", is_other(&ipam.driver, &["default"])),
        (
            "IPAM.Options",
            ipam.options.is_some_and(|options| !options.is_empty()),
        ),
        ("turning off EnableIPv4", request.enable_ipv4 == Some(false)),
        ("ConfigOnly", request.config_only == Some(true)),
        (
            "ConfigFrom",
            request
                .config_from
                .is_some_and(|from| is_other(&from.network, &[])),
        ),
    ])?;
    Ok(NetworkSpec {
        name: request.name,
        driver: request.driver.unwrap_or_default().parse()?,
        subnets: keys.check()?,
        ipv6: request.enable_ipv6.unwrap_or_default(),
        internal: request.internal.unwrap_or_default(),
        labels: request.labels.into_iter().flatten().collect(),
        options: request.options.into_iter().flatten().collect(),
    })
}

async fn remove(mut call: Call) -> Result<Response> {
    refuse_predefined("remove", &call.name)?;
    match find(&mut call).await {
        Ok(network) if network["Scope"] == "swarm" => {
            overlay::remove(&call.state, network["Id"].as_str().unwrap_or_default()).await?;
        }
        Err(error) if error.status == StatusCode::SERVICE_UNAVAILABLE => return Err(error),
        // A damaged network can't be inspected, but it can be removed.
        _ => {
            call.blocking(|engine, name| Ok(engine.networks().remove(name)?))
                .await?
        }
    }
    Ok(response::no_content())
}

async fn prune(call: Call) -> Result<Response> {
    let filters = call.query.filters(&["until", "label", "label!"])?;
    let spec = PruneSpec {
        networks: true,
        conditions: PruneCondition::parse_all(&filters, &ZonedDateTime::now())?,
        ..PruneSpec::default()
    };
    let report = call
        .blocking(move |engine, _| Ok(engine.prune(&spec)?))
        .await?;
    let deleted = response::null_if_empty(report.networks);
    Ok(response::json(&json!({ "NetworksDeleted": deleted })))
}

async fn connect(mut call: Call) -> Result<Response> {
    refuse_predefined("connect a container to", &call.name)?;
    let mut body = Fields::new(call.json().await?);
    let (container, mut settings): (String, _) =
        (body.get("Container")?, body.object("EndpointConfig")?);
    let endpoint = endpoint::read(call.name.clone(), &mut settings)?;
    let connected =
        call.blocking(move |engine, _| Ok(engine.containers().connect(&container, endpoint)?));
    let mut warnings = connected.await?;
    settings.finish(&mut warnings);
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    Ok(response::empty(StatusCode::OK))
}

async fn disconnect(mut call: Call) -> Result<Response> {
    let request: NetworkDisconnectRequest = call.json().await?;
    call.blocking(move |engine, name| {
        Ok(engine.containers().disconnect(&request.container, name)?)
    })
    .await?;
    Ok(response::empty(StatusCode::OK))
}

fn refuse_predefined(operation: &str, name: &str) -> Result<()> {
    predefined::find(name).map_or(Ok(()), |network| {
        let message = format!(
            "can't {operation} {}: it is a predefined network",
            network.name
        );
        Err(ApiError::new(StatusCode::FORBIDDEN, message))
    })
}

/// Fails for the first setting that is asked for.
fn refuse_any(settings: &[(&str, bool)]) -> Result<()> {
    match settings.iter().find(|(_, is_asked)| *is_asked) {
        Some((name, _)) => Err(ApiError::invalid(format!(
            "{name} is not supported for a network of this host"
        ))),
        None => Ok(()),
    }
}
