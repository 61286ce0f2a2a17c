//! Decides what the paths between nodes mean for the cluster: which faults are problems, which
//! nodes get no tasks because of them, and where traffic can't be encrypted although it must be.
//! Pure.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use api::v1::PeerPath;
use api::v1::path_fault::Kind as Fault;
use diagnosis::{Advice, Kind, Problem};
use model::endpoint::is_public;
use model::{Cluster, Node, NodeDescription, NodeState, Peer};
use store::View;
use tonic::Status;

use super::subject::node_subject;
use crate::dispatcher::Measurements;

/// The UDP ports of VXLAN and of the tunnel.
const VXLAN_PORT: u32 = spec::own_ports::VXLAN_PORT as u32;
const TUNNEL_PORT: u32 = spec::own_ports::TUNNEL_PORT as u32;
/// A new node waits for the tests of its paths with at most this many others. Large clusters take
/// minutes to test them all.
const MAX_AWAITED: usize = 16;
/// What to do about a kernel without WireGuard.
const WIREGUARD_ADVICE: &str = "run `modprobe wireguard` there, or accept clear text with `minictl cluster update --encrypt-public=false` on a manager";

/// Returns the paths from a node to the other ready ones, without the faults that don't matter.
pub(super) fn of_node(view: &View, measured: &Measurements, node: &Node) -> Vec<PeerPath> {
    let shown = |path: &PeerPath| {
        let other = view.nodes().get(&path.node_id)?;
        if !takes_part(node) || !takes_part(other) {
            return None;
        }

        let mut path = path.clone();
        path.hostname.clone_from(&other.description.hostname);
        // Nodes test both ports until they have a network, but would use only one of them.
        path.faults.retain(|fault| match fault.kind {
            Some(Fault::UdpPort(port)) => port == overlay_port(view, node, other),
            kind => kind.is_some(),
        });
        Some(path)
    };

    let mut paths: Vec<PeerPath> = measured.paths(&node.id).iter().filter_map(shown).collect();
    paths.sort_by(|left, right| left.hostname.cmp(&right.hostname));
    paths
}

/// Returns the names of the nodes for which a test of the path from or to a node is still missing.
pub(super) fn untested(view: &View, measured: &Measurements, node: &Node) -> Vec<String> {
    let is_tested = |from: &Node, to: &Node| {
        let mut paths = measured.paths(&from.id).iter();
        paths.any(|path| path.node_id == to.id && path.tested)
    };

    let others = view.nodes().iter();
    let others =
        others.filter(|other| other.id != node.id && takes_part(node) && takes_part(other));
    let (tested, untested): (Vec<_>, Vec<_>) =
        others.partition(|other| is_tested(node, other) && is_tested(other, node));
    if tested.len() >= MAX_AWAITED {
        return Vec::new();
    }
    let names = untested
        .iter()
        .map(|other| other.description.hostname.clone());
    names.collect()
}

/// Returns the problems with what a node sends to others.
pub(super) fn problems(view: &View, measured: &Measurements, node: &Node) -> Vec<Problem> {
    let mut problems = Vec::new();
    for path in of_node(view, measured, node) {
        // A missing tunnel is a problem of its own, which no open port would end.
        let other = view.nodes().get(&path.node_id);
        if other.is_some_and(|other| peer(view, node).lacks_tunnel_to(&peer(view, other))) {
            continue;
        }
        let faults = path.faults.iter().filter_map(|fault| fault.kind);
        problems.extend(faults.map(|fault| describe(node, &path.hostname, fault)));
    }
    problems
}

