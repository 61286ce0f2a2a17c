//! What every node runs, updated as tasks are created and removed.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use ipnet::Ipv4Net;
use model::{Node, Resources, Task, TaskState};
use spec::Timestamp;
use store::Key;

use super::group::{Group, HostPort, fixed};
use crate::allocator;

/// The initial capacity of a node's list of revisions.
const REVISION_CAPACITY: usize = 4;

/// What every node carries.
#[derive(Default)]
pub(super) struct NodeSet {
    places: Vec<NodeInfo>,
    by_id: BTreeMap<Arc<str>, usize>,
    free: Vec<usize>,
    loads: HashMap<Key, TaskLoad>,
}

/// What one node carries.
#[derive(Debug, Default)]
pub(super) struct NodeInfo {
    /// `None` if the node was removed and still has tasks.
    pub(super) node: Option<Arc<Node>>,
    /// Address ranges that its host uses.
    pub(super) ranges: Vec<Ipv4Net>,
    id: Arc<str>,
    /// The sum of the reservations of tasks that may still be running.
    pub(super) reserved: Resources,
    /// The room that the tasks being placed have to leave for failovers.
    pub(super) kept: FailoverReservation,
    /// How many tasks may still run.
    pub(super) tasks: u32,
    /// The tasks of each revision, sorted.
    revisions: Vec<RevisionTasks>,
    /// The service and the time of each failure.
    failures: Vec<(Key, Timestamp)>,
    /// How many tasks hold each port.
    ports: BTreeMap<HostPort, u32>,
}

/// The room that a node keeps for the tasks of volumes that fail over.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FailoverReservation {
    /// These resources are needed now, and no other task gets them.
    pub(super) closed: Resources,
    /// These resources are needed if another node fails, and are given away last.
    pub(super) spare: Resources,
}

/// What one node carries of one revision.
#[derive(Debug)]
struct RevisionTasks {
    service: Key,
    number: u64,
    /// Tasks that may still run.
    held: u32,
    /// The number of held tasks that are meant to run.
    wanted: u32,
}

/// What one task uses on its node. There is one for every task of the cluster, so rarely used
/// fields are separate.
#[derive(Debug)]
pub(super) struct TaskLoad {
    group: Arc<Group>,
    more: Option<Box<RareLoad>>,
    place: u32,
    /// Whether it may still be running, and so uses resources and ports.
    held: bool,
    wanted: bool,
}

/// What few tasks put on their node.
#[derive(Debug)]
struct RareLoad {
    ports: Vec<HostPort>,
    failed_at: Option<Timestamp>,
}

impl RareLoad {
    fn of(ports: Vec<HostPort>, failed_at: Option<Timestamp>) -> Option<Box<Self>> {
        let any = !ports.is_empty() || failed_at.is_some();
        any.then(|| Box::new(RareLoad { ports, failed_at }))
    }
}

impl TaskLoad {
    fn place(&self) -> usize {
        self.place as usize
    }

    fn ports(&self) -> &[HostPort] {
        self.more.as_ref().map_or(&[], |more| &more.ports)
    }

    fn failed_at(&self) -> Option<Timestamp> {
        self.more.as_ref().and_then(|more| more.failed_at)
    }
}

fn ranges_of(node: &Node) -> Vec<Ipv4Net> {
    allocator::host_ranges(node).collect()
}

impl NodeSet {
    /// Adds or updates a node; `None` if it was removed.
    pub(super) fn set_node(&mut self, id: &str, node: Option<Arc<Node>>) {
        let place = self.place(id);
        self.places[place].ranges = node.as_deref().map_or_else(Vec::new, ranges_of);
        self.places[place].node = node;
        self.tidy(place);
    }

    /// Replaces the room that the nodes keep. `rooms` has it by the ID of the node.
    pub(super) fn keep_room(&mut self, rooms: &BTreeMap<&str, FailoverReservation>) {
        for info in &mut self.places {
            info.kept = rooms.get(&*info.id).copied().unwrap_or_default();
        }
    }

    /// The nodes, by id.
    pub(super) fn nodes(&self) -> impl Iterator<Item = (usize, &Arc<Node>, &NodeInfo)> {
        self.by_id.values().filter_map(|place| {
            let info = &self.places[*place];
            Some((*place, info.node.as_ref()?, info))
        })
    }

