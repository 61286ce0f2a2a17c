//! A container as `docker inspect` shows it.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value, json};
use spec::network::{NetworkAttach, NetworkEndpoint};

use super::host_config::host_config;
use super::status;
use crate::config::Config;
use crate::engine::Engine;
use crate::networking::plan::endpoints_of;
use crate::record::health::Health;
use crate::record::{Container, Mount, MountKind, Status};
use crate::state::layout::Layout;
use crate::volume;

/// The [`object`] with the IDs of its networks. A container that doesn't run knows only their
/// names.
pub fn with_network_ids(container: &Container, engine: &Engine) -> Value {
    let mut object = object(container, engine.config());
    let networks = object["NetworkSettings"]["Networks"].as_object_mut();
    for (name, endpoint) in networks.into_iter().flatten() {
        if endpoint["NetworkID"] == ""
            && let Ok(network) = engine.networks().get(name)
        {
            endpoint["NetworkID"] = json!(network.id);
        }
    }
    object
}

/// Everything about a container. Pure.
pub fn object(container: &Container, engine: &Config) -> Value {
    let record = &container.record;
    let layout = Layout::new(engine);
    let args = record.process.args();
    json!({
        "Id": record.id,
        "Name": format!("/{}", record.name),
        "Created": record.created,
        "Path": args.first(),
        "Args": args.get(1..).unwrap_or_default(),
        "Image": record.image_id,
        "Platform": "linux",
        "Driver": "overlayfs",
        "GraphDriver": { "Name": "overlayfs", "Data": null },
        "LogPath": layout.log(&record.id, record.spec.container.log.driver),
        "HostnamePath": layout.file(&record.id, "hostname"),
        "HostsPath": layout.file(&record.id, "hosts"),
        "ResolvConfPath": layout.file(&record.id, "resolv.conf"),
        "State": state(container),
        "RestartCount": container.state.restart_count(),
        "Config": config(container),
        "HostConfig": host_config(container),
        "Mounts": mounts(container, engine),
        "NetworkSettings": network_settings(container),
    })
}

fn state(container: &Container) -> Value {
    let state = &container.state;
    let mut object = json!({
        "Status": state.status,
        "Running": container.is_active(),
        "Paused": state.status == Status::Paused,
        "Restarting": state.status == Status::Restarting,
        "OOMKilled": state.oom_killed,
        "Dead": false,
        "Pid": state.pid.filter(|_| container.is_alive()).unwrap_or(0),
        "ExitCode": state.exit_code.unwrap_or(0),
        "Error": state.error.clone().unwrap_or_default(),
        "StartedAt": time(state.started_at),
        "FinishedAt": time(state.finished_at),
    });
    if let Some(found) = &state.health {
        object["Health"] = health(found);
    }
    object
}

fn health(health: &Health) -> Value {
    let log = health.log.iter().map(|probe| {
        json!({
            "Start": probe.start,
            "End": probe.end,
            "ExitCode": probe.exit_code,
            "Output": probe.output,
        })
    });
    json!({
        "Status": health.status,
        "FailingStreak": health.failing_streak,
        "Log": log.collect::<Vec<_>>(),
    })
}

/// A time, or the zero that Docker shows for none.
fn time(time: Option<jiff::Timestamp>) -> String {
    time.map_or_else(
        || "0001-01-01T00:00:00Z".to_owned(),
        |time| time.to_string(),
    )
}

