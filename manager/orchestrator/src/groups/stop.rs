//! Decides whether a member may stop now.

use std::time::Duration;

use model::release::MemberRole;
use model::rollout::RolloutWait;
use model::{Health, IGNORE_DOWN_LABEL, OperationPhase, Service, Task, TaskState};
use spec::Timestamp;
use store::View;

use super::group::Group;
use super::hold::{Hold, Member};
use crate::data;
use crate::gate::condition::is_healthy;
use crate::service::monitor_of;
use crate::service::slots::{NodeCondition, has_ended, is_runnable, node_condition, serves};
use crate::sides::Part;
use crate::stability::{PLACEMENT_TIMEOUT, time_until_lasted};

/// The longest time for which a member counts as busy: first with its start, and then with its
/// `monitor` time. A stack's own settings must not hold up the drain of a node for longer.
const MAX_BUSY_TIME: Duration = Duration::from_mins(5);

/// Decides whether a slot of a service may stop. It may if it doesn't work anyway, or if all other
/// members are ready, and have been for the `monitor` time of their update config.
pub(crate) fn may_stop(
    view: &View,
    service: &Service,
    slot: u64,
    now: Timestamp,
) -> Result<(), Hold> {
    check_others(view, service, slot, now, |_, _| true)
}

/// Decides whether all members on a node may stop. Those of one group can't wait for each other.
pub fn may_reboot(view: &View, node_id: &str, now: Timestamp) -> Result<(), Hold> {
    let is_elsewhere = |other: &Service, slot| {
        let placed = view
            .tasks_of(&other.id)
            .filter(|task| task.slot == slot && !task.node_id.is_empty());
        let newest = placed.max_by_key(|task| (task.is_live(), task.meta.created_at));
        newest.is_none_or(|task| task.node_id != node_id)
    };

    let members = view
        .tasks_on(node_id)
        .filter(|task| task.membership.is_some() && task.is_live());
    let holds = members.filter_map(|task| {
        let service = view.services().get(&task.service_id)?;
        check_others(view, service, task.slot, now, is_elsewhere).err()
    });
    holds.max().map_or(Ok(()), Err)
}

/// Checks those other members of a slot's group that count.
fn check_others(
    view: &View,
    service: &Service,
    slot: u64,
    now: Timestamp,
    counts: impl Fn(&Service, u64) -> bool,
) -> Result<(), Hold> {
    let group = Group::of(view, service);
    let Some(group) = group.filter(|_| ready_task(view, service, slot).is_some()) else {
        return Ok(());
    };

    let own_departure = Departure::of(view, service, slot);
    let holds = group
        .members(view)
        .filter(|(other, number)| other.id != service.id || *number != slot)
        .filter(|(other, number)| counts(other, *number) && !waits_to_join(view, other))
        .filter_map(|(other, number)| {
            let hold = check_member(view, other, number, own_departure, now).err()?;
            (matches!(hold, Hold::Busy(_)) || is_needed(view, &group, other)).then_some(hold)
        });
    holds.max().map_or(Ok(()), Err)
}

/// The place of a working member among those that are about to leave their nodes. They may all ask
/// at the same moment, and only the first may go.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Departure<'a> {
    since: Timestamp,
    node_id: &'a str,
    task_id: &'a str,
}

