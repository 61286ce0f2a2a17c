//! Properties of a service that stay the same while one plan is made.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{
    Node, RestartPolicy, Revision, Rollout, RolloutState, Service, Task, TaskState, UpdateConfig,
    UpdateOrder,
};
use spec::Timestamp;
use store::View;

use super::listening::takes_connections;
use super::slots::{NodeCondition, Slots, condition_of, is_runnable, key};
use crate::constraint::Constraint;
use crate::sides::Part;
use crate::{data, pod, restart, rollout, stability};

/// What holds for all tasks of a service.
pub(super) struct Rules<'a> {
    view: &'a View,
    /// The revision that all tasks should have.
    pub(super) goal: u64,
    /// Whether there is one task per node.
    pub(super) per_node: bool,
    /// Whether tasks are to end by themselves.
    pub(super) is_job: bool,
    /// Whether it has several replicas, and one node runs them all.
    pub(super) is_on_one_node: bool,
    /// Whether it shares a namespace or volumes with another service, in either direction.
    pub(super) is_in_pod: bool,
    /// Whether another service shares its namespace or its volumes.
    pub(super) is_owner: bool,
    /// Whether the gate is open for the newest revision.
    open: bool,
    /// Whether the service is stopped, so that its tasks are only prepared.
    is_stopped: bool,
    /// Whether tasks of older revisions also wait at the gate.
    always: bool,
    /// Whether the service is being rolled back. The old revision has passed the gate before.
    rolls_back: bool,
    order: UpdateOrder,
    /// How many slots there are.
    slots: usize,
    /// Revisions of which a task was let start.
    started: Vec<u64>,
    /// Revisions whose tasks keep anonymous volumes.
    with_anonymous_volumes: BTreeSet<u64>,
    /// Revisions whose running tasks are all known to take no connections.
    without_connections: BTreeSet<u64>,
    /// Whether slots belong to nodes, so that a task is replaced on the same node.
    has_own_data: bool,
    revisions: BTreeMap<u64, KnownRevision<'a>>,
    ready_nodes: OnceCell<usize>,
    /// How long a new task is monitored.
    monitor: Duration,
    /// Whether a task of the goal has lasted, and has passed its trial if there is one.
    pub(super) proven: bool,
    /// The slots that may start a task before any task has run; `None` if all may.
    first_slots: Option<Vec<(u64, &'a str)>>,
    retry_version: u64,
    now: Timestamp,
}

struct KnownRevision<'a> {
    revision: &'a Revision,
    constraints: Vec<Constraint>,
}

impl<'a> Rules<'a> {
    pub(super) fn new(
        view: &'a View,
        service: &Service,
        slots: &Slots<'a>,
        open: bool,
        now: Timestamp,
    ) -> Self {
        let rolls_back = is_rolling_back(service);
        let known = |revision: &'a Arc<Revision>| {
            let constraints = revision.task.placement.constraints.iter();
            let known = KnownRevision {
                revision,
                constraints: constraints
                    .filter_map(|constraint| Constraint::parse(constraint).ok())
                    .collect(),
            };
            (revision.number, known)
        };
        let mut started = Vec::new();
        for task in slots.tasks() {
            if !started.contains(&task.revision) && was_started(task) {
                started.push(task.revision);
            }
        }
        let monitor = monitor_of(view, service);
        let is_owner = pod::is_owner(view, service);
        let is_in_pod = is_owner || service.spec.task.owners().next().is_some();

