//! Places tasks that have volumes or bind mounts, or run with other tasks, and claims their data on
//! the chosen nodes.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use model::{DataClaim, Node, Service, Task, TaskState};
use spec::Timestamp;
use store::{Change, Transaction, View};

use super::filter::{CAPACITY_FILTERS, STATIC_FILTERS, refusal};
use super::group::Group;
use super::selector::NodeSelector;
use super::{Decision, PendingTask, Scheduler, room, unallocated};
use crate::data::{self, Locator};
use crate::groups;
use crate::pod::{self, Home};
use crate::service::slots::{SlotTasks, Slots, node_name};

/// Whether the node of a task may depend on data, or on the nodes of other tasks.
pub(super) fn depends_on_others(view: &View, task: &Task) -> bool {
    let runs_with_others = |service: &Service| {
        let spec = data::spec_of(view, service, task);
        spec.pre_start.is_some()
            || !pod::others(view, service, spec).is_empty()
            || groups::name(&service.spec).is_some()
    };
    let service = view.services().get(&task.service_id);

    data::may_have_data(view, task)
        || (task.slot != 0 && service.is_some_and(|service| runs_with_others(service)))
}

/// The decisions of one plan about tasks with data.
pub(super) struct DataPlacement<'a> {
    view: &'a View,
    /// The view with the claims that were made so far.
    ahead: View,
    /// The IDs of these claims.
    changed: BTreeSet<String>,
    locator: OnceCell<Locator>,
}

impl<'a> DataPlacement<'a> {
    pub(super) fn new(view: &'a View) -> Self {
        DataPlacement {
            view,
            ahead: view.clone(),
            changed: BTreeSet::new(),
            locator: OnceCell::new(),
        }
    }

