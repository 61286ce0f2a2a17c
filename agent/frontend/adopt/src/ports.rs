//! Looks at the listening ports and the connections of containers.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use network::conntrack::{self, FlowFilter};

use crate::docker::Container;
use crate::error::Result;

/// The kernel may have chosen a port from this number on, and chooses anew at each start: ip(7).
pub(crate) const EPHEMERAL_PORTS: u16 = 32768;
/// Open connections may last this long before their container stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the TCP ports on which a container of Docker listens, if it has its own network stack.
pub(crate) fn listening(container: &Container) -> BTreeSet<u16> {
    match container.pid() {
        Some(pid) if !container.network_namespace().is_shared() => network::listening_ports(pid),
        _ => BTreeSet::new(),
    }
}

/// Names one of these TCP ports on which a container of mini does not listen.
pub(crate) fn missing(container: &engine::Container, expected: &BTreeSet<u16>) -> Option<String> {
    let found = container
        .state
        .pid
        .map(network::listening_ports)
        .unwrap_or_default();
    let port = expected.difference(&found).next()?;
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
        if pids.iter().all(|pid| network::count_connections(*pid) == 0) {
            break;
        }
    }
}

/// Ends the UDP flows to these ports. Otherwise, a flow would stay with its old target for as long
/// as its client keeps sending.
pub(crate) fn forget_udp_flows(ports: &BTreeSet<u16>) -> Result<()> {
    Ok(conntrack::forget(FlowFilter::Udp, |flow| {
        let (_address, port) = flow.destination;
        ports.contains(&port)
    })?)
}
