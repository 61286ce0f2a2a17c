//! A plan while it is being made. Every object is changed at most once, so that the changes can be
//! committed together.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Membership, Revision, RolloutState, Service, Task, TaskState};
use spec::Timestamp;
use store::{Change, View};

use super::slots::{
    NodeCondition, condition_and_node, has_ended, has_lease, is_runnable, may_live, node_condition,
    node_name, serves,
};
use super::{extension, listening, revision};
use crate::Acks;
use crate::drain::{self, Step, Wait};
use crate::groups::{self, Group, Hold};
use crate::plan::{Ids, Plan};

/// How long to wait for tasks of a node that is down before they are orphaned.
pub(super) const ORPHAN_AFTER: Duration = Duration::from_mins(5);
/// No event tells of the end of a transfer, so it is looked for this often.
const TRANSFER_CHECK: Duration = Duration::from_millis(500);

/// A plan that is being made.
pub(super) struct Draft<'a, 'i> {
    pub(super) view: &'a View,
    pub(super) acks: &'a Acks,
    pub(super) now: Timestamp,
    /// The service as it will be.
    pub(super) service: Service,
    /// The member that is down, and keeps a task from making way for its successor.
    pub(super) hold: Option<Hold>,
    known: &'a Service,
    ids: Ids<'i>,
    revisions: Vec<Revision>,
    created: Vec<Task>,
    changed: BTreeMap<&'a str, Task>,
    removed: Vec<Change>,
    claims: Vec<Change>,
    next_check: Option<Timestamp>,
    /// What nodes have to program before a task stops, by task.
    waits: BTreeMap<&'a str, Wait>,
    /// The task that serves on for its transfers, and since when.
    postponed: Option<(&'a str, Timestamp)>,
}

impl<'a, 'i> Draft<'a, 'i> {
    pub(super) fn new(
        view: &'a View,
        acks: &'a Acks,
        known: &'a Service,
        now: Timestamp,
        ids: Ids<'i>,
    ) -> Self {
        Draft {
            view,
            acks,
            now,
            service: known.clone(),
            hold: None,
            known,
            ids,
            revisions: Vec::new(),
            created: Vec::new(),
            changed: BTreeMap::new(),
            removed: Vec::new(),
            claims: Vec::new(),
            next_check: None,
            waits: BTreeMap::new(),
            postponed: None,
        }
    }

    /// Looks again at that time, or earlier.
    pub(super) fn recheck_at(&mut self, at: Timestamp) {
        self.next_check = Some(self.next_check.map_or(at, |known| known.min(at)));
    }

    /// Creates a task, and fills in its common fields.
    pub(super) fn add(&mut self, mut task: Task) {
        task.id = (self.ids)();
        task.service_id.clone_from(&self.service.id);
        task.status.at = self.now;
        for dependency in &self.service.spec.depends_on {
            task.dependencies.push(dependency.service.clone());
        }
        task.max_busy_ms = self.service.spec.gate.timeout_ms;
        task.expected_ports = match self.created.last() {
            Some(last) if last.revision == task.revision => last.expected_ports.clone(),
            _ => listening::expected_ports(self.view, &self.service, task.revision),
        };
        // A task that is bound to a node runs beside the member, to probe a release.
        if task.node_id.is_empty() {
            task.own_addresses = groups::addresses::of_slot(self.view, &self.service, task.slot);
            task.membership =
                Group::certain(self.view, &self.service).map(|_| Membership::default());
        }
        self.created.push(task);
    }

    /// Returns the tasks that this plan creates.
    pub(super) fn created_mut(&mut self) -> &mut [Task] {
        &mut self.created
    }

    /// Creates a new revision from the service's current specification.
    pub(super) fn revise(&mut self) {
        let number = revision::next_number(self.view, &self.service);
        self.service.revision = number;
        self.revisions.push(revision::of(&self.service, number));
    }

    /// Changes a task.
    pub(super) fn change(&mut self, task: &'a Task) -> &mut Task {
        self.changed
            .entry(task.id.as_str())
            .or_insert_with(|| task.clone())
    }

    /// Lets a task start.
    pub(super) fn release(&mut self, task: &'a Task) {
        self.change(task).set_desired_state(TaskState::Running);
    }

