//! `/info`: this host, summed up.

use std::fs;

use engine::{Engine, Status, rootless, system};
use images::Digest;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::cluster;
use crate::error::Result;
use crate::http::{Call, Response, response};
use crate::version::DOCKER_VERSION;

/// The limits that containers can have if they get cgroups.
const LIMITS: [&str; 7] = [
    "MemoryLimit",
    "SwapLimit",
    "CpuCfsPeriod",
    "CpuCfsQuota",
    "CPUShares",
    "CPUSet",
    "PidsLimit",
];

pub(super) async fn info(call: Call) -> Result<Response> {
    let mut info = call.blocking(|engine, _| of_host(engine)).await?;
    info["Swarm"] = cluster::swarm::info(&call.state).await;
    Ok(response::json(&info))
}

fn of_host(engine: &Engine) -> Result<Value> {
    let containers = engine.containers().list(true)?;
    let count = |status| {
        containers
            .iter()
            .filter(|container| container.state.status == status)
            .count()
    };
    let running = count(Status::Running);
    let paused = count(Status::Paused);
    let config = engine.config();
    let has_cgroups = rootless::has_cgroups(config);
    let mut security = vec!["name=seccomp,profile=builtin"];
    security.extend(rootless::is_rootless().then_some("name=rootless"));
    let mut info = json!({
        "ID": id(),
        "Name": system::name(),
        "ServerVersion": DOCKER_VERSION,
        "Containers": containers.len(),
        "ContainersRunning": running,
        "ContainersPaused": paused,
        "ContainersStopped": containers.len() - running - paused,
        "Images": engine.images().list()?.len(),
        "Driver": "overlay2",
        "DriverStatus": [],
        "DockerRootDir": config.data_root,
        "LoggingDriver": "json-file",
        "Plugins": { "Volume": ["local"], "Network": ["bridge", "host", "null", "overlay"], "Log": spec::log::LogDriver::ALL },
        "CgroupDriver": if has_cgroups { "cgroupfs" } else { "none" },
        "CgroupVersion": system::cgroup_version()[..1],
        "KernelVersion": system::kernel(),
        "OperatingSystem": system::distribution(),
        "OSType": "linux",
        "Architecture": std::env::consts::ARCH,
        "NCPU": system::processors(),
        "MemTotal": system::memory(),
        "SystemTime": Timestamp::now(),
        "IndexServerAddress": "https://index.docker.io/v1/",
        "Labels": [],
        "Runtimes": { "minirun": { "path": config.minirun } },
        "DefaultRuntime": "minirun",
        "LiveRestoreEnabled": true,
        "SecurityOptions": security,
        "Warnings": response::null_if_empty(rootless::problems(config)),
    });
    info["RegistryConfig"] = registries(engine.images().pull_options(None)?);
    info["NFd"] = json!(sys::files::names("/proc/self/fd".as_ref())?.len());
    for name in ["Debug", "ExperimentalBuild"] {
        info[name] = json!(false);
    }
    for name in LIMITS {
        info[name] = json!(has_cgroups);
    }
    // The engine turns these on when it needs them. The docker command warns if they are missing.
    for name in ["IPv4Forwarding", "BridgeNfIptables", "BridgeNfIp6tables"] {
        info[name] = json!(true);
    }
    Ok(info)
}

/// Identifies this host without showing its machine ID.
fn id() -> String {
    let machine = fs::read("/etc/machine-id").unwrap_or_else(|_| system::name().into());
    Digest::of(&machine).hex()[..32].to_owned()
}

fn registries(mut options: images::PullOptions) -> Value {
    let (mut networks, hosts): (Vec<_>, Vec<_>) = options
        .insecure
        .iter()
        .map(String::as_str)
        .partition(|registry| registry.contains('/'));
    networks.extend(["::1/128", "127.0.0.0/8"]);
    let hosts: serde_json::Map<_, _> = hosts
        .into_iter()
        .map(|host| (host.to_owned(), json!({ "Name": host, "Secure": false })))
        .collect();
    let mirrors = options
        .mirrors
        .remove(images::DEFAULT_REGISTRY)
        .unwrap_or_default();
    json!({ "Mirrors": mirrors, "InsecureRegistryCIDRs": networks, "IndexConfigs": hosts })
}
