//! Guides whose commands are typed as they stand, on a laptop, for real applications.

mod everyday;
mod growing;
mod tutorial;

use std::fs;
use std::time::Duration;

use tests::images::repository;
use tests::{Cluster, Output, Running, wait};

/// The host of the lab that is no server.
const LAPTOP: &str = "node4";

/// The servers of the lab, with their addresses.
const SERVERS: [(&str, &str); 3] = [
    ("node1", "10.66.0.11"),
    ("node2", "10.66.0.12"),
    ("node3", "10.66.0.13"),
];

/// Returns the commands of a guide, from a heading to the next one.
fn commands(guide: &str, heading: &str) -> String {
    let page = fs::read_to_string(repository().join("docs/guides").join(guide)).unwrap();
    let (_, section) = page.split_once(&format!("\n## {heading}\n")).unwrap();
    let lines = section.lines().take_while(|line| !line.starts_with("## "));
    let typed = lines.filter_map(|line| line.strip_prefix("$ "));
    // The hosts of a lab have the programs already.
    let typed: Vec<&str> = typed
        .filter_map(|line| line.split(" --package ").next())
        .collect();
    assert!(!typed.is_empty(), "{guide} has no commands for {heading}");
    typed.join("\n")
}

/// Runs a bash script on the laptop, which reaches the servers over ssh, and prints what it does.
/// It has the functions of `tests/compat/clients/checks`.
#[track_caller]
fn on_laptop(cluster: &Cluster, script: &str) -> Output {
    let host = cluster.host();
    let checks = repository().join("tests/compat/clients/checks");
    let script = format!(
        ". {checks:?}; cd {:?}; export PATH=$PWD/ssh:$PATH XDG_RUNTIME_DIR=/run/sshd MINI_HOST=root@node1
        exec </dev/null 2>&1; PS4='$ '; set -x
        {script}",
        host.directory()
    );
    let mut command = cluster.command(LAPTOP, "bash");
    command.args(["-euo", "pipefail", "-c", &script]);
    let done = Running::start(command).wait_for(wait::scaled(Duration::from_secs(400)));
    println!("{}", done.stdout);
    done.ok()
}