/// Returns the IDs of the nodes that must get no new tasks, so that the tasks of all others reach
/// each other. A broken path has two ends, and only one has to go: the node with the most broken
/// paths, or else the one that has joined last. It stays if only one worker says so.
pub(crate) fn cut_off(view: &View, measured: &Measurements) -> BTreeSet<String> {
    let mut broken: Vec<[&Node; 2]> = Vec::new();
    for node in view.nodes().iter() {
        for path in of_node(view, measured, node) {
            let stops_tasks = path
                .faults
                .iter()
                .any(|fault| !matches!(fault.kind, Some(Fault::TcpPort(_))));
            if stops_tasks && let Some(other) = view.nodes().get(&path.node_id) {
                broken.push([node, other]);
            }
        }
    }

    // A witness has no tasks that others would have to reach.
    broken.retain(|ends| !ends.iter().any(|node| node.spec.is_witness()));

    let mut cut_off = BTreeSet::new();
    loop {
        let touches = |ends: &[&Node; 2], node: &Node| ends.iter().any(|end| end.id == node.id);
        let worst = broken.iter().flatten().copied().max_by_key(|node| {
            let count = other_ends(&broken, node).len();
            (count, node.meta.created_at, Reverse(&node.id))
        });
        let Some(worst) = worst else {
            return cut_off;
        };
        if is_confirmed(&broken, worst) {
            cut_off.insert(worst.id.clone());
        }
        broken.retain(|ends| !touches(ends, worst));
    }
}

/// Returns the IDs of the nodes to which a node has a broken path, in either direction.
fn other_ends<'a>(broken: &[[&'a Node; 2]], node: &Node) -> BTreeSet<&'a str> {
    let mut others = BTreeSet::new();
    for &[from, to] in broken {
        if from.id == node.id {
            others.insert(to.id.as_str());
        } else if to.id == node.id {
            others.insert(from.id.as_str());
        }
    }
    others
}

/// Returns whether the node itself, a manager or two workers report a broken path of a node.
fn is_confirmed(broken: &[[&Node; 2]], node: &Node) -> bool {
    let is_trusted =
        |[from, to]: &[&Node; 2]| from.id == node.id || (to.id == node.id && from.member.is_some());
    broken.iter().any(is_trusted) || other_ends(broken, node).len() > 1
}

/// Returns whether a node is expected to exchange packets with the others.
pub(crate) fn takes_part(node: &Node) -> bool {
    node.status.state() == NodeState::Ready && !node.pending
}

fn peer(view: &View, node: &Node) -> Peer {
    Peer::of(node, view.cluster().map(AsRef::as_ref))
}

fn overlay_port(view: &View, from: &Node, to: &Node) -> u32 {
    if peer(view, from).tunnels_to(&peer(view, to)) {
        TUNNEL_PORT
    } else {
        VXLAN_PORT
    }
}

fn describe(node: &Node, to: &str, fault: Fault) -> Problem {
    let from = &node.description.hostname;
    let closed = |what: &str, port: String| {
        (
            format!("{what} from {from} don't reach port {port} of {to}"),
            format!(
                "open that port for {from} in the firewalls of {to} and of its provider, and in the outgoing rules of {from}; a node behind a home router needs a VPN"
            ),
        )
    };
    let (cause, advice) = match fault {
        Fault::TcpPort(port) => closed("connections", format!("{port}/tcp")),
        Fault::UdpPort(port) | Fault::OverlayPort(port) => {
            closed("the packets of tasks", format!("{port}/udp"))
        }
        Fault::LargestPacket(bytes) => (
            format!(
                "the packets of tasks from {from} reach {to} only up to a size of {bytes} bytes"
            ),
            format!(
                "let IP fragments pass between the two, or create the networks with the option com.docker.network.driver.mtu={bytes}"
            ),
        ),
    };
    Problem::new(node_subject(node), Kind::Network, cause).with_advice(Advice::text(advice))
}