fn config(container: &Container) -> Value {
    let record = &container.record;
    let process = &container.record.process;
    let request = &record.spec.container;
    let client = record.spec.docker.clone().unwrap_or_default();
    let exposed: BTreeMap<String, Value> = record
        .exposed
        .iter()
        .map(|port| (port.to_string(), json!({})))
        .collect();
    let volumes: BTreeMap<&Path, Value> = record
        .mounts
        .iter()
        .filter(|mount| {
            matches!(
                mount.kind,
                MountKind::Volume {
                    anonymous: true,
                    ..
                }
            )
        })
        .map(|mount| (mount.target.as_path(), json!({})))
        .collect();
    let mut object = json!({
        "Hostname": request.hostname.clone().unwrap_or_else(|| container.short_id().to_owned()),
        "Domainname": request.domainname.clone().unwrap_or_default(),
        "User": process.user,
        "AttachStdin": client.attach_stdin,
        "AttachStdout": client.attach_stdout,
        "AttachStderr": client.attach_stderr,
        "Tty": process.tty,
        "OpenStdin": process.stdin,
        "StdinOnce": client.stdin_once,
        "Env": process.env.iter().chain(&request.unset_env).collect::<Vec<_>>(),
        "Cmd": process.command,
        "Entrypoint": process.entrypoint,
        "Image": record.image,
        "Volumes": (!volumes.is_empty()).then_some(volumes),
        "WorkingDir": process.workdir,
        "Labels": record.labels,
        "ExposedPorts": exposed,
        "StopSignal": process.stop_signal,
        "StopTimeout": request.stop_timeout,
    });
    if let Some(check) = &record.health {
        object["Healthcheck"] = dockerfile::health_json(check);
    }
    object
}

/// The field `Mounts`.
pub fn mounts(container: &Container, engine: &Config) -> Vec<Value> {
    let mounts = container.record.mounts.iter();
    mounts.map(|one| mount(one, &Layout::new(engine))).collect()
}

fn mount(mount: &Mount, layout: &Layout) -> Value {
    let mut object = json!({
        "Source": "",
        "Destination": mount.target,
        "Mode": if mount.read_only { "ro" } else { "" },
        "RW": !mount.read_only,
        "Propagation": mount.propagation,
    });
    match &mount.kind {
        MountKind::Bind { source, .. } => {
            object["Type"] = json!("bind");
            object["Source"] = json!(source);
        }
        // Tools that start other containers look here for the path of a project's folder.
        MountKind::Volume { name, .. }
            if let Ok(Some(volume)) = volume::get(&layout.volumes(), name)
                && let Some(folder) = &volume.folder =>
        {
            object["Type"] = json!("bind");
            object["Source"] = match (folder, &mount.subpath) {
                (crate::Folder::Directory(path), Some(subpath)) => json!(path.join(subpath)),
                _ => json!(folder.path()),
            };
        }
        MountKind::Volume { name, .. } => {
            object["Type"] = json!("volume");
            object["Source"] = json!(volume::data(&layout.volumes(), name));
            object["Name"] = json!(name);
            object["Driver"] = json!("local");
        }
        MountKind::Image { name, .. } => {
            object["Type"] = json!("image");
            object["Name"] = json!(name);
        }
        MountKind::Tmpfs { options } => {
            object["Type"] = json!("tmpfs");
            object["Options"] = json!(options);
        }
    }
    object
}

/// The published ports: `{"80/tcp": [{"HostIp": "0.0.0.0", "HostPort": "8080"}], "443/tcp": null}`.
/// Exposed ports that are not published have no binding. A container that doesn't run has none of
/// either.
fn port_bindings(container: &Container) -> Value {
    let mut ports: BTreeMap<String, Value> = BTreeMap::new();
    for exposed in container
        .record
        .exposed
        .iter()
        .filter(|_| container.is_alive())
    {
        for port in exposed.first..=exposed.last {
            ports.insert(format!("{port}/{}", exposed.protocol), Value::Null);
        }
    }
    for port in container
        .published_ports()
        .flat_map(|port| port.by_address())
    {
        let binding = json!({
            "HostIp": port.host_address().ip(),
            "HostPort": port.host_port.to_string(),
        });
        match ports
            .entry(format!("{}/{}", port.container_port, port.protocol))
            .or_default()
        {
            Value::Array(bindings) => bindings.push(binding),
            empty => *empty = json!([binding]),
        }
    }
    json!(ports)
}