        Rules {
            view,
            goal: service.revision,
            retry_version: service.retry_version,
            per_node: service.spec.is_global(),
            is_job: service.spec.is_job(),
            is_on_one_node: slots.only_node().is_some() && !is_in_pod,
            is_in_pod,
            is_owner,
            open,
            is_stopped: service.is_stopped(),
            always: service.spec.gate.always,
            rolls_back,
            order: update_config(view, service).order(),
            slots: slots.iter().count(),
            started,
            with_anonymous_volumes: slots
                .tasks()
                .iter()
                .filter(|task| !task.status.anonymous_volumes.is_empty())
                .map(|task| task.revision)
                .collect(),
            without_connections: without_connections(service, slots),
            has_own_data: data::has_own_data(view, service),
            revisions: view.revisions_of(&service.id).map(known).collect(),
            ready_nodes: OnceCell::new(),
            monitor,
            proven: stability::has_lasted(slots.tasks(), service.revision, monitor, now)
                && !service.rollout.as_ref().is_some_and(Rollout::is_on_trial),
            first_slots: None,
            now,
        }
    }

    /// Returns the rules for the side of a release whose tasks have this revision.
    pub(super) fn of_side(self, revision: u64) -> Self {
        Rules {
            goal: revision,
            ..self
        }
    }

    /// Lets one task start alone until it runs, because it may migrate the database.
    pub(super) fn with_first_alone(self, slots: &Slots<'a>) -> Self {
        let tasks = || slots.tasks().iter().copied();
        let has_run = tasks().any(|task| {
            task.status.state() == TaskState::Running || task.status.running_since.is_some()
        });
        let first = tasks().find(|task| is_runnable(task)).map(key);
        Rules {
            first_slots: (!has_run).then(|| first.into_iter().collect()),
            ..self
        }
    }

    /// Whether a task has to wait until the first one of its side runs.
    pub(super) fn waits_for_first(&self, task: &Task) -> bool {
        let first_slots = self.first_slots.as_ref();
        first_slots.is_some_and(|slots| !slots.contains(&key(task)))
    }

    /// Whether the gate lets tasks of a revision start.
    pub(super) fn may_start(&self, revision: u64) -> bool {
        let has_passed = !self.always && revision != self.goal && self.has_started(revision);
        !self.is_stopped && (self.open || self.rolls_back || has_passed)
    }

    /// Whether a task of a revision was ever started.
    pub(super) fn has_started(&self, revision: u64) -> bool {
        self.started.contains(&revision)
    }

    /// The revision with this number, if it still exists.
    pub(super) fn revision(&self, number: u64) -> Option<&'a Revision> {
        Some(self.revisions.get(&number)?.revision)
    }

    /// Whether a person has asked to try this task again.
    pub(super) fn retries(&self, task: &Task) -> bool {
        task.revision == self.goal && crate::restart::is_retried(task, self.retry_version, self.now)
    }

    /// The revision for the successor of a task.
    pub(super) fn kept(&self, task: &Task) -> u64 {
        if self.revisions.contains_key(&task.revision) {
            task.revision
        } else {
            self.goal
        }
    }

    /// The restart policy for tasks of a revision.
    pub(super) fn restart(&self, revision: u64) -> RestartPolicy {
        let policy = self
            .revision(revision)
            .map_or_else(RestartPolicy::default, |known| known.task.restart);
        if self.is_job {
            restart::of_job(policy)
        } else {
            policy
        }
    }

    /// Whether a node matches the constraints of a revision.
    pub(super) fn suits(&self, revision: u64, node: &Node) -> bool {
        self.revisions.get(&revision).is_none_or(|known| {
            known
                .constraints
                .iter()
                .all(|constraint| constraint.matches(node))
        })
    }

    /// Whether tasks may be moved to spread the service evenly.
    pub(super) fn rebalances(&self) -> bool {
        self.revision(self.goal)
            .is_some_and(|goal| goal.task.placement.rebalance && !self.is_in_pod)
    }

    /// Whether the old and the new task may run at the same time.
    pub(super) fn may_overlap(&self, old: u64, new: u64) -> bool {
        self.can_coexist(old, new) && !self.takes_turns(old, new)
    }

    /// Whether the old task stops first only because it takes no connections. Nothing keeps the new
    /// one from being prepared beside it, so it works on until that could start.
    pub(super) fn takes_turns(&self, old: u64, new: u64) -> bool {
        self.order == UpdateOrder::Auto
            && self.without_connections.contains(&old)
            && self.can_coexist(old, new)
            && self.has_room(new)
    }

    /// Whether the old and the new task would have no conflict over ports or data.
    fn can_coexist(&self, old: u64, new: u64) -> bool {
        // The programs that listen in the namespace of an owner only come when the old one is gone.
        if self.is_job
            || self.is_owner
            || [old, new]
                .into_iter()
                .filter_map(|number| self.revision(number))
                .any(|revision| {
                    revision.task.placement.at_most_one || revision.task.has_fixed_address()
                })
        {
            return false;
        }
        let mut revisions = [old, new]
            .into_iter()
            .filter_map(|number| self.revision(number));
        match self.order {
            // The new task can't go to another node if there is no room beside the old one.
            UpdateOrder::StartFirst => {
                !self.has_own_data
                    || !revisions.any(|revision| {
                        !revision.ports.is_empty()
                            || revision.task.placement.max_replicas_per_node > 0
                    })
            }
            UpdateOrder::StopFirst => false,
            UpdateOrder::Auto => {
                !self.with_anonymous_volumes.contains(&old)
                    && !revisions.any(has_exclusive_resource)
            }
        }
    }

    /// Whether the old task stays although the new one serves, because the new revision is not
    /// proven yet.
    pub(super) fn awaits_proof(&self, older: &Task, newest: &Task) -> bool {
        !self.proven
            && newest.revision == self.goal
            && older.revision != self.goal
            && older.draining_since.is_none()
    }

    /// When a running task will have lasted; `None` if it has.
    pub(super) fn lasts_at(&self, task: &Task) -> Option<Timestamp> {
        let left = stability::time_until_lasted(task, self.monitor, self.now);
        (!left.is_zero()).then_some(self.now + left)
    }

    /// Whether the limit of tasks per node allows one more task than there are slots.
    pub(super) fn has_room(&self, revision: u64) -> bool {
        let most = self
            .revision(revision)
            .map_or(0, |known| known.task.placement.max_replicas_per_node);
        if most == 0 || self.per_node || self.order == UpdateOrder::StartFirst {
            return true;
        }
        let ready = *self.ready_nodes.get_or_init(|| {
            let nodes = self.view.nodes().iter();
            nodes
                .filter(|node| condition_of(node) == NodeCondition::Active)
                .count()
        });
        most.saturating_mul(ready as u64) > self.slots as u64
    }
}