    /// Tells a task to stop, and why. A task without a node has ended with that.
    pub(super) fn end(&mut self, task: &'a Task, desired: TaskState, reason: &str) {
        if task.desired_state() >= desired {
            return;
        }
        let now = self.now;
        let over = has_ended(task);
        let ended = self.change(task);
        ended.set_desired_state(desired);
        if over {
            return;
        }
        if ended.reason.is_empty() {
            reason.clone_into(&mut ended.reason);
        }
        if ended.status.state() < TaskState::Assigned {
            ended.status.set_state(TaskState::Shutdown);
            ended.status.at = now;
            "stopped before it was assigned to a node".clone_into(&mut ended.status.message);
        }
    }

    /// Takes the next step to stop a task that may receive requests. `successor` is the task that
    /// already serves in its place.
    pub(super) fn take_out(
        &mut self,
        task: &'a Task,
        successor: Option<&Task>,
        desired: TaskState,
        reason: &str,
    ) {
        if let Some(until) = super::migration::migrates_until(task, self.now) {
            return self.recheck_at(until);
        }

        let revision = self.view.revision(&task.service_id, task.revision);
        let is_balanced = !self.service.spec.is_job()
            && drain::is_balanced(&self.service, revision.map(AsRef::as_ref));
        let step = if is_balanced {
            drain::next(self.view, self.acks, task, successor)
        } else {
            Step::End
        };
        match step {
            Step::End => {
                if is_runnable(task) && task.is_live() {
                    let terms = extension::terms(self, task, successor.is_some());
                    self.change(task).stop_terms = Some(terms);
                }
                self.end(task, desired, reason);
            }
            Step::Drain => self.change(task).draining_since = Some(self.now),
            Step::Wait(wait) => drop(self.waits.insert(&task.id, wait)),
        }
    }

    /// Lets the last task of a site serve on while it has transfers, although its successor has
    /// been waiting `since` that time. Returns whether it does. A failed release gets no such time.
    pub(super) fn postpone_stop(&mut self, task: &'a Task, since: Timestamp) -> bool {
        let view = self.view;
        let has_failed = self.service.rollout.as_ref().is_some_and(|rollout| {
            rollout.state() == RolloutState::RollingBack && !rollout.reason.is_empty()
        });
        let mut tasks = view.tasks_of(&task.service_id);
        let is_postponed =
            drain::waits_for_transfers(self.acks, &self.service, task, self.now - since)
                && !has_failed
                && serves(view, task)
                && !tasks.any(|other| other.id != task.id && serves(view, other));

        if is_postponed {
            self.postponed = Some((&task.id, since));
            self.recheck_at(self.now + TRANSFER_CHECK);
        }
        is_postponed
    }

    /// Since when the stop of a task of this slot has been [postponed](Self::postpone_stop).
    pub(super) fn postponed_since(&self, slot: &[&Task]) -> Option<Timestamp> {
        let (id, since) = self.postponed?;
        slot.iter().any(|task| task.id == id).then_some(since)
    }

    /// Whether a task should still run after this plan.
    pub(super) fn still_wants(&self, task: &Task) -> bool {
        self.changed
            .get(task.id.as_str())
            .unwrap_or(task)
            .is_wanted()
    }

    /// Cancels the draining of a task.
    pub(super) fn take_back(&mut self, task: &'a Task) {
        self.change(task).draining_since = None;
    }

    /// What nodes have to program before a task of this slot stops.
    pub(super) fn waits_for(&self, slot: &[&Task]) -> Option<Wait> {
        let waits = slot
            .iter()
            .filter_map(|task| self.waits.get(task.id.as_str()));
        waits.min_by_key(|wait| wait.since).copied()
    }

    /// The names of nodes that have needed too long to program a change.
    pub(super) fn slow_nodes(&self, waits: impl Iterator<Item = Wait>) -> Vec<String> {
        let slow_nodes = waits.filter(|wait| wait.since + drain::SLOW_ACK <= self.now);
        let newest = slow_nodes.map(|wait| wait.version).max();
        newest.map_or_else(Vec::new, |version| self.acks.missing(self.view, version))
    }

    /// Gives up a task whose node is down or gone.
    pub(super) fn give_up(&mut self, task: &'a Task) {
        let gone = node_condition(self.view, &task.node_id) == NodeCondition::Gone;
        let is_running = is_runnable(task) && task.is_live();
        let reason = self.loss_reason(task);
        if is_running && !gone && !has_lease(self.view, task) {
            let now = self.now;
            let lost = self.change(task);
            lost.status.error = may_still_run(&reason);
            // Other nodes send no new connections to a node that is down. If it comes back,
            // existing connections may finish.
            if task.status.routable && task.draining_since.is_none() {
                lost.draining_since = Some(now);
            }
        }
        self.end(task, TaskState::Shutdown, &reason);
        if gone {
            self.orphan(task);
        }
    }