fn network_settings(container: &Container) -> Value {
    let networks = networks(container);
    let first = networks.values().next().cloned();
    let first = first.unwrap_or_else(|| unconnected(None));
    json!({
        "IPAddress": first["IPAddress"],
        "IPPrefixLen": first["IPPrefixLen"],
        "Gateway": first["Gateway"],
        "GlobalIPv6Address": first["GlobalIPv6Address"],
        "GlobalIPv6PrefixLen": first["GlobalIPv6PrefixLen"],
        "MacAddress": first["MacAddress"],
        "Ports": port_bindings(container),
        "Networks": networks,
    })
}

/// The field `NetworkSettings.Networks`. A container in the network namespace of another one has
/// none.
pub fn networks(container: &Container) -> Map<String, Value> {
    let attached = &container.record.spec.networks;
    let planned = endpoints_of(&container.record);
    let requested = |name: &str| planned.iter().find(|attachment| attachment.network == name);
    let mut networks = Map::new();
    if matches!(attached.first(), Some(NetworkAttach::Container(_))) {
        return networks;
    }
    for name in status::networks(container) {
        let mut object = unconnected(requested(&name));
        if let Some(endpoint) = container.endpoints.iter().find(|one| one.network == name) {
            let names = endpoint.aliases.iter().map(String::as_str);
            let names = [container.name()].into_iter().chain(names);
            object["NetworkID"] = json!(endpoint.network_id);
            object["EndpointID"] = json!(endpoint.id);
            object["IPAddress"] = json!(endpoint.ip);
            object["IPPrefixLen"] = json!(endpoint.prefix_len);
            object["Gateway"] = json!(endpoint.gateway);
            object["MacAddress"] = json!(endpoint.mac);
            // Tools copy aliases to a new container, which has another ID and host name.
            let is_alias = |alias: &&String| {
                (container.record.spec.container.hostname.as_ref() != Some(alias)
                    && *alias != container.short_id())
                    || requested(&name).is_some_and(|attachment| attachment.aliases.contains(alias))
            };
            object["Aliases"] = json!(endpoint.aliases.iter().filter(is_alias).collect::<Vec<_>>());
            object["DNSNames"] = json!(names.collect::<Vec<_>>());
            object["Interface"] = json!(endpoint.ifname);
            if let Some((gateway, length)) = endpoint.ipv6_route() {
                object["IPv6Gateway"] = json!(gateway);
                object["GlobalIPv6Address"] = json!(endpoint.ipv6);
                object["GlobalIPv6PrefixLen"] = json!(length);
            }
        }
        networks.insert(name, object);
    }
    networks
}

/// A network of a container that doesn't run.
fn unconnected(requested: Option<&NetworkEndpoint>) -> Value {
    let mut addresses = Value::Null;
    let mut links = Vec::new();
    if let Some(endpoint) = requested {
        if let Some(address) = endpoint.ip {
            addresses["IPv4Address"] = json!(address);
        }
        if let Some(address) = endpoint.ip6 {
            addresses["IPv6Address"] = json!(address);
        }
        if !endpoint.link_local_ips.is_empty() {
            addresses["LinkLocalIPs"] = json!(endpoint.link_local_ips);
        }
        let all = endpoint.links.iter();
        links.extend(all.map(|link| format!("{}:{}", link.container, link.alias)));
    }
    json!({
        "IPAMConfig": addresses,
        "Links": (!links.is_empty()).then_some(links),
        "DriverOpts": requested.map(|attachment| &attachment.options).filter(|options| !options.is_empty()),
        "IPv6Gateway": "",
        "NetworkID": "",
        "EndpointID": "",
        "IPAddress": "",
        "IPPrefixLen": 0,
        "Gateway": "",
        "GlobalIPv6Address": "",
        "GlobalIPv6PrefixLen": 0,
        "MacAddress": requested.and_then(|attachment| attachment.mac).map(|mac| mac.0.map(|byte| format!("{byte:02x}")).join(":")).unwrap_or_default(),
        "Aliases": requested.map_or(&[][..], |endpoint| &endpoint.aliases),
        "Interface": "",
    })
}
