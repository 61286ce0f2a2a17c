//! Keeps services together that share a namespace or volumes, as in `network_mode: service:vpn`.
//!
//! A service whose namespace or volumes are shared is an *owner*. Services that are connected in
//! this way, also through others, form a *pod*, as in Kubernetes:
//!
//! - **Placed together.** One task, the *anchor*, gets a node that suits all services of the pod
//!   and has all their data. Every other task runs there, and moves when the anchor does.
//! - **Bound once.** When a task and its owners have the same node, their IDs are stored in
//!   [`Task::owners`]. It starts after them.
//! - **Replaced together.** A namespace ends with its container, so a task is stopped as soon as a
//!   task that it is bound to is. Its slot then gets a new one, which is bound to the successor.

pub(crate) mod members;

use std::collections::BTreeMap;

use model::{DependencyCondition, Node, Resources, Service, Share, Task, TaskSpec, TaskState};
use store::View;

use crate::data::{self, slot_count, spec_of};
use crate::scheduler;
use crate::service::slots::{SlotTasks, Slots, has_ended, is_runnable};
pub(crate) use members::{is_owner, others, sharers};

/// The node on which a task has to run because of its pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Home<'a> {
    /// The task is in no pod that has an anchor.
    Anywhere,
    /// The task is the anchor, so its node decides for the others.
    Anchor,
    /// The ID of the anchor's node, and the name of the anchor's service.
    With(&'a str, &'a str),
    /// The anchor has no node yet. It is a task of the service with this name.
    Awaits(&'a str),
}

/// Says on which node a task has to run.
pub(crate) fn home<'a>(view: &'a View, service: &'a Service, task: &Task) -> Home<'a> {
    let spec = spec_of(view, service, task);
    let others = others(view, service, spec);
    if others.is_empty() || task.slot == 0 {
        return Home::Anywhere;
    }

    // Global services are on all their nodes anyway, so they have no slots that count here.
    let can_lead =
        |member: &&Service| member.spec.task.owners().next().is_none() && slot_count(member) > 0;
    let members = others.into_iter().chain([service]);
    let Some(leader) = members
        .filter(can_lead)
        .min_by_key(|member| &member.spec.name)
    else {
        return Home::Anywhere;
    };

    let name = &leader.spec.name;
    let slots = Slots::of(view, &leader.id);
    match slots.iter().find_map(|slot| SlotTasks::of(slot).newest) {
        Some(anchor) if leader.id == service.id && anchor.slot == task.slot => Home::Anchor,
        Some(anchor) if anchor.node_id.is_empty() => Home::Awaits(name),
        Some(anchor) => Home::With(&anchor.node_id, name),
        None if spec.owners().next().is_some() => Home::Awaits(name),
        None => Home::Anywhere,
    }
}

/// Says why a task that has a node must leave it for the sake of its pod; `None` if it can stay.
pub(crate) fn reason_to_move(view: &View, service: &Service, task: &Task) -> Option<String> {
    let node = view.nodes().get(&task.node_id)?;
    match home(view, service, task) {
        Home::With(node_id, anchor) if node_id != node.id => {
            Some(format!("{anchor} runs on another node"))
        }
        Home::Anchor => {
            let others = others(view, service, spec_of(view, service, task));
            let misfit = others.into_iter().find(|other| {
                !data::suits(&other.spec.task, node) || data::is_elsewhere(view, other, &node.id)
            })?;
            Some(format!("{} needs another node", misfit.spec.name))
        }
        Home::Anywhere | Home::With(..) | Home::Awaits(_) => None,
    }
}

