//! Tests the paths that traffic takes to each other node, and measures the round trips. Pure.
//!
//! SWIM only shows that a node answers on the gossip port. Its tasks may still be out of reach,
//! because they use another port and larger packets. So each peer gets a *round* of probes every
//! few seconds:
//!
//! - a greeting on the gossip port, whose answer gives the round trip;
//! - a small and a full-size packet through each overlay link that both nodes have, or without such
//!   links a datagram to each port that they would use;
//! - a connection to each of its TCP ports.
//!
//! All answers return to the gossip port, so each probe tests one direction. A round only counts if
//! the greeting was answered, and a fault takes several rounds in a row. So neither a node that is
//! down nor lost packets look like a closed port.

mod message;
mod peer;
mod round_trip;
pub(crate) mod sockets;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use message::{Body, Message};
use peer::Peer;

/// The most rounds that begin at one tick, which bounds the traffic in a large cluster.
const MAX_NEW_ROUNDS: usize = 4;
/// How often [`Paths::tick`] should be called.
pub(crate) const TICK: Duration = Duration::from_millis(250);

/// The links and ports that this node tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PathPlan {
    /// The overlay links that lead to other nodes now, by their addresses.
    pub overlays: BTreeMap<IpAddr, Vec<OverlayLink>>,
    /// The UDP ports that such links would use. They are tested while there are no links.
    pub udp_ports: Vec<u16>,
    /// The TCP ports of every node.
    pub tcp_ports: Vec<u16>,
    /// The TCP ports that only some nodes have.
    pub managers: Vec<SocketAddr>,
}

/// A link that carries the packets of tasks to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverlayLink {
    /// The name of the network interface, which is the same on both nodes.
    pub name: String,
    /// The UDP port that its packets have between the nodes.
    pub port: u16,
    /// The size of the largest IP packet that tasks send through it, in bytes.
    pub mtu: u16,
}

/// The results of the tests of the path to another node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PathReport {
    /// The round trip, once it is measured.
    pub round_trip: Option<Duration>,
    /// The round trip for decisions: it starts at zero, and only follows changes that are not
    /// jitter.
    pub steady_round_trip: Duration,
    /// Whether each probe has either passed or become a fault.
    pub is_tested: bool,
    /// The faults in the direction from this node to that one.
    pub faults: Vec<Fault>,
    /// Whether the packets of tasks are lost, in either direction.
    pub is_broken: bool,
}

/// Something that does not get through.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// Connections to this port get no answer.
    TcpPort(u16),
    /// Datagrams to this port don't arrive. No overlay link uses it yet.
    UdpPort(u16),
    /// Nothing passes the overlay link that uses this port.
    Overlay(u16),
    /// Only packets up to this many bytes pass an overlay link.
    Size(u16),
}

/// A way to another node that is tested.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Probe {
    Tcp {
        port: u16,
    },
    Udp {
        port: u16,
    },
    /// An IP packet of this many bytes through a link.
    Overlay {
        link: String,
        size: u16,
    },
}

/// A message or probe that the sockets have to send.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Send a message to the gossip port of a node.
    Send(SocketAddr, Message),
    /// Send a probe of a round to the node with this gossip address.
    Probe(SocketAddr, u32, Probe),
}

/// The paths to all other nodes.
pub(crate) struct Paths {
    own: SocketAddr,
    /// Whether this node sees datagrams to the ports of overlay links.
    hears_ports: bool,
    plan: PathPlan,
    /// The other nodes, by gossip address.
    peers: BTreeMap<SocketAddr, Peer>,
}

impl Paths {
    pub(crate) fn new(own: SocketAddr, hears_ports: bool) -> Paths {
        Paths {
            own,
            hears_ports,
            plan: PathPlan::default(),
            peers: BTreeMap::new(),
        }
    }

    pub(crate) fn set_plan(&mut self, plan: PathPlan) {
        for (address, peer) in &mut self.peers {
            if plan.links_to(address) != self.plan.links_to(address) {
                peer.test_soon();
            }
        }
        self.plan = plan;
    }

