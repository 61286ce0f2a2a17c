//! What the tasks of one revision require of their node.

use std::sync::Arc;

use ipnet::Ipv4Net;
use model::{Platform, PortSpec, PublishMode, Resources, Revision};
use store::{Key, View};

use crate::allocator;
use crate::constraint::{self, Constraint};

/// What tasks of one revision ask of their node.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) service_id: Arc<str>,
    /// The service's ID as a key for comparisons.
    pub(super) service: Key,
    /// Number of the revision.
    pub(super) number: u64,
    /// What is set aside for each of them.
    pub(super) needs: Resources,
    /// What the node publishes for each of them.
    pub(super) ports: Vec<PortSpec>,
    /// The placement constraints, or the error if one can't be parsed.
    pub(super) constraints: Result<Vec<Constraint>, constraint::ConstraintError>,
    /// What the image runs on; empty for anything.
    pub(super) platforms: Vec<Platform>,
    /// The maximum number of the service's tasks on one node; 0 for no limit.
    pub(super) max_per_node: u64,
    /// The spread preferences, most important first.
    pub(super) spread: Vec<Spread>,
    /// The volumes that their node must have.
    pub(super) external_volumes: Vec<String>,
    /// The volumes that are or were folders of a project, each with the ID of its node.
    pub(super) folders: Vec<(String, String)>,
    /// Whether a network of theirs is encrypted.
    pub(super) encrypted: bool,
    /// The ranges of their networks.
    pub(super) subnets: Vec<Ipv4Net>,
    /// Whether all of these are known.
    pub(super) is_complete: bool,
}

/// One level of a spread.
#[derive(Debug)]
pub(super) struct Spread {
    pub(super) over: constraint::Key,
    /// The maximum difference between two values; 0 for no limit.
    pub(super) max_skew: u32,
}

/// A port of a node: protocol and number.
pub(super) type HostPort = (i32, u32);

impl Group {
    pub(super) fn of(revision: &Revision) -> Self {
        let task = &revision.task;
        let placement = &task.placement;
        Group {
            service_id: Arc::from(revision.service_id.as_str()),
            service: Key::of(&revision.service_id),
            number: revision.number,
            needs: task.resources.reservations,
            ports: revision
                .ports
                .iter()
                .filter(|port| port.mode() == PublishMode::Host)
                .cloned()
                .collect(),
            constraints: placement
                .constraints
                .iter()
                .map(|expression| Constraint::parse(expression))
                .collect(),
            platforms: placement.platforms.clone(),
            max_per_node: placement.max_replicas_per_node,
            spread: placement
                .preferences
                .iter()
                .filter_map(|preference| {
                    Some(Spread {
                        over: constraint::Key::parse(&preference.over).ok()?,
                        max_skew: preference.max_skew,
                    })
                })
                .collect(),
            external_volumes: task
                .container
                .mounts
                .iter()
                .filter(|mount| mount.external && !mount.source.contains("{{"))
                .map(|mount| mount.source.clone())
                .collect(),
            folders: Vec::new(),
            encrypted: false,
            subnets: Vec::new(),
            is_complete: true,
        }
    }

    /// Returns the group of a revision, with what is known of its networks.
    pub(super) fn known(view: &View, revision: &Revision) -> Self {
        let mut group = Group::of(revision);
        for mount in &revision.task.container.mounts {
            if let Some(node_id) = crate::data::node_of_folder(view, mount) {
                group
                    .folders
                    .push((mount.source.clone(), node_id.to_owned()));
            }
        }
        for name in allocator::attached_networks(&revision.task) {
            let network = allocator::find_network(view, name);
            group.encrypted |= network.is_some_and(|network| network.spec.encrypted);
            match network.and_then(|network| network.subnet.parse().ok()) {
                Some(subnet) => group.subnets.push(subnet),
                None => group.is_complete = false,
            }
        }
        group
    }

    /// Returns the group of an unknown revision, which has no requirements.
    pub(super) fn unknown(service_id: &str, number: u64) -> Self {
        Group::of(&Revision {
            service_id: service_id.to_owned(),
            number,
            ..Revision::default()
        })
    }

    /// The host ports that a task uses.
    pub(super) fn host_ports(&self) -> impl Iterator<Item = HostPort> {
        fixed(&self.ports)
    }

    /// The spread preferences with a `max_skew`: a task waits rather than violate them.
    pub(super) fn hard(&self) -> impl Iterator<Item = &Spread> {
        self.spread.iter().filter(|spread| spread.max_skew > 0)
    }
}

/// Returns the host ports whose number is known.
pub(super) fn fixed(ports: &[PortSpec]) -> impl Iterator<Item = HostPort> {
    ports
        .iter()
        .filter(|port| port.mode() == PublishMode::Host && port.published != 0)
        .map(|port| (port.protocol, port.published))
}