/// Says why a node can't take the anchor of a pod, because it can't run the `others`.
pub(crate) fn refusal(
    view: &View,
    anchor: &Service,
    others: &[&Service],
    node: &Node,
) -> Option<String> {
    for other in others {
        let revision = view.revision(&other.id, other.revision);
        if let Some(Err(why)) = revision.map(|revision| scheduler::fits(view, revision, node)) {
            return Some(format!("{} can't run there: {why}", other.spec.name));
        }
    }

    let members = || others.iter().copied().chain([anchor]);
    let mut needs = Resources::default();
    for member in members() {
        for _ in 0..slot_count(member) {
            needs = needs.plus(member.spec.task.resources.reservations);
        }
    }

    let mut reserved = Resources::default();
    for task in view.tasks_on(&node.id).filter(|task| !has_ended(task)) {
        if members().all(|member| member.id != task.service_id)
            && let Some(revision) = view.revision(&task.service_id, task.revision)
        {
            reserved = reserved.plus(revision.task.resources.reservations);
        }
    }
    let shortage = scheduler::shortage(needs, reserved, node.description.resources)?;
    Some(format!("{shortage} for all services that run with it"))
}

/// Returns the value for [`Task::owners`], if a task needs one and its owners are on its node.
pub(crate) fn owners_to_bind(
    view: &View,
    service: &Service,
    task: &Task,
) -> Option<BTreeMap<String, String>> {
    let spec = spec_of(view, service, task);
    let is_waiting = task.is_wanted() && task.status.state() >= TaskState::Assigned;
    if !is_waiting || !task.owners.is_empty() || spec.owners().next().is_none() {
        return None;
    }

    // As in Docker Compose, the first replica of a service is the one that is shared.
    let first_replica = |name: &str| {
        let slots = Slots::of(view, &view.services().named(name)?.id);
        let mut newest = slots.iter().filter_map(|slot| SlotTasks::of(slot).newest);
        let owner = newest.find(|owner| {
            owner.node_id == task.node_id
                && owner.status.state() >= TaskState::Assigned
                && owner.draining_since.is_none()
                && can_serve(owner, spec, name)
        })?;
        Some((name.to_owned(), owner.id.clone()))
    };
    spec.owners().map(first_replica).collect()
}

/// Whether the owners of a task are ready for it. It waits for their health if its dependency on
/// them says so, also when it is only restarted with them.
pub(crate) fn may_start(view: &View, service: &Service, task: &Task) -> bool {
    let spec = spec_of(view, service, task);
    let is_ready = |name: &str| {
        let Some(owner) = task.owners.get(name).and_then(|id| view.tasks().get(id)) else {
            return false;
        };
        let mut dependencies = service.spec.depends_on.iter();
        let needs_health = dependencies
            .any(|on| on.service == name && on.condition() == DependencyCondition::Healthy);

        let least = if needs_health {
            TaskState::Running
        } else {
            TaskState::Starting
        };
        owner.status.state() >= least && can_serve(owner, spec, name)
    };
    spec.owners().all(is_ready)
}

/// Says why a task has to stop because of an owner; `None` if all its owners go on.
pub(crate) fn reason_to_stop(view: &View, service: &Service, task: &Task) -> Option<String> {
    if !task.is_wanted() {
        return None;
    }

    let spec = spec_of(view, service, task);
    let is_lost = |share: &&Share| {
        let bound = share.service().and_then(|name| task.owners.get(name));
        bound.is_some_and(|id| {
            let owner = view.tasks().get(id);
            owner.is_none_or(|owner| !can_serve(owner, spec, &share.owner))
        })
    };
    let share = spec.shares.iter().find(is_lost)?;
    Some(format!(
        "it shares the {} of {}, whose task has stopped",
        share.kind(),
        share.owner
    ))
}

/// Whether a task of the service `name` has, or will have, what `spec` shares with it. A container
/// that has completed still has its volumes.
fn can_serve(owner: &Task, spec: &TaskSpec, name: &str) -> bool {
    let mut shares = spec.shares.iter();
    let needs_process = shares.any(|share| share.service() == Some(name) && share.is_namespace());
    let has_completed = owner.status.state() == TaskState::Complete;

    is_runnable(owner) && (!has_ended(owner) || (has_completed && !needs_process))
}
