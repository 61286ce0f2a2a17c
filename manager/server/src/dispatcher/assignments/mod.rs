//! What a node needs, and how it differs from what was sent. Pure.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use api::v1::assignment::Object;
use api::v1::assignment_key::Kind;
use api::v1::{Assignment, AssignmentKey, AssignmentsMessage};
use model::{Config, Network, Revision, Secret, Task, TaskState};
use store::{Key, Stored, Table, View};

use super::topology::Topology;

/// Networks that every node has by itself.
const NODE_NETWORKS: [&str; 2] = ["host", "none"];

/// What was sent to a node: each object, and a digest of the parts that matter to the node. It
/// exists for every node, so it is kept small.
#[derive(Debug, Default)]
pub(super) struct SentAssignments {
    /// Whether the full set has been sent.
    started: bool,
    /// The objects that were sent, sorted.
    sent_objects: Box<[SentObject]>,
}

/// An object that a node needs. Objects are sorted by kind and ID.
#[derive(Debug)]
struct SentObject {
    kind: Kind,
    key: Key,
    digest: u64,
}

impl SentObject {
    fn new(kind: Kind, id: &str, digest: u64) -> Self {
        let key = Key::of(id);
        SentObject { kind, key, digest }
    }

    fn place(&self) -> (Kind, &Key) {
        (self.kind, &self.key)
    }
}

impl SentAssignments {
    /// Whether an object was sent to the node.
    pub(super) fn has(&self, kind: Kind, id: &str) -> bool {
        self.digest(kind, id).is_some()
    }

    /// Whether the node has the current version of a task. For an ended task this is false, because
    /// other objects may no longer be needed.
    pub(super) fn has_current(&self, task: &Task) -> bool {
        let known = self.digest(Kind::Task, &task.id);
        !task.status.state().is_final() && known == is_for_node(task).then(|| digest(task))
    }

    fn digest(&self, kind: Kind, id: &str) -> Option<u64> {
        find(&self.sent_objects, (kind, &Key::of(id))).map(|sent_object| sent_object.digest)
    }
}

fn find<'a>(sent_objects: &'a [SentObject], place: (Kind, &Key)) -> Option<&'a SentObject> {
    let found = sent_objects.binary_search_by(|sent_object| sent_object.place().cmp(&place));
    found.ok().map(|at| &sent_objects[at])
}

/// The next message to a node: everything at first, then changes; `None` if there are none. The
/// view must not be older than the topology.
pub(super) fn next(
    view: &View,
    topology: &Topology,
    node_id: &str,
    known: &mut SentAssignments,
) -> Option<AssignmentsMessage> {
    let needed = needed(view, topology, node_id);

    // In reverse order of kinds, so that a task comes after everything that it needs.
    let is_sent = |sent_object: &SentObject| {
        let sent = find(&known.sent_objects, sent_object.place());
        sent.is_some_and(|sent| sent.digest == sent_object.digest)
    };
    let changed = needed
        .iter()
        .rev()
        .filter(|sent_object| !is_sent(sent_object));
    let mut programs = false;
    let put: Vec<Assignment> = changed
        .inspect(|sent_object| programs |= is_programmed(sent_object.kind))
        .filter_map(|sent_object| show(view, topology, sent_object))
        .collect();

    let is_gone = |sent_object: &&SentObject| find(&needed, sent_object.place()).is_none();
    let gone = known.sent_objects.iter().filter(is_gone);
    let gone = gone.inspect(|sent_object| programs |= is_programmed(sent_object.kind));
    let remove: Vec<AssignmentKey> = gone
        .map(|sent_object| AssignmentKey {
            kind: sent_object.kind.into(),
            id: sent_object.key.to_string(),
        })
        .collect();

    let complete = !known.started;
    *known = SentAssignments {
        started: true,
        sent_objects: needed,
    };
    (complete || !put.is_empty() || !remove.is_empty()).then(|| AssignmentsMessage {
        complete,
        put,
        remove,
        node_requests: Vec::new(),
        version: if programs { topology.version() } else { 0 },
    })
}

/// Whether the node has to program such an object into its kernel, and acknowledge it.
fn is_programmed(kind: Kind) -> bool {
    matches!(kind, Kind::Network | Kind::Peer | Kind::Endpoints)
}

/// Whether a task is assigned to its node, so that the node has to know it.
fn is_for_node(task: &Task) -> bool {
    !task.node_id.is_empty() && task.status.state() >= TaskState::Assigned
}

