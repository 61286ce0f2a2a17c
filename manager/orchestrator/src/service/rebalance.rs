//! Moves tasks to nodes that have joined or returned, if the service requests it or has all its
//! replicas on one node: one task at a time, while nothing else changes.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{RolloutState, Service, Task};
use spec::Timestamp;
use store::View;

use super::draft::Draft;
use super::rolling::KeptSlot;
use super::rules::Rules;
use super::slot::{REBALANCED, replace};
use super::slots::{NodeCondition, SlotTasks, Slots, condition_of, node_name, serves};
use crate::data::{self, Locator};
use crate::scheduler;

/// How long a service must be unchanged before a task is moved, and how often to check.
pub(super) const STABLE_AFTER: Duration = Duration::from_mins(1);

/// Moves one task, if that is wanted and nothing else is in progress. `kept` has all slots.
pub(super) fn rebalance<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    kept: &[KeptSlot<'_, 'a>],
) {
    if !(rules.rebalances() || rules.is_on_one_node)
        || !draft.is_empty()
        || !has_no_rollout(draft)
        || !rules.may_start(rules.goal)
    {
        return;
    }
    let Some(tasks) = stable_tasks(draft, rules, kept) else {
        return;
    };
    let Some(revision) = rules.revision(rules.goal) else {
        return;
    };
    if !may_be_uneven(draft, rules, &tasks) {
        return;
    }
    // Tasks that have ended count too, so that a move that has failed is not repeated at once.
    let all_tasks = kept.iter().flat_map(|kept| kept.slot);
    let started_at = all_tasks.map(|task| task.meta.created_at).max();
    let due_at = started_at.unwrap_or(Timestamp::EPOCH) + STABLE_AFTER;
    if due_at > draft.now {
        draft.recheck_at(due_at);
        return;
    }
    let Some(node) = scheduler::crowded_node(draft.view, revision, draft.now) else {
        draft.recheck_at(draft.now + STABLE_AFTER);
        return;
    };
    let crowd = kept.iter().zip(&tasks).rev();
    let last = crowd.into_iter().find(|(_, task)| task.node_id == node);
    if let Some((kept, task)) = last {
        replace(draft, rules, kept.slot, task, rules.goal, REBALANCED);
    }
}

/// Explains why all replicas of a service have to share one node, although its constraints and its
/// data allow others. Returns `None` if they don't, or if one of them can move.
pub fn lack_of_redundancy(view: &View, service: &Service) -> Option<String> {
    if service.spec.is_job() || data::slot_count(service) < 2 {
        return None;
    }
    let home = Slots::of(view, &service.id).only_node()?;
    let revision = view.revision(&service.id, service.revision)?;
    let location = Locator::new(view).locate(view, service, &revision.task, 1);

    let others = view.nodes().iter().filter(|node| {
        node.id != home
            && condition_of(node) == NodeCondition::Active
            && node.status.gets_traffic()
            && data::suits(&revision.task, node)
            && location.allows(&node.id)
    });
    let mut example = None;
    for node in others {
        let why = scheduler::fits(view, revision, node).err()?;
        example = Some(format!("{}: {why}", node_name(view, &node.id)));
    }

    let home = node_name(view, home);
    Some(format!(
        "all its replicas run on {home}, and no other node can take one ({})",
        example?
    ))
}

/// Whether no rollout is in progress or paused.
fn has_no_rollout(draft: &Draft<'_, '_>) -> bool {
    let rollout = draft.service.rollout.as_ref();
    rollout.is_none_or(|rollout| {
        matches!(
            rollout.state(),
            RolloutState::Completed | RolloutState::RolledBack
        )
    })
}

/// The task of each slot, if every slot has exactly one, which is up to date and serves.
fn stable_tasks<'a>(
    draft: &Draft<'a, '_>,
    rules: &Rules<'a>,
    kept: &[KeptSlot<'_, 'a>],
) -> Option<Vec<&'a Task>> {
    let only = |kept: &KeptSlot<'_, 'a>| {
        let current = SlotTasks::of(kept.slot);
        let task = current.newest.filter(|_| current.older.is_none())?;
        (task.revision == rules.goal && serves(draft.view, task)).then_some(task)
    };
    kept.iter().map(only).collect()
}

/// A quick check whether the spread may be uneven. It ignores what else the nodes run.
fn may_be_uneven(draft: &Draft<'_, '_>, rules: &Rules<'_>, tasks: &[&Task]) -> bool {
    let nodes = draft.view.nodes().iter();
    let fit = nodes.filter(|node| {
        condition_of(node) == NodeCondition::Active && rules.suits(rules.goal, node)
    });
    let mut on: BTreeMap<&str, usize> = fit.map(|node| (node.id.as_str(), 0)).collect();
    for task in tasks {
        if let Some(count) = on.get_mut(task.node_id.as_str()) {
            *count += 1;
        }
    }
    let most = on.values().max();
    let least = on.values().min();
    let differ = most
        .zip(least)
        .is_some_and(|(most, least)| *most >= least + 2);
    differ || !draft.service.spec.task.placement.preferences.is_empty()
}
