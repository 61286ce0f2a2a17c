//! Lists where each field of a service's spec goes in a compose file.

use serde_json::{Value, json};

use crate::json::entry;

/// Says where a field of the spec goes, and how its value is converted.
pub(super) struct Field {
    in_spec: &'static str,
    in_file: &'static str,
    convert: fn(Value) -> Value,
}

const fn same(in_spec: &'static str, in_file: &'static str) -> Field {
    converted(in_spec, in_file, std::convert::identity)
}

const fn converted(
    in_spec: &'static str,
    in_file: &'static str,
    convert: fn(Value) -> Value,
) -> Field {
    Field {
        in_spec,
        in_file,
        convert,
    }
}

/// These paths begin at `TaskTemplate.ContainerSpec`.
#[rustfmt::skip]
pub(super) const CONTAINER: &[Field] = &[
    same("Image", "image"),
    same("Command", "entrypoint"),
    same("Args", "command"),
    same("Env", "environment"),
    converted("Labels", "labels", labels),
    same("Hostname", "hostname"),
    same("Dir", "working_dir"),
    same("User", "user"),
    same("Groups", "group_add"),
    same("TTY", "tty"),
    same("OpenStdin", "stdin_open"),
    same("Init", "init"),
    same("ReadOnly", "read_only"),
    same("Sysctls", "sysctls"),
    same("CapabilityAdd", "cap_add"),
    same("CapabilityDrop", "cap_drop"),
    same("OomScoreAdj", "oom_score_adj"),
    same("StopSignal", "stop_signal"),
    converted("StopGracePeriod", "stop_grace_period", duration),
    same("Healthcheck/Test", "healthcheck/test"),
    same("Healthcheck/Retries", "healthcheck/retries"),
    converted("Healthcheck/Interval", "healthcheck/interval", duration),
    converted("Healthcheck/Timeout", "healthcheck/timeout", duration),
    converted("Healthcheck/StartPeriod", "healthcheck/start_period", duration),
    converted("Healthcheck/StartInterval", "healthcheck/start_interval", duration),
    same("DNSConfig/Nameservers", "dns"),
    same("DNSConfig/Search", "dns_search"),
    same("DNSConfig/Options", "dns_opt"),
    converted("Hosts", "extra_hosts", hosts),
    converted("Ulimits", "ulimits", ulimits),
    converted("Privileges/NoNewPrivileges", "security_opt", |_| json!(["no-new-privileges"])),
];

/// These paths begin at `TaskTemplate`.
#[rustfmt::skip]
pub(super) const TASK: &[Field] = &[
    converted("Resources/Limits/NanoCPUs", "deploy/resources/limits/cpus", cpus),
    same("Resources/Limits/MemoryBytes", "deploy/resources/limits/memory"),
    same("Resources/Limits/Pids", "deploy/resources/limits/pids"),
    converted("Resources/Reservations/NanoCPUs", "deploy/resources/reservations/cpus", cpus),
    same("Resources/Reservations/MemoryBytes", "deploy/resources/reservations/memory"),
    same("RestartPolicy/Condition", "deploy/restart_policy/condition"),
    converted("RestartPolicy/Delay", "deploy/restart_policy/delay", duration),
    same("RestartPolicy/MaxAttempts", "deploy/restart_policy/max_attempts"),
    converted("RestartPolicy/Window", "deploy/restart_policy/window", duration),
    same("Placement/Constraints", "deploy/placement/constraints"),
    same("Placement/MaxReplicas", "deploy/placement/max_replicas_per_node"),
    converted("Placement/Preferences", "deploy/placement/preferences", preferences),
    same("LogDriver/Name", "logging/driver"),
    same("LogDriver/Options", "logging/options"),
];

/// These paths begin at the spec itself.
#[rustfmt::skip]
pub(super) const SERVICE: &[Field] = &[
    converted("Labels", "deploy/labels", labels),
    same("EndpointSpec/Mode", "deploy/endpoint_mode"),
    same("Mode/Replicated/Replicas", "deploy/replicas"),
    same("Mode/ReplicatedJob/TotalCompletions", "deploy/replicas"),
];

/// These paths begin at `UpdateConfig` or `RollbackConfig`.
#[rustfmt::skip]
pub(super) const UPDATE: &[Field] = &[
    same("Parallelism", "parallelism"),
    converted("Delay", "delay", duration),
    same("Order", "order"),
    same("FailureAction", "failure_action"),
    converted("Monitor", "monitor", duration),
    same("MaxFailureRatio", "max_failure_ratio"),
];