    /// Chooses the best of the nodes that have a task's data, or explains why it waits.
    pub(super) fn decide(
        &mut self,
        scheduler: &mut Scheduler,
        group: &Arc<Group>,
        task: &Task,
        now: Timestamp,
    ) -> Decision {
        let view = self.view;
        let wait = |reason: String| Decision::Wait(Arc::from(reason));
        if let Some(reason) = unallocated(view, &task.service_id) {
            return wait(reason);
        }
        let Some(service) = view.services().get(&task.service_id) else {
            return wait("its service was removed".to_owned());
        };
        let spec = data::spec_of(view, service, task);
        let home = pod::home(view, service, task);
        if let Home::Awaits(anchor) = home {
            let is_stopped = view
                .services()
                .named(anchor)
                .is_some_and(|owner| owner.is_stopped());
            let state = if is_stopped {
                "is stopped"
            } else {
                "has no node yet"
            };
            return wait(format!("it runs with {anchor}, which {state}"));
        }
        let nearby = nearby_task(view, service, task);
        if nearby.is_some_and(|other| other.status.state() == TaskState::New) {
            return wait("it runs where its service does, which has no node yet".to_owned());
        }

        let locator = self.locator.get_or_init(|| Locator::new(view));
        let location = locator.locate(&self.ahead, service, spec, task.slot);
        let pending = [PendingTask::of(task)];
        let replaced = scheduler.replaced(view, group, &pending);
        room::keep(&mut scheduler.node_set, view, group);
        let nodes = &scheduler.node_set;

        let others = pod::others(view, service, spec);
        let pod_refusal = |node: &Node| match home {
            Home::Anchor => pod::refusal(view, service, &others, node),
            _ => None,
        };
        let choose = |is_wanted: &dyn Fn(&Node) -> bool| {
            let allows = |node: &Node| {
                is_wanted(node) && location.allows(&node.id) && pod_refusal(node).is_none()
            };
            NodeSelector::new(nodes, group, &allows, &replaced, now).next(nodes, group)
        };
        let choose_on = |node_id: &str| choose(&|node| node.id == node_id);
        let choose_apart = || {
            let peers = groups::Group::of(view, service)?;
            let members_on = |node: &Node| groups::members_on(&self.ahead, &peers, &node.id);
            let counts: BTreeSet<u64> = view.nodes().iter().map(|node| members_on(node)).collect();
            counts
                .into_iter()
                .find_map(|count| choose(&|node| members_on(node) == count))
        };
        let place = match home {
            Home::With(node_id, _) => choose_on(node_id),
            _ => pending[0]
                .preferred
                .and_then(choose_on)
                .or_else(|| choose_on(&nearby?.node_id))
                .or_else(choose_apart)
                .or_else(|| choose(&|_| true)),
        };
        let place = place.or_else(|| {
            let place = nodes.find(location.last_resort(view, spec)?)?;
            refusal(CAPACITY_FILTERS, group, nodes.at(place))
                .is_none()
                .then_some(place)
        });
        let chosen = place.and_then(|place| Some((place, nodes.at(place).node.clone()?)));
        let Some((place, node)) = chosen else {
            let why_not = |id: &str| {
                let node = nodes.at(nodes.find(id)?);
                let refused = refusal(STATIC_FILTERS, group, node)
                    .or_else(|| refusal(CAPACITY_FILTERS, group, node));
                refused
                    .map(|(_, why)| why)
                    .or_else(|| pod_refusal(node.node.as_ref()?))
            };
            let for_pod = view.nodes().iter().find_map(|node| {
                let why = pod_refusal(node).filter(|_| data::suits(spec, node))?;
                Some(format!(
                    "no suitable node ({}: {why})",
                    node.description.hostname
                ))
            });

            let slot_name = task.name(&service.spec.name);
            return wait(
                match (location.wait(view, service, spec, &slot_name), home) {
                    (Some(wait), _) => wait.to_string(),
                    (None, Home::With(id, anchor)) if let Some(why) = why_not(id) => {
                        let node = node_name(view, id);
                        format!("it runs with {anchor} on {node}, which can't take it ({why})")
                    }
                    _ if location.is_anywhere() => {
                        for_pod.unwrap_or_else(|| scheduler.explain(group))
                    }
                    _ => location.explain(why_not),
                },
            );
        };
        if let Some(reason) = data::other_writer(view, task, &node.id) {
            return wait(reason);
        }
        scheduler.assign(group, &pending[0], place);
        let claimed = data::claim_for(&self.ahead, service, task, &node);
        self.changed
            .extend(claimed.claims.iter().map(|claim| claim.id.clone()));
        let changes = claimed
            .claims
            .into_iter()
            .map(|claim| data::put(&self.ahead, claim));
        let mut changes: Vec<Change> = changes.collect();
        // A member without data has no claim that would show its node to the next one.
        if groups::name(&service.spec).is_some() {
            changes.push(Change::update(Task {
                node_id: node.id.clone(),
                ..task.clone()
            }));
        }
        let applied = self.ahead.apply(Transaction {
            changes,
            ..Transaction::default()
        });
        debug_assert_eq!(applied.reply.refusal, None, "claims are based on this view");
        Decision::Assign(node.id.clone(), claimed.existing)
    }

    /// The changes that store the claims, one for each.
    pub(super) fn changes(self) -> Vec<Change> {
        let claims = self
            .changed
            .iter()
            .filter_map(|id| self.ahead.claims().get(id));
        claims
            .map(|claim| data::put(self.view, DataClaim::clone(claim)))
            .collect()
    }
}

/// Returns the task whose node a task gets if that suits it. A `pre_start` hook prepares the
/// anonymous volumes of the first replica of its service. A pod stays where it is, because its
/// images are there.
fn nearby_task<'a>(view: &'a View, service: &Service, task: &Task) -> Option<&'a Task> {
    if let Some(hook) = &data::spec_of(view, service, task).pre_start {
        let slots = Slots::of(view, &view.services().named(&hook.service)?.id);
        return slots.iter().find_map(|slot| SlotTasks::of(slot).newest);
    }
    if !pod::is_owner(view, service) {
        return None;
    }

    let earlier = view.tasks_of(&service.id).map(Arc::as_ref);
    earlier
        .filter(|earlier| earlier.slot == task.slot && earlier.status.running_since.is_some())
        .max_by_key(|earlier| earlier.meta.created_at)
}
