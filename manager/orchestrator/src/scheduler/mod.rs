//! Decides which node runs a task, or explains why none can.
//!
//! A [`Scheduler`] tracks what every node runs. It is built from a view and updated by events.
//! Nodes pass filters (`filter`), and the best of the rest is chosen (`selector`). Tasks of one
//! revision are placed together, so that what they have in common is computed once.
//!
//! Tasks with volumes or bind mounts, and those of a pod, are placed one after another, by
//! [`Scheduler::place_pending`] (`with_data`), because each decides for those that follow.

mod balance;
mod filter;
mod fit;
mod group;
mod node_set;
mod room;
mod selector;
#[cfg(test)]
mod tests;
mod with_data;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use model::{Revision, Task, TaskState};
use spec::Timestamp;
use store::change::Action;
use store::{Change, Event, EventObject, Kind, Object, Stored, View};

use crate::Plan;
use crate::allocator;
use crate::data;
use crate::volumes;
pub(crate) use balance::crowded_node;
pub(crate) use filter::shortage;
use filter::{CAPACITY_FILTERS, STATIC_FILTERS, refusal};
pub(crate) use fit::{fits, has_room_for};
use group::Group;
use node_set::NodeSet;
use selector::NodeSelector;
use with_data::{DataPlacement, depends_on_others};

/// How long a pending task keeps its message before it is updated.
const REASON_INTERVAL: Duration = Duration::from_secs(5);

/// Tracks what every node runs, and which tasks wait for a node. All of this can be rebuilt from
/// the store.
#[derive(Default)]
pub struct Scheduler {
    node_set: NodeSet,
    /// The requirements of the store's revisions, by revision ID.
    groups: HashMap<String, Arc<Group>>,
    /// Tasks in the store that should run and have no node.
    waiting: BTreeSet<String>,
    /// Tasks that plans have changed since the last call of [`Scheduler::observe`].
    planned: BTreeSet<String>,
    /// Whether nothing has changed since no waiting task found a node.
    settled: bool,
}

/// A task that asks for a node.
struct PendingTask<'a> {
    id: &'a str,
    slot: u64,
    /// The node that it must be on; empty for any.
    bound: &'a str,
    /// The node that has the container that it starts again, if there is one.
    preferred: Option<&'a str>,
}

/// The decision for a task.
#[derive(Clone)]
enum Decision {
    /// The ID of its node, and the data that must exist there.
    Assign(String, Vec<String>),
    /// The task waits, for this reason.
    Wait(Arc<str>),
}

impl Scheduler {
    /// Knows what a view says.
    pub fn new(view: &View) -> Self {
        let mut scheduler = Scheduler::default();
        for node in view.nodes().iter() {
            scheduler.node_set.set_node(&node.id, Some(node.clone()));
        }
        for task in view.tasks().iter() {
            scheduler.refresh(view, &task.id);
        }
        scheduler
    }

    /// Applies events. Applying one twice does no harm. Plans that are not in the view are
    /// forgotten, so commit or discard them before.
    pub fn observe(&mut self, view: &View, events: &[Event]) {
        for id in std::mem::take(&mut self.planned) {
            self.refresh(view, &id);
            self.settled &= !self.waiting.contains(&id);
        }

        for event in events {
            match &event.object {
                EventObject::Task(task) => self.refresh(view, &task.id),
                EventObject::Node(node) => {
                    let known = view.nodes().get(&node.id).cloned();
                    self.node_set.set_node(&node.id, known);
                    self.settled = false;
                }
                EventObject::Service(_)
                | EventObject::Network(_)
                | EventObject::DataClaim(_)
                | EventObject::Volume(_)
                | EventObject::VolumeOperation(_) => {
                    self.settled = false;
                }
                EventObject::Revision(revision) if view.revisions().get(&revision.id).is_none() => {
                    self.groups.remove(&revision.id);
                }
                _ => {}
            }
        }
    }

