//! `/networks`.

use std::collections::BTreeMap;
use std::str::FromStr;

use bollard_stubs::models::{NetworkCreateRequest, NetworkDisconnectRequest};
use engine::docker::filter::name_matches;
use engine::predefined::{self, Predefined};
use engine::{Container, Driver, Engine, Network, NetworkSpec, PruneSpec};
use http::{Method, StatusCode};
use jiff::Timestamp;
use serde_json::{Map, Value, json};
use spec::filter::{self, Filter};

use crate::cluster::networks as overlay;
use crate::endpoint;
use crate::error::{ApiError, Result};
use crate::fields::Fields;
use crate::filters::{prune_conditions, switch};
use crate::http::{Call, Response, Route, response};

const FILTERS: &[&str] = &["dangling", "driver", "id", "label", "name", "scope", "type"];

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
    let dangling = switch(&filters, "dangling")?;
    let mut networks = call
        .blocking(move |engine, _| of_host(engine, dangling.is_some()))
        .await?;
    overlay::add_to(&call.state, &mut networks).await;
    networks.retain(|network| matches(network, &filters, dangling));
    Ok(response::json(&networks))
}

/// The networks of this host. As in Docker, a list has no containers unless a filter needs them.
fn of_host(engine: &Engine, with_containers: bool) -> Result<Vec<Value>> {
    let containers = match with_containers {
        true => engine.containers(false)?,
        false => Vec::new(),
    };
    let networks = engine.networks()?;
    let networks = networks
        .iter()
        .map(|network| describe(network, &containers));
    Ok(networks
        .chain(predefined::ALL.iter().map(describe_predefined))
        .collect())
}

fn matches(network: &Value, filters: &[Filter], dangling: Option<bool>) -> bool {
    let text = |field: &str| network[field].as_str().unwrap_or_default();
    let is_builtin = matches!(text("Name"), "bridge" | "host" | "none");
    let labels: BTreeMap<String, String> =
        serde_json::from_value(network["Labels"].clone()).unwrap_or_default();
    filter::passes(filters, |key, value| match key {
        "dangling" => dangling == Some(!is_builtin && network["Containers"] == json!({})),
        "driver" => text("Driver") == value,
        "id" => text("Id").starts_with(value),
        "label" => filter::has_label(&labels, value),
        "name" => name_matches(text("Name"), value),
        "scope" => text("Scope") == value,
        _ => value == if is_builtin { "builtin" } else { "custom" },
    })
}

async fn inspect(mut call: Call) -> Result<Response> {
    Ok(response::json(&find(&mut call).await?))
}

/// The network of a request. One of this host comes before one of the cluster, unless the parameter
/// `scope` says otherwise.
async fn find(call: &mut Call) -> Result<Value> {
    let scope = call.query.text("scope").map(str::to_owned);
    let wants_swarm = scope.as_deref() == Some("swarm");
    if let Some(network) = predefined::find(&call.name) {
        // The docker command attaches a service to the ID that it gets here, and services know
        // these networks by name.
        let id = if wants_swarm {
            network.name
        } else {
            network.id
        };
        return Ok(skeleton(network.name, id, network.driver));
    }
    let local = call
        .blocking(|engine, name| Ok(describe(&engine.network(name)?, &engine.containers(false)?)));
    let local = local.await;
    let part = local.as_ref().ok().filter(|it| it["Scope"] == "swarm");
    let is_local = local.is_ok() && part.is_none();
    if scope.as_deref() == Some("local") || (is_local && !wants_swarm) {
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
        let id = overlay::create(&call.state, request).await?;
        return Ok(response::created(&json!({ "Id": id, "Warning": "" })));
    }
    let spec = bridge_spec(request)?;
    let network = call.blocking(move |engine, _| Ok(engine.create_network(&spec)?));
    Ok(response::created(
        &json!({ "Id": network.await?.id, "Warning": "" }),
    ))
}

fn bridge_spec(request: NetworkCreateRequest) -> Result<NetworkSpec> {
    let ipam = request.ipam.unwrap_or_default();
    let mut ranges = ipam.config.unwrap_or_default();
    let range = ranges.pop().unwrap_or_default();
    let is_other = |text: &Option<String>, known: &[&str]| {
        text.as_deref()
            .is_some_and(|text| !text.is_empty() && !known.contains(&text))
    };
    refuse_any(&[
        (
            "this Driver",
            is_other(&request.driver, &["bridge", "default"]),
        ),
        ("this IPAM.Driver", is_other(&ipam.driver, &["default"])),
        (
            "IPAM.Options",
            ipam.options.is_some_and(|options| !options.is_empty()),
        ),
        ("more than one subnet", !ranges.is_empty()),
        ("IPRange", is_other(&range.ip_range, &[])),
        (
            "AuxiliaryAddresses",
            range.auxiliary_addresses.is_some_and(|all| !all.is_empty()),
        ),
        ("EnableIPv6", request.enable_ipv6 == Some(true)),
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
        subnet: parse("Subnet", range.subnet)?,
        gateway: parse("Gateway", range.gateway)?,
        internal: request.internal.unwrap_or_default(),
        labels: request.labels.into_iter().flatten().collect(),
        options: request.options.into_iter().flatten().collect(),
    })
}

