//! Turns the output of `docker inspect` into the request that creates the same container. It has no
//! side effects.
//!
//! The request starts as the JSON of `Config` and `HostConfig`, so that it has the fields that this
//! crate doesn't know. These two are not enough: they lack the names of anonymous volumes, the
//! networks that were connected later, and the ports that Docker has chosen.

use std::collections::BTreeMap;

use bollard_stubs::models::PortBinding;
use serde_json::{Value, json};

use crate::docker::{Container, Mount, MountSpec};

/// Returns the body of `POST /containers/create`. `name_of` finds the name of another container.
pub(super) fn of(container: &Container, name_of: impl Fn(&str) -> String) -> Value {
    let mut body = container.config_json().clone();
    // The tag may have moved on.
    body["Image"] = json!(container.image_id());
    // `--entrypoint ''` is reported as null, which would bring back the image's entrypoint.
    if !container.has_entrypoint() {
        body["Entrypoint"] = json!([""]);
    }
    body["Labels"] = json!(labels(container));
    body["Volumes"] = Value::Null;
    let joins_other = container.network_namespace().owner().is_some();
    // A generated host name stays, because programs such as RabbitMQ name their data after it.
    if joins_other || container.host_config().uts_mode == "host" {
        body["Hostname"] = Value::Null;
    }
    if joins_other {
        body["ExposedPorts"] = Value::Null;
    } else if !container.networks().is_empty() {
        let endpoints: BTreeMap<_, _> = container
            .networks()
            .iter()
            .map(|(name, endpoint)| (name, endpoint.settings_without_addresses()))
            .collect();
        body["NetworkingConfig"] = json!({"EndpointsConfig": endpoints});
    }
    body["HostConfig"] = host_config(container, name_of);
    body
}

/// Returns the labels of a container, without those of Compose that it only has from its image.
fn labels(container: &Container) -> BTreeMap<String, String> {
    let mut labels = container.labels();
    if container.project().is_none() {
        labels.retain(|key, _| !key.starts_with("com.docker.compose."));
    }
    labels.remove(engine::docker::REPLACES_LABEL);
    labels
}

fn host_config(container: &Container, name_of: impl Fn(&str) -> String) -> Value {
    let given = container.host_config();
    let mut host = given.json.clone();
    host["Mounts"] = mounts(container);
    host["Binds"] = Value::Null;
    host["VolumesFrom"] = Value::Null;
    host["AutoRemove"] = Value::Null;
    // Docker fills in its defaults, while empty lists turn the protection off.
    host["MaskedPaths"] = json!(given.masked_paths.as_ref().filter(|paths| paths.is_empty()));
    host["ReadonlyPaths"] = json!(
        given
            .readonly_paths
            .as_ref()
            .filter(|paths| paths.is_empty())
    );
    if given.runtime.as_deref() == Some("runc") {
        host["Runtime"] = Value::Null;
    }
    for namespace in container.namespaces() {
        if let Some(owner) = namespace.owner() {
            host[namespace.field] = json!(format!("container:{}", name_of(owner)));
        }
    }
    if container.network_namespace().owner().is_none() {
        host["NetworkMode"] = json!(primary_network(container).unwrap_or("none"));
    }
    host["Links"] = given.links.iter().map(|link| short_link(link)).collect();
    if container.is_running() {
        host["PortBindings"] = json!(port_bindings(container));
        host["PublishAllPorts"] = Value::Null;
    }
    host
}

/// Returns the network that a container was created with, or another one if it has left that.
fn primary_network(container: &Container) -> Option<&str> {
    let mode = container.host_config().network_mode.as_str();
    let networks = container.networks();
    let (name, _endpoint) = networks
        .iter()
        .find(|(name, endpoint)| *name == mode || endpoint.network_id() == Some(mode))
        .or(networks.first_key_value())?;
    Some(name)
}

/// Turns a link as it is reported, `/db:/web/alias`, into the form of a request, `db:alias`.
fn short_link(link: &str) -> String {
    let names: Vec<_> = link
        .split(':')
        .filter_map(|path| path.rsplit('/').next())
        .collect();
    names.join(":")
}

fn mounts(container: &Container) -> Value {
    let given = container.host_config().mounts.iter();
    let as_given = given
        .filter(|spec| spec.is_self_contained())
        .map(|spec| spec.json.clone());
    let lasting = container
        .lasting_mounts()
        .map(|actual| mount(actual, container.spec_of(actual)));
    as_given.chain(lasting).collect()
}

/// Asks for a mount that a container has, with the options that were `given` for it.
fn mount(actual: &Mount, given: Option<&MountSpec>) -> Value {
    if actual.is_volume() {
        return json!({
            "Type": actual.kind(),
            "Source": actual.name(),
            "Target": actual.target(),
            "ReadOnly": !actual.is_writable(),
            "VolumeOptions": {"NoCopy": true, "Subpath": given.and_then(MountSpec::subpath)},
        });
    }
    let options = match given {
        Some(given) => given.bind_options.clone(),
        None => json!({"Propagation": actual.propagation(), "CreateMountpoint": true}),
    };
    json!({
        "Type": actual.kind(),
        "Source": actual.source(),
        "Target": actual.target(),
        "ReadOnly": !actual.is_writable(),
        "BindOptions": options,
    })
}

fn port_bindings(container: &Container) -> BTreeMap<&String, Vec<PortBinding>> {
    container
        .port_bindings()
        .iter()
        .filter(|(_, bindings)| !bindings.is_empty())
        .map(|(port, bindings)| (port, merge_families(bindings)))
        .collect()
}

/// Makes one binding of the two that Docker reports for a port on all addresses: one for `0.0.0.0`
/// and one for `::`.
fn merge_families(bindings: &[PortBinding]) -> Vec<PortBinding> {
    let merged = bindings.iter().filter_map(|binding| {
        let is_also_on = |address: &str| {
            bindings.iter().any(|other| {
                other.host_ip.as_deref() == Some(address) && other.host_port == binding.host_port
            })
        };
        match binding.host_ip.as_deref() {
            Some("::") if is_also_on("0.0.0.0") => None,
            Some("0.0.0.0") if is_also_on("::") => Some(PortBinding {
                host_ip: None,
                host_port: binding.host_port.clone(),
            }),
            _ => Some(binding.clone()),
        }
    });
    merged.collect()
}
