//! The field `HostConfig` of a container: its options, in the form in which Docker's API takes
//! them. Pure.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use spec::ContainerConfig;
use spec::device::DeviceSpec;
use spec::limit::DeviceRate;
use spec::log::LogConfig;
use spec::mode::Sharing;
use spec::mount::{MountSource, MountSpec};
use spec::network::ContainerLink;
use spec::security::CapabilityName;
use spec::size::SwapLimit;

use super::status;
use crate::networking::links;
use crate::record::request::RunSpec;
use crate::record::{Container, IdRange, Record};

/// The size of `/dev/shm` in bytes, unless another one is asked for.
const SHM_SIZE: u64 = 64 << 20;

pub(super) fn host_config(container: &Container) -> Value {
    let record = &container.record;
    let spec = &container.record.spec;
    let request = &spec.container;
    let link = |link: ContainerLink| format!("/{}:/{}/{}", link.container, record.name, link.alias);
    let links: Vec<String> = links::of(record).map(link).collect();
    let general = json!({
        "AutoRemove": spec.remove,
        "Init": request.init,
        "Runtime": spec.runtime.as_deref().and_then(|path| path.rsplit('/').next()).unwrap_or("minirun"),
        "RestartPolicy": { "Name": spec.restart.name(), "MaximumRetryCount": spec.restart.max_retries() },
        "LogConfig": log_config(spec),
        "NetworkMode": status::networks(container).first(),
        "PortBindings": requested_bindings(container),
        "PublishAllPorts": spec.publish_all,
        "Links": (!links.is_empty()).then_some(links),
        "Dns": request.dns,
        "DnsSearch": request.dns_search,
        "DnsOptions": request.dns_options,
        "ExtraHosts": each(&request.extra_hosts, |host| json!(host.to_string())),
        "CgroupParent": request.cgroup_parent.as_deref().unwrap_or_default(),
        "CgroupPath": record.cgroup_path(),
        "OomScoreAdj": request.oom_score_adj.unwrap_or(0),
        "ShmSize": request.shm_size.map_or(SHM_SIZE, |size| size.0),
        "Binds": null,
        "Isolation": "",
        "Annotations": spec.annotations.iter().filter_map(|annotation| annotation.split_once('=')).collect::<BTreeMap<_, _>>(),
        "Mounts": each(&request.mounts, mount),
        "VolumesFrom": each(&spec.volumes_from, |from| match from.read_only {
            Some(read_only) => json!(format!("{}:{}", from.container, if read_only { "ro" } else { "rw" })),
            None => json!(from.container),
        }),
    });
    let mut fields = spec.docker.clone().unwrap_or_default().as_given;
    for part in [general, isolation(record), devices(spec), limits(request)] {
        let Value::Object(part) = part else { continue };
        for (name, value) in part {
            fields.entry(name).or_insert(value);
        }
    }
    Value::Object(fields)
}

fn each<T>(list: &[T], show: impl Fn(&T) -> Value) -> Value {
    list.iter().map(show).collect()
}

fn log_config(spec: &RunSpec) -> Value {
    let log = &spec.container.log;
    if *log != LogConfig::default() {
        return json!({ "Type": log.driver, "Config": log.options });
    }
    // docker-py only reads the logs of drivers that it knows.
    json!({ "Type": if spec.container.discard_logs { "none" } else { "json-file" }, "Config": {} })
}

fn mount(mount: &MountSpec) -> Value {
    let mut object = match &mount.source {
        MountSource::Bind { source, .. } => json!({ "Type": "bind", "Source": source }),
        MountSource::Volume { name, .. } => json!({ "Type": "volume", "Source": name }),
        MountSource::Image { name, .. } => json!({ "Type": "image", "Source": name }),
        MountSource::Tmpfs { size, mode, .. } => {
            json!({ "Type": "tmpfs", "TmpfsOptions": { "SizeBytes": size, "Mode": mode } })
        }
    };
    if let Some(subpath) = &mount.subpath {
        let options = if mount.image().is_some() {
            "ImageOptions"
        } else {
            "VolumeOptions"
        };
        object[options] = json!({ "Subpath": subpath });
    }
    object["Target"] = json!(mount.target);
    object["ReadOnly"] = json!(mount.read_only);
    object
}

