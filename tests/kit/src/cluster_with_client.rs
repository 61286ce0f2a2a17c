//! A cluster with an extra node that runs no tasks and sends requests to the others.

use std::ops::Deref;

use crate::args::Args;
use crate::cluster::{Cluster, program};
use crate::cluster_registry::BUSYBOX;
use crate::command::{Output, Running};
use crate::host::Host;
use serde_json::Value;

/// The published port of most services.
pub const PORT: u16 = 3001;

/// A cluster and its client.
#[derive(Debug)]
pub struct ClusterWithClient {
    cluster: Cluster,
    /// The node that runs no tasks.
    pub client: String,
}

impl Deref for ClusterWithClient {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl ClusterWithClient {
    /// Starts a cluster with one more worker, the client, which is drained. `None` if skipped.
    pub fn start(managers: usize, workers: usize) -> Option<ClusterWithClient> {
        let cluster = Cluster::start(managers, workers + 1)?;
        Some(ClusterWithClient::on_last_node(
            cluster,
            managers + workers + 1,
        ))
    }

    /// Starts a cluster and its client, with the timers that users have.
    pub fn start_with_default_timers(managers: usize, workers: usize) -> Option<ClusterWithClient> {
        let cluster = Cluster::start_with_default_timers(managers, workers + 1)?;
        Some(ClusterWithClient::on_last_node(
            cluster,
            managers + workers + 1,
        ))
    }

    /// Starts a cluster and its client, with the nodes in three cities, in turn. The client is 20
    /// ms from the nearest one.
    pub fn start_in_cities(managers: usize, workers: usize) -> Option<ClusterWithClient> {
        let count = managers + workers;
        let links = lossy_links_to_cities(count);
        let options: Vec<&str> = links.split_whitespace().collect();
        let cluster = Cluster::up_on(Host::start()?, managers, workers + 1, &options);
        Some(ClusterWithClient::on_last_node(cluster, count + 1))
    }

    /// Makes the last of the `count` nodes of a cluster its client.
    fn on_last_node(mut cluster: Cluster, count: usize) -> ClusterWithClient {
        let mut nodes: Vec<String> = (1..=count).map(|number| format!("node{number}")).collect();
        let names: Vec<&str> = nodes.iter().map(String::as_str).collect();
        cluster.registry(&names);
        let client = nodes.pop().expect("there is one more");
        let cluster = ClusterWithClient { cluster, client };
        let drained = format!("node update --availability drain {}", cluster.client);
        cluster.on("node1", drained.as_str()).ok();
        cluster
    }

    /// The address of a node.
    pub fn address(&self, node: &str) -> String {
        let number: u32 = node.trim_start_matches("node").parse().expect("a number");
        format!("10.66.0.{}", 10 + number)
    }

    /// Creates a service of HTTP servers and waits until it has converged. `manner` is how they
    /// end: see `probe serve`.
    ///
    /// Clients keep their connections open, so a task that is replaced would always wait for the
    /// whole drain timeout: it is short.
    #[track_caller]
    pub fn serve(&self, name: &str, manner: &str, flags: &str) {
        let probe = program("probe");
        let mut words = "service create -q --name".args();
        words.push(name.to_owned());
        if !flags.contains("--drain-timeout") {
            words.extend("--drain-timeout 1s".args());
        }
        words.extend(format!("--mount type=bind,source={probe},target=/probe,readonly --stop-grace-period 8s --update-monitor 500ms --rollback-monitor 500ms --health-cmd 'fetch 127.0.0.1 80 /' --health-interval 1s --health-start-interval 100ms --health-start-period 30s {flags}").args());
        words.extend([BUSYBOX, "/probe", "serve", "80", manner, name].map(str::to_owned));
        self.on("node1", words).ok();
    }

    /// Gets a URL from the client.
    pub fn get(&self, url: &str) -> Output {
        self.sh(&self.client, &format!("curl -s -m 5 {url}"))
    }

    /// Starts to send requests to the published port of these nodes.
    #[track_caller]
    pub fn load(&self, flags: &str, nodes: &[&str]) -> Load {
        self.load_on(PORT, &format!("-c 12 --pause 2 {flags}"), nodes)
    }

    /// Starts to send requests like [`load`](Self::load), to the given port. `flags` are those of
    /// the program `load`.
    #[track_caller]
    pub fn load_on(&self, port: u16, flags: &str, nodes: &[&str]) -> Load {
        let address = |node: &&str| format!("{}:{port}", self.address(node));
        self.load_at(flags, &nodes.iter().map(address).collect::<Vec<String>>())
    }

    /// Starts to send requests like [`load`](Self::load), to these addresses with ports.
    #[track_caller]
    pub fn load_at(&self, flags: &str, addresses: &[String]) -> Load {
        Load::start(self, &self.client, flags, addresses)
    }

    /// The node and ID of each running task of a service.
    #[track_caller]
    pub fn tasks(&self, service: &str) -> Vec<(String, String)> {
        self.tasks_if_told(service)
            .unwrap_or_else(|told| panic!("the tasks are told: {told}"))
    }