    /// The node at an index that [`NodeSet::nodes`] returned.
    pub(super) fn at(&self, place: usize) -> &NodeInfo {
        &self.places[place]
    }

    /// The place of a node.
    pub(super) fn find(&self, node_id: &str) -> Option<usize> {
        self.by_id.get(node_id).copied()
    }

    /// The place of a task's node, if the task should run there.
    pub(super) fn place_of_wanted(&self, task_id: &str) -> Option<usize> {
        let load = self.loads.get(&Key::of(task_id))?;
        (load.held && load.wanted).then(|| load.place())
    }

    /// Adds or updates a task. Returns whether this changes the free resources of a node.
    pub(super) fn put(&mut self, task: &Task, group: Arc<Group>) -> bool {
        let state = task.status.state();
        let failed = matches!(state, TaskState::Failed | TaskState::Rejected);
        let held = !state.is_final();
        if task.node_id.is_empty() || state < TaskState::Assigned || !(held || failed) {
            return self.release(&task.id);
        }
        let place = self.place(&task.node_id);
        let ports = match task.ports.as_slice() {
            [] => group.host_ports().collect(),
            chosen => fixed(chosen).collect(),
        };
        let load = TaskLoad {
            group,
            more: RareLoad::of(ports, failed.then_some(task.status.at)),
            place: narrow(place),
            held,
            wanted: task.is_wanted(),
        };
        self.hold(Key::of(&task.id), load)
    }

    /// Puts a task on a node that it was chosen for.
    pub(super) fn assign(&mut self, task_id: &str, place: usize, group: &Arc<Group>) {
        let load = TaskLoad {
            group: group.clone(),
            more: RareLoad::of(group.host_ports().collect(), None),
            place: narrow(place),
            held: true,
            wanted: true,
        };
        self.hold(Key::of(task_id), load);
    }

    /// Removes a task. Returns whether this frees resources.
    pub(super) fn release(&mut self, task_id: &str) -> bool {
        let Some(load) = self.loads.remove(&Key::of(task_id)) else {
            return false;
        };
        self.places[load.place()].subtract(&load);
        self.tidy(load.place());
        load.held
    }

    fn hold(&mut self, task: Key, load: TaskLoad) -> bool {
        self.places[load.place()].add(&load);
        let place = load.place;
        let held = load.held;
        match self.loads.insert(task, load) {
            None => held,
            Some(before) => {
                self.places[before.place()].subtract(&before);
                self.tidy(before.place());
                before.held != held || before.place != place
            }
        }
    }

    fn place(&mut self, id: &str) -> usize {
        if let Some(place) = self.by_id.get(id) {
            return *place;
        }
        let id = Arc::<str>::from(id);
        let info = NodeInfo {
            id: id.clone(),
            ..NodeInfo::default()
        };
        let place = match self.free.pop() {
            Some(place) => {
                self.places[place] = info;
                place
            }
            None => {
                self.places.push(info);
                self.places.len() - 1
            }
        };
        self.by_id.insert(id, place);
        place
    }

    /// Forgets a removed node with its last task.
    fn tidy(&mut self, place: usize) {
        let info = &self.places[place];
        let carries = !info.revisions.is_empty() || !info.failures.is_empty();
        if info.node.is_none() && !carries {
            self.by_id.remove(&info.id);
            self.free.push(place);
        }
    }
}

impl NodeInfo {
    /// A node and what others have set aside of it.
    pub(super) fn with_reserved(node: Arc<Node>, reserved: Resources) -> Self {
        NodeInfo {
            ranges: ranges_of(&node),
            node: Some(node),
            reserved,
            ..NodeInfo::default()
        }
    }

    /// Tasks of the group's service that may still be running here.
    pub(super) fn held(&self, group: &Group) -> u32 {
        self.of(group).iter().map(|info| info.held).sum()
    }

    /// Tasks of the group's service that should run here.
    pub(super) fn wanted(&self, group: &Group) -> u32 {
        self.of(group).iter().map(|info| info.wanted).sum()
    }

    /// Tasks of the group itself that should run here.
    pub(super) fn wanted_of_revision(&self, group: &Group) -> u32 {
        let own = |info: &&RevisionTasks| info.number == group.number;
        self.of(group)
            .iter()
            .find(own)
            .map_or(0, |info| info.wanted)
    }

