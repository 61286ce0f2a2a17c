//! Turns the JSON schema into compose files: one for each form of each key.

use std::process::Command;

use serde_json::{Map, Value, json};

/// Valid values, by the end of their path. `[]` is an item of a list, and `*` an entry of a
/// mapping. A key that isn't listed gets a word, the number 1, or both `true` and `false`.
const VALUES: &str = r#"
include[] | include[].path | include[].path[] = "other.yaml"
env_file | env_file[] | env_file[].path | label_file | label_file[] | file = "variables"
include[].project_directory | build | build.context = "src"
env_file[].format = "raw"
extends | extends.service = "base"
jobs.*.extends | jobs.*.extends.service = "task"
extends.file = "other.yaml"
secrets.*.environment | configs.*.environment = "TOKEN"
secrets[] | secrets[].source | configs[] | configs[].source = "item"
secrets[].mode | configs[].mode | tmpfs.mode = ["0440", 288]
uid | gid | user | group_add[] = ["1000", 1000]
depends_on[] | links[] | volumes_from[] = "db"
networks[] = "item"
environment[] | labels[] | annotations[] | args[] | options[] = "NAME=value"
sysctls[] = "net.core.somaxconn=99"
sysctls.* = ["99", 99]
additional_contexts[] = "lib=src"
additional_contexts.* | ssh.* = "src"
ssh[] = "default"
extra_hosts[] = "other:192.0.2.1"
extra_hosts.* | extra_hosts.*[] | dns | dns[] | host_ip = "127.0.0.1"
cap_add[] | cap_drop[] = "NET_ADMIN"
security_opt[] = "no-new-privileges"
device_cgroup_rules[] = "c 42:* rmw"
devices[] | devices[].source | devices[].target = "/dev/fuse"
permissions = "rw"
capabilities[] = "gpu"
devices[].driver | gpus[].driver = "nvidia"
device_ids[] | cpuset = "0"
weight_device[].path | device_read_bps[].path | device_read_iops[].path = "/dev/sda"
device_write_bps[].path | device_write_iops[].path = "/dev/sda"
weight | cpu_shares = ["300", 300]
cpu_period | cpu_quota | cpu_rt_period | cpu_rt_runtime = ["50000", 50000]
mem_limit | mem_reservation | memswap_limit | shm_size | memory | tmpfs.size = ["64m", 67108864]
cpus | max_failure_ratio = ["0.5", 0.5]
replicas | scale | parallelism = ["2", 2]
umask = ["0027", 23]
delay | monitor | window | interval | timeout | start_period | start_interval = "7s"
stop_grace_period | pull_refresh_after = "7s"
stop_signal = "SIGINT"
depends_on.*.restart = "true"
test[] = "NONE"
userns_mode = "auto"
ipc | pid | uts | network_mode | build.network = "host"
platform | platforms[] = "linux/arm64"
pull_policy = "always"
restart | restart_policy.condition = "on-failure"
mac_address = "02:00:00:00:00:01"
logging.driver = "syslog"
oom_score_adj = ["7", 7]
env_file[].required = ["false", false]
secrets.*.external | configs.*.external = ["true", true]
services.*.networks.*.driver_opts.* | jobs.*.networks.*.driver_opts.* = ["lan", 1]
pre_start[].networks.*.driver_opts.* = ["lan", 1]
logging.options.* = ["3", 3]
tmpfs | tmpfs[] | working_dir | volumes[].target | watch[].target | cgroup_parent = "/srv"
volumes[] = "item:/srv"
volumes[].source = "item"
propagation = "rslave"
entitlements[] = "network.host"
ports[] | ports[].target | ports[].published | expose[] = ["8080", 8080]
ports[].mode = "host"
protocol = "udp"
deploy.mode = "global"
endpoint_mode = "dnsrr"
failure_action = "continue"
constraints[] = "node.role == worker"
spread = "node.labels.zone"
ipv4_address | gateway | aux_addresses.* = "10.9.0.2"
ipv6_address = "fd00::2"
link_local_ips[] = "169.254.0.2"
subnet = "10.9.0.0/16"
ip_range = "10.9.1.0/24"
volumes.*.driver_opts.* = ["size=1m", 1]
schedule[] | cron = "0 4 * * *"
timezone = "Europe/Berlin"
"#;

