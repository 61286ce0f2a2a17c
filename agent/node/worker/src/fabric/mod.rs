//! Computes the desired state of this node's kernel, resolver and proxy from its assignments. Pure.

mod conflicts;
mod members;
mod names;
pub(crate) mod paths;
mod proxy;
#[cfg(test)]
mod tests;
mod tiers;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use api::v1::Problem;
use fabric::{
    Backend, Fabric, Host, IpVersion, Overlay, PublicKey, PublishedPort, Service, Standby,
};
use model::{
    Endpoint, EndpointRole, EndpointState, MemberState, Network, Peer, PortProtocol, PublishMode,
    Secret, ServiceEndpoints, Slice,
};
use network::resolver::SharedNames;
use network::{Ipv4Net, Protocol, overlay_bridge};

pub use paths::OverlayPath;
use tiers::Tiers;

/// Numbers of nodes that fit into the marks of packets.
const NUMBERS: std::ops::Range<u32> = 1..1 << 20;

/// The state that a node needs to reach tasks.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DesiredNetworkState {
    /// The kernel's state; none while there is nothing to share with other nodes.
    pub fabric: Option<Fabric>,
    /// The attachable networks that have a slice here. Standalone containers may join them.
    pub attachable: Vec<Arc<Network>>,
    /// The names of services and tasks.
    pub names: SharedNames,
    /// What its HTTP proxy serves.
    pub proxy: ingress::Config,
    /// The ways to other nodes.
    pub paths: Vec<OverlayPath>,
    /// Assignments that had to be left out.
    pub problems: Vec<Problem>,
}

/// The assignments that affect the network, by id. Peers use their node's id.
#[derive(Clone, Debug, Default)]
pub(crate) struct AssignedState {
    pub(crate) peers: BTreeMap<String, Arc<Peer>>,
    pub(crate) networks: BTreeMap<String, Arc<Network>>,
    pub(crate) endpoints: BTreeMap<String, Arc<ServiceEndpoints>>,
    pub(crate) secrets: BTreeMap<String, Arc<Secret>>,
    /// The hints about other nodes, which come from gossip and not from the managers.
    pub(crate) hints: NodeHints,
}

/// What gossip knows about other nodes, by ID. The tasks on the nodes in its sets get no new
/// connections from this one, if there are other tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeHints {
    /// Nodes that may be down.
    pub suspected: BTreeSet<String>,
    /// Nodes that answer others, but not this one. They are reported to the managers.
    pub unreachable: BTreeSet<String>,
    /// Nodes that don't answer, while this one has no manager that could remove their tasks.
    pub down: BTreeSet<String>,
    /// Single tasks that don't serve, by the node that says so because it can't tell the managers.
    pub tasks: BTreeMap<String, BTreeSet<String>>,
    /// Nodes that answer this one, while the packets of tasks are lost between the two.
    pub broken: BTreeSet<String>,
    /// The round trips to the nodes that are not close by.
    pub round_trips: BTreeMap<String, Duration>,
}

impl NodeHints {
    /// Returns whether a task's own node says that it doesn't serve. Another node could use such a
    /// claim to draw the connections to its own tasks.
    fn is_announced(&self, task: &Endpoint) -> bool {
        self.tasks
            .get(&task.node_id)
            .is_some_and(|tasks| tasks.contains(&task.task_id))
    }

    /// Returns whether packets for the tasks on a node would be lost.
    fn is_out_of_reach(&self, node_id: &str) -> bool {
        self.unreachable.contains(node_id) || self.broken.contains(node_id)
    }
}

/// Why there is nothing to program yet.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("waiting for the managers to give this node its number")]
pub(crate) struct MissingNodeNumber;

impl AssignedState {
    /// The desired state of a node.
    pub(crate) fn network_state(
        &self,
        own_id: &str,
    ) -> Result<DesiredNetworkState, MissingNodeNumber> {
        if self.hints.tasks.is_empty() && self.hints.down.is_empty() {
            return self.desired(own_id);
        }
        let mut corrected = self.clone();
        for service in corrected.endpoints.values_mut() {
            // Tasks come first, because a silent node may only have lost its daemon.
            avoid(service, |task| self.hints.is_announced(task));
            avoid(service, |task| self.hints.down.contains(&task.node_id));
        }
        corrected.desired(own_id)
    }

