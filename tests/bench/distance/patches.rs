//! A release changes one dependency in a large layer, or the whole layer.
//!
//! The peer is a release of the same layer to nodes that have no earlier version of it, so that it
//! is sent whole.

use std::fs;
use std::time::{Duration, Instant};

use tests::cluster_registry::BUSYBOX;
use tests::databases::set_up;
use tests::{Cluster, Host, Running};

use super::links::Links;
use crate::measure::Count;
use crate::row::Bound::{AtMost, Below};
use crate::row::{Bar, Row};
use crate::volumes::row;

/// So many copies of the packages make a layer of 2 GB.
const COPIES: Count = Count(15);
const WAIT_TIMEOUT: Duration = Duration::from_secs(1800);

const FILE: &str = "
services:
  web:
    build: .
    init: true
    command: sleep 9999
    deploy: {mode: global, update_config: {parallelism: 0, monitor: 1ms}}
";

/// What one release has cost.
struct Release {
    seconds: f64,
    /// The megabytes that the first node has sent.
    sent: f64,
}

pub(super) fn rows() -> Vec<Row> {
    let [pip_1, pip_2] = installations("pip-layers");
    let [npm_1, npm_2] = installations("npm-layers");
    let random = "mkdir app; head -c 40M /dev/urandom >app/data";
    let times = |work: &str, ours: &Release, whole: &Release, limit| {
        let peer = Some(("the whole layer", whole.seconds));
        row(
            work,
            "once",
            ours.seconds,
            peer,
            "s",
            Bar::limit(AtMost(limit)),
        )
    };

    let cities = Links::CitiesWithLoss.cluster();
    let (whole, patched) = two_releases(&cities, "pip", &pip_1, &pip_2);
    let (npm_whole, npm_patched) = two_releases(&cities, "npm", &npm_1, &npm_2);
    let (first, second) = two_releases(&cities, "random", random, random);
    drop(cities);
    let lan = Links::Lan.cluster();
    let (lan_whole, lan_patched) = two_releases(&lan, "pip", &pip_1, &pip_2);

    vec![
        row(
            "one new dependency in 135 MB, three cities with loss: sent by the first node",
            "once",
            patched.sent,
            Some(("the whole layer", whole.sent)),
            "MB",
            Bar::limit(AtMost(0.03)),
        ),
        times(
            "the same, from `up` until all nodes run it",
            &patched,
            &whole,
            0.5,
        ),
        times("the same on a LAN", &lan_patched, &lan_whole, 1.1),
        row(
            "one new dependency from npm in 70 MB, three cities with loss: sent by the first node",
            "once",
            npm_patched.sent,
            Some(("the whole layer", npm_whole.sent)),
            "MB",
            Bar::limit(Below(1.0)),
        ),
        times(
            "a layer of 40 MB that is all new, three cities with loss",
            &second,
            &first,
            1.1,
        ),
    ]
}

pub(super) fn memory_rows() -> Vec<Row> {
    let layers = set_up("pip-layers");
    let packages = |version: u8| {
        format!(
            "mkdir app; for copy in $(seq {COPIES}); do cp -a {layers}/{version} app/$copy; done"
        )
    };
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    let mut cluster = Cluster::up_on(host, 1, 1, &["--link", "delay=20ms"]);
    cluster.registry(&["node1", "node2"]);
    let peaks = || ["node1", "node2"].map(|node| peak_memory(&cluster, node));

    release(&cluster, "large", &packages(1));
    let before = peaks();
    release(&cluster, "large", &packages(2));
    let after = peaks();
    assert!(cluster.log("node2").contains("as a patch"));

    let more = |work, node: usize| {
        row(
            work,
            "once",
            after[node] - before[node],
            None,
            "MB",
            Bar::limit(Below(128.0)),
        )
    };
    vec![
        more(
            "more memory for the patch of a layer of 2 GB: its sender",
            0,
        ),
        more("the same: its receiver", 1),
    ]
}

/// Returns the scripts that copy the two installations of a set-up script to the folder `app`.
fn installations(name: &str) -> [String; 2] {
    let layers = set_up(name);
    [1, 2].map(|version| format!("cp -a {layers}/{version} app"))
}

/// Updates a new stack twice. Each script creates the folder `app`, which becomes a layer.
fn two_releases(cluster: &Cluster, stack: &str, first: &str, second: &str) -> (Release, Release) {
    release(cluster, stack, "mkdir app");
    (
        release(cluster, stack, first),
        release(cluster, stack, second),
    )
}

fn release(cluster: &Cluster, stack: &str, script: &str) -> Release {
    let host = cluster.host();
    host.write_file(&format!("{stack}/compose.yaml"), FILE);
    host.write_file(
        &format!("{stack}/Dockerfile"),
        format!("FROM {BUSYBOX}\nCOPY app /app\n"),
    );
    let run = |script: &str| {
        let mut command = cluster.command("node1", "sh");
        command.args(["-ec", &format!("cd {:?}; {script}", host.path(stack))]);
        Running::start(command).wait_for(WAIT_TIMEOUT).ok();
    };
    run(&format!(
        "rm -rf app; {script}; minictl compose build; sync"
    ));

    let sent_before = sent(cluster);
    let began = Instant::now();
    run("minictl up -d");
    Release {
        seconds: began.elapsed().as_secs_f64(),
        sent: sent(cluster) - sent_before,
    }
}

/// Returns the megabytes that the first node has sent since its start.
fn sent(cluster: &Cluster) -> f64 {
    let counter = cluster.sh("node1", "awk '$1 == \"eth0:\" { print $10 }' /proc/net/dev");
    counter.ok().text().parse::<f64>().expect("a number") / 1e6
}

/// Returns the peak of a daemon's resident set, in megabytes.
fn peak_memory(cluster: &Cluster, node: &str) -> f64 {
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.pid(node)));
    let status = status.expect("the daemon runs");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));

    let kibibytes = peak.expect("a peak").trim_end_matches("kB").trim();
    kibibytes.parse::<f64>().expect("a number") * 1024.0 / 1e6
}