/// Refuses a host that would need a tunnel to a node, if one of the two has no WireGuard.
pub(super) fn check_joiner(
    view: &View,
    description: &NodeDescription,
    address: IpAddr,
) -> Result<(), Status> {
    let mut joiner = Node {
        description: description.clone(),
        ..Node::default()
    };
    joiner.status.address = address.to_canonical().to_string();
    let joiner = peer(view, &joiner);

    // A node that is down may be gone for good, and says what it has when it returns.
    let nodes = view.nodes().iter();
    let nodes = nodes.filter(|node| !node.pending && node.status.state() != NodeState::Down);
    let mut others = nodes.map(|node| peer(view, node));
    let Some(other) = others.find(|other| joiner.lacks_tunnel_to(other)) else {
        return Ok(());
    };

    let lacking = if joiner.tunnel_key.is_empty() {
        &joiner
    } else {
        &other
    };
    Err(Status::failed_precondition(format!(
        "traffic between this host ({}) and {} must be encrypted, because it crosses public addresses, but the kernel of {} has no WireGuard: {WIREGUARD_ADVICE}",
        joiner.address, other.hostname, lacking.hostname
    )))
}

/// Returns the problems of the nodes that can't encrypt what they exchange over a public path.
pub(super) fn without_tunnel(view: &View) -> Vec<(&Node, Problem)> {
    let is_wanted = |cluster: &Arc<Cluster>| cluster.spec.encrypt_public != Some(false);
    let nodes = view.nodes().iter().map(AsRef::as_ref);
    let nodes: Vec<&Node> = nodes.filter(|node| takes_part(node)).collect();
    let has_public_address = |node: &Node| node.status.address.parse().is_ok_and(is_public);
    let public = nodes.iter().find(|node| has_public_address(node));
    let Some(public) = public.filter(|_| view.cluster().is_some_and(is_wanted)) else {
        return Vec::new();
    };

    let without_key = nodes
        .iter()
        .filter(|node| node.description.tunnel_key.is_empty());
    let problems = without_key.filter_map(|&node| {
        let other = if node.id == public.id {
            nodes.iter().find(|other| other.id != node.id)?
        } else {
            public
        };
        Some((node, without_wireguard(node, other)))
    });
    problems.collect()
}

fn without_wireguard(node: &Node, other: &Node) -> Problem {
    let cause = format!(
        "its kernel has no WireGuard, so the packets of tasks can't cross public addresses, such as those to {}",
        other.description.hostname
    );
    let advice = Advice::text(WIREGUARD_ADVICE);
    Problem::new(node_subject(node), Kind::Network, cause).with_advice(advice)
}

#[cfg(test)]
mod tests {
    use api::v1::{HeartbeatRequest, PathFault};
    use spec::Timestamp;
    use store::{Change, State, Transaction};

    use super::*;

    /// Three nodes with these addresses, which have joined in their order. The first is a manager.
    fn view(addresses: [&str; 3], has_wireguard: bool) -> View {
        let mut state = State::default();
        let cluster = Cluster {
            id: "c".to_owned(),
            feature_level: model::FEATURE_LEVEL,
            ..Cluster::default()
        };
        let mut changes = vec![Change::create(cluster)];
        for (number, address) in (1..).zip(addresses) {
            let mut node = Node {
                id: format!("n{number}"),
                ..Node::default()
            };
            node.member = (number == 1).then(Default::default);
            node.description.hostname = format!("node{number}");
            node.description.feature_level = model::FEATURE_LEVEL;
            node.description.tunnel_key = if has_wireguard {
                vec![1; 32]
            } else {
                Vec::new()
            };
            node.status.set_state(NodeState::Ready);
            address.clone_into(&mut node.status.address);
            changes.push(Change::create(node));
            let transaction = Transaction {
                at: Timestamp::from_millis(number),
                changes: std::mem::take(&mut changes),
                ..Transaction::default()
            };
            state.advance(1, number as u64);
            assert_eq!(state.apply(transaction).reply.refusal, None);
        }
        state
    }

    fn measured(faults: &[(&str, &str, Fault)]) -> Measurements {
        let mut measured = Measurements::default();
        for node_id in ["n1", "n2", "n3"] {
            let own = faults.iter().filter(|(from, ..)| *from == node_id);
            let paths = own.map(|(_, to, fault)| PeerPath {
                node_id: (*to).to_owned(),
                faults: vec![PathFault { kind: Some(*fault) }],
                ..PeerPath::default()
            });
            let heartbeat = HeartbeatRequest {
                paths: paths.collect(),
                ..HeartbeatRequest::default()
            };
            measured.put(node_id, &heartbeat);
        }
        measured
    }