    /// Returns the running tasks like [`tasks`](Self::tasks), for clusters that may have no leader.
    ///
    /// # Errors
    /// The output of the failed command.
    pub fn tasks_if_told(&self, service: &str) -> Result<Vec<(String, String)>, Output> {
        let format = "{{.Node}} {{.ID}} {{.CurrentState}}";
        let words = [
            "service",
            "ps",
            "--no-trunc",
            "-f",
            "desired-state=running",
            "--format",
            format,
            service,
        ];
        let told = self.on("node1", words);
        if told.code != 0 {
            return Err(told);
        }
        let lines = told.lines();
        let parts = lines.iter().map(|line| line.split(' ').collect::<Vec<_>>());
        Ok(parts
            .filter(|parts| parts.get(2) == Some(&"Running"))
            .map(|parts| (parts[0].to_owned(), parts[1].to_owned()))
            .collect())
    }

    /// Waits until `count` tasks of a service run, none of them on the node `away`.
    #[track_caller]
    pub fn wait_for_tasks(&self, service: &str, count: usize, away: &str) {
        self.eventually(&format!("{count} tasks of {service} run"), || {
            let tasks = self.tasks(service);
            let here = tasks.iter().all(|(node, _)| node != away);
            (here && tasks.len() == count).then_some(())
        });
    }
}

/// Returns the options of `minictl lab up` that put the first hosts into the cities of `--cities`,
/// in turn, and make all links lose 0.5 % of their packets.
pub fn lossy_links_to_cities(hosts: usize) -> String {
    let delays_ms = [40, 70, 10].into_iter().cycle();
    let links: Vec<String> = (1..=hosts)
        .zip(delays_ms)
        .map(|(number, delay)| format!("--link node{number}:delay={delay}ms"))
        .collect();
    format!("{} --link jitter=1ms,loss=0.5%", links.join(" "))
}

/// The running clients of a load.
#[derive(Debug)]
pub struct Load(Running);

impl Load {
    /// Starts to send requests from a host of the lab to these addresses with ports. `flags` are
    /// those of the program `load`.
    #[track_caller]
    pub fn start(cluster: &Cluster, from: &str, flags: &str, addresses: &[String]) -> Load {
        let mut command = cluster.command(from, &program("load"));
        command.args("--json --timeout 5".args());
        command.args(flags.args());
        for address in addresses {
            command.arg(format!("http://{address}/"));
        }
        Load(Running::start(command))
    }

    /// Starts a phase: results are counted for each phase. Returns after its first request has
    /// started, so that what follows is under load.
    #[track_caller]
    pub fn phase(&mut self, name: &str) {
        let started = |load: &Running| load.stderr().matches("phase started: ").count();
        let before = started(&self.0);
        self.0.write(&format!("{name}\n"));
        testkit::wait::eventually(&format!("the phase {name} has a request"), || {
            (started(&self.0) > before).then_some(())
        });
    }

    /// Stops the clients and returns the results of each phase.
    #[track_caller]
    pub fn end(mut self) -> Vec<Phase> {
        self.0.close_stdin();
        Phase::read(&self.0.wait())
    }

    /// Stops the clients. Asserts that there were requests in every phase, and that none failed.
    #[track_caller]
    pub fn none_failed(self) -> Vec<Phase> {
        let phases = self.end();
        for phase in phases.clone() {
            let Phase {
                name,
                requests,
                failed,
                reasons,
                ..
            } = phase;
            assert!(requests > 0, "{name}: nobody asked");
            assert_eq!(
                failed, 0,
                "{name}: of {requests} requests {failed} failed: {reasons}"
            );
        }
        phases
    }
}

/// The results of a phase.
#[derive(Debug, Clone)]
pub struct Phase {
    /// The name of the phase.
    pub name: String,
    /// The number of requests that started in it.
    pub requests: u64,
    /// The number of requests that failed.
    pub failed: u64,
    /// The duration of the phase, in seconds.
    pub seconds: f64,
    /// The median latency of successful requests, in milliseconds.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The number of failures by reason: `2 reset, 1 timed out`.
    pub reasons: String,
}

impl Phase {
    /// Parses the output of `load --json`.
    #[track_caller]
    pub fn read(done: &Output) -> Vec<Phase> {
        let lines = done.lines();
        let phases = lines.iter().map(|line| {
            let value: Value = serde_json::from_str(line).expect("a line of the load is JSON");
            Phase {
                name: value["phase"].as_str().unwrap_or_default().to_owned(),
                requests: value["requests"].as_u64().unwrap_or_default(),
                failed: value["failed"].as_u64().unwrap_or_default(),
                seconds: value["seconds"].as_f64().unwrap_or_default(),
                p50_ms: value["p50_ms"].as_f64().unwrap_or_default(),
                p99_ms: value["p99_ms"].as_f64().unwrap_or_default(),
                reasons: value["reasons"].as_str().unwrap_or_default().to_owned(),
            }
        });
        phases.collect()
    }
}

/// Starts a [`ClusterWithClient`]. If the machine can't have one, the test is skipped.
#[macro_export]
macro_rules! cluster_with_client {
    ($managers:expr, $workers:expr) => {
        match $crate::cluster_with_client::ClusterWithClient::start($managers, $workers) {
            Some(cluster) => cluster,
            None => return,
        }
    };
}
