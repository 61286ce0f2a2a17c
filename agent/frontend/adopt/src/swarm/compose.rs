//! From the spec of a Swarm service to a service of a compose file. Pure.
//!
//! Each field is taken out of the spec when it is translated, so what is left can be named.

use serde_json::{Value, json};

use crate::docker::Json;

type Convert = fn(Value) -> Value;
/// The path in the spec, the path in the compose file, and the conversion of the value.
type Field = (&'static str, &'static str, Convert);

const SAME: Convert = |value| value;
const DURATION: Convert = |nanos| {
    json!(format!(
        "{}ms",
        nanos.as_u64().unwrap_or_default() / 1_000_000
    ))
};
const CPUS: Convert = |value| json!(value.as_f64().map(|nanos| nanos / 1e9));
const OCTAL: Convert = |mode| json!(format!("0{:o}", mode.as_u64().unwrap_or_default()));
const LABELS: Convert = |labels| {
    let own = labels
        .strings()
        .into_iter()
        .filter(|(key, _)| !key.starts_with("com.docker.stack."));
    own.collect()
};

#[rustfmt::skip]
const CONTAINER: &[Field] = &[
    ("Image", "image", SAME), ("Command", "entrypoint", SAME), ("Args", "command", SAME),
    ("Env", "environment", SAME), ("Labels", "labels", LABELS), ("Hostname", "hostname", SAME),
    ("Dir", "working_dir", SAME), ("User", "user", SAME), ("Groups", "group_add", SAME),
    ("TTY", "tty", SAME), ("OpenStdin", "stdin_open", SAME), ("Init", "init", SAME),
    ("ReadOnly", "read_only", SAME), ("Sysctls", "sysctls", SAME),
    ("CapabilityAdd", "cap_add", SAME), ("CapabilityDrop", "cap_drop", SAME),
    ("OomScoreAdj", "oom_score_adj", SAME), ("StopSignal", "stop_signal", SAME),
    ("StopGracePeriod", "stop_grace_period", DURATION),
    ("Healthcheck/Test", "healthcheck/test", SAME),
    ("Healthcheck/Retries", "healthcheck/retries", SAME),
    ("Healthcheck/Interval", "healthcheck/interval", DURATION),
    ("Healthcheck/Timeout", "healthcheck/timeout", DURATION),
    ("Healthcheck/StartPeriod", "healthcheck/start_period", DURATION),
    ("Healthcheck/StartInterval", "healthcheck/start_interval", DURATION),
    ("DNSConfig/Nameservers", "dns", SAME), ("DNSConfig/Search", "dns_search", SAME),
    ("DNSConfig/Options", "dns_opt", SAME), ("Hosts", "extra_hosts", hosts),
    ("Ulimits", "ulimits", ulimits),
    ("Privileges/NoNewPrivileges", "security_opt", |_| json!(["no-new-privileges"])),
];
#[rustfmt::skip]
const TASK: &[Field] = &[
    ("Resources/Limits/NanoCPUs", "deploy/resources/limits/cpus", CPUS),
    ("Resources/Limits/MemoryBytes", "deploy/resources/limits/memory", SAME),
    ("Resources/Limits/Pids", "deploy/resources/limits/pids", SAME),
    ("Resources/Reservations/NanoCPUs", "deploy/resources/reservations/cpus", CPUS),
    ("Resources/Reservations/MemoryBytes", "deploy/resources/reservations/memory", SAME),
    ("RestartPolicy/Condition", "deploy/restart_policy/condition", SAME),
    ("RestartPolicy/Delay", "deploy/restart_policy/delay", DURATION),
    ("RestartPolicy/MaxAttempts", "deploy/restart_policy/max_attempts", SAME),
    ("RestartPolicy/Window", "deploy/restart_policy/window", DURATION),
    ("Placement/Constraints", "deploy/placement/constraints", SAME),
    ("Placement/MaxReplicas", "deploy/placement/max_replicas_per_node", SAME),
    ("Placement/Preferences", "deploy/placement/preferences", preferences),
    ("LogDriver/Name", "logging/driver", SAME), ("LogDriver/Options", "logging/options", SAME),
];
#[rustfmt::skip]
const SERVICE: &[Field] = &[
    ("Labels", "deploy/labels", LABELS), ("EndpointSpec/Mode", "deploy/endpoint_mode", SAME),
    ("Mode/Replicated/Replicas", "deploy/replicas", SAME),
    ("Mode/ReplicatedJob/TotalCompletions", "deploy/replicas", SAME),
];
#[rustfmt::skip]
const UPDATE: &[Field] = &[
    ("Parallelism", "parallelism", SAME), ("Delay", "delay", DURATION), ("Order", "order", SAME),
    ("FailureAction", "failure_action", SAME), ("Monitor", "monitor", DURATION),
    ("MaxFailureRatio", "max_failure_ratio", SAME),
];
#[rustfmt::skip]
const PORT: &[Field] = &[
    ("Name", "name", SAME), ("Protocol", "protocol", SAME), ("TargetPort", "target", SAME),
    ("PublishedPort", "published", SAME), ("PublishMode", "mode", SAME),
];
#[rustfmt::skip]
const FILE: &[Field] = &[
    ("SecretName", "source", SAME), ("ConfigName", "source", SAME), ("File/Name", "target", SAME),
    ("File/UID", "uid", SAME), ("File/GID", "gid", SAME), ("File/Mode", "mode", OCTAL),
];
#[rustfmt::skip]
const MOUNT: &[Field] = &[
    ("Type", "type", SAME), ("Source", "source", SAME), ("Target", "target", SAME),
    ("ReadOnly", "read_only", SAME), ("BindOptions/Propagation", "bind/propagation", SAME),
    ("BindOptions/NonRecursive", "bind/recursive", |_| json!("disabled")),
    ("VolumeOptions/NoCopy", "volume/nocopy", SAME),
    ("VolumeOptions/Subpath", "volume/subpath", SAME),
    ("TmpfsOptions/SizeBytes", "tmpfs/size", SAME), ("TmpfsOptions/Mode", "tmpfs/mode", OCTAL),
];
#[rustfmt::skip]
const VOLUME: &[Field] = &[
    ("Labels", "labels", LABELS), ("DriverConfig/Name", "driver", SAME),
    ("DriverConfig/Options", "driver_opts", SAME),
];
/// Fields that Docker fills in by itself, or that the caller translates.
#[rustfmt::skip]
const IGNORED: &[&str] = &[
    "Name", "ForceUpdate", "Runtime", "Isolation", "Platforms", "SecretID", "ConfigID", "Target",
    "Aliases",
];

