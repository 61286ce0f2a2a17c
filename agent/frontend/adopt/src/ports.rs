//! The listening ports and the connections of containers.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use engine::Listeners;
use network::conntrack::{self, FlowFilter};
use serde_json::Value;

use crate::docker::Json;
use crate::error::Result;

/// From here on, the kernel may have chosen a port, which differs after each start: see ip(7).
pub(crate) const EPHEMERAL_PORTS: u16 = 32768;
/// How long open connections may last before their container stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The main process of a container of Docker, if it runs.
pub(crate) fn pid_of(inspect: &Value) -> Option<i32> {
    i32::try_from(inspect["State"]["Pid"].as_i64()?)
        .ok()
        .filter(|pid| *pid > 0)
}

/// The TCP ports on which a container of Docker listens, if its network namespace is its own.
pub(crate) fn listening(inspect: &Value) -> BTreeSet<u16> {
    let mode = inspect["HostConfig"]["NetworkMode"].text();
    let pid = pid_of(inspect).filter(|_| mode != "host" && !mode.starts_with("container:"));
    pid.map(Listeners::of_process).unwrap_or_default().ports
}

/// Names one of these TCP ports on which a container of mini does not listen.
pub(crate) fn missing(container: &engine::Container, expected: &BTreeSet<u16>) -> Option<String> {
    let found = container
        .state
        .pid
        .map(Listeners::of_process)
        .unwrap_or_default();
    let port = expected.difference(&found.ports).next()?;
    Some(format!(
        "{} does not listen on port {port}",
        container.name()
    ))
}

/// Waits until the containers with these processes have no clients, or the time is over.
pub(crate) fn drain(pids: &[i32]) {
    let began = Instant::now();
    while began.elapsed() < DRAIN_TIMEOUT {
        // This also lets connections arrive that were begun just before the switch.
        sleep(Duration::from_millis(100));
        if pids
            .iter()
            .all(|pid| Listeners::of_process(*pid).connections == 0)
        {
            break;
        }
    }
}

/// A UDP flow would stay with its old target for as long as its client keeps sending.
pub(crate) fn forget_udp_flows(ports: &BTreeSet<u16>) -> Result<()> {
    Ok(conntrack::forget(FlowFilter::Udp, |flow| {
        ports.contains(&flow.destination.1)
    })?)
}
