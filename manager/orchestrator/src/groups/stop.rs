//! Decides whether a member may stop now.

use model::release::MemberRole;
use model::rollout::RolloutWait;
use model::{Service, Task, TaskState};
use spec::Timestamp;
use store::View;

use super::hold::Hold;
use super::{Group, replicas};
use crate::data;
use crate::gate::condition::is_healthy;
use crate::service::monitor_of;
use crate::service::slots::{NodeCondition, has_ended, is_runnable, node_condition, serves};
use crate::sides::Part;
use crate::stability::{PLACEMENT_TIMEOUT, time_until_lasted};

/// Decides whether a slot of a service may stop. It may if it doesn't work anyway, or if all other
/// members are ready, and have been for the `monitor` time of their update config.
pub(crate) fn may_stop(
    view: &View,
    service: &Service,
    slot: u64,
    now: Timestamp,
) -> Result<(), Hold> {
    let group = Group::of(view, service);
    let Some(group) = group.filter(|_| ready_task(view, service, slot).is_some()) else {
        return Ok(());
    };

    let mut busy = None;
    for other in services(view, &group).filter(|other| !is_joining(view, other)) {
        let numbers = 1..=replicas(&other.spec);
        for number in numbers.filter(|number| other.id != service.id || *number != slot) {
            match check_member(view, other, number, now) {
                Err(hold @ Hold::Down(_)) if group.is_certain() => return Err(hold),
                Err(hold @ Hold::Busy(_)) => busy = busy.or(Some(hold)),
                Err(Hold::Down(_)) | Ok(()) => {}
            }
        }
    }
    busy.map_or(Ok(()), Err)
}

/// Whether the rollout of a service may stop a working member before those of the others do.
///
/// All services are planned on the same state, so each would find the others ready. A rollout
/// therefore stores that it waits for its turn, and of those that wait, the first by name goes on.
pub(crate) fn has_turn(view: &View, service: &Service, slot: u64) -> bool {
    let group = Group::of(view, service);
    let Some(group) = group.filter(|group| group.services.len() > 1) else {
        return true;
    };

    let first = services(view, &group)
        .filter(|other| waits_for_turn(other))
        .min_by_key(|other| &other.spec.name);
    first.is_some_and(|first| first.id == service.id) || ready_task(view, service, slot).is_none()
}

/// Whether the rollout of a service waits for the other members of its group.
pub(crate) fn waits_for_turn(service: &Service) -> bool {
    let rollout = service.rollout.as_ref().filter(|_| !service.is_stopped());
    rollout
        .is_some_and(|rollout| rollout.state().moves() && rollout.waits_for() == RolloutWait::Turn)
}

/// Returns the next time at which [`may_stop`] can change its answer without any event.
pub(crate) fn next_check(view: &View, group: &Group<'_>, now: Timestamp) -> Option<Timestamp> {
    let mut times = Vec::new();
    for service in services(view, group) {
        let monitor = monitor_of(view, service);
        for task in view.tasks_of(&service.id) {
            times.push(now + time_until_lasted(task, monitor, now));
            times.push(task.meta.created_at + PLACEMENT_TIMEOUT);
        }
    }
    times.into_iter().filter(|time| *time > now).min()
}

fn services<'a>(view: &'a View, group: &Group<'_>) -> impl Iterator<Item = &'a Service> {
    let specs = group.services.iter();
    specs.filter_map(|spec| view.services().named(&spec.name).map(AsRef::as_ref))
}

/// A service that the current release adds may be unable to start before the others know of it.
fn is_joining(view: &View, service: &Service) -> bool {
    let in_release = Part::of(view, service).undecided();
    in_release.is_some_and(|(_, member)| member.role() == MemberRole::Added)
}

/// Fails unless the others can rely on a member.
fn check_member(view: &View, service: &Service, slot: u64, now: Timestamp) -> Result<(), Hold> {
    let name = || format!("{}.{slot}", service.spec.name);
    let Some(task) = ready_task(view, service, slot) else {
        let is_starting = tasks(view, service, slot).any(|task| is_starting(view, task, now));
        // Its task was just stopped, and the next plan creates another one.
        let is_vacant = tasks(view, service, slot).next().is_none() && !service.is_stopped();
        return Err(if is_starting || is_vacant {
            Hold::Busy(name())
        } else {
            Hold::Down(name())
        });
    };

    let is_replaced = tasks(view, service, slot).any(|other| other.revision != task.revision);
    let has_lasted = time_until_lasted(task, monitor_of(view, service), now).is_zero();
    if is_replaced || !has_lasted || data::is_relocated(view, task) {
        return Err(Hold::Busy(name()));
    }
    Ok(())
}

/// Returns the tasks of a slot that should run.
fn tasks<'a>(view: &'a View, service: &Service, slot: u64) -> impl Iterator<Item = &'a Task> {
    view.tasks_of(&service.id)
        .map(AsRef::as_ref)
        .filter(move |task| task.slot == slot && is_runnable(task))
}

fn ready_task<'a>(view: &'a View, service: &Service, slot: u64) -> Option<&'a Task> {
    tasks(view, service, slot).find(|task| {
        let node = view.nodes().get(&task.node_id);
        serves(view, task)
            && is_healthy(view, task)
            && !task.status.paused
            && node.is_some_and(|node| node.status.gets_traffic())
    })
}

/// Whether a task is on its way to being ready. One that has failed repeatedly is not.
fn is_starting(view: &View, task: &Task, now: Timestamp) -> bool {
    let has_node = task.status.state() > TaskState::Pending;
    let is_lost = matches!(
        node_condition(view, &task.node_id),
        NodeCondition::Down | NodeCondition::Gone
    );

    (has_node || now < task.meta.created_at + PLACEMENT_TIMEOUT || data::is_relocated(view, task))
        && task.attempt <= 1
        && !task.paused
        && !has_ended(task)
        && !is_lost
}