/// Adds the service `key` to a compose file, without its networks. Returns the fields of the spec
/// that the file doesn't have.
pub(super) fn add_service(file: &mut Value, key: &str, mut spec: Value) -> Vec<String> {
    let mut service = json!({});
    for (theirs, ours) in [
        ("Global", "global"),
        ("ReplicatedJob", "replicated-job"),
        ("GlobalJob", "global-job"),
    ] {
        if spec["Mode"].get(theirs).is_some() {
            service["deploy"]["mode"] = json!(ours);
        }
    }
    let job = &mut spec["Mode"]["ReplicatedJob"];
    if job["MaxConcurrent"] == job["TotalCompletions"] {
        job["MaxConcurrent"].take();
    }
    translate(&mut spec, &mut service, SERVICE);
    translate(&mut spec["TaskTemplate"], &mut service, TASK);
    translate(
        &mut spec["UpdateConfig"],
        &mut service["deploy"]["update_config"],
        UPDATE,
    );
    translate(
        &mut spec["RollbackConfig"],
        &mut service["deploy"]["rollback_config"],
        UPDATE,
    );
    service["ports"] = each(&mut spec["EndpointSpec"]["Ports"], PORT, |_, _| {});
    let container = &mut spec["TaskTemplate"]["ContainerSpec"];
    translate(container, &mut service, CONTAINER);
    for (theirs, ours) in [("Secrets", "secrets"), ("Configs", "configs")] {
        service[ours] = each(&mut container[theirs], FILE, |_, reference| {
            file[ours][reference["source"].text()] = json!({"external": true})
        });
    }
    service["volumes"] = each(&mut container["Mounts"], MOUNT, |rest, mount| {
        if mount["type"] == "bind" {
            mount["bind"]["create_host_path"] =
                json!(rest["BindOptions"]["CreateMountpoint"].take() == true);
        } else if let Some(name) = mount["source"].as_str() {
            let key = name.replace(['{', '}', ' '], "");
            file["volumes"][&key]["name"] = json!(name);
            translate(
                &mut rest["VolumeOptions"],
                &mut file["volumes"][&key],
                VOLUME,
            );
            mount["source"] = json!(key);
        } else {
            rest["VolumeOptions"]["Labels"].take();
        }
    });
    file["services"][key] = service;
    left_over("Spec", &spec)
}