    const PRIVATE: [&str; 3] = ["10.0.0.1", "10.0.0.2", "100.64.0.3"];
    const ONE_PUBLIC: [&str; 3] = ["10.0.0.1", "10.0.0.2", "203.0.113.3"];

    #[test]
    fn as_few_nodes_as_possible_are_cut_off() {
        let check = |addresses, faults: &[(&str, &str, Fault)], expected: &[&str]| {
            let found = cut_off(&view(addresses, true), &measured(faults));
            assert_eq!(
                found.into_iter().collect::<Vec<_>>(),
                expected,
                "{faults:?}"
            );
        };
        let closed = Fault::OverlayPort(VXLAN_PORT);
        check(
            PRIVATE,
            &[("n2", "n1", closed), ("n3", "n1", closed)],
            &["n1"],
        );
        check(PRIVATE, &[("n2", "n1", closed)], &["n2"]);
        check(
            PRIVATE,
            &[("n1", "n3", Fault::LargestPacket(1350))],
            &["n3"],
        );
        check(PRIVATE, &[("n1", "n3", Fault::TcpPort(7949))], &[]);
        // Only the port that two nodes would use has to be open.
        check(PRIVATE, &[("n1", "n3", Fault::UdpPort(TUNNEL_PORT))], &[]);
        check(ONE_PUBLIC, &[("n1", "n3", Fault::UdpPort(VXLAN_PORT))], &[]);
        check(
            ONE_PUBLIC,
            &[("n1", "n3", Fault::UdpPort(TUNNEL_PORT))],
            &["n3"],
        );
    }

    #[test]
    fn the_word_of_one_worker_cuts_off_no_other_node() {
        let closed = Fault::OverlayPort(VXLAN_PORT);
        for (reports, expected) in [
            (&[("n2", "n3")][..], &[][..]),
            (&[("n2", "n3"), ("n2", "n3")], &[]),
            (&[("n2", "n3"), ("n2", "n3"), ("n2", "n1")], &["n2"]),
            (&[("n2", "n3"), ("n3", "n2")], &["n3"]),
            (&[("n2", "n3"), ("n1", "n3")], &["n3"]),
            (&[("n3", "n2")], &["n3"]),
        ] {
            let faults = reports.iter().map(|&(from, to)| (from, to, closed));
            let measured = measured(&faults.collect::<Vec<_>>());
            let found = cut_off(&view(PRIVATE, true), &measured);
            let found: Vec<String> = found.into_iter().collect();
            assert_eq!(found, expected, "{reports:?}");
        }
    }

    #[test]
    fn a_public_path_needs_wireguard_at_both_ends() {
        for (nodes, nodes_have_it, address, joiner_has_it, is_admitted) in [
            (PRIVATE, false, "10.0.0.9", false, true),
            (PRIVATE, true, "203.0.113.9", true, true),
            (PRIVATE, true, "203.0.113.9", false, false),
            (PRIVATE, false, "::ffff:203.0.113.9", true, false),
            (ONE_PUBLIC, true, "10.0.0.9", false, false),
        ] {
            let joiner = NodeDescription {
                tunnel_key: vec![2; if joiner_has_it { 32 } else { 0 }],
                ..NodeDescription::default()
            };
            let checked = check_joiner(
                &view(nodes, nodes_have_it),
                &joiner,
                address.parse().unwrap(),
            );
            assert_eq!(checked.is_ok(), is_admitted, "{address} to {nodes:?}");
        }
    }

    #[test]
    fn a_missing_wireguard_is_a_problem_only_on_public_paths() {
        let count =
            |addresses, has_wireguard| without_tunnel(&view(addresses, has_wireguard)).len();
        assert_eq!(count(PRIVATE, false), 0);
        assert_eq!(count(ONE_PUBLIC, true), 0);
        assert_eq!(count(ONE_PUBLIC, false), 3);
    }
}
