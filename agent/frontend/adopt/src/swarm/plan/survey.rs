//! Holds what a plan is made from, and answers questions about it.

use std::collections::{BTreeMap, BTreeSet};

use crate::docker::{self, Container, Network, StoredFileSpec, SwarmService};
use crate::files::Files;
use crate::object::{Kind, Object};
use crate::plan::{MountedPath, SharedResources};
use crate::swarm::node::{Inventory, Observed};

/// Holds what was read from the Swarm and from mini's cluster.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) services: Vec<SwarmService>,
    /// The services with these IDs have a task that has completed.
    pub(crate) completed: BTreeSet<String>,
    /// The services with these IDs have a task that waits for its restart.
    pub(crate) restarting: BTreeSet<String>,
    /// These are the networks of the services, by ID.
    pub(crate) networks: BTreeMap<String, Network>,
    /// These are all secrets and configs, by ID.
    pub(crate) files: BTreeMap<String, StoredFileSpec>,
    pub(crate) unused: Vec<UnusedFile>,
    pub(crate) nodes: Vec<Node>,
    /// Swarm keeps this many tasks for each replica, with the current one. Negative means all.
    pub(crate) task_history: Option<i64>,
    /// These objects exist in mini. Each has the value of its [`crate::LABEL`], if it has one.
    pub(crate) taken: BTreeMap<Object, Option<String>>,
}

/// Names a secret or config that no service uses, and that can be copied.
pub(crate) struct UnusedFile {
    pub(crate) kind: Kind,
    pub(crate) id: String,
}

/// Describes a host that is a node of the Swarm, and should be one of mini's cluster too.
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) in_swarm: docker::Node,
    pub(crate) in_mini: Option<docker::Node>,
    pub(crate) inventory: Inventory,
}

/// Describes a container of Docker that runs on a node. Most are tasks of services.
pub(super) struct Running<'a> {
    pub(super) node: &'a Node,
    pub(super) container: &'a Container,
    pub(super) files: &'a Files,
}

impl Survey {
    /// Returns the containers that run for a service.
    pub(super) fn tasks(&self, service: &SwarmService) -> Vec<Running<'_>> {
        self.containers()
            .filter(|running| running.container.service_id() == Some(&service.id))
            .collect()
    }

    /// Returns the running containers that are not tasks.
    pub(super) fn plain_containers(&self) -> impl Iterator<Item = Running<'_>> {
        self.containers()
            .filter(|running| running.container.service_id().is_none())
    }

    fn containers(&self) -> impl Iterator<Item = Running<'_>> {
        self.nodes.iter().flat_map(|node| {
            let containers = node.inventory.containers.iter();
            containers.map(move |Observed { inspect, files }| Running {
                node,
                container: inspect,
                files,
            })
        })
    }

    /// Returns what a service may share with others.
    pub(super) fn shared_resources(&self, service: &SwarmService) -> SharedResources {
        let mut resources = SharedResources::default();
        resources.objects.insert(Kind::Stack.named(service.stack()));
        for attachment in service.spec.networks() {
            let id = attachment.network_id();
            if self.networks.get(id).map(Network::driver) == Some("overlay") {
                resources.objects.insert(Kind::Network.named(id));
            }
        }
        for task in self.tasks(service) {
            let mounts = task.container.mounts().iter();
            for volume in mounts.filter_map(|mount| mount.name()) {
                resources.objects.insert(Kind::Volume.named(volume));
            }
        }
        for mount in service.spec.mounts() {
            match mount.device().or(mount.source()) {
                None | Some("" | "tmpfs") => {}
                Some(path) if path.contains('/') => resources.paths.push(MountedPath {
                    path: path.into(),
                    is_writable: !mount.read_only,
                }),
                Some(volume) => {
                    resources.objects.insert(Kind::Volume.named(volume));
                }
            }
        }
        resources
    }
}