fn needed(view: &View, topology: &Topology, node_id: &str) -> Box<[SentObject]> {
    let node = view.nodes().get(node_id);
    if node.is_some_and(|node| node.pending) {
        return Box::default();
    }

    let mut needed = Vec::new();
    add_topology(&mut needed, view, topology, node_id);
    for task in view.tasks_on(node_id).filter(|task| is_for_node(task)) {
        needed.push(SentObject::new(Kind::Task, &task.id, digest(task)));
        let Some(revision) = view.revision(&task.service_id, task.revision) else {
            continue;
        };
        add(&mut needed, Kind::Revision, &**revision);
        // What has ended needs nothing any more.
        if !task.status.state().is_final() {
            add_files(&mut needed, view, revision);
        }
    }

    // What several need is needed once.
    needed.sort_unstable_by(|left, right| left.place().cmp(&right.place()));
    needed.dedup_by(|left, right| left.place() == right.place());
    needed.into()
}

fn add_files(needed: &mut Vec<SentObject>, view: &View, revision: &Revision) {
    let container = &revision.task.container;
    for file in &container.secrets {
        if let Some(secret) = named(view.secrets(), &file.source) {
            add(needed, Kind::Secret, &**secret);
        }
    }
    for file in &container.configs {
        if let Some(config) = named(view.configs(), &file.source) {
            add(needed, Kind::Config, &**config);
        }
    }

    for attachment in &revision.task.networks {
        if NODE_NETWORKS.contains(&attachment.network.as_str()) {
            continue;
        }
        if let Some(network) = named(view.networks(), &attachment.network) {
            add(needed, Kind::Network, &**network);
        }
    }
}

fn add_topology(needed: &mut Vec<SentObject>, view: &View, topology: &Topology, node_id: &str) {
    let to_know = topology.needed_by(node_id);
    for id in to_know.networks {
        if let Some(network) = view.networks().get(id) {
            add(needed, Kind::Network, &**network);
        }
    }
    for (id, digest) in to_know.peers {
        needed.push(SentObject::new(Kind::Peer, id, digest));
    }
    for (id, digest) in to_know.services {
        needed.push(SentObject::new(Kind::Endpoints, id, digest));
    }

    for name in to_know.secrets.into_iter().flatten() {
        if let Some(secret) = named(view.secrets(), name) {
            add(needed, Kind::Secret, &**secret);
        }
    }
}

fn named<'a, T: Stored>(table: &'a Table<T>, name_or_id: &str) -> Option<&'a Arc<T>> {
    table.named(name_or_id).or_else(|| table.get(name_or_id))
}

fn add<T: Stored>(needed: &mut Vec<SentObject>, kind: Kind, object: &T) {
    needed.push(SentObject::new(kind, object.id(), object.meta().version));
}

/// A digest of what managers write into a task. The rest comes from the node itself.
fn digest(task: &Task) -> u64 {
    let mut hasher = DefaultHasher::new();
    let lost = task.status.state() == TaskState::Orphaned;
    (task.desired_state, lost, &task.reason, &task.ports).hash(&mut hasher);
    (&task.expected_ports, task.paused, task.membership).hash(&mut hasher);
    (task.draining_since, task.stop_terms, &task.existing_data).hash(&mut hasher);
    (&task.service_id, task.revision, task.slot, &task.node_id).hash(&mut hasher);
    let attempt = (task.attempt, task.window_start, task.not_before);
    (attempt, task.job_iteration).hash(&mut hasher);
    hasher.finish()
}

fn show(view: &View, topology: &Topology, sent_object: &SentObject) -> Option<Assignment> {
    let key = &sent_object.key;
    let object = match sent_object.kind {
        Kind::Task => Object::Task(Task::clone(view.tasks().at(key)?)),
        Kind::Revision => Object::Revision(Revision::clone(view.revisions().at(key)?)),
        Kind::Secret => Object::Secret(Secret::clone(view.secrets().at(key)?)),
        Kind::Config => Object::Config(Config::clone(view.configs().at(key)?)),
        Kind::Network => Object::Network(Network::clone(view.networks().at(key)?)),
        Kind::Peer => Object::Peer(topology.peer(&key.to_string())?.clone()),
        Kind::Endpoints => Object::Endpoints(topology.service(&key.to_string())?.clone()),
    };
    Some(Assignment {
        object: Some(object),
    })
}

#[cfg(test)]
mod tests;
