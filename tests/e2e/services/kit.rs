//! Helpers for tests of services.

use std::collections::BTreeMap;

use serde_json::Value;
use tests::args::Args;
use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Output};

/// Arguments of `service create` for tasks that run until they are stopped, and then end at once.
pub(crate) const SLEEP: [&str; 4] = ["--init", BUSYBOX, "sleep", "1000"];

/// A line of `service ps`.
#[derive(Debug, Clone)]
pub(crate) struct TaskRow {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) image: String,
    pub(crate) node: String,
    pub(crate) desired: String,
    pub(crate) state: String,
    pub(crate) error: String,
    pub(crate) ports: String,
}

impl TaskRow {
    fn of(value: &Value) -> TaskRow {
        let word = |column: &str| value[column].as_str().unwrap_or_default().to_owned();
        TaskRow {
            id: word("ID"),
            name: word("Name"),
            image: word("Image"),
            node: word("Node"),
            desired: word("DesiredState"),
            state: word("CurrentState"),
            error: word("Error").trim_matches('"').to_owned(),
            ports: word("Ports"),
        }
    }

    /// Whether the task runs and is not being stopped.
    pub(crate) fn runs(&self) -> bool {
        self.state.starts_with("Running") && ["Running", "Complete"].contains(&&*self.desired)
    }
}

/// Starts a cluster with a registry on every node.
pub(crate) fn cluster(managers: usize, workers: usize) -> Option<Cluster> {
    let mut cluster = Cluster::start(managers, workers)?;
    let nodes: Vec<String> = (1..=managers + workers)
        .map(|number| format!("node{number}"))
        .collect();
    let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
    cluster.registry(&nodes);
    Some(cluster)
}

/// Runs `service create -q --name NAME FLAGS RUNS`, which waits until the service has converged.
/// New tasks are monitored only for a moment, unless the flags say otherwise.
#[track_caller]
pub(crate) fn create(cluster: &Cluster, name: &str, flags: &str, runs: &[&str]) -> Output {
    let mut words = vec![
        "service".to_owned(),
        "create".to_owned(),
        "-q".to_owned(),
        "--name".to_owned(),
        name.to_owned(),
    ];
    for monitor in ["--update-monitor", "--rollback-monitor"] {
        if !flags.contains(monitor) && !flags.contains("-job") {
            words.extend([monitor, "100ms"].args());
        }
    }
    words.extend(flags.args());
    words.extend(runs.args());
    cluster.on("node1", words)
}

/// Returns all known tasks of a service, old ones too, from `service ps` on the node `asked`.
#[track_caller]
pub(crate) fn tasks_by(cluster: &Cluster, asked: &str, service: &str) -> Vec<TaskRow> {
    let words = [
        "service",
        "ps",
        "--no-trunc",
        "--format",
        "{{json .}}",
        service,
    ];
    let told = cluster.on(asked, words);
    let lines = told.lines();
    lines
        .iter()
        .filter_map(|line| serde_json::from_str(line).ok())
        .map(|value| TaskRow::of(&value))
        .collect()
}

/// Returns the tasks of a service like [`tasks_by`], asking `node1`.
#[track_caller]
pub(crate) fn tasks(cluster: &Cluster, service: &str) -> Vec<TaskRow> {
    tasks_by(cluster, "node1", service)
}

/// The running tasks of a service.
#[track_caller]
pub(crate) fn running(cluster: &Cluster, service: &str) -> Vec<TaskRow> {
    let mut rows = tasks(cluster, service);
    rows.retain(TaskRow::runs);
    rows
}

/// The number of running tasks on each node: `node1=2 node3=1`.
#[track_caller]
pub(crate) fn spread(cluster: &Cluster, service: &str) -> String {
    let mut nodes = BTreeMap::<String, usize>::new();
    for row in running(cluster, service) {
        *nodes.entry(row.node).or_default() += 1;
    }
    let told: Vec<String> = nodes
        .iter()
        .map(|(node, count)| format!("{node}={count}"))
        .collect();
    told.join(" ")
}

/// Waits until [`spread`] returns `expected`.
#[track_caller]
pub(crate) fn wait_for_spread(cluster: &Cluster, service: &str, expected: &str) {
    let mut seen = String::new();
    let reached = tests::wait::until(|| {
        seen = spread(cluster, service);
        (seen == expected).then_some(())
    });
    assert!(
        reached.is_some(),
        "{service} should be spread {expected:?} and is {seen:?}:\n{:#?}",
        tasks(cluster, service)
    );
}

/// The names of the running containers on a node, without task IDs.
#[track_caller]
pub(crate) fn containers(cluster: &Cluster, node: &str) -> Vec<String> {
    let told = cluster.on(node, ["ps", "--format", "{{.Names}}"]).ok();
    let mut names: Vec<String> = told
        .lines()
        .iter()
        .map(|name| {
            let parts: Vec<&str> = name.split('.').collect();
            parts[..parts.len().min(2)].join(".")
        })
        .collect();
    names.sort();
    names
}

/// The names and process IDs of the running containers on a node.
#[track_caller]
pub(crate) fn processes(cluster: &Cluster, node: &str) -> Vec<String> {
    let script = "minictl inspect -f '{{.Name}} {{.State.Pid}}' $(minictl ps -q)";
    let mut lines = cluster.sh(node, script).ok().lines();
    lines.sort();
    lines
}

/// The output of `service inspect -f FORMAT`.
#[track_caller]
pub(crate) fn inspect(cluster: &Cluster, service: &str, format: &str) -> String {
    cluster
        .on("node1", ["service", "inspect", "-f", format, service])
        .ok()
        .text()
}

/// The address of a node.
pub(crate) fn address(node: &str) -> String {
    format!("10.66.0.1{}", node.trim_start_matches("node"))
}

/// A compose file whose only service keeps the volume `data` at `/d`, on a worker. `volume` has the
/// keys of that volume.
pub(crate) fn database_file(cluster: &Cluster, service: &str, volume: &str) -> String {
    let text = format!(
        "services:
  {service}:
    image: {BUSYBOX}
    init: true
    command: sleep 9999
    volumes: ['data:/d']
    deploy:
      placement: {{constraints: [node.role == worker]}}
      restart_policy: {{delay: 100ms}}
      update_config: {{monitor: 100ms}}
volumes: {{data: {{{volume}}}}}
secrets: {{keys: {{content: RESTIC_PASSWORD=word}}}}
"
    );
    let file = cluster.host().write_file("compose.yml", text);
    file.display().to_string()
}

/// Waits until `volume ls` has a row for a volume that passes a test, and returns that row.
#[track_caller]
pub(crate) fn wait_for_volume(
    cluster: &Cluster,
    name: &str,
    test: impl Fn(&Value) -> bool,
) -> Value {
    cluster.eventually(&format!("volume {name} is as expected"), || {
        let lines = cluster
            .on("node1", "volume ls --cluster --format json")
            .lines();
        let mut rows = lines
            .iter()
            .flat_map(|line| serde_json::from_str::<Value>(line));
        rows.find(|row| row["Name"] == name && test(row))
    })
}

/// Waits until a volume has a complete copy. Returns the names of its node and of the copy's.
#[track_caller]
pub(crate) fn wait_for_copy(cluster: &Cluster, name: &str) -> (String, String) {
    let text = |row: &Value, column: &str| row[column].as_str().expect("a text").to_owned();
    let row = wait_for_volume(cluster, name, |row| text(row, "Copies").ends_with("s)"));
    let copies = text(&row, "Copies");
    let (holder, _age) = copies.split_once(' ').expect("a node and an age");
    (text(&row, "Node"), holder.to_owned())
}