impl<'a> Departure<'a> {
    /// Returns `None` unless the member's node shuts down, or its successor has another node.
    fn of(view: &'a View, service: &Service, slot: u64) -> Option<Departure<'a>> {
        let task = ready_task(view, service, slot)?;
        let shutdown = view.nodes().get(&task.node_id)?.status.shutdown.as_ref();
        let successor = tasks(view, service, slot)
            .find(|other| !other.node_id.is_empty() && other.node_id != task.node_id);

        Some(Departure {
            since: shutdown
                .map(|shutdown| shutdown.since)
                .or(successor.map(|successor| successor.meta.created_at))?,
            node_id: &task.node_id,
            task_id: &task.id,
        })
    }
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

    let first = group
        .stored(view)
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
    for service in group.stored(view) {
        let monitor = settling_time(view, service);
        for task in view.tasks_of(&service.id) {
            times.push(now + time_until_lasted(task, monitor, now));
            times.push(task.meta.created_at + PLACEMENT_TIMEOUT);
            times.push(task.meta.created_at + MAX_BUSY_TIME);
        }
    }
    times.into_iter().filter(|time| *time > now).min()
}

/// Returns the hold of a member that can't run before its node is back or a person has acted.
pub(crate) fn stranded_member(view: &View, group: &Group<'_>) -> Option<Hold> {
    let is_stranded = |service, slot| {
        ready_task(view, service, slot).is_none()
            && tasks(view, service, slot).any(|task| data::wait_of(view, task).is_some())
    };
    group
        .members(view)
        .find(|(service, slot)| is_needed(view, group, service) && is_stranded(service, *slot))
        .map(|(service, slot)| Hold::Down(member(service, slot)))
}

/// Whether the others wait for the slots of a service while these are down. One that the current
/// release adds may fail until they know of it, and one that it removes may be lost for good.
fn is_needed(view: &View, group: &Group<'_>, service: &Service) -> bool {
    let label = service.spec.labels.get(IGNORE_DOWN_LABEL);
    let comes_or_goes = matches!(
        role_in_release(view, service),
        Some(MemberRole::Added | MemberRole::Removed)
    );
    group.is_certain() && label.is_none_or(|value| value != "true") && !comes_or_goes
}

/// Whether the current release adds a service, which can't start before others have been updated.
fn waits_to_join(view: &View, service: &Service) -> bool {
    role_in_release(view, service) == Some(MemberRole::Added)
        && (service.waiting.is_some() || Part::of(view, service).is_held())
}

fn role_in_release(view: &View, service: &Service) -> Option<MemberRole> {
    let (_, member) = Part::of(view, service).undecided()?;
    Some(member.role())
}

fn member(service: &Service, slot: u64) -> Member {
    Member {
        service: service.spec.name.clone(),
        slot,
    }
}

/// Fails unless the member that asks can rely on another one.
fn check_member(
    view: &View,
    service: &Service,
    slot: u64,
    asker: Option<Departure<'_>>,
    now: Timestamp,
) -> Result<(), Hold> {
    let name = || member(service, slot);
    let Some(task) = ready_task(view, service, slot) else {
        // A release or a move has a time limit of its own.
        let is_in_time = |task: &Task| {
            now < task.meta.created_at + MAX_BUSY_TIME
                || role_in_release(view, service).is_some()
                || data::is_relocated(view, task)
        };
        let is_starting =
            tasks(view, service, slot).any(|task| is_starting(view, task, now) && is_in_time(task));
        // Its task was just stopped, and the next plan creates another one.
        let is_vacant = tasks(view, service, slot).next().is_none() && !service.is_stopped();
        return Err(if is_starting || is_vacant {
            Hold::Busy(name())
        } else {
            Hold::Down(name())
        });
    };

    let is_replaced = tasks(view, service, slot).any(|other| other.revision != task.revision);
    let has_lasted = time_until_lasted(task, settling_time(view, service), now).is_zero();
    let leaves_first = Departure::of(view, service, slot)
        .is_some_and(|departure| asker.is_none_or(|asker| departure < asker));
    let is_moved = data::relocation_phase(view, task) >= Some(OperationPhase::Stop);
    if is_replaced || is_moved || leaves_first || !has_lasted {
        return Err(Hold::Busy(name()));
    }
    Ok(())
}

/// Returns how long a member has to be ready before the others rely on it.
fn settling_time(view: &View, service: &Service) -> Duration {
    monitor_of(view, service).min(MAX_BUSY_TIME)
}

/// Returns the tasks of a slot that should run.
pub(super) fn tasks<'a>(
    view: &'a View,
    service: &Service,
    slot: u64,
) -> impl Iterator<Item = &'a Task> {
    view.tasks_of(&service.id)
        .map(AsRef::as_ref)
        .filter(move |task| task.slot == slot && is_runnable(task))
}

/// Returns the task of a slot that the other members can reach and use.
pub(super) fn ready_task<'a>(view: &'a View, service: &Service, slot: u64) -> Option<&'a Task> {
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
        && task.status.health() != Health::Unhealthy
        && !task.paused
        && !has_ended(task)
        && !is_lost
}
