//! What nodes have to know about each other and about services. It is computed once for all nodes,
//! and updated by events. Pure.
//!
//! A node is *on* a network if it has a slice of its range. Nodes on a network know each other, the
//! network and its services. Every node knows the services with ports that are published on every
//! node, and the network through which their tasks are reached. Nodes on such a network know all
//! nodes, because any of them may forward a connection.

mod addresses;
mod changes;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use model::{Network, Node, Peer, PublishMode, Service, ServiceEndpoints};
use orchestrator::endpoints;
use store::View;

use addresses::AddressOwners;
pub(super) use changes::AffectedNodes;

/// All peers, networks and services, from one view.
#[derive(Debug, Default)]
pub(crate) struct Topology {
    version: u64,
    /// Nodes that have a number and an address.
    peers: BTreeMap<String, Digested<Peer>>,
    /// Decides which node is reached if several have the same address. The others are not sent to
    /// nodes.
    address_owners: AddressOwners,
    /// Nodes whose tasks get traffic.
    up: BTreeSet<String>,
    /// Witnesses, which publish no ports, and so get no keys of sites either.
    witnesses: BTreeSet<String>,
    /// Services that are on a network.
    services: BTreeMap<String, Digested<ServiceEndpoints>>,
    networks: BTreeMap<String, Members>,
    /// Networks that are encrypted.
    encrypted: BTreeSet<String>,
    /// The networks that each node is on.
    networks_of: BTreeMap<String, BTreeSet<String>>,
    /// Services that publish on every node.
    publishing: BTreeSet<String>,
    /// Networks by which their tasks are reached.
    published_by: BTreeSet<String>,
    /// Names or IDs of the secrets that every node needs for these services.
    secrets: BTreeSet<String>,
}

/// Something, and a digest of it.
#[derive(Debug)]
struct Digested<T> {
    object: T,
    digest: u64,
}

/// A network's members.
#[derive(Debug, Default)]
struct Members {
    nodes: BTreeSet<String>,
    services: BTreeSet<String>,
}

/// What a node needs to know, by ids.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct NeededObjects<'a> {
    pub(super) networks: BTreeSet<&'a str>,
    /// The services, each with its digest.
    pub(super) services: BTreeMap<&'a str, u64>,
    /// The peers, each with its digest. The node itself is among them.
    pub(super) peers: BTreeMap<&'a str, u64>,
    /// The names or IDs of the secrets.
    pub(super) secrets: Option<&'a BTreeSet<String>>,
}

impl<T: Hash> Digested<T> {
    fn new(object: T) -> Self {
        let mut hasher = DefaultHasher::new();
        object.hash(&mut hasher);
        let digest = hasher.finish();
        Digested { object, digest }
    }
}

impl Topology {
    /// Builds the topology from a view.
    pub(super) fn new(view: &View) -> Self {
        let mut topology = Topology {
            version: view.version(),
            ..Topology::default()
        };
        for node in view.nodes().iter() {
            topology.put_node(view, node);
        }
        for network in view.networks().iter() {
            topology.put_network(network);
        }
        for service in view.services().iter() {
            topology.put_service(view, service);
        }
        topology.look_at_published();
        topology
    }

    /// Everything up to this version is in it.
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// The addresses that nodes have.
    pub(crate) fn address_owners(&self) -> &AddressOwners {
        &self.address_owners
    }

    /// A node, to others.
    pub(super) fn peer(&self, id: &str) -> Option<&Peer> {
        self.peers.get(id).map(|known| &known.object)
    }

    /// How a service is reached.
    pub(super) fn service(&self, id: &str) -> Option<&ServiceEndpoints> {
        self.services.get(id).map(|known| &known.object)
    }