    /// How many tasks of the group's service failed here after this time.
    pub(super) fn failures_after(&self, group: &Group, after: Timestamp) -> usize {
        let recent = |(service, at): &&(Key, Timestamp)| *at > after && *service == group.service;
        self.failures.iter().filter(recent).count()
    }

    /// Whether a port is taken.
    pub(super) fn holds(&self, port: HostPort) -> bool {
        self.ports.contains_key(&port)
    }

    /// The revisions of the group's service, in order.
    fn of(&self, group: &Group) -> &[RevisionTasks] {
        let from = self
            .revisions
            .partition_point(|info| info.service < group.service);
        let own = |info: &&RevisionTasks| info.service == group.service;
        let many = self.revisions[from..].iter().take_while(own).count();
        &self.revisions[from..from + many]
    }

    /// The index of the group's revision, or where to insert it.
    fn find(&self, group: &Group) -> Result<usize, usize> {
        let order = |info: &RevisionTasks| {
            let services = info.service.cmp(&group.service);
            services.then(info.number.cmp(&group.number))
        };
        self.revisions.binary_search_by(order)
    }

    fn add(&mut self, load: &TaskLoad) {
        let group = &load.group;
        let failed = load.failed_at();
        self.failures
            .extend(failed.map(|at| (group.service.clone(), at)));
        if !load.held {
            return;
        }
        let at = self.find(group).unwrap_or_else(|at| {
            if self.revisions.len() == self.revisions.capacity() {
                self.revisions.reserve_exact(REVISION_CAPACITY);
            }
            let none = RevisionTasks {
                service: group.service.clone(),
                number: group.number,
                held: 0,
                wanted: 0,
            };
            self.revisions.insert(at, none);
            at
        });
        self.revisions[at].held += 1;
        self.revisions[at].wanted += u32::from(load.wanted);
        self.tasks += 1;
        let needs = &group.needs;
        self.reserved.nano_cpus = self.reserved.nano_cpus.saturating_add(needs.nano_cpus);
        self.reserved.memory_bytes = self
            .reserved
            .memory_bytes
            .saturating_add(needs.memory_bytes);
        for port in load.ports() {
            *self.ports.entry(*port).or_default() += 1;
        }
    }

    fn subtract(&mut self, load: &TaskLoad) {
        let group = &load.group;
        if let Some(failed_at) = load.failed_at() {
            let own =
                |(service, at): &(Key, Timestamp)| *at == failed_at && *service == group.service;
            if let Some(at) = self.failures.iter().position(own) {
                self.failures.swap_remove(at);
            }
        }
        if !load.held {
            return;
        }
        let Ok(at) = self.find(group) else {
            return;
        };
        self.revisions[at].held -= 1;
        self.revisions[at].wanted -= u32::from(load.wanted);
        if self.revisions[at].held == 0 {
            self.revisions.remove(at);
        }
        self.tasks -= 1;
        let needs = &group.needs;
        self.reserved.nano_cpus = self.reserved.nano_cpus.saturating_sub(needs.nano_cpus);
        self.reserved.memory_bytes = self
            .reserved
            .memory_bytes
            .saturating_sub(needs.memory_bytes);
        for port in load.ports() {
            if let Some(holders) = self.ports.get_mut(port) {
                *holders -= 1;
                if *holders == 0 {
                    self.ports.remove(port);
                }
            }
        }
    }
}

/// There are not that many nodes.
fn narrow(place: usize) -> u32 {
    u32::try_from(place).unwrap_or(u32::MAX)
}

#[cfg(test)]
impl NodeSet {
    /// Everything that is known, in a stable order.
    pub(super) fn dump(&self) -> Vec<String> {
        self.by_id
            .iter()
            .map(|(id, place)| {
                let info = &self.places[*place];
                let revisions: Vec<_> = info
                    .revisions
                    .iter()
                    .map(|known| (&known.service, known.number, known.held, known.wanted))
                    .collect();
                let mut failures = info.failures.clone();
                failures.sort();
                format!(
                    "{id} {} {:?} {} {revisions:?} {failures:?} {:?}",
                    info.node.is_some(),
                    info.reserved,
                    info.tasks,
                    info.ports
                )
            })
            .collect()
    }
}
