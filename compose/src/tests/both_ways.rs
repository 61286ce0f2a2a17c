//! Each key of a service is loaded for a project and for a stack. It means the same for both, or
//! one of them says that it doesn't follow the key, or the table of differences has it.

use std::collections::BTreeSet;
use std::fs;

use model::{ComposeOrigin, STACK_LABEL, ServiceSpec};

use crate::{Dialect, Project, Request, Source, load, load_project};

const REFERENCE: &str = include_str!("../../../docs/reference/compose-files.md");

/// A value for each key. Those of `deploy` begin with that word.
const SAMPLES: &str = r#"
image: other
command: [run]
entrypoint: [sh]
environment: {A: b}
env_file: file
working_dir: /srv
user: '7'
group_add: ['8']
hostname: web
domainname: example.org
labels: {a: b}
label_file: file
tty: true
stdin_open: true
init: true
read_only: true
stop_signal: SIGINT
stop_grace_period: 3s
healthcheck: {test: 'true', interval: 1s}
volumes: ['data:/data', '/srv:/srv:ro']
tmpfs: /tmp
ports: ['8080:80']
expose: [80]
networks: {default: {aliases: [www]}}
links: ['db:database']
container_name: site
network_mode: host
secrets: [key]
configs: [settings]
depends_on: [db]
cap_add: [NET_ADMIN]
cap_drop: [CHOWN]
privileged: true
devices: [/dev/null]
security_opt: [no-new-privileges]
sysctls: {net.core.somaxconn: 99}
ulimits: {nofile: 99}
shm_size: 1m
oom_score_adj: 7
cgroup_parent: /group
gpus: all
pid: host
ipc: host
dns: 192.0.2.1
dns_search: example.org
dns_opt: [use-vc]
extra_hosts: ['a:192.0.2.1']
logging: {driver: none}
pull_policy: always
platform: linux/arm64
cpus: 0.5
cpu_shares: 512
cpu_period: 50000, cpu_quota: 25000
cpu_quota: 25000, cpu_period: 50000
mem_limit: 64m
mem_reservation: 32m
memswap_limit: 128m, mem_limit: 64m
pids_limit: 99
scale: 2
restart: on-failure
build: .
profiles: [debug]
extends: db
annotations: {a: b}
attach: false
blkio_config: {weight: 300}
cgroup: host
cpu_count: 2
cpu_percent: 50
cpu_rt_period: 1000
cpu_rt_runtime: 500
cpuset: '0'
credential_spec: {file: a}
develop: {watch: [{path: ., action: restart}]}
device_cgroup_rules: ['c 42:* rmw']
isolation: default
mac_address: 02:00:00:00:00:01
mem_swappiness: 7
models: [a]
oom_kill_disable: true
pull_refresh_after: 1h
runtime: other
storage_opt: {size: 1g}
use_api_socket: true
userns_mode: auto
uts: host
umask: '0077'
external_links: [other]
post_start: [{command: 'true'}]
pre_start: [{command: 'true'}]
pre_stop: [{command: 'true'}]
provider: {type: a}
volumes_from: [db]
deploy mode: global
deploy replicas: 2
deploy labels: {a: b}
deploy endpoint_mode: dnsrr
deploy placement: {constraints: [node.role == worker]}
deploy resources: {limits: {memory: 64m}}
deploy restart_policy: {condition: on-failure}
deploy update_config: {parallelism: 2}
deploy rollback_config: {parallelism: 2}
x-gate: always
x-gate-timeout: 2m
x-group: db
x-min-healthy: 1
x-autoscale: {min: 1, max: 2, cpu: 60%}
x-schedule: '@daily', deploy: {mode: replicated-job}
x-stateless: true
x-https: {host: example.org, port: 80}
x-at-most-one: true
x-snapshot: {before: sync}
x-replicate: {}
x-backup: {repo: /backups, schedule: '@daily', secret: key}
x-rebalance: true
x-max-skew: 1
x-canary: {replicas: 1}
x-balance-evenly: true
x-prefer-local: true
x-drain-timeout: 3s
x-mode: http
"#;

/// The result of loading a file.
#[derive(Debug, PartialEq)]
enum Loaded {
    /// The service `web`, unless it is left out; and the options that are not in its spec.
    Followed(Option<Box<ServiceSpec>>, String),
    Warned,
    Refused(String),
}