    /// Assigns a node to every new task of a plan, or explains why there is none. If a task already
    /// has a node, it is assigned if it fits there. Tasks with data are left for
    /// [`Scheduler::place_pending`].
    pub fn place(&mut self, view: &View, plan: &mut Plan, now: Timestamp) {
        let created = self.take_over_changes(view, &plan.changes);
        let mut groups: Vec<(Arc<Group>, Vec<usize>)> = Vec::new();
        let mut known = HashMap::<String, usize>::new();
        for (at, change) in plan.changes.iter_mut().enumerate() {
            let Some(task) = created_task_mut(change) else {
                continue;
            };
            let id = Revision::id_of(&task.service_id, task.revision);
            let group_index = *known.entry(id).or_insert_with_key(|id| {
                let group = match created.get(id) {
                    Some(group) => group.clone(),
                    None => self.group(view, &task.service_id, task.revision),
                };
                groups.push((group, Vec::new()));
                groups.len() - 1
            });

            let (group, asking) = &mut groups[group_index];
            if !task.node_id.is_empty() && task.ports.is_empty() {
                task.ports.clone_from(&group.ports);
            }
            self.planned.insert(task.id.clone());
            self.node_set.put(task, group.clone());
            if needs_node(task) && !depends_on_others(view, task) {
                asking.push(at);
            }
        }

        for (group, asking) in groups {
            let pending_tasks: Vec<_> = asking
                .iter()
                .filter_map(|at| created_task(&plan.changes[*at]))
                .map(PendingTask::of)
                .collect();
            let decisions = self.decide(view, &group, &pending_tasks, now);
            for (at, decision) in asking.into_iter().zip(decisions) {
                if let Some(task) = created_task_mut(&mut plan.changes[at]) {
                    decision.write(view, task, &group, now);
                }
            }
        }
    }

    /// Places the waiting tasks in the store, oldest first. Only changes are written. A changed
    /// explanation is written after some time, so that a full cluster doesn't write all the time.
    pub fn place_pending(&mut self, view: &View, now: Timestamp) -> Plan {
        let mut plan = Plan::default();
        if self.settled {
            return plan;
        }

        let mut groups = BTreeMap::<(&str, u64), Vec<&Arc<Task>>>::new();
        for id in &self.waiting {
            // An earlier plan assigned it, but was not committed.
            self.node_set.release(id);
            if let Some(task) = view.tasks().get(id).filter(|task| needs_node(task)) {
                let group = groups.entry((&task.service_id, task.revision)).or_default();
                group.push(task);
            }
        }

        let mut groups: Vec<_> = groups.into_values().collect();
        for tasks in &mut groups {
            tasks.sort_by_key(|task| (task.meta.created_at, task.slot));
        }
        groups.sort_by_key(|tasks| tasks.first().map(|task| task.meta.created_at));

        let mut placement = DataPlacement::new(view);
        for tasks in groups {
            let Some(first) = tasks.first() else {
                continue;
            };
            let group = self.group(view, &first.service_id, first.revision);
            let (with_data, others): (Vec<_>, Vec<_>) = tasks
                .into_iter()
                .partition(|task| depends_on_others(view, task));
            let mut decisions: Vec<Decision> = with_data
                .iter()
                .map(|task| placement.decide(self, &group, task, now))
                .collect();
            let pending_tasks: Vec<_> = others.iter().map(|task| PendingTask::of(task)).collect();
            decisions.extend(self.decide(view, &group, &pending_tasks, now));

            for (task, decision) in with_data.into_iter().chain(others).zip(decisions) {
                if decision.is_recorded(task) {
                    continue;
                }
                if let Some(due_at) = decision.postponed_until(task, now) {
                    plan.recheck_at(due_at);
                    continue;
                }

                let mut task = Task::clone(task);
                decision.write(view, &mut task, &group, now);
                self.planned.insert(task.id.clone());
                plan.changes.push(Change::update(task));
            }
        }

        // Claims come first, in case only a part of a large plan is committed.
        plan.changes.splice(0..0, placement.changes());
        self.settled = plan == Plan::default();
        plan
    }

    /// Applies what a plan does to existing tasks, and returns the groups of new revisions.
    fn take_over_changes(
        &mut self,
        view: &View,
        changes: &[Change],
    ) -> HashMap<String, Arc<Group>> {
        let mut created = HashMap::new();
        for change in changes {
            match &change.action {
                Some(Action::Create(Object {
                    kind: Some(Kind::Revision(revision)),
                })) => {
                    created.insert(revision.id.clone(), Arc::new(Group::known(view, revision)));
                }
                Some(Action::Update(Object {
                    kind: Some(Kind::Task(task)),
                })) => {
                    let group = self.group(view, &task.service_id, task.revision);
                    self.node_set.put(task, group);
                    self.planned.insert(task.id.clone());
                }
                Some(Action::Remove(removal)) if removal.table == Task::TABLE => {
                    self.node_set.release(&removal.id);
                    self.planned.insert(removal.id.clone());
                }
                _ => {}
            }
        }
        created
    }