    /// What happened to the node of a lost task.
    fn loss_reason(&self, task: &Task) -> String {
        let what = match condition_and_node(self.view, &task.node_id) {
            (NodeCondition::Gone, None) => "was removed from the cluster",
            (NodeCondition::Gone, Some(_)) => "has left the cluster",
            _ => "is down",
        };
        format!("node {} {what}", node_name(self.view, &task.node_id))
    }

    /// Stops waiting for a task to end if its node can't report it.
    pub(super) fn wait_for_end(&mut self, task: &'a Task) {
        if has_ended(task) {
            return;
        }
        match node_condition(self.view, &task.node_id) {
            NodeCondition::Gone => self.orphan(task),
            NodeCondition::Down if may_live(self.view, task) => {}
            NodeCondition::Down => {
                let nodes = self.view.nodes();
                let down_at = nodes
                    .get(&task.node_id)
                    .map_or(Timestamp::EPOCH, |node| node.meta.updated_at);
                let due_at = down_at.max(task.meta.updated_at) + ORPHAN_AFTER;
                if due_at > self.now {
                    self.recheck_at(due_at)
                } else {
                    self.orphan(task)
                }
            }
            NodeCondition::Active
            | NodeCondition::Paused
            | NodeCondition::Draining
            | NodeCondition::Leaving => {}
        }
    }

    fn orphan(&mut self, task: &'a Task) {
        let now = self.now;
        let may_run = node_condition(self.view, &task.node_id) == NodeCondition::Down
            && !has_lease(self.view, task);
        let error = if may_run {
            may_still_run(&self.loss_reason(task))
        } else {
            self.loss_reason(task)
        };
        let orphan = self.change(task);
        orphan.status.set_state(TaskState::Orphaned);
        orphan.status.at = now;
        orphan.status.routable = false;
        orphan.status.error = error;
    }

    /// Adds the removal of objects that nothing else in the draft changes.
    pub(super) fn remove(&mut self, removed: Plan) {
        self.removed.extend(removed.changes);
        if let Some(at) = removed.next_check {
            self.recheck_at(at);
        }
    }

    /// Adds changes of the service's claims on its data.
    pub(super) fn claim(&mut self, changes: Vec<Change>) {
        self.claims.extend(changes);
    }

    /// Whether nothing is changed.
    pub(super) fn is_empty(&self) -> bool {
        self.created.is_empty()
            && self.changed.is_empty()
            && self.revisions.is_empty()
            && self.removed.is_empty()
            && self.claims.is_empty()
            && self.service == *self.known
    }

    /// The finished plan. The order of changes is safe if only the first part is committed: claims,
    /// revisions and the service first, then tasks that stop, then new tasks, and last the ended
    /// tasks that they replace.
    pub(super) fn plan(mut self) -> Plan {
        let unacknowledged = self.await_nodes();
        let mut changes = self.claims;
        changes.extend(self.revisions.into_iter().map(Change::create));
        if self.service != *self.known {
            changes.push(Change::update(self.service));
        }
        let view = self.view;
        let was_over = |task: &Task| {
            view.tasks()
                .get(&task.id)
                .is_some_and(|known| has_ended(known))
        };
        let (over, alive): (Vec<_>, Vec<_>) = self.changed.into_values().partition(was_over);
        changes.extend(alive.into_iter().map(Change::update));
        changes.extend(self.created.into_iter().map(Change::create));
        changes.extend(over.into_iter().map(Change::update));
        changes.extend(self.removed);
        Plan {
            changes,
            next_check: self.next_check,
            unacknowledged,
        }
    }

    /// Returns the lowest version that nodes have to program, and names the slow nodes in the
    /// service.
    fn await_nodes(&mut self) -> Option<u64> {
        let slow_nodes = self.slow_nodes(self.waits.values().copied());
        self.service.holdup = match &self.hold {
            Some(hold) => hold.to_string(),
            None => drain::slow_nodes_message(&slow_nodes),
        };
        let waits: Vec<Wait> = self.waits.values().copied().collect();
        for wait in &waits {
            let due_at = wait.since + drain::SLOW_ACK;
            self.recheck_at(if due_at > self.now {
                due_at
            } else {
                self.now + drain::SLOW_ACK
            });
        }
        waits.iter().map(|wait| wait.version).min()
    }
}

/// The error of a task whose node does not answer.
fn may_still_run(loss_reason: &str) -> String {
    format!("{loss_reason}: the task may still run there")
}