/// Loads a file whose service `web` has these keys, for a project and for a stack.
fn both_ways(keys: &str) -> [Loaded; 2] {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("file"), "A=b").unwrap();
    let text = format!(
        "x-base: &base {{image: web, restart: always}}
services:
  web: {{<<: *base, {keys}}}
  db: {{image: db, user: db}}
volumes: {{data: }}
secrets: {{key: {{content: RESTIC_PASSWORD=word}}}}
configs: {{settings: {{content: a}}}}"
    );
    let request = Request {
        stack: "shop".to_owned(),
        files: vec![Source::Stdin(text)],
        directory: directory.path().to_owned(),
        dialect: Dialect::Compose,
        ..Request::default()
    };
    let web = |spec: &ServiceSpec| {
        let mut spec = Box::new(spec.clone());
        spec.task.container.labels.remove(STACK_LABEL);
        // Each sample is in a directory of its own.
        if let Some(naming) = &mut spec.task.naming {
            naming.origin = ComposeOrigin::default();
        }
        (spec.name == "shop/web").then_some(spec)
    };
    let options = |project: &Project| {
        let service = project.services.iter().find(|one| one.name == "web");
        format!("{:?}", service.map(|service| &service.host))
    };
    let project = match load_project(&request) {
        Err(error) => Loaded::Refused(error.to_string()),
        Ok((_, warnings)) if !warnings.is_empty() => Loaded::Warned,
        Ok((project, _)) => {
            let spec = project.services.iter().find_map(|one| web(&one.spec));
            Loaded::Followed(spec, options(&project))
        }
    };
    let stack = match load(&request) {
        Err(error) => Loaded::Refused(error.to_string()),
        Ok(loaded) if !loaded.warnings.is_empty() => Loaded::Warned,
        Ok(loaded) => Loaded::Followed(
            loaded.stack.services.iter().find_map(web),
            options(&loaded.sources),
        ),
    };
    [project, stack]
}

/// Returns the key of a sample, and the text that puts it at its place in a service.
fn place(sample: &str) -> (&str, String) {
    let (key, _) = sample.split_once(':').unwrap();
    match key {
        "x-replicate" | "x-backup" => (
            key,
            format!("volumes: [{{type: bind, source: ./files, target: /files, {sample}}}]"),
        ),
        "x-max-skew" => (
            key,
            format!(
                "deploy: {{placement: {{preferences: [{{spread: node.labels.a, {sample}}}]}}}}"
            ),
        ),
        "x-mode" => (
            key,
            format!("ports: [{{target: 80, published: 80, {sample}}}]"),
        ),
        _ => match (key.strip_prefix("deploy "), sample.strip_prefix("deploy ")) {
            (Some(key), Some(sample)) => (key, format!("deploy: {{{sample}}}")),
            _ => (key, sample.to_owned()),
        },
    }
}

/// Returns the keys in backticks in the first column of the table below a heading.
fn keys_in_table(heading: &str) -> BTreeSet<&'static str> {
    let (_, section) = REFERENCE.split_once(&format!("\n## {heading}\n")).unwrap();
    let lines = section.lines().take_while(|line| !line.starts_with('#'));
    let cells = lines.filter_map(|line| line.split('|').nth(1));
    let quoted = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    let keys = quoted.filter_map(|text| text.trim_start_matches("deploy.").split(':').next());
    keys.collect()
}

#[test]
fn each_key_of_the_reference_has_a_sample() {
    let samples = SAMPLES.trim().lines();
    let sampled: BTreeSet<&str> = samples.map(|sample| place(sample).0).collect();
    for heading in ["Services", "`deploy`", "Extensions"] {
        let mut keys = keys_in_table(heading);
        // These are values of `runtime`.
        keys.retain(|key| !sampled.contains(key) && !["runsc", "kata"].contains(key));
        assert!(keys.is_empty(), "{keys:?}");
    }
}

