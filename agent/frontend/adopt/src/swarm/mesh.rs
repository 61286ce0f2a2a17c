//! Leads new connections past Swarm's routing mesh.
//!
//! Docker's rules come before those of mini's cluster, and stay until the last task of a service is
//! gone. A rule at the top of its chain leaves a port to mini while these tasks still serve.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use fabric::takeover;
use network::{Networks, Protocol};
use sys::debug_log::Logged;

use crate::error::{Error, Result, fail};
use crate::ports::forget_udp_flows;

const CHAIN: &str = "DOCKER-INGRESS";

/// Lists published ports, each with its protocol.
pub(super) type Ports = BTreeSet<(Protocol, u16)>;

/// Returns whether `iptables` shows the rules of the mesh on this node. It doesn't if dockerd
/// brings its own program for other tables.
pub(super) fn can_bypass() -> Result<bool> {
    Ok(sys::program::find("iptables").is_some() && has_chain(&iptables("-S")?))
}

fn has_chain(rules: &str) -> bool {
    rules
        .lines()
        .any(|line| line.strip_prefix("-N ") == Some(CHAIN))
}

/// Lets mini's node prepare its rules for these ports while dockerd holds them, or ends that.
pub(super) fn share(networks: &Networks, ports: &Ports, is_wanted: bool) -> Result<()> {
    for &(protocol, number) in ports {
        takeover::set_allowed(networks, (protocol, number), is_wanted)
            .map_err(Error::io("share port", number))?;
    }
    Ok(())
}

/// Returns one of these ports for which mini's node has no rules yet.
pub(super) fn not_forwarded(ports: &Ports) -> Result<Option<u16>> {
    for &(protocol, number) in ports {
        if !takeover::is_forwarded((protocol, number))? {
            return Ok(Some(number));
        }
    }
    Ok(None)
}

/// Leaves these ports of this node to mini, or gives them back. It can be repeated.
pub(super) fn set_bypass(ports: &Ports, is_wanted: bool) -> Result<()> {
    let listed = iptables("-S")?;
    let has = |line: String| listed.lines().any(|listed_line| listed_line == line);
    // After a reboot, the chain is gone if no service has ports any more.
    if !has_chain(&listed) {
        return Ok(());
    }
    for (protocol, port) in ports {
        let rule = format!("{CHAIN} -p {protocol} -m {protocol} --dport {port} -j RETURN");
        if has(format!("-A {rule}")) != is_wanted {
            iptables(&format!("{} {rule}", if is_wanted { "-I" } else { "-D" }))?;
        }
    }
    let udp = ports
        .iter()
        .filter(|(protocol, _)| *protocol == Protocol::Udp);
    forget_udp_flows(&udp.map(|(_, number)| *number).collect())
}

/// Runs the same `iptables` as dockerd, which may be for nftables or for the legacy tables.
fn iptables(words: &str) -> Result<String> {
    let output = Command::new("iptables")
        .args(["--wait", "--table", "nat"])
        .args(words.split(' '))
        .stderr(Stdio::inherit())
        .logged()
        .output()
        .map_err(Error::io("run", "iptables"))?;
    if !output.status.success() {
        fail!("`iptables --table nat {words}` has failed");
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