async fn remove(mut call: Call) -> Result<Response> {
    refuse_predefined("remove", &call.name)?;
    match find(&mut call).await {
        Ok(network) if network["Scope"] == "swarm" => {
            overlay::remove(&call.state, network["Name"].as_str().unwrap_or_default()).await?;
        }
        Err(error) if error.status == StatusCode::SERVICE_UNAVAILABLE => return Err(error),
        // A damaged network can't be inspected, but it can be removed.
        _ => {
            call.blocking(|engine, name| Ok(engine.remove_network(name)?))
                .await?
        }
    }
    Ok(response::no_content())
}

async fn prune(call: Call) -> Result<Response> {
    let filters = call.query.filters(&["until", "label", "label!"])?;
    let spec = PruneSpec {
        networks: true,
        conditions: prune_conditions(&filters, Timestamp::now())?,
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
    let connected = call.blocking(move |engine, _| Ok(engine.connect(&container, endpoint)?));
    let mut warnings = connected.await?;
    settings.finish(&mut warnings);
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    Ok(response::empty(StatusCode::OK))
}

async fn disconnect(mut call: Call) -> Result<Response> {
    let request: NetworkDisconnectRequest = call.json().await?;
    call.blocking(move |engine, name| Ok(engine.disconnect(&request.container, name)?))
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

fn parse<T: FromStr>(field: &str, text: Option<String>) -> Result<Option<T>> {
    let parse = |text: String| {
        text.parse()
            .map_err(|_| ApiError::invalid(format!("invalid {field}: {text:?}")))
    };
    text.filter(|text| !text.is_empty()).map(parse).transpose()
}

fn describe(network: &Network, containers: &[Container]) -> Value {
    let mut object = skeleton(&network.name, &network.id, &network.driver.to_string());
    let range = |(subnet, gateway)| json!({ "Subnet": subnet, "Gateway": gateway });
    object["IPAM"]["Config"] = network.ranges().into_iter().map(range).collect();
    if network.driver == Driver::Overlay {
        object["Scope"] = json!("swarm");
    }
    object["Created"] = json!(network.created);
    object["EnableIPv6"] = json!(network.ipv6.is_some());
    object["Internal"] = json!(network.internal);
    object["Attachable"] = json!(network.attachable);
    object["Options"] = json!(network.options);
    object["Labels"] = json!(network.labels);
    object["Containers"] = Value::Object(members(network, containers));
    object
}

fn members(network: &Network, containers: &[Container]) -> Map<String, Value> {
    let member = |container: &Container| {
        let mut endpoints = container.endpoints.iter();
        let endpoint = endpoints.find(|endpoint| endpoint.network_id == network.id)?;
        let ipv6 = endpoint
            .ipv6
            .map(|ip| format!("{ip}/{}", 96 + endpoint.prefix_len));
        let member = json!({
            "Name": container.name(),
            "EndpointID": endpoint.id,
            "MacAddress": endpoint.mac,
            "IPv4Address": format!("{}/{}", endpoint.ip, endpoint.prefix_len),
            "IPv6Address": ipv6.unwrap_or_default(),
        });
        Some((container.id().to_owned(), member))
    };
    containers.iter().filter_map(member).collect()
}

fn describe_predefined(network: &Predefined) -> Value {
    skeleton(network.name, network.id, network.driver)
}

/// A local network without addresses, options and containers.
fn skeleton(name: &str, id: &str, driver: &str) -> Value {
    json!({
        "Name": name,
        "Id": id,
        "Created": Timestamp::UNIX_EPOCH,
        "Scope": "local",
        "Driver": driver,
        "EnableIPv4": true,
        "EnableIPv6": false,
        "IPAM": { "Driver": "default", "Options": null, "Config": [] },
        "Internal": false,
        "Attachable": false,
        "Ingress": false,
        "ConfigFrom": { "Network": "" },
        "ConfigOnly": false,
        "Containers": {},
        "Options": {},
        "Labels": {},
    })
}
