//! Applies events to the topology, and finds the nodes that are affected.

use std::collections::BTreeSet;

use orchestrator::allocator;
use store::{Event, EventKind, EventObject, View};

use super::Topology;

/// The nodes that have to be updated.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::dispatcher) struct AffectedNodes {
    /// Whether every node is affected.
    pub(in crate::dispatcher) all: bool,
    /// Some nodes, by id.
    pub(in crate::dispatcher) nodes: BTreeSet<String>,
}

/// The ids of objects to recompute.
#[derive(Default)]
struct Dirty {
    nodes: BTreeSet<String>,
    networks: BTreeSet<String>,
    services: BTreeSet<String>,
}

impl Topology {
    /// Applies events up to the view. Returns the affected nodes.
    pub(in crate::dispatcher) fn note<'a>(
        &mut self,
        view: &View,
        events: impl Iterator<Item = &'a Event>,
    ) -> AffectedNodes {
        self.version = view.version();
        let mut affected = AffectedNodes::default();
        let dirty = self.dirty(view, events, &mut affected);
        for id in &dirty.networks {
            self.concern_network(id, &mut affected);
            match view.networks().get(id) {
                Some(network) => self.put_network(network),
                None => self.forget_network(id),
            }
            self.concern_network(id, &mut affected);
        }
        for id in &dirty.services {
            let before = self.services.get(id).map(|known| known.digest);
            let was_published = self.concern_published(id);
            let mut reached = AffectedNodes::default();
            self.concern_service(id, &mut reached);
            match view.services().get(id) {
                Some(service) => self.put_service(view, service),
                None => self.forget_service(id),
            }
            self.concern_service(id, &mut reached);
            if self.services.get(id).map(|known| known.digest) != before {
                reached.all |= was_published || self.concern_published(id);
                affected.extend(reached);
            }
        }
        if !dirty.services.is_empty() {
            affected.all |= self.look_at_published();
        }
        for id in &dirty.nodes {
            let changed = match view.nodes().get(id) {
                Some(node) => self.put_node(view, node),
                None => self.forget_node(id),
            };
            for id in &changed {
                self.concern_peer(id, &mut affected);
            }
        }
        affected
    }

    fn dirty<'a>(
        &self,
        view: &View,
        events: impl Iterator<Item = &'a Event>,
        affected: &mut AffectedNodes,
    ) -> Dirty {
        let mut dirty = Dirty::default();
        for event in events {
            match &event.object {
                EventObject::Task(task) => {
                    if self.services.contains_key(&task.service_id) {
                        dirty.services.insert(task.service_id.clone());
                    }
                }
                EventObject::Service(service) => drop(dirty.services.insert(service.id.clone())),
                EventObject::Network(network) => {
                    dirty.networks.insert(network.id.clone());
                    if event.kind != EventKind::Updated {
                        let names = [network.id.as_str(), network.spec.name.as_str()];
                        let attached = view.services().iter().filter(|service| {
                            allocator::attached_networks(&service.spec.task)
                                .any(|name| names.contains(&name))
                        });
                        let attached = attached.map(|service| service.id.clone());
                        dirty.services.extend(attached);
                    }
                }
                EventObject::Node(node) => {
                    dirty.nodes.insert(node.id.clone());
                    let is_up = view
                        .nodes()
                        .get(&node.id)
                        .is_some_and(|node| node.status.gets_traffic());
                    if self.up.contains(&node.id) != is_up {
                        let tasks = view.tasks_on(&node.id);
                        let on_networks =
                            tasks.filter(|task| self.services.contains_key(&task.service_id));
                        let services = on_networks.map(|task| task.service_id.clone());
                        dirty.services.extend(services);
                    }
                }
                EventObject::Secret(secret) => {
                    let names = [&secret.id, &secret.spec.name];
                    affected.all |= names.into_iter().any(|name| self.secrets.contains(name));
                }
                EventObject::Cluster(_) => {
                    dirty.nodes.extend(self.peers.keys().cloned());
                    dirty.services.extend(self.publishing.iter().cloned());
                }
                EventObject::SiteCertificate(_) => {
                    dirty.services.extend(self.publishing.iter().cloned())
                }
                EventObject::Deployment(deployment) => {
                    // Its release says which side of these services is current.
                    let services = view.services_of(&deployment.stack_id);
                    dirty
                        .services
                        .extend(services.map(|service| service.id.clone()));
                }
                EventObject::Config(_)
                | EventObject::Revision(_)
                | EventObject::Stack(_)
                | EventObject::ClusterImage(_)
                | EventObject::Alerting(_)
                | EventObject::Following(_)
                | EventObject::Build(_)
                | EventObject::DataClaim(_)
                | EventObject::Volume(_)
                | EventObject::VolumeOperation(_) => {}
            }
        }
        dirty
    }

    fn concern_network(&self, id: &str, affected: &mut AffectedNodes) {
        affected.all |= self.published_by.contains(id);
        if let Some(members) = self.networks.get(id) {
            affected.nodes.extend(members.nodes.iter().cloned());
        }
    }

    /// The nodes that are on a network of a service.
    fn concern_service(&self, id: &str, affected: &mut AffectedNodes) {
        let known = self.services.get(id).into_iter();
        for network in known.flat_map(|known| &known.object.networks) {
            if let Some(members) = self.networks.get(&network.network_id) {
                affected.nodes.extend(members.nodes.iter().cloned());
            }
        }
    }

    /// Whether a service concerns every node.
    fn concern_published(&self, id: &str) -> bool {
        self.publishing.contains(id)
    }

    /// The nodes that know of a node.
    fn concern_peer(&self, id: &str, affected: &mut AffectedNodes) {
        let own = self.networks_of.get(id).into_iter().flatten();
        for network in own {
            self.concern_network(network, affected);
        }
        for network in &self.published_by {
            if let Some(members) = self.networks.get(network) {
                affected.nodes.extend(members.nodes.iter().cloned());
            }
        }
        if !self.published_by.is_empty() {
            affected.nodes.insert(id.to_owned());
        }
    }
}

impl AffectedNodes {
    fn extend(&mut self, other: AffectedNodes) {
        self.all |= other.all;
        self.nodes.extend(other.nodes);
    }
}
