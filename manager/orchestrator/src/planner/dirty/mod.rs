//! Tracks which services, stacks and networks have to be planned again after events.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use model::volume::Inheritance;
use model::{Cluster, Network, Node, Service, Task, TaskState};
use prost::Message;
use store::{Event, EventKind, EventObject, View};

use crate::{allocator, groups, pod};

/// What has to be planned again, and the indexes that are needed to find it.
#[derive(Debug, Default)]
pub(super) struct Dirty {
    /// The IDs of the services that have to be planned again.
    pub(super) services: BTreeSet<String>,
    /// The IDs of the stacks that have to be planned again.
    pub(super) stacks: BTreeSet<String>,
    /// Whether something may be allocated.
    pub(super) allocation: bool,
    /// Services with a task on each node.
    global: BTreeSet<String>,
    /// Services to rebalance when nodes join.
    rebalanced: BTreeSet<String>,
    /// Services with several replicas, which are spread if they all share one node.
    redundant: BTreeSet<String>,
    /// Services that scale by themselves.
    scaled: BTreeSet<String>,
    /// Services whose rollout waits for the other members of a group.
    awaiting_turn: BTreeSet<String>,
    /// The services that depend on each service name.
    dependents: BTreeMap<String, BTreeSet<String>>,
    /// The names that each service depends on.
    depends: BTreeMap<String, Vec<String>>,
    /// A digest of what matters of each node.
    nodes: BTreeMap<String, u64>,
    /// A digest of what matters of each network.
    networks: BTreeMap<String, u64>,
    cluster: u64,
}

impl Dirty {
    /// Everything has to be looked at.
    pub(super) fn everything(view: &View) -> Self {
        let mut dirty = Dirty {
            allocation: true,
            stacks: view.stacks().iter().map(|stack| stack.id.clone()).collect(),
            cluster: view.cluster().map_or(0, |cluster| digest_cluster(cluster)),
            ..Dirty::default()
        };
        for service in view.services().iter() {
            dirty.services.insert(service.id.clone());
            dirty.index(service);
        }
        for node in view.nodes().iter() {
            dirty.nodes.insert(node.id.clone(), digest_node(node));
        }
        for network in view.networks().iter() {
            let digest = digest_network(network);
            dirty.networks.insert(network.id.clone(), digest);
        }
        dirty
    }

    /// Services that scale by themselves.
    pub(super) fn scaled(&self) -> impl Iterator<Item = &String> {
        self.scaled.iter()
    }

    /// Marks what has to be planned again after an event.
    pub(super) fn note(&mut self, view: &View, event: &Event) {
        // There are few of these, and the tasks, nodes and volumes of other services concern them.
        self.services.extend(self.awaiting_turn.iter().cloned());

        let removed = event.kind == EventKind::Removed;
        match &event.object {
            EventObject::Task(task) => self.note_task(view, task, event.kind),
            EventObject::Service(service) => self.note_service(view, service, removed),
            EventObject::Node(node) => self.note_node(view, node, removed),
            EventObject::Stack(stack) => {
                if !removed {
                    self.stacks.insert(stack.id.clone());
                }
            }
            EventObject::Network(network) => self.note_network(view, network, removed),
            EventObject::Cluster(cluster) => {
                if self.cluster != digest_cluster(cluster) {
                    *self = Dirty::everything(view);
                }
            }
            EventObject::ClusterImage(_) => {
                // A rollout may be waiting for nodes to have it.
                let services = view.services().iter();
                let moving = services.filter(|service| is_rolling_out(service));
                self.services
                    .extend(moving.map(|service| service.id.clone()));
            }
            EventObject::DataClaim(claim) => {
                let service = view.services().named(&claim.service_name);
                if let Some(service) = service {
                    self.services.insert(service.id.clone());
                    self.note_pod(view, service);
                }
                // Global jobs run where the data is.
                self.services.extend(self.global.iter().cloned());
            }
            EventObject::Volume(volume) => {
                self.note_tasks_on(view, &volume.node_id);
                // Global services wait for a volume until it is restored, or given up.
                if volume.new_backup_owner.is_some() || volume.inheritance() != Inheritance::None {
                    self.services.extend(self.global.iter().cloned());
                }
            }
            EventObject::VolumeOperation(operation) => self.note_tasks_on(view, &operation.from),
            EventObject::Deployment(deployment) => {
                // Its release says what its services do, and when unused networks may go.
                self.stacks.insert(deployment.stack_id.clone());
                let services = view.services_of(&deployment.stack_id);
                self.services
                    .extend(services.map(|service| service.id.clone()));
            }
            EventObject::Alerting(_)
            | EventObject::Build(_)
            | EventObject::Following(_)
            | EventObject::Config(_)
            | EventObject::SiteCertificate(_)
            | EventObject::Revision(_)
            | EventObject::Secret(_) => {}
        }
    }