    fn desired(&self, own_id: &str) -> Result<DesiredNetworkState, MissingNodeNumber> {
        if self.networks.is_empty() && self.endpoints.is_empty() {
            return Ok(DesiredNetworkState::default());
        }
        let own = self.peers.get(own_id).ok_or(MissingNodeNumber)?;
        if !NUMBERS.contains(&own.number) {
            return Err(MissingNodeNumber);
        }
        let mut problems = Vec::new();
        let hosts = self.hosts(own_id, &mut problems);
        let Some(host) = hosts.get(own_id) else {
            return Ok(DesiredNetworkState {
                problems,
                ..DesiredNetworkState::default()
            });
        };
        let mut networks = self.overlays(own_id, &hosts, &mut problems);
        self.add_members(&mut networks, &hosts);
        let services = self.endpoints.iter();
        let services = services
            .map(|(id, service)| {
                (
                    id.clone(),
                    balanced(service, &self.tiers(service, own_id), &networks, &hosts),
                )
            })
            .collect();
        let attachable = self.networks.values().filter(|network| {
            let is_own = |slice: &Slice| slice.node_id == own_id;
            network.spec.attachable && network.slices.iter().any(is_own)
        });
        let attachable = attachable.cloned().collect();
        let names = self.names(&networks);
        let proxy = self.proxy(own_id, &mut problems);
        let mut peers: BTreeMap<u32, Host> =
            hosts.values().map(|h| (h.number, h.clone())).collect();
        peers.remove(&host.number);
        problems.extend(
            self.hints
                .unreachable
                .iter()
                .filter_map(|id| self.broken_link(id)),
        );
        let silent = hosts
            .iter()
            .filter(|(id, _)| self.hints.suspected.contains(*id) || self.hints.is_out_of_reach(id));
        let fabric = Fabric {
            own: host.clone(),
            peers,
            networks,
            services,
            callers: BTreeMap::new(),
            silent: silent.map(|(_, host)| host.number).collect(),
            lost: self
                .lost_nodes()
                .filter_map(|id| Some(hosts.get(id)?.number))
                .collect(),
        };
        Ok(DesiredNetworkState {
            paths: self.paths(&fabric),
            fabric: Some(fabric),
            attachable,
            names,
            proxy,
            problems,
        })
    }

    /// The IDs of the nodes that are taken for down, while their tasks may still get connections.
    fn lost_nodes(&self) -> impl Iterator<Item = &String> {
        let services = || self.endpoints.values();
        let of_tasks = services()
            .flat_map(|service| &service.endpoints)
            .filter(|task| {
                task.state() == EndpointState::Draining && task.role() == EndpointRole::Active
            })
            .map(|task| &task.node_id);
        let of_members = services()
            .flat_map(|service| &service.members)
            .filter(|member| member.state() == MemberState::Lost)
            .map(|member| &member.node_id);

        of_tasks.chain(of_members).chain(&self.hints.down)
    }

    /// The problem with a node that only this one can't reach. It concerns the services that have
    /// no task elsewhere.
    fn broken_link(&self, id: &String) -> Option<Problem> {
        let peer = self.peers.get(id)?;
        let cut_off = self.endpoints.values().filter(|service| {
            service.endpoints.iter().any(|task| task.node_id == *id) && !self.reaches(service)
        });
        let about = cut_off.map(|service| &service.service_id).chain([id]);
        Some(Problem {
            about: about.cloned().collect(),
            text: format!(
                "can't reach {} at {}, although other nodes can: check the routes and firewalls between the two",
                peer.hostname, peer.address
            ),
            ..Problem::default()
        })
    }

    /// Whether a service has a ready task on a node that this one can reach.
    fn reaches(&self, service: &ServiceEndpoints) -> bool {
        service.endpoints.iter().any(|task| {
            task.state() == EndpointState::Ready && !self.hints.is_out_of_reach(&task.node_id)
        })
    }

    /// The nodes that can be reached, by id.
    fn hosts(&self, own_id: &str, problems: &mut Vec<Problem>) -> BTreeMap<String, Host> {
        let mut hosts = BTreeMap::new();
        for (id, peer) in &self.peers {
            if !NUMBERS.contains(&peer.number) {
                continue;
            }
            match peer.address.parse::<Ipv4Addr>() {
                Ok(address) => {
                    let number = peer.number;
                    let key = <[u8; 32]>::try_from(&*peer.tunnel_key).ok();
                    let key = key.map(PublicKey);
                    let host = Host {
                        number,
                        address,
                        key,
                        tunnelled: self.peers.get(own_id).is_some_and(|own| own.tunnels_to(peer)),
                    };
                    hosts.insert(id.clone(), host);
                }
                Err(_) => problems.push(Problem {
                    about: vec![id.clone()],
                    text: format!(
                        "node {} can't share networks: its address {:?} is not an IPv4 address; join it again with another `--advertise-addr`",
                        peer.hostname, peer.address
                    ),
                    ..Problem::default()
                }),
            }
        }
        self.settle_addresses(own_id, &mut hosts, problems);
        self.settle_keys(own_id, &mut hosts, problems);
        hosts
    }

