//! Replicated services: a number of tasks, each in its own slot.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::{RolloutState, Service, Task, TaskState};
use store::View;

use super::approve::holding;
use super::draft::Draft;
use super::rebalance::rebalance;
use super::rolling::{KeptSlot, continue_rollout};
use super::rules::Rules;
use super::slot::{initial_state, reconcile_slot};
use super::slots::{SlotTasks, Slots, is_runnable, serves};
use super::suspension::slots_with_container;
use crate::data;
use crate::rollout::Gate;

/// Keeps one slot for each replica. `may_grow` says whether missing slots may be created.
pub(super) fn reconcile<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slots: &Slots<'a>,
    replicas: u64,
    gate: Gate<'_>,
    may_grow: bool,
) {
    let revision = may_grow.then(|| revision_of_new(draft, rules, gate));
    let kept = keep_slots(draft, rules, slots, replicas, revision);
    continue_rollout(draft, rules, &kept, gate);

    let taken = slots
        .iter()
        .filter(|slot| SlotTasks::of(slot).newest.is_some());
    if may_grow && taken.count() as u64 == replicas && kept.len() as u64 == replicas {
        rebalance(draft, rules, &kept);
    }
}

/// Adds and removes slots, and reconciles the others, which it returns. Missing slots get tasks of
/// `revision`, if there is one.
pub(super) fn keep_slots<'s, 'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    slots: &'s Slots<'a>,
    replicas: u64,
    revision: Option<u64>,
) -> Vec<KeptSlot<'s, 'a>> {
    let mut taken = Vec::new();
    let mut vacant = BTreeMap::new();
    for slot in slots.iter() {
        if slot[0].slot == 0 || slot[0].job_iteration > 0 {
            // What the service was before it had replicas.
            for task in slot {
                draft.take_out(
                    task,
                    None,
                    TaskState::Remove,
                    "the mode of its service has changed",
                );
            }
        } else if SlotTasks::of(slot).newest.is_some() {
            taken.push(slot);
        } else {
            vacant.insert(slot[0].slot, slot);
        }
    }
    let surplus = taken
        .len()
        .saturating_sub(usize::try_from(replicas).unwrap_or(usize::MAX));
    let leaving = slots_to_remove(draft.view, &draft.service, &taken, surplus);
    let mut kept = Vec::new();
    for (place, slot) in taken.iter().enumerate() {
        if leaving.contains(&place) {
            for task in *slot {
                draft.take_out(task, None, TaskState::Remove, "scaled down");
            }
        } else {
            let changed = reconcile_slot(draft, rules, slot);
            kept.push(KeptSlot { slot, changed });
        }
    }
    if let Some(revision) = revision.filter(|_| (taken.len() as u64) < replicas) {
        let used: BTreeSet<u64> = taken.iter().map(|slot| slot[0].slot).collect();
        let missing = replicas - taken.len() as u64;
        // Slots that have data or a stopped container return before new ones are added.
        let mut with_data = data::slots_with_data(draft.view, &draft.service);
        with_data.extend(slots_with_container(slots));
        let new = (1..).filter(|number| !with_data.contains(number));
        let numbers = with_data.iter().copied().chain(new);
        let free = numbers.filter(|number| !used.contains(number));
        for number in free.take(usize::try_from(missing).unwrap_or(usize::MAX)) {
            let tasks = vacant.get(&number).copied().unwrap_or_default();
            add(draft, rules, tasks, number, revision);
        }
    }
    kept
}

/// The tasks of the slots that remain with this number of replicas.
pub(crate) fn remaining_slots<'a>(
    view: &View,
    service: &Service,
    slots: &Slots<'a>,
    replicas: u64,
) -> Slots<'a> {
    let taken: Vec<&[&Task]> = slots
        .iter()
        .filter(|slot| slot[0].slot > 0 && SlotTasks::of(slot).newest.is_some())
        .collect();
    let surplus = taken
        .len()
        .saturating_sub(usize::try_from(replicas).unwrap_or(usize::MAX));
    let leaving = slots_to_remove(view, service, &taken, surplus);
    slots.without(&leaving.iter().map(|place| taken[*place][0].slot).collect())
}

/// Chooses the slots to remove when scaling down: first those that aren't running, then those that
/// don't serve, then those that are draining, then those on nodes with the most tasks, then the
/// highest numbers. If slots have data, only their numbers count: otherwise, a new slot with an
/// empty volume could replace one that waits for its node.
fn slots_to_remove(
    view: &View,
    service: &Service,
    taken: &[&[&Task]],
    count: usize,
) -> BTreeSet<usize> {
    if count == 0 || data::has_own_data(view, service) {
        return (taken.len() - count..taken.len()).collect();
    }
    let mut on_node = BTreeMap::<&str, usize>::new();
    let mut ranked = Vec::with_capacity(taken.len());
    for (place, slot) in taken.iter().enumerate() {
        let live = slot.iter().find(|task| is_runnable(task) && task.is_live());
        // The second task on a node is removed before the first one on any.
        let crowd = live.map(|task| {
            let number = on_node.entry(task.node_id.as_str()).or_default();
            *number += 1;
            *number
        });
        let mut meant = slot.iter().filter(|task| is_runnable(task));
        let slot_use = match crowd {
            None => SlotUse::None,
            Some(_) if meant.clone().any(|task| serves(view, task)) => SlotUse::Serves,
            Some(_) if meant.any(|task| task.draining_since.is_some()) => SlotUse::Leaves,
            Some(_) => SlotUse::Starts,
        };
        ranked.push((slot_use, Reverse(crowd), Reverse(slot[0].slot), place));
    }
    ranked.sort_unstable();
    ranked
        .into_iter()
        .take(count)
        .map(|(.., place)| place)
        .collect()
}

/// What a slot is good for, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SlotUse {
    /// Nothing of it runs.
    None,
    /// It does not serve yet.
    Starts,
    /// It is on its way out.
    Leaves,
    /// The slot's task receives connections.
    Serves,
}

/// The revision for new slots. It is the old one while the update is paused, waits at its gate, or
/// has canaries.
fn revision_of_new(draft: &Draft<'_, '_>, rules: &Rules<'_>, gate: Gate<'_>) -> u64 {
    let Some(rollout) = &draft.service.rollout else {
        return rules.goal;
    };
    let is_held = match rollout.state() {
        RolloutState::Paused => true,
        RolloutState::Updating => gate != Gate::Open || holding(&draft.service).is_some(),
        _ => false,
    };
    if is_held && rules.has_started(rollout.from) && rules.revision(rollout.from).is_some() {
        rollout.from
    } else {
        rules.goal
    }
}

fn add<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    tasks: &[&'a Task],
    number: u64,
    revision: u64,
) {
    let mut task = Task {
        slot: number,
        revision,
        ..Task::default()
    };
    let desired = initial_state(draft, rules, tasks, &task, None);
    task.set_desired_state(desired);
    draft.add(task);
}