/// The names of the entries of a mapping, by the end of its path. The default is `item`.
const NAMES: &str = r#"
services | jobs = "web"
depends_on = "db"
sysctls = "net.core.somaxconn"
ulimits = "nofile"
logging.options = "max-file"
volumes.*.driver_opts = "o"
networks.*.driver_opts = "com.docker.network.endpoint.ifname"
"#;

/// The other keys that a mapping needs, by the end of its path. An entry for `PATH.KEY!` counts
/// instead if the sample is about that key.
const NEIGHBOURS: &str = r#"
services.* = {"image": "web"}
services.*.build! = {}
services.*.develop! = {"build": "."}
services.*.cpu_period! = {"image": "web", "cpu_quota": 10000}
jobs.* = {"image": "web", "triggers": {"manual": true}}
jobs.*.build! = {"triggers": {"manual": true}}
jobs.*.cpu_period! = {"image": "web", "cpu_quota": 10000, "triggers": {"manual": true}}
triggers = {"manual": true}
schedule[] = {"cron": "@daily"}
include[] = {"path": "included.yaml"}
extends = {"service": "base"}
jobs.*.extends = {"service": "task"}
pre_start[] | post_start[] | pre_stop[] | exec = {"command": "run"}
pre_start[].cpu_period! = {"command": "run", "cpu_quota": 10000}
watch[] = {"path": ".", "action": "sync+exec", "target": "/app", "exec": {"command": "run"}}
env_file[] = {"path": "quoted"}
env_file[].required! = {"path": "missing"}
secrets[] | configs[] = {"source": "item"}
secrets.* | configs.* = {"file": "quoted"}
secrets.*.environment! | secrets.*.external! = {}
configs.*.environment! | configs.*.external! | configs.*.content! = {}
depends_on.* = {"condition": "service_started"}
devices[] = {"source": "/dev/null"}
reservations.devices[] | gpus[] = {"capabilities": ["gpu"]}
weight_device[] = {"path": "/dev/sdb", "weight": 200}
device_read_bps[] | device_read_iops[] = {"path": "/dev/sdb", "rate": 2}
device_write_bps[] | device_write_iops[] = {"path": "/dev/sdb", "rate": 2}
ulimits.* = {"soft": 0, "hard": 9}
ports[] = {"target": 80}
preferences[] = {"spread": "node.id"}
ipam.config[] = {"subnet": "10.9.0.0/20"}
volumes[] = {"type": "volume", "target": "/data"}
volumes[].bind! = {"type": "bind", "source": "/srv", "target": "/data"}
volumes[].tmpfs! = {"type": "tmpfs", "target": "/data"}
volumes[].image! = {"type": "image", "source": "web", "target": "/data"}
volumes[].volume! = {"type": "volume", "source": "item", "target": "/data"}
volumes[].type! = {"source": "item", "target": "/data"}
volumes.*.driver_opts = {"type": "tmpfs", "device": "tmpfs"}
provider = {"type": "cloud"}
models.* = {"model": "small"}
"#;

/// One form of one key.
pub(super) struct Sample {
    /// The key, such as `services.*.volumes[].bind.propagation`.
    pub(super) path: String,
    /// A value that has the key in this form, and all else that it needs.
    pub(super) with: Value,
    /// The same value without the key; `None` if nothing is left.
    pub(super) without: Option<Value>,
}

/// Returns the samples of all keys, each as the top level of a file.
pub(super) fn all() -> Vec<Sample> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/setup/compose-schema");
    let output = Command::new(script).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let path = String::from_utf8(output.stdout).unwrap();
    let schema = serde_json::from_slice(&std::fs::read(path.trim()).unwrap()).unwrap();
    Schema(&schema).samples(&schema, "")
}

struct Schema<'a>(&'a Value);