    /// The networks that have a range, by id.
    fn overlays(
        &self,
        own_id: &str,
        hosts: &BTreeMap<String, Host>,
        problems: &mut Vec<Problem>,
    ) -> BTreeMap<String, Overlay> {
        let mut overlays = BTreeMap::new();
        for (id, network) in &self.networks {
            let Ok(subnet) = network.subnet.parse::<Ipv4Net>() else {
                if !network.subnet.is_empty() {
                    let name = &network.spec.name;
                    let range = &network.subnet;
                    problems.push(Problem {
                        about: vec![id.clone()],
                        text: format!(
                            "network {name} is not shared: its range {range} is not an IPv4 range"
                        ),
                        ..Problem::default()
                    });
                }
                continue;
            };
            let slices = network.slices.iter().filter_map(|slice| {
                let host = hosts.get(&slice.node_id)?;
                Some((slice.subnet.parse::<Ipv4Net>().ok()?, host.number))
            });
            let is_here = network.slices.iter().any(|slice| slice.node_id == own_id);
            let overlay = Overlay {
                subnet,
                ipv6: network.ipv6_prefix(),
                internal: network.spec.internal,
                encrypted: network.spec.encrypted,
                isolated: network.spec.name == model::network::INGRESS,
                slices: slices.collect(),
                bridge: is_here.then(|| overlay_bridge(id)),
                closed: BTreeSet::new(),
            };
            overlays.insert(id.clone(), overlay);
        }
        self.settle_ranges(&mut overlays, problems);
        overlays
    }
}

/// Gives some tasks no new connections, unless the service has no others.
fn avoid(service: &mut Arc<ServiceEndpoints>, is_avoided: impl Fn(&Endpoint) -> bool) {
    let is_left = |task: &Endpoint| task.state() == EndpointState::Ready && !is_avoided(task);
    if service.endpoints.iter().any(&is_avoided) && service.endpoints.iter().any(is_left) {
        let tasks = Arc::make_mut(service).endpoints.iter_mut();
        tasks
            .filter(|task| is_avoided(task))
            .for_each(|task| task.set_state(EndpointState::Draining));
    }
}

/// A service as the kernel balances it. Leaves out absent networks and unreachable nodes.
fn balanced(
    service: &ServiceEndpoints,
    tiers: &Tiers<'_>,
    networks: &BTreeMap<String, Overlay>,
    hosts: &BTreeMap<String, Host>,
) -> Service {
    let vips = service.networks.iter().filter_map(|on| {
        let vip = on.vip.parse::<Ipv4Addr>().ok()?;
        networks
            .contains_key(&on.network_id)
            .then(|| (on.network_id.clone(), vip))
    });
    let backend = |endpoint: &Endpoint| {
        let addresses = endpoint.addresses.iter().filter_map(|on| {
            let address = on.address.parse::<Ipv4Addr>().ok()?;
            networks
                .contains_key(&on.network_id)
                .then(|| (on.network_id.clone(), address))
        });
        // The IPv6 address derives from the IPv4 one; the task's node says whether it exists.
        let ipv6 = endpoint.addresses.iter().filter(|on| is_ipv6(&on.address));
        let backend = Backend {
            host: hosts.get(&endpoint.node_id)?.number,
            addresses: addresses.collect(),
            ipv6: ipv6.map(|on| on.network_id.clone()).collect(),
            ready: endpoint.state() == EndpointState::Ready,
            tier: tiers.of(&endpoint.node_id),
        };
        Some((endpoint.task_id.clone(), backend))
    };
    let sides = service
        .standby
        .as_ref()
        .filter(|side| !side.callers.is_empty());
    let standby = sides.map(|side| Standby {
        callers: side.callers.iter().cloned().collect(),
        backends: side.endpoints.iter().filter_map(backend).collect(),
        starting: side.starting.iter().filter_map(backend).collect(),
    });
    let proxied = service
        .all_ports()
        .filter(|port| port.mode() == PublishMode::Http);
    let is_reached = networks.contains_key(&service.published_by);
    Service {
        vips: vips.collect(),
        ports: if is_reached {
            ports(service)
        } else {
            BTreeSet::new()
        },
        proxied_ports: proxied
            .filter_map(|port| port.target.try_into().ok())
            .collect(),
        published_by: service.published_by.clone(),
        backends: service.endpoints.iter().filter_map(backend).collect(),
        starting: service.starting.iter().filter_map(backend).collect(),
        awaits_successor: service.awaits_successor,
        standby: standby.unwrap_or_default(),
    }
}

fn is_ipv6(address: &str) -> bool {
    address.parse::<Ipv6Addr>().is_ok()
}

/// The ports that the kernel answers on.
fn ports(service: &ServiceEndpoints) -> BTreeSet<PublishedPort> {
    let ports = service.ports.iter();
    let of_the_kernel = ports.filter(|port| port.mode() == PublishMode::Ingress);
    let published = of_the_kernel.filter_map(|port| {
        let number = |number: u32| u16::try_from(number).ok().filter(|number| *number != 0);
        Some(PublishedPort {
            protocol: match port.protocol() {
                PortProtocol::Tcp => Protocol::Tcp,
                PortProtocol::Udp => Protocol::Udp,
                PortProtocol::Sctp => return None,
            },
            published: number(port.published)?,
            target: number(port.target)?,
            // The managers admit no single address but a loopback one for a port of every node.
            private: port
                .address()
                .is_some_and(|address| !address.is_unspecified()),
            only: port.address().map(|address| match address {
                std::net::IpAddr::V4(_) => IpVersion::V4,
                std::net::IpAddr::V6(_) => IpVersion::V6,
            }),
        })
    });
    published.collect()
}