    fn decide(
        &mut self,
        view: &View,
        group: &Arc<Group>,
        pending_tasks: &[PendingTask<'_>],
        now: Timestamp,
    ) -> Vec<Decision> {
        if let Some(reason) = unallocated(view, &group.service_id) {
            let reason = Arc::<str>::from(reason);
            return vec![Decision::Wait(reason); pending_tasks.len()];
        }

        room::keep(&mut self.node_set, view, group);
        let replaced = self.replaced(view, group, pending_tasks);
        let mut decisions: Vec<Option<Decision>> = pending_tasks
            .iter()
            .map(|pending| {
                if !pending.bound.is_empty() {
                    return Some(self.bound(group, pending));
                }
                let place = self.preferred_place(group, pending)?;
                Some(self.assign(group, pending, place))
            })
            .collect();

        if decisions.iter().any(Option::is_none) {
            let mut selector = NodeSelector::new(&self.node_set, group, &|_| true, &replaced, now);
            let mut reason: Option<Arc<str>> = None;
            for (pending, decision) in pending_tasks.iter().zip(&mut decisions) {
                if decision.is_some() {
                    continue;
                }
                *decision = Some(match selector.next(&self.node_set, group) {
                    Some(place) => self.assign(group, pending, place),
                    None => Decision::Wait(
                        reason
                            .get_or_insert_with(|| Arc::from(self.explain(group)))
                            .clone(),
                    ),
                });
            }
        }
        decisions.into_iter().flatten().collect()
    }

    /// Counts, by the place of their node, the tasks of a service that should still run but have a
    /// successor: one of `pending_tasks`, or a newer task in their slot.
    fn replaced(
        &self,
        view: &View,
        group: &Group,
        pending_tasks: &[PendingTask<'_>],
    ) -> HashMap<usize, u32> {
        let placed = view.tasks_of(&group.service_id).filter_map(|task| {
            let place = self.node_set.place_of_wanted(&task.id)?;
            Some((task.slot, task.meta.created_at, place))
        });
        let mut newest_first: Vec<_> = placed.collect();
        newest_first.sort_unstable_by(|a, b| b.cmp(a));
        let mut taken: HashSet<u64> = pending_tasks.iter().map(|task| task.slot).collect();
        let mut replaced = HashMap::new();
        for (slot, _, place) in newest_first {
            if !taken.insert(slot) {
                *replaced.entry(place).or_default() += 1;
            }
        }
        replaced
    }

    /// Decides on a task that may run on one node only.
    fn bound(&mut self, group: &Arc<Group>, pending: &PendingTask<'_>) -> Decision {
        let refused = match self.node_set.find(pending.bound) {
            None => Some("not available for scheduling (removed)".to_owned()),
            Some(place) => {
                let node = self.node_set.at(place);
                let refused = refusal(STATIC_FILTERS, group, node)
                    .or_else(|| refusal(CAPACITY_FILTERS, group, node));
                match refused {
                    None => return self.assign(group, pending, place),
                    Some((_, why)) => Some(why),
                }
            }
        };
        let why = refused.unwrap_or_default();
        Decision::Wait(Arc::from(format!("its node is not suitable ({why})")))
    }

    /// Returns the place of the node that a task prefers, if that can run it.
    fn preferred_place(&self, group: &Group, pending: &PendingTask<'_>) -> Option<usize> {
        let place = self.node_set.find(pending.preferred?)?;
        let node = self.node_set.at(place);
        let refused =
            refusal(STATIC_FILTERS, group, node).or_else(|| refusal(CAPACITY_FILTERS, group, node));
        refused.is_none().then_some(place)
    }

    fn assign(&mut self, group: &Arc<Group>, pending: &PendingTask<'_>, place: usize) -> Decision {
        self.node_set.assign(pending.id, place, group);
        self.settled = false;
        let node = self.node_set.at(place).node.as_ref();
        Decision::Assign(
            node.map(|node| node.id.clone()).unwrap_or_default(),
            Vec::new(),
        )
    }

    /// Counts the nodes that fail each filter, most frequent first.
    fn explain(&self, group: &Group) -> String {
        let mut reasons = BTreeMap::<(usize, String), usize>::new();
        for (_, _, node) in self.node_set.nodes() {
            let reason = refusal(STATIC_FILTERS, group, node)
                .or_else(|| {
                    refusal(CAPACITY_FILTERS, group, node)
                        .map(|(at, why)| (STATIC_FILTERS.len() + at, why))
                })
                .unwrap_or_else(|| {
                    let over: Vec<_> = group.hard().map(|hard| hard.over.to_string()).collect();
                    let why = format!("would be spread unevenly over {}", over.join(", "));
                    (usize::MAX, why)
                });
            *reasons.entry(reason).or_default() += 1;
        }

        if reasons.is_empty() {
            return "no suitable node (the cluster has no nodes)".to_owned();
        }

        let mut reasons: Vec<_> = reasons.into_iter().collect();
        reasons.sort_by_key(|(_, nodes)| std::cmp::Reverse(*nodes));
        let reasons: Vec<_> = reasons
            .into_iter()
            .map(|((_, why), nodes)| match nodes {
                1 => format!("1 node: {why}"),
                nodes => format!("{nodes} nodes: {why}"),
            })
            .collect();
        format!("no suitable node ({})", reasons.join(", "))
    }

    /// Takes over a task as the view has it.
    fn refresh(&mut self, view: &View, id: &str) {
        let Some(task) = view.tasks().get(id) else {
            self.settled &= !self.node_set.release(id);
            self.waiting.remove(id);
            return;
        };
        let group = self.group(view, &task.service_id, task.revision);
        self.settled &= !self.node_set.put(task, group);
        if !needs_node(task) {
            self.waiting.remove(id);
        } else if self.waiting.insert(id.to_owned()) {
            self.settled = false;
        }
    }

    fn group(&mut self, view: &View, service_id: &str, number: u64) -> Arc<Group> {
        let id = Revision::id_of(service_id, number);
        if let Some(known) = self.groups.get(&id) {
            return known.clone();
        }
        match view.revisions().get(&id) {
            Some(revision) => {
                let group = Arc::new(Group::known(view, revision));
                if group.is_complete {
                    self.groups.insert(id, group.clone());
                }
                group
            }
            None => Arc::new(Group::unknown(service_id, number)),
        }
    }
}

impl<'a> PendingTask<'a> {
    fn of(task: &'a Task) -> Self {
        PendingTask {
            id: &task.id,
            slot: task.slot,
            bound: &task.node_id,
            preferred: task.resumes.as_ref().map(|kept| kept.node_id.as_str()),
        }
    }
}

impl Decision {
    fn is_recorded(&self, task: &Task) -> bool {
        match self {
            Decision::Assign(..) => false,
            Decision::Wait(reason) => {
                task.status.state() == TaskState::Pending && *task.status.message == **reason
            }
        }
    }

    /// When the message may be updated, if the task got its current one recently.
    fn postponed_until(&self, task: &Task, now: Timestamp) -> Option<Timestamp> {
        let has_reason =
            task.status.state() == TaskState::Pending && !task.status.message.is_empty();
        let due_at = task.status.at + REASON_INTERVAL;
        let waits = matches!(self, Decision::Wait(_));
        (waits && has_reason && (task.status.at..due_at).contains(&now)).then_some(due_at)
    }

    fn write(self, view: &View, task: &mut Task, group: &Group, now: Timestamp) {
        let (state, message) = match self {
            Decision::Assign(node_id, existing_data) => {
                task.node_id = node_id;
                task.existing_data = existing_data;
                task.writes = data::writes_of(view, task);
                task.leased = volumes::needs_lease(view, task);
                task.ports.clone_from(&group.ports);
                (TaskState::Assigned, "assigned".to_owned())
            }
            Decision::Wait(reason) => (TaskState::Pending, reason.to_string()),
        };
        task.status.state = state.into();
        task.status.at = now;
        task.status.message = message;
    }
}

/// Whether a task asks for a node.
fn needs_node(task: &Task) -> bool {
    task.is_wanted() && task.status.state() < TaskState::Assigned
}

/// Why tasks of a service can't be placed yet.
fn unallocated(view: &View, service_id: &str) -> Option<String> {
    let service = view.services().get(service_id)?;
    if allocator::is_allocated(view, service) {
        return None;
    }
    Some(match service.error.as_str() {
        "" => "waits for the addresses and ports of its service".to_owned(),
        error => error.to_owned(),
    })
}

fn created_task(change: &Change) -> Option<&Task> {
    match &change.action {
        Some(Action::Create(Object {
            kind: Some(Kind::Task(task)),
        })) => Some(task),
        _ => None,
    }
}

fn created_task_mut(change: &mut Change) -> Option<&mut Task> {
    match &mut change.action {
        Some(Action::Create(Object {
            kind: Some(Kind::Task(task)),
        })) => Some(task),
        _ => None,
    }
}