    /// Ends and begins rounds. `nodes` has the IDs of the nodes that are not down, by address.
    pub(crate) fn tick(
        &mut self,
        now: Duration,
        nodes: &BTreeMap<SocketAddr, String>,
    ) -> Vec<Action> {
        self.peers
            .retain(|address, peer| nodes.get(address) == Some(&peer.node_id));
        for (address, id) in nodes {
            let peer = self.peers.entry(*address);
            peer.or_insert_with(|| Peer::new(id.clone())).end_round(now);
        }

        let mut due: Vec<(&SocketAddr, &mut Peer)> = self.peers.iter_mut().collect();
        due.retain(|(_, peer)| peer.next_round().is_some_and(|at| at <= now));
        due.sort_by_key(|(_, peer)| peer.next_round());
        let greet = |(address, peer): (&SocketAddr, &mut Peer)| {
            let greeting = Message {
                from: self.own,
                round: peer.begin_round(now),
                body: Body::Greeting { sent: now },
            };
            Action::Send(*address, greeting)
        };
        due.into_iter().take(MAX_NEW_ROUNDS).map(greet).collect()
    }

    /// Handles a message of another node.
    pub(crate) fn receive(&mut self, now: Duration, message: Message) -> Vec<Action> {
        let Message { from, round, body } = message;
        let reply = |body| {
            let own = self.own;
            vec![Action::Send(
                from,
                Message {
                    from: own,
                    round,
                    body,
                },
            )]
        };

        match body {
            Body::Greeting { sent } => reply(Body::Welcome {
                sent,
                links: self
                    .plan
                    .links_to(&from)
                    .iter()
                    .map(|link| link.name.clone())
                    .collect(),
                hears_ports: self.hears_ports,
                loses_packets: self.peers.get(&from).is_some_and(Peer::loses_packets),
            }),
            Body::Probe(probe) => reply(Body::Arrived(probe)),
            Body::Arrived(probe) => {
                self.arrived(from, round, probe);
                Vec::new()
            }
            Body::Welcome {
                sent,
                links,
                hears_ports,
                loses_packets,
            } => {
                let Some(peer) = self.peers.get_mut(&from) else {
                    return Vec::new();
                };
                peer.welcomed(now.saturating_sub(sent), loses_packets);

                let mut shared = self.plan.links_to(&from).to_vec();
                shared.retain(|link| links.contains(&link.name));
                let ports = self.plan.ports_of(&from, shared.is_empty() && hears_ports);
                let probes = peer.send_probes(now, round, shared, ports).into_iter();
                probes
                    .map(|probe| Action::Probe(from, round, probe))
                    .collect()
            }
        }
    }

    /// Notes that a probe has reached the node with this gossip address.
    pub(crate) fn arrived(&mut self, at: SocketAddr, round: u32, probe: Probe) {
        if let Some(peer) = self.peers.get_mut(&at) {
            peer.arrived(round, probe);
        }
    }

    /// Returns the longest round trip to any node, or zero.
    pub(crate) fn longest_round_trip(&self) -> Duration {
        let round_trips = self.peers.values().map(Peer::estimate);
        round_trips.max().unwrap_or_default()
    }

    /// Returns the results by node ID.
    pub(crate) fn reports(&self) -> BTreeMap<String, PathReport> {
        let peers = self.peers.values();
        peers
            .map(|peer| (peer.node_id.clone(), peer.report()))
            .collect()
    }
}

impl PathPlan {
    fn links_to(&self, peer: &SocketAddr) -> &[OverlayLink] {
        self.overlays.get(&peer.ip()).map_or(&[], Vec::as_slice)
    }

    fn ports_of(&self, peer: &SocketAddr, with_udp: bool) -> BTreeSet<Probe> {
        let as_manager = self
            .managers
            .iter()
            .filter(|manager| manager.ip() == peer.ip());
        let tcp = self
            .tcp_ports
            .iter()
            .copied()
            .chain(as_manager.map(SocketAddr::port));
        let mut probes: BTreeSet<Probe> = tcp.map(|port| Probe::Tcp { port }).collect();
        if with_udp {
            probes.extend(self.udp_ports.iter().map(|&port| Probe::Udp { port }));
        }
        probes
    }
}