impl Schema<'_> {
    fn samples(&self, node: &Value, path: &str) -> Vec<Sample> {
        let node = self.resolved(node);
        if let Some(forms) = node["oneOf"].as_array() {
            return forms
                .iter()
                .flat_map(|form| self.samples(form, path))
                .collect();
        }
        let sample = |with| Sample {
            path: path.to_owned(),
            with,
            without: None,
        };
        if let Some(words) = node["enum"].as_array() {
            return words.iter().cloned().map(sample).collect();
        }

        let types = match &node["type"] {
            Value::Array(types) => types.iter().filter_map(Value::as_str).collect(),
            one => vec![one.as_str().unwrap_or("object")],
        };
        let mut samples = Vec::new();
        for kind in &types {
            match *kind {
                "object" => samples.extend(self.of_mapping(node, path)),
                "array" => samples.extend(self.of_list(node, path)),
                kind => samples.extend(scalars(kind, &types, path).into_iter().map(sample)),
            }
        }
        samples
    }

    fn of_list(&self, node: &Value, path: &str) -> Vec<Sample> {
        let in_list = |item: Sample| Sample {
            path: item.path,
            with: json!([item.with]),
            without: item.without.map(|rest| json!([rest])),
        };
        let items = self.samples(&node["items"], &format!("{path}[]"));
        items.into_iter().map(in_list).collect()
    }

    fn of_mapping(&self, node: &Value, path: &str) -> Vec<Sample> {
        let mut samples = Vec::new();
        for (key, schema) in self.keys(node) {
            let below = format!("{path}.{key}");
            let below = below.trim_start_matches('.');
            let name = match key {
                "*" => look_up(NAMES, path).unwrap_or(json!("item")),
                key => json!(key),
            };
            let name = name.as_str().unwrap();
            let neighbours =
                look_up(NEIGHBOURS, &format!("{below}!")).or(look_up(NEIGHBOURS, path));

            let beside_neighbours = |value: Option<Value>| {
                let mut mapping: Map<String, Value> = neighbours
                    .clone()
                    .map_or_else(Map::new, |keys| serde_json::from_value(keys).unwrap());
                mapping.remove(name);
                mapping.extend(value.map(|value| (name.to_owned(), value)));
                Value::Object(mapping)
            };
            samples.extend(self.samples(schema, below).into_iter().map(|inner| Sample {
                path: inner.path,
                with: beside_neighbours(Some(inner.with)),
                without: Some(beside_neighbours(inner.without)),
            }));
        }
        samples
    }

    /// Returns the keys of a mapping with their schemas. `*` stands for any name.
    fn keys<'n>(&'n self, node: &'n Value) -> Vec<(&'n str, &'n Value)> {
        let entries = |key: &str| node[key].as_object().into_iter().flatten();
        let named = entries("properties").map(|(key, schema)| (key.as_str(), schema));
        let patterns = entries("patternProperties").filter(|(pattern, _)| *pattern != "^x-");
        let parts = node["allOf"].as_array().into_iter().flatten();

        named
            .chain(patterns.map(|(_, schema)| ("*", schema)))
            .chain(parts.flat_map(|part| self.keys(self.resolved(part))))
            .collect()
    }

    fn resolved<'n>(&'n self, node: &'n Value) -> &'n Value {
        match node["$ref"].as_str() {
            Some(reference) => self.resolved(self.0.pointer(&reference[1..]).unwrap()),
            None => node,
        }
    }
}

/// Returns values of one of the `types` that a key allows.
fn scalars(kind: &str, types: &[&str], path: &str) -> Vec<Value> {
    let listed = match look_up(VALUES, path) {
        Some(Value::Array(values)) => values,
        value => Vec::from_iter(value),
    };
    let first = |fits: fn(&Value) -> bool| listed.iter().find(|value| fits(value)).cloned();
    let is_number = types.contains(&"integer") || types.contains(&"number");
    let is_flag = types.contains(&"boolean") && !is_number;

    match kind {
        "null" => vec![Value::Null],
        "boolean" if let Some(flag) = first(Value::is_boolean) => vec![flag],
        "boolean" => vec![json!(true), json!(false)],
        "string" if is_flag && listed.is_empty() => vec![json!("true"), json!("false")],
        "string" => {
            let usual = if is_number { "1" } else { "word" };
            vec![first(Value::is_string).unwrap_or(json!(usual))]
        }
        _ => vec![first(Value::is_number).unwrap_or(json!(1))],
    }
}

/// Returns the value of the longest end of a path that a table has.
fn look_up(table: &str, path: &str) -> Option<Value> {
    let path = format!(".{path}");
    let rows = table.lines().filter_map(|line| line.split_once(" = "));
    let ends = rows.flat_map(|(ends, value)| ends.split(" | ").map(move |end| (end, value)));
    let fitting = ends.filter(|(end, _)| {
        path.strip_suffix(end)
            .is_some_and(|rest| rest.ends_with('.'))
    });

    let (_, value) = fitting.max_by_key(|(end, _)| end.len())?;
    Some(serde_json::from_str(value).unwrap())
}