    /// Marks the services of a pod, whose tasks follow each other.
    fn note_pod(&mut self, view: &View, service: &Service) {
        let others = pod::others(view, service, &service.spec.task).into_iter();
        let mut members: Vec<&Service> = others.chain(pod::sharers(view, service)).collect();
        if !members.is_empty() {
            members.push(service);
        }
        self.services
            .extend(members.into_iter().map(|member| member.id.clone()));
    }

    fn note_tasks_on(&mut self, view: &View, node_id: &str) {
        for task in view.tasks_on(node_id) {
            self.services.insert(task.service_id.clone());
            self.note_peers(view, task);
        }
    }

    /// Marks the services that may be in the group of a task, whose members wait for each other.
    fn note_peers(&mut self, view: &View, task: &Task) {
        if (task.membership.is_some() || !task.own_addresses.is_empty())
            && let Some(service) = view.services().get(&task.service_id)
        {
            self.note_possible_members(view, &service.stack_id);
        }
    }

    fn note_possible_members(&mut self, view: &View, stack_id: &str) {
        if !stack_id.is_empty() {
            let services = view.services_of(stack_id);
            let possible = services.filter(|service| groups::may_be_member(&service.spec));
            self.services
                .extend(possible.map(|service| service.id.clone()));
        }
    }

    fn note_network(&mut self, view: &View, network: &Network, removed: bool) {
        let now = digest_network(network);
        if removed {
            self.networks.remove(&network.id);
        } else if self.networks.insert(network.id.clone(), now) == Some(now) {
            // Only its slices have changed, which doesn't matter to services.
            return;
        }
        self.allocation = true;
        let names = [network.id.as_str(), network.spec.name.as_str()];
        let attached = view.services().iter().filter(|service| {
            let mut networks = service.spec.task.networks.iter();
            networks.any(|attachment| names.contains(&attachment.network.as_str()))
        });
        self.services
            .extend(attached.map(|service| service.id.clone()));
        if !network.stack_id.is_empty() {
            self.stacks.insert(network.stack_id.clone());
        }
    }

    /// Changes that the plan itself made are handled when it is committed. Reports of nodes
    /// matter from the task's start on, and earlier for the message of a rollout, or if its
    /// predecessor works on until it is prepared.
    fn note_task(&mut self, view: &View, task: &Task, what: EventKind) {
        let service = view.services().get(&task.service_id);
        let waits_to_start =
            task.status.state() == TaskState::Ready && task.desired_state() == TaskState::Ready;
        let is_reported = task.status.state() >= TaskState::Starting
            || waits_to_start
            || service.is_some_and(|service| is_rolling_out(service));
        self.allocation |= allocator::may_need_addresses(view, task, what == EventKind::Removed);
        self.note_peers(view, task);
        if let Some(service) = service {
            self.note_pod(view, service);
            if service.is_stopped() {
                self.note_stopped_services(view, &service.stack_id);
            }
        }
        if what == EventKind::Created || (what == EventKind::Updated && !is_reported) {
            return;
        }
        self.services.insert(task.service_id.clone());
        if what == EventKind::Removed || task.status.state().is_final() {
            // Its node may now have room for a task that should move.
            self.services.extend(self.rebalanced.iter().cloned());
        }
        let Some(service) = service else {
            return;
        };
        // A task may still share what its service no longer asks for.
        if task.desired_state() > TaskState::Running || task.status.state().is_final() {
            let neighbours = view.tasks_on(&task.node_id);
            let bound = neighbours.filter(|other| other.owners.values().any(|id| *id == task.id));
            self.services
                .extend(bound.map(|other| other.service_id.clone()));
        }
        let Some(dependents) = self.dependents.get(&service.spec.name) else {
            return;
        };
        let waits = |id: &&String| {
            let dependent = view.services().get(id);
            dependent.is_some_and(|dependent| waits_for(dependent, &service.spec.name))
        };
        self.services
            .extend(dependents.iter().filter(waits).cloned());
    }

    /// A stopped service keeps its tasks until those of its dependents have ended.
    fn note_stopped_services(&mut self, view: &View, stack_id: &str) {
        let stopped = view
            .services_of(stack_id)
            .filter(|service| service.is_stopped());
        self.services
            .extend(stopped.map(|service| service.id.clone()));
    }

    fn note_service(&mut self, view: &View, service: &Service, removed: bool) {
        if !service.stack_id.is_empty() && !service.spec.depends_on.is_empty() {
            self.note_stopped_services(view, &service.stack_id);
        }
        self.forget(&service.id);
        self.note_pod(view, service);
        let mut tasks = view.tasks_of(&service.id);
        if groups::may_be_member(&service.spec) || tasks.any(|task| task.membership.is_some()) {
            self.note_possible_members(view, &service.stack_id);
        }
        if removed {
            // What it had may be given to others.
            self.allocation = true;
            self.services.remove(&service.id);
        } else {
            self.index(service);
            self.services.insert(service.id.clone());
            self.allocation |= !allocator::is_allocated(view, service) || service.removing;
        }
        if let Some(dependents) = self.dependents.get(&service.spec.name) {
            self.services.extend(dependents.iter().cloned());
        }
        let stack = view.stacks().get(&service.stack_id);
        if stack.is_some_and(|stack| stack.removing || (removed && stack.is_implicit())) {
            self.stacks.insert(service.stack_id.clone());
        }
    }

