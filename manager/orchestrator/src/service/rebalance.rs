//! Moves tasks to nodes that have joined, if the service requests it: one task at a time, while
//! nothing else changes.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{RolloutState, Task};
use spec::Timestamp;

use super::draft::Draft;
use super::rolling::KeptSlot;
use super::rules::Rules;
use super::slot::{REBALANCED, replace};
use super::slots::{NodeCondition, SlotTasks, condition_of, serves};
use crate::scheduler;

/// How long a service must be unchanged before a task is moved, and how often to check.
pub(super) const STABLE_AFTER: Duration = Duration::from_mins(1);

/// Moves one task, if the service requests it and nothing else is in progress. `kept` has all
/// slots.
pub(super) fn rebalance<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    kept: &[KeptSlot<'_, 'a>],
) {
    if !draft.service.spec.task.placement.rebalance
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
    let started_at = tasks.iter().map(|task| task.meta.created_at).max();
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