/// These paths begin at a published port.
#[rustfmt::skip]
pub(super) const PORT: &[Field] = &[
    same("Name", "name"),
    same("Protocol", "protocol"),
    same("TargetPort", "target"),
    same("PublishedPort", "published"),
    same("PublishMode", "mode"),
];

/// These paths begin at a reference to a secret or a config.
#[rustfmt::skip]
pub(super) const FILE: &[Field] = &[
    same("SecretName", "source"),
    same("ConfigName", "source"),
    same("File/Name", "target"),
    same("File/UID", "uid"),
    same("File/GID", "gid"),
    converted("File/Mode", "mode", octal),
];

/// These paths begin at a mount.
#[rustfmt::skip]
pub(super) const MOUNT: &[Field] = &[
    same("Type", "type"),
    same("Source", "source"),
    same("Target", "target"),
    same("ReadOnly", "read_only"),
    same("BindOptions/Propagation", "bind/propagation"),
    converted("BindOptions/NonRecursive", "bind/recursive", |_| json!("disabled")),
    same("VolumeOptions/NoCopy", "volume/nocopy"),
    same("VolumeOptions/Subpath", "volume/subpath"),
    same("TmpfsOptions/SizeBytes", "tmpfs/size"),
    converted("TmpfsOptions/Mode", "tmpfs/mode", octal),
];

/// These paths begin at the `VolumeOptions` of a mount, and lead to the definition of a volume.
#[rustfmt::skip]
pub(super) const VOLUME: &[Field] = &[
    converted("Labels", "labels", labels),
    same("DriverConfig/Name", "driver"),
    same("DriverConfig/Options", "driver_opts"),
];

/// Docker fills in these fields by itself, or they are translated with the networks.
#[rustfmt::skip]
pub(super) const IGNORED: &[&str] = &[
    "Name", "ForceUpdate", "Runtime", "Isolation", "Platforms", "SecretID", "ConfigID", "Target",
    "Aliases",
];

/// Moves these fields from a part of the spec to a part of the compose file. A field that is
/// `false` is dropped, because that is the default.
pub(super) fn translate(from: &mut Value, to: &mut Value, fields: &[Field]) {
    for field in fields {
        let value = take(from, field.in_spec);
        if !value.is_null() && value != false {
            *entry(to, field.in_file) = (field.convert)(value);
        }
    }
}

/// Takes the value at a path out of a part of the spec. Returns `null` if there is none.
pub(super) fn take(from: &mut Value, path: &str) -> Value {
    let value = from.pointer_mut(&format!("/{path}"));
    value.map(Value::take).unwrap_or_default()
}

fn duration(nanos: Value) -> Value {
    let millis = nanos.as_u64().unwrap_or_default() / 1_000_000;
    json!(format!("{millis}ms"))
}

fn cpus(nanos: Value) -> Value {
    json!(nanos.as_f64().map(|nanos| nanos / 1e9))
}

fn octal(mode: Value) -> Value {
    json!(format!("0{:o}", mode.as_u64().unwrap_or_default()))
}

/// Leaves out the labels that a deployment of the stack adds by itself.
fn labels(mut labels: Value) -> Value {
    if let Some(labels) = labels.as_object_mut() {
        labels.retain(|key, _| !key.starts_with("com.docker.stack."));
    }
    labels
}

/// Turns lines of `/etc/hosts`, as Swarm has them, into `NAME:ADDRESS`.
fn hosts(lines: Value) -> Value {
    items(&lines)
        .filter_map(|line| line.as_str()?.split_once(' '))
        .flat_map(|(address, names)| {
            names
                .split_whitespace()
                .map(move |name| format!("{name}:{address}"))
        })
        .collect()
}

fn ulimits(limits: Value) -> Value {
    items(&limits)
        .map(|limit| {
            let name = limit["Name"].as_str().unwrap_or_default();
            (name, json!({"soft": limit["Soft"], "hard": limit["Hard"]}))
        })
        .collect()
}

fn preferences(preferences: Value) -> Value {
    items(&preferences)
        .map(|preference| json!({"spread": preference["Spread"]["SpreadDescriptor"]}))
        .collect()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