#[test]
fn each_key_means_the_same_or_warns_or_is_in_the_table_of_differences() {
    let listed = keys_in_table("On one host");
    let [plain_project, plain_stack] = both_ways("");
    let (Loaded::Followed(_, of_plain_project), Loaded::Followed(_, of_plain_stack)) =
        (&plain_project, &plain_stack)
    else {
        panic!("{plain_project:?}, {plain_stack:?}");
    };
    let mut unlisted = Vec::new();
    for (key, keys) in SAMPLES.trim().lines().map(place) {
        let [project, stack] = both_ways(&keys);
        let is_alike = match (&project, &stack) {
            (Loaded::Followed(one, of_project), Loaded::Followed(other, of_stack)) => {
                let has_effect = project != plain_project && stack != plain_stack;
                let is_read_by_both =
                    (of_project == of_plain_project) == (of_stack == of_plain_stack);
                has_effect && one == other && is_read_by_both
            }
            (Loaded::Warned, Loaded::Warned) => true,
            // Otherwise a mistake in a sample would go unnoticed.
            (Loaded::Refused(why), _) if key != "provider" => panic!("{key}: {why}"),
            (Loaded::Refused(_), Loaded::Refused(_)) => true,
            _ => false,
        };
        if !is_alike && !listed.contains(key) {
            unlisted.push(key);
        }
    }
    assert!(unlisted.is_empty(), "{unlisted:?}");
}

#[test]
fn every_duration_has_the_same_notation() {
    for sample in [
        "stop_grace_period: TIME",
        "healthcheck: {test: x, interval: TIME, timeout: TIME}",
        "healthcheck: {test: x, start_period: TIME, start_interval: TIME}",
        "deploy update_config: {delay: TIME, monitor: TIME}",
        "deploy rollback_config: {delay: TIME, monitor: TIME}",
        "deploy restart_policy: {delay: TIME, window: TIME}",
        "x-gate-timeout: TIME",
        "x-drain-timeout: TIME",
        "x-canary: {for: TIME}",
        "x-autoscale: {min: 1, max: 2, requests-per-second: 9, cooldown: TIME}",
        "x-snapshot: {max-pause: TIME}",
        "x-replicate: {every: TIME}",
        "x-replicate: {every: 10s, failover: {max-age: TIME}}",
        "x-https: {host: example.org, port: 80, timeout: TIME}",
        "x-https: {host: example.org, port: 80, wait: TIME}",
        "x-https: {host: example.org, port: 80, hsts: TIME}",
        "x-https: {host: example.org, port: 80, rate-limit: 5/TIME}",
    ] {
        let (_, keys) = place(sample);
        for (text, is_valid) in [
            ("90s", true),
            ("1m30s", true),
            ("1.5m", true),
            ("1w", false),
        ] {
            let loaded = both_ways(&keys.replace("TIME", text));
            let is_refused = loaded.iter().any(|way| matches!(way, Loaded::Refused(_)));
            assert_eq!(is_refused, !is_valid, "{sample} with {text}: {loaded:?}");
        }
    }
}

#[test]
fn an_empty_text_is_unset() {
    for (around, keys) in [
        (
            "KEY",
            "platform container_name network_mode pid ipc runtime mac_address cpuset stop_signal dns",
        ),
        ("build: {context: /app, KEY}", "dockerfile target network"),
        ("deploy: {KEY}", "mode endpoint_mode"),
        ("deploy: {update_config: {KEY}}", "failure_action"),
        ("logging: {KEY}", "driver"),
        ("networks: {default: {KEY}}", "ipv4_address ipv6_address"),
        ("ports: [{target: 80, KEY}]", "protocol mode host_ip"),
        ("secrets: [{source: key, KEY}]", "target uid"),
        ("volumes: [{type: volume, target: /a, KEY}]", "source"),
    ] {
        for key in keys.split(' ') {
            let empty = around.replace("KEY", &format!("{key}: '${{UNSET:-}}'"));
            assert_eq!(
                both_ways(&empty),
                both_ways(&around.replace("KEY", "")),
                "{empty}"
            );
        }
    }
    for kept in ["entrypoint: ''", "environment: {user: ''}", "mem_limit: ''"] {
        assert_ne!(both_ways(kept), both_ways(""), "{kept}");
    }
    let bind = both_ways("volumes: [{type: bind, source: '', target: /a}]");
    assert!(matches!(bind, [Loaded::Refused(_), Loaded::Refused(_)]));
}
