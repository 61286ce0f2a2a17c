//! Clients that ask without a pause, and what came of it.

use std::time::Duration;

use crate::Running;
use crate::cluster_with_client::{ClusterWithClient, Load};
use serde_json::Value;

/// Connections at once, over all nodes.
pub const CONNECTIONS: usize = 25;
/// Where the program from npm is: its `autocannon.js`.
const AUTOCANNON: &str = "MINI_AUTOCANNON";
/// The script for `node`.
const SCRIPT: &str = include_str!("cannon.js");

/// How it is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Manner {
    /// Autocannon sends the requests, and connections stay open.
    Stays,
    /// `load` sends the requests, and connections stay open. It reports how requests failed.
    StaysAndTells,
    /// `load` opens a new connection for each request.
    New,
}

/// A running load generator.
pub enum Generator {
    /// Autocannon, which comes from npm.
    Autocannon(Running),
    /// Our own load generator.
    Load(Load),
}

/// What came of the requests.
#[derive(Debug, Default, Clone)]
pub struct Outcome {
    /// How many got an answer, or failed.
    pub requests: u64,
    /// How many failed: refused, reset, never answered, or not 2xx.
    pub failed: u64,
    /// The 99th percentile latency of successful requests, in milliseconds.
    pub p99_ms: f64,
    /// The reasons why requests failed.
    pub reasons: String,
}

impl Generator {
    /// Begins to ask these nodes on that port.
    pub fn start(
        cluster: &ClusterWithClient,
        manner: Manner,
        port: u16,
        nodes: &[&str],
    ) -> Generator {
        if manner != Manner::Stays {
            let flags = match manner {
                Manner::New => "--new-connections",
                Manner::Stays | Manner::StaysAndTells => "",
            };
            let flags = format!("-c {CONNECTIONS} --timeout 10 {flags}");
            let mut load = cluster.load_on(port, &flags, nodes);
            load.phase("all");
            return Generator::Load(load);
        }
        let program = std::env::var(AUTOCANNON)
            .unwrap_or_else(|_| panic!("{AUTOCANNON} says where autocannon.js is: run make bench"));
        let mut command = cluster.command(&cluster.client, "node");
        command.args(["-e", SCRIPT, &program, &CONNECTIONS.to_string()]);
        for node in nodes {
            command.arg(format!("http://{}:{port}/", cluster.address(node)));
        }
        Generator::Autocannon(Running::start(command))
    }

    /// Ends the load, and returns what came of the requests.
    pub fn end(self) -> Outcome {
        let mut cannon = match self {
            Generator::Autocannon(cannon) => cannon,
            Generator::Load(load) => {
                let phases = load.end();
                let phase = phases.first().expect("there was one phase");
                return Outcome {
                    requests: phase.requests,
                    failed: phase.failed,
                    p99_ms: phase.p99_ms,
                    reasons: phase.reasons.clone(),
                };
            }
        };
        cannon.close_stdin();
        let done = cannon.wait_for(Duration::from_secs(60)).ok();
        let mut sum = Outcome::default();
        for line in done.lines() {
            let told = serde_json::from_str(&line).expect("autocannon tells JSON");
            sum.add(&told);
        }
        sum
    }
}

impl Outcome {
    /// Adds the JSON summary of one run of autocannon.
    pub fn add(&mut self, told: &Value) {
        let count = |name: &str| told[name].as_u64().unwrap_or_default();
        let answered = told["requests"]["total"].as_u64().unwrap_or_default();
        let errors = count("errors");
        let timeouts = count("timeouts");
        let other = count("non2xx");
        // Autocannon counts a timeout among the errors, and an answer that is not 2xx among the
        // requests.
        self.requests += answered + errors;
        self.failed += errors + other;
        self.p99_ms = self
            .p99_ms
            .max(told["latency"]["p99"].as_f64().unwrap_or_default());
        for (number, what) in [
            (errors - timeouts.min(errors), "reset or refused"),
            (timeouts, "timed out"),
            (other, "not 2xx"),
        ] {
            if number > 0 {
                let comma = if self.reasons.is_empty() { "" } else { ", " };
                self.reasons.push_str(&format!("{comma}{number} {what}"));
            }
        }
    }
}