fn isolation(record: &Record) -> Value {
    let spec = &record.spec;
    let request = &record.spec.container;
    let capability = |name: &CapabilityName| match name {
        CapabilityName::All => json!("ALL"),
        CapabilityName::One(capability) => json!(capability),
    };
    let mode = |sharing: &Sharing, private: &str| match sharing {
        Sharing::Private => private.to_owned(),
        Sharing::Host => "host".to_owned(),
        Sharing::Container(id) => format!("container:{id}"),
    };
    let sysctls = request.sysctls.iter();
    let sysctls: BTreeMap<_, _> = sysctls.map(|one| (&one.name, &one.value)).collect();
    json!({
        "Privileged": request.privileged,
        "ReadonlyRootfs": request.read_only,
        "CapAdd": each(&request.cap_add, capability),
        "CapDrop": each(&request.cap_drop, capability),
        "SecurityOpt": each(&request.security_opt, |option| json!(option.to_string())),
        "GroupAdd": request.group_add,
        "Sysctls": sysctls,
        "IpcMode": mode(&request.ipc.0, "private"),
        "PidMode": mode(&request.pid.0, ""),
        "UTSMode": mode(&spec.uts.0, ""),
        "CgroupnsMode": mode(&spec.cgroupns.0, "private"),
        "UsernsMode": spec.userns,
        "IDMappings": record.id_range.map(id_mappings),
    })
}

/// Returns the user and group ID mappings of a range, each as `CONTAINER_ID:HOST_ID:SIZE`.
fn id_mappings(range: IdRange) -> Value {
    let mapping = |first: u32| [format!("0:{first}:{}", IdRange::SIZE)];
    json!({ "UidMap": mapping(range.uid), "GidMap": mapping(range.gid) })
}

fn devices(spec: &RunSpec) -> Value {
    let mut paths = Vec::new();
    let mut requests = Vec::new();
    for device in &spec.container.devices {
        match device {
            DeviceSpec::Path { source, target, access } => paths.push(
                json!({ "PathOnHost": source, "PathInContainer": target, "CgroupPermissions": access }),
            ),
            DeviceSpec::Cdi(name) => requests.push(json!({ "Driver": "cdi", "DeviceIDs": [name] })),
        }
    }
    json!({ "Devices": paths, "DeviceRequests": requests, "DeviceCgroupRules": spec.device_cgroup_rules })
}

/// Zero means that a limit is not set, and -1 that there is none.
fn limits(request: &ContainerConfig) -> Value {
    let limits = &request.resources;
    let rate = |one: &DeviceRate| json!({ "Path": one.device, "Rate": one.rate });
    json!({
        "Memory": limits.memory.map_or(0, |size| size.0),
        "MemoryReservation": limits.memory_reservation.map_or(0, |size| size.0),
        "MemorySwap": match limits.memory_swap {
            None => 0,
            Some(SwapLimit::Unlimited) => -1,
            Some(SwapLimit::Total(size)) => size.signed(),
        },
        "MemorySwappiness": limits.memory_swappiness,
        "OomKillDisable": limits.oom_kill_disable,
        "NanoCpus": limits.cpus.map_or(0, |cpus| cpus.0),
        "CpuShares": limits.cpu_shares.map_or(0, |shares| shares.0),
        "CpuPeriod": limits.cpu_period.unwrap_or(0),
        "CpuQuota": limits.cpu_quota.unwrap_or(0),
        "CpuRealtimePeriod": limits.cpu_rt_period.unwrap_or(0),
        "CpuRealtimeRuntime": limits.cpu_rt_runtime.unwrap_or(0),
        "CpusetCpus": limits.cpuset_cpus.as_ref().map_or("", |list| &list.0),
        "CpusetMems": limits.cpuset_mems.as_ref().map_or("", |list| &list.0),
        "PidsLimit": limits.pids_limit.map(|limit| limit.0.unwrap_or(0)),
        "BlkioWeight": limits.blkio_weight.unwrap_or(0),
        "BlkioWeightDevice": each(&limits.blkio_weight_device, |one| json!({ "Path": one.device, "Weight": one.rate })),
        "BlkioDeviceReadBps": each(&limits.device_read_bps, rate),
        "BlkioDeviceWriteBps": each(&limits.device_write_bps, rate),
        "BlkioDeviceReadIOps": each(&limits.device_read_iops, rate),
        "BlkioDeviceWriteIOps": each(&limits.device_write_iops, rate),
        "Ulimits": each(&request.ulimits, |limit| {
            json!({ "Name": limit.name, "Soft": limit.soft.cast_signed(), "Hard": limit.hard.cast_signed() })
        }),
    })
}

/// The requested bindings, with an empty host port for any free one.
fn requested_bindings(container: &Container) -> Value {
    let mut ports: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for port in &container.record.spec.ports {
        let address = port.host_ip.map(|address| address.to_string());
        for (host_port, container_port) in port.pairs() {
            let host_port = match host_port {
                0 => String::new(),
                port => port.to_string(),
            };
            ports
                .entry(format!("{container_port}/{}", port.protocol))
                .or_default()
                .push(json!({ "HostIp": address.as_deref().unwrap_or_default(), "HostPort": host_port }));
        }
    }
    for port in &container.service_ports {
        let address = port.host_ip.map(|address| address.to_string());
        ports
            .entry(format!("{}/{}", port.container_port, port.protocol))
            .or_default()
            .push(json!({ "HostIp": address.unwrap_or_default(), "HostPort": port.host_port.to_string() }));
    }
    json!(ports)
}