    /// What a node needs to know.
    pub(super) fn needed_by(&self, node: &str) -> NeededObjects<'_> {
        let own = self.networks_of.get(node);
        if own.is_none() && self.publishing.is_empty() {
            return NeededObjects::default();
        }
        let own = || own.into_iter().flatten();
        // A node without encryption would send this traffic in plain text.
        let can_encrypt = self
            .peers
            .get(node)
            .is_some_and(|known| !known.object.tunnel_key.is_empty());
        let networks: BTreeSet<&str> = own()
            .chain(&self.published_by)
            .filter(|id| can_encrypt || !self.encrypted.contains(*id))
            .map(String::as_str)
            .collect();
        let on_own = own().filter_map(|id| self.networks.get(id));
        let services = on_own.flat_map(|members| &members.services);
        let publishes = !self.witnesses.contains(node);
        let services = services
            .chain(&self.publishing)
            .filter(|id| publishes || !self.publishing.contains(*id))
            .filter_map(|id| {
                let (id, known) = self.services.get_key_value(id)?;
                Some((id.as_str(), known.digest))
            });
        let known = |id: &String| {
            let (id, known) = self.peers.get_key_value(id)?;
            let is_sent = id == node || !self.address_owners.is_displaced(id);
            is_sent.then_some((id.as_str(), known.digest))
        };
        let peers = if own().any(|id| self.published_by.contains(id)) {
            self.peers.keys().filter_map(known).collect()
        } else {
            let there = networks.iter().filter_map(|id| self.networks.get(*id));
            let nodes = there.flat_map(|members| &members.nodes);
            let itself = self.peers.get_key_value(node).map(|(id, _)| id);
            nodes.chain(itself).filter_map(known).collect()
        };
        NeededObjects {
            networks,
            services: services.collect(),
            peers,
            secrets: publishes.then_some(&self.secrets),
        }
    }

    /// Updates a peer. Returns the nodes that have changed for others. Nodes that wait for approval
    /// are ignored.
    fn put_node(&mut self, view: &View, node: &Node) -> BTreeSet<String> {
        if node.pending {
            return self.forget_node(&node.id);
        }
        let mut changed = self.address_owners.put(node);
        let has_new_role = if node.spec.is_witness() {
            self.witnesses.insert(node.id.clone())
        } else {
            self.witnesses.remove(&node.id)
        };
        if self.put_peer(view, node) || has_new_role {
            changed.insert(node.id.clone());
        }
        changed
    }

    /// Removes the peer of a node that is gone. Returns the nodes that have changed for others.
    fn forget_node(&mut self, id: &str) -> BTreeSet<String> {
        self.up.remove(id);
        self.witnesses.remove(id);
        let mut changed = self.address_owners.remove(id);
        if self.peers.remove(id).is_some() {
            changed.insert(id.to_owned());
        }
        changed
    }

    fn put_peer(&mut self, view: &View, node: &Node) -> bool {
        if node.status.gets_traffic() {
            self.up.insert(node.id.clone())
        } else {
            self.up.remove(&node.id)
        };
        if node.number == 0 || node.status.address.is_empty() {
            return self.peers.remove(&node.id).is_some();
        }
        let peer = Digested::new(Peer::of(node, view.cluster().map(AsRef::as_ref)));
        let digest = peer.digest;
        let before = self.peers.insert(node.id.clone(), peer);
        before.is_none_or(|before| before.digest != digest)
    }

    fn put_network(&mut self, network: &Network) {
        self.forget_network(&network.id);
        if network.spec.encrypted {
            self.encrypted.insert(network.id.clone());
        }
        let slices = network.slices.iter();
        let nodes: BTreeSet<String> = slices.map(|slice| slice.node_id.clone()).collect();
        for node in &nodes {
            let networks = self.networks_of.entry(node.clone()).or_default();
            networks.insert(network.id.clone());
        }
        let members = self.networks.entry(network.id.clone()).or_default();
        members.nodes = nodes;
    }

    /// No node is on a network any more.
    fn forget_network(&mut self, id: &str) {
        self.encrypted.remove(id);
        let Some(members) = self.networks.get_mut(id) else {
            return;
        };
        for node in std::mem::take(&mut members.nodes) {
            if let Some(networks) = self.networks_of.get_mut(&node) {
                networks.remove(id);
                if networks.is_empty() {
                    self.networks_of.remove(&node);
                }
            }
        }
        if members.services.is_empty() {
            self.networks.remove(id);
        }
    }

    fn put_service(&mut self, view: &View, service: &Service) {
        let Some(found) = endpoints::of(view, service) else {
            self.forget_service(&service.id);
            return;
        };
        let current = Digested::new(found);
        let known = self.services.get(&service.id);
        if known.is_some_and(|known| known.digest == current.digest) {
            return;
        }
        self.forget_service(&service.id);
        for network in &current.object.networks {
            let members = self.networks.entry(network.network_id.clone()).or_default();
            members.services.insert(service.id.clone());
        }
        if current.object.all_ports().next().is_some() {
            self.publishing.insert(service.id.clone());
        }
        self.services.insert(service.id.clone(), current);
    }

    fn forget_service(&mut self, id: &str) {
        self.publishing.remove(id);
        let Some(known) = self.services.remove(id) else {
            return;
        };
        for network in known.object.networks {
            if let Some(members) = self.networks.get_mut(&network.network_id) {
                members.services.remove(id);
                if members.services.is_empty() && members.nodes.is_empty() {
                    self.networks.remove(&network.network_id);
                }
            }
        }
    }

    /// Updates what follows from all published services together. Returns whether it has changed.
    fn look_at_published(&mut self) -> bool {
        let published = self.publishing.iter();
        let published = published.filter_map(|id| self.services.get(id));
        let mut networks = BTreeSet::new();
        let mut secrets = BTreeSet::new();
        for known in published {
            networks.insert(known.object.published_by.clone());
            let mut ports = known.object.all_ports();
            if ports.any(|port| port.mode() == PublishMode::Http) {
                secrets.extend(secrets_of(&known.object));
            }
        }
        let differs = (&networks, &secrets) != (&self.published_by, &self.secrets);
        (self.published_by, self.secrets) = (networks, secrets);
        differs
    }
}

/// Names of the secrets that the HTTP ingress needs for a service.
fn secrets_of(service: &ServiceEndpoints) -> impl Iterator<Item = String> {
    let of_standby = service.standby.iter().flat_map(|side| &side.options);
    service
        .options
        .iter()
        .chain(of_standby)
        .filter(|(name, _)| model::http::names_secret(name))
        .map(|(_, secret)| secret.clone())
}

#[cfg(test)]
mod tests;