fn translate(from: &mut Value, to: &mut Value, fields: &[Field]) {
    for (source, target, convert) in fields {
        let value = from.pointer_mut(&format!("/{source}")).map(Value::take);
        if let Some(value) = value.filter(|value| !value.is_null() && *value != false) {
            *target
                .split('/')
                .fold(&mut *to, |parent, key| &mut parent[key]) = convert(value);
        }
    }
}

/// Translates a list. `finish` gets the rest of each item, and its translation.
fn each(
    list: &mut Value,
    fields: &[Field],
    mut finish: impl FnMut(&mut Value, &mut Value),
) -> Value {
    let items = list.as_array_mut().into_iter().flatten().map(|from| {
        let mut to = Value::Null;
        translate(from, &mut to, fields);
        finish(from, &mut to);
        to
    });
    items.collect()
}

/// Swarm has the lines of `/etc/hosts`.
fn hosts(lines: Value) -> Value {
    let lines = lines.items().filter_map(|line| line.text().split_once(' '));
    lines
        .flat_map(|(address, names)| {
            names
                .split_whitespace()
                .map(move |name| format!("{name}:{address}"))
        })
        .collect()
}

fn ulimits(limits: Value) -> Value {
    limits
        .items()
        .map(|limit| {
            (
                limit["Name"].text(),
                json!({"soft": limit["Soft"], "hard": limit["Hard"]}),
            )
        })
        .collect()
}

fn preferences(all: Value) -> Value {
    all.items()
        .map(|preference| json!({"spread": preference["Spread"]["SpreadDescriptor"]}))
        .collect()
}

fn left_over(path: &str, value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items
            .iter()
            .flat_map(|item| left_over(path, item))
            .collect(),
        Value::Object(fields) => fields
            .iter()
            .filter(|field| !IGNORED.contains(&field.0.as_str()))
            .flat_map(|(key, value)| left_over(&format!("{path}.{key}"), value))
            .collect(),
        _ if value.is_null() || *value == false || *value == 0 || *value == "" => Vec::new(),
        _ => vec![path.to_owned()],
    }
}

/// A compose file as YAML, without empty parts. Scalars and the items of lists are written as JSON,
/// and `$` is doubled, because Swarm's values have no variables.
pub(super) fn render(mapping: &Value, indent: usize) -> String {
    let inline = |value: &Value| value.to_string().replace('$', "$$");
    let mut text = String::new();
    for (key, value) in mapping.entries() {
        let (separator, body) = match value {
            Value::Null | Value::Object(_) => ('\n', render(value, indent + 2)),
            Value::Array(items) => (
                '\n',
                items
                    .iter()
                    .map(|item| format!("{:indent$}  - {}\n", "", inline(item)))
                    .collect(),
            ),
            _ => (' ', inline(value) + "\n"),
        };
        if !body.is_empty() {
            let is_plain = key
                .bytes()
                .all(|byte| byte.is_ascii_lowercase() || byte == b'_');
            let key = if is_plain {
                key.clone()
            } else {
                json!(key).to_string()
            };
            text += &format!("{:indent$}{key}:{separator}{body}", "");
        }
    }
    text
}