/// How the old and the new tasks of a service can run during a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coexistence {
    /// All new tasks can run beside all old ones.
    Sides,
    /// Only some of its tasks can be replaced at a time.
    TaskByTask,
    /// The old tasks stop first, or none of them runs.
    Never,
    /// The old tasks stop first only because they take no connections.
    Worker,
}

/// Says how a service gets from the revision `old` to its own. `is_retired` says which revisions
/// are on their way out anyway.
pub(crate) fn coexistence(
    view: &View,
    service: &Service,
    old: u64,
    is_retired: impl Fn(u64) -> bool,
) -> Coexistence {
    let new = service.revision;
    let (slots, _) = Slots::of(view, &service.id).partition(|task| !is_retired(task.revision));
    let rules = Rules::new(view, service, &slots, true, Timestamp::EPOCH);
    let wanted = || slots.tasks().iter().filter(|task| task.is_wanted());

    let has_limit = service.spec.task.placement.max_replicas_per_node > 0;
    let only_moves = rules
        .revision(old)
        .zip(rules.revision(new))
        .is_some_and(|(one, other)| {
            old != new && super::revision::differ_only_in_placement(one, other)
        });
    let is_mixed = wanted().any(|task| task.revision != old && task.revision != new);
    let has_old_task = wanted().any(|task| task.revision != new || old == new);
    let has_live_task = wanted().any(|task| task.revision == old && task.is_live());

    if only_moves || rules.is_in_pod {
        Coexistence::TaskByTask
    } else if !has_old_task || (!has_live_task && !is_mixed) {
        Coexistence::Never
    } else if rules.takes_turns(old, new) && !is_mixed {
        Coexistence::Worker
    } else if !rules.may_overlap(old, new) && wanted().count() == 1 {
        Coexistence::Never
    } else if !rules.may_overlap(old, new) || is_mixed || has_limit || rules.has_own_data {
        Coexistence::TaskByTask
    } else {
        Coexistence::Sides
    }
}

/// Returns the time for which the new tasks of a service are monitored.
pub(crate) fn monitor_of(view: &View, service: &Service) -> Duration {
    rollout::monitor_period(&update_config(view, service))
}

/// The current update config. A rollback without an order uses that of updates, because whether two
/// tasks can run together doesn't depend on the direction.
pub(super) fn update_config(view: &View, service: &Service) -> UpdateConfig {
    let mut config = own_update_config(service);
    // Its peers would see one member twice, even if it has no volume.
    if config.order() == UpdateOrder::Auto && crate::groups::name(&service.spec).is_some() {
        config.set_order(UpdateOrder::StopFirst);
    }
    Part::of(view, service).update_config(config)
}

fn own_update_config(service: &Service) -> UpdateConfig {
    let update = service.spec.update_config();
    if !is_rolling_back(service) {
        return update;
    }
    let mut rollback = service
        .spec
        .rollback
        .unwrap_or_else(UpdateConfig::one_by_one);
    if rollback.order() == UpdateOrder::Auto {
        rollback.order = update.order;
    }
    rollback
}

fn is_rolling_back(service: &Service) -> bool {
    let rollout = service.rollout.as_ref();
    rollout.is_some_and(|rollout| {
        matches!(
            rollout.state(),
            RolloutState::RollingBack | RolloutState::RollbackPaused
        )
    })
}

fn without_connections(service: &Service, slots: &Slots<'_>) -> BTreeSet<u64> {
    let mut without = BTreeSet::new();
    let mut with = BTreeSet::new();
    for task in slots.tasks().iter().filter(|task| task.is_live()) {
        match takes_connections(service, task) {
            Some(false) => without.insert(task.revision),
            Some(true) | None => with.insert(task.revision),
        };
    }
    &without - &with
}

fn was_started(task: &Task) -> bool {
    task.desired_state() == TaskState::Running
        || task.is_live()
        || (task.keeps_container && task.has_run())
        || matches!(task.status.state(), TaskState::Complete | TaskState::Failed)
}

/// Whether a task has something exclusive: a host port, data that it writes, or a place in the
/// namespaces and volumes of another container.
pub(super) fn has_exclusive_resource(revision: &Revision) -> bool {
    let task = &revision.task;
    !revision.ports.is_empty() || task.container.written_data().is_some() || !task.shares.is_empty()
}
