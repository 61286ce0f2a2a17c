//! From the output of `docker inspect` to the request that creates the same container. Pure.
//!
//! `Config` and `HostConfig` are not enough: they lack the names of anonymous volumes, the networks
//! that were connected later, and the ports that Docker has chosen.

use std::path::Path;

use serde_json::{Map, Value, json};

use crate::docker::Json;

/// The fields of `HostConfig` that can be `container:ID`.
pub(super) const NAMESPACES: [&str; 3] = ["NetworkMode", "PidMode", "IpcMode"];

/// The compose project of a container. The images that Compose builds have the project's label too,
/// but not that of the hash.
pub(super) fn project(inspect: &Value) -> Option<&str> {
    let labels = &inspect["Config"]["Labels"];
    labels.get("com.docker.compose.config-hash")?;
    labels[engine::COMPOSE_PROJECT_LABEL].as_str()
}

/// The body of `POST /containers/create`. `name_of` finds the name of another container.
pub(super) fn of(inspect: &Value, name_of: impl Fn(&str) -> String) -> Value {
    let mut body = inspect["Config"].clone();
    let mut host = inspect["HostConfig"].clone();
    // The tag may have moved on.
    body["Image"] = inspect["Image"].clone();
    // `--entrypoint ''` is reported as null, which would bring back the image's entrypoint.
    if body["Entrypoint"][0].is_null() {
        body["Entrypoint"] = json!([""]);
    }
    let mut labels = body["Labels"].strings();
    labels.retain(|key, _| project(inspect).is_some() || !key.starts_with("com.docker.compose."));
    labels.remove(engine::docker::REPLACES_LABEL);
    body["Labels"] = json!(labels);

    host["Mounts"] = mounts(inspect);
    body["Volumes"].take();
    for field in ["Binds", "VolumesFrom", "AutoRemove"] {
        host[field].take();
    }
    // Docker fills in its defaults, while empty lists turn the protection off.
    for field in ["MaskedPaths", "ReadonlyPaths"] {
        if host[field] != json!([]) {
            host[field].take();
        }
    }
    if host["Runtime"] == "runc" {
        host["Runtime"].take();
    }
    for field in NAMESPACES {
        if let Some(other) = host[field].text().strip_prefix("container:") {
            host[field] = json!(format!("container:{}", name_of(other)));
        }
    }
    // A generated host name stays, because programs such as RabbitMQ name their data after it.
    let mode = host["NetworkMode"].string();
    if mode.starts_with("container:") || host["UTSMode"] == "host" {
        body["Hostname"].take();
    }
    if mode.starts_with("container:") {
        body["ExposedPorts"].take();
    } else {
        let networks = &inspect["NetworkSettings"]["Networks"];
        let primary = networks
            .entries()
            .min_by_key(|(name, endpoint)| **name != mode && endpoint["NetworkID"] != mode);
        host["NetworkMode"] = json!(primary.map_or("none", |entry| entry.0));
        for (name, endpoint) in networks.entries() {
            for field in ["Aliases", "Links", "DriverOpts", "GwPriority"] {
                body["NetworkingConfig"]["EndpointsConfig"][name][field] = endpoint[field].clone();
            }
        }
    }
    // `/db:/web/alias` stands for `db:alias`.
    let last = |path: &str| path.rsplit('/').next().unwrap_or_default().to_owned();
    host["Links"] = host["Links"]
        .items()
        .map(|link| {
            link.text()
                .split(':')
                .map(last)
                .collect::<Vec<_>>()
                .join(":")
        })
        .collect();
    if inspect["State"]["Running"] == true {
        host["PortBindings"] = ports(&inspect["NetworkSettings"]["Ports"]);
        host["PublishAllPorts"].take();
    }
    body["HostConfig"] = host;
    body
}

fn mounts(inspect: &Value) -> Value {
    let given = || inspect["HostConfig"]["Mounts"].items();
    let mut mounts: Vec<_> = given()
        .filter(|mount| mount["Type"] == "tmpfs")
        .cloned()
        .collect();
    for actual in inspect["Mounts"]
        .items()
        .filter(|mount| mount["Type"] != "tmpfs")
    {
        let target = Path::new(actual["Destination"].text());
        let given = given().find(|mount| Path::new(mount["Target"].text()) == target);
        let mut mount =
            json!({"Type": actual["Type"], "Target": target, "ReadOnly": actual["RW"] == false});
        if actual["Type"] == "volume" {
            mount["Source"] = actual["Name"].clone();
            mount["VolumeOptions"] = json!({"NoCopy": true, "Subpath": given.map(|mount| &mount["VolumeOptions"]["Subpath"])});
        } else {
            mount["Source"] = actual["Source"].clone();
            mount["BindOptions"] = match given {
                Some(given) => given["BindOptions"].clone(),
                None => json!({"Propagation": actual["Propagation"], "CreateMountpoint": true}),
            };
        }
        mounts.push(mount);
    }
    mounts.into()
}

/// Docker reports a port of all addresses twice: for `0.0.0.0` and for `::`.
fn ports(actual: &Value) -> Value {
    let mut bindings = Map::new();
    for (port, all) in actual.entries().filter(|entry| !entry.1[0].is_null()) {
        let merged = all.items().filter_map(|one| {
            let has = |address: &str| {
                all.items().any(|binding| {
                    binding["HostIp"] == address && binding["HostPort"] == one["HostPort"]
                })
            };
            match one["HostIp"].text() {
                "::" if has("0.0.0.0") => None,
                "0.0.0.0" if has("::") => Some(json!({"HostPort": one["HostPort"]})),
                _ => Some(one.clone()),
            }
        });
        bindings.insert(port.clone(), merged.collect());
    }
    bindings.into()
}