    fn note_node(&mut self, view: &View, node: &Node, removed: bool) {
        let changed = if removed {
            self.nodes.remove(&node.id).is_some()
        } else {
            let now = digest_node(node);
            self.nodes.insert(node.id.clone(), now) != Some(now)
        };
        if changed {
            // Networks may have parts for it, or get them back.
            self.allocation |= !view.networks().is_empty();
            self.note_tasks_on(view, &node.id);
            // Nothing waits any longer for the tasks of a node that is lost.
            let stopped = view.services().iter().filter(|one| one.is_stopped());
            self.services
                .extend(stopped.map(|service| service.id.clone()));
            // A host that has joined again has the data of its old entry.
            let claims = view.claims().iter();
            let of_host = claims.filter(|claim| claim.node_name == node.description.hostname);
            let owners = of_host.filter_map(|claim| view.services().named(&claim.service_name));
            self.services
                .extend(owners.map(|service| service.id.clone()));
            let everywhere = self.global.iter().chain(&self.rebalanced);
            self.services.extend(everywhere.cloned());
            let crowded = self.redundant.iter().filter(|id| is_on_one_node(view, id));
            self.services.extend(crowded.cloned());
        }
    }

    fn index(&mut self, service: &Service) {
        let id = &service.id;
        if service.spec.is_global() {
            self.global.insert(id.clone());
        }
        if service.spec.task.placement.rebalance {
            self.rebalanced.insert(id.clone());
        }
        if crate::data::slot_count(service) > 1 {
            self.redundant.insert(id.clone());
        }
        if service.spec.autoscale.is_some() {
            self.scaled.insert(id.clone());
        }
        if groups::waits_for_turn(service) {
            self.awaiting_turn.insert(id.clone());
        }
        let names: Vec<String> = service
            .spec
            .depends_on
            .iter()
            .map(|dependency| dependency.service.clone())
            .collect();
        for name in &names {
            let dependents = self.dependents.entry(name.clone()).or_default();
            dependents.insert(id.clone());
        }
        if !names.is_empty() {
            self.depends.insert(id.clone(), names);
        }
    }

    fn forget(&mut self, id: &str) {
        self.global.remove(id);
        self.rebalanced.remove(id);
        self.redundant.remove(id);
        self.scaled.remove(id);
        self.awaiting_turn.remove(id);
        for name in self.depends.remove(id).unwrap_or_default() {
            if let Some(dependents) = self.dependents.get_mut(&name) {
                dependents.remove(id);
                if dependents.is_empty() {
                    self.dependents.remove(&name);
                }
            }
        }
    }
}

/// For most services, the first two tasks give the answer.
fn is_on_one_node(view: &View, service_id: &str) -> bool {
    let mut tasks = view
        .tasks_of(service_id)
        .filter(|task| task.is_wanted() && task.is_live());
    let first = tasks.next();
    first.is_some_and(|first| tasks.all(|task| task.node_id == first.node_id))
}

fn is_rolling_out(service: &Service) -> bool {
    service
        .rollout
        .iter()
        .any(|rollout| rollout.state().moves())
}

/// Whether a service may be waiting for this dependency.
fn waits_for(service: &Service, name: &str) -> bool {
    let open = service
        .latches
        .iter()
        .any(|latch| latch.dependency == name && latch.revision == service.revision);
    service.waiting.is_some() || service.spec.gate.always || !open
}

/// A digest of the parts of a node that matter to services, without its certificate and its place
/// among the managers.
fn digest_node(node: &Node) -> u64 {
    let mut hasher = DefaultHasher::new();
    node.spec.encode_to_vec().hash(&mut hasher);
    node.description.encode_to_vec().hash(&mut hasher);
    (node.status.state, &node.status.address, node.leaving_since).hash(&mut hasher);
    let storage = node.storage.as_ref();
    storage.map(Message::encode_to_vec).hash(&mut hasher);
    (
        node.pending,
        &node.status.shutdown,
        node.status.unreachable,
        node.status.fenced,
        node.status.cut_off,
        node.status.short_of_memory,
    )
        .hash(&mut hasher);
    hasher.finish()
}

/// A digest of the parts of a network that matter to services, without its slices.
fn digest_network(network: &Network) -> u64 {
    let mut hasher = DefaultHasher::new();
    network.spec.hash(&mut hasher);
    (&network.subnet, &network.error, &network.stack_id).hash(&mut hasher);
    hasher.finish()
}

/// A digest of the cluster settings that affect services.
fn digest_cluster(cluster: &Cluster) -> u64 {
    let mut hasher = DefaultHasher::new();
    let spec = &cluster.spec;
    (&spec.address_pools, spec.subnet_length, spec.task_history).hash(&mut hasher);
    cluster.feature_level.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests;
