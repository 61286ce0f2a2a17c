//! Connects the tests of the paths to other nodes with the worker, which knows what to test, and
//! with the managers, which get the results.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use api::v1::{PathFault, PeerPath, path_fault};
use gossip::{Fault, OverlayLink, PathPlan, PathReport};
use tokio::sync::watch;
use worker::OverlayPath;

use crate::addresses;
use crate::member::Member;
use crate::options::Options;

/// The most paths that a heartbeat reports.
const MAX_REPORTED: usize = 32;
/// How often the firewalls are checked, because one that is reloaded forgets our rules.
const FIREWALL_INTERVAL: Duration = Duration::from_secs(30);

/// Returns what this node has to test now.
pub(crate) fn plan(member: &Member) -> PathPlan {
    let mut overlays: BTreeMap<IpAddr, Vec<OverlayLink>> = BTreeMap::new();
    for path in member.worker().overlay_paths() {
        overlays
            .entry(path.peer.into())
            .or_default()
            .push(OverlayLink {
                name: path.link.to_owned(),
                port: path.port,
                mtu: path.mtu,
            });
    }
    PathPlan {
        overlays,
        udp_ports: OverlayPath::ports(),
        tcp_ports: vec![gossip::PORT, api::IMAGE_PORT],
        managers: addresses::resolve(&member.state().managers).collect(),
    }
}

/// Converts the results for the managers. In a large cluster, paths with faults come first.
pub(crate) fn for_managers(reports: &BTreeMap<String, PathReport>) -> Vec<PeerPath> {
    let convert = |(node_id, report): (&String, &PathReport)| PeerPath {
        node_id: node_id.clone(),
        hostname: String::new(),
        round_trip_us: report
            .round_trip
            .and_then(|time| u32::try_from(time.as_micros()).ok()),
        tested: report.is_tested,
        faults: report.faults.iter().map(|&found| fault(found)).collect(),
    };
    let mut paths: Vec<PeerPath> = reports.iter().map(convert).collect();
    paths.sort_by_key(|path| path.faults.is_empty());
    paths.truncate(MAX_REPORTED);
    paths
}

fn fault(fault: Fault) -> PathFault {
    let kind = match fault {
        Fault::TcpPort(port) => path_fault::Kind::TcpPort(port.into()),
        Fault::UdpPort(port) => path_fault::Kind::UdpPort(port.into()),
        Fault::Overlay(port) => path_fault::Kind::OverlayPort(port.into()),
        Fault::Size(bytes) => path_fault::Kind::LargestPacket(bytes.into()),
    };
    PathFault { kind: Some(kind) }
}

/// Keeps the firewalls of this host open while there are other nodes, until the future is dropped.
pub(crate) async fn keep_ports_open(options: Options, mut is_alone: watch::Receiver<bool>) {
    loop {
        let has_others = !*is_alone.borrow_and_update();
        open_ports(&options, has_others);

        tokio::select! {
            changed = is_alone.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(FIREWALL_INTERVAL), if has_others => {}
        }
    }
}

/// Opens the firewalls of this host for other nodes, or closes them again. If that fails, the tests
/// of the other nodes name the ports.
pub(crate) fn open_ports(options: &Options, is_node: bool) {
    // With firewalld, this takes seconds.
    tokio::task::block_in_place(|| {
        let opened = worker::open_node_ports(&options.data_root, &options.run_root, is_node);
        if let Err(failure) = opened {
            tracing::debug!(%failure, "can't change the firewalls of this host");
        }
    });
}
