//! Carries out what [`crate::rollout`] decides.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::rollout::RolloutWait;
use model::{RestartCondition, Rollout, RolloutState, ServiceMode, Task, TaskState};
use spec::Timestamp;

use super::approve::holding;
use super::draft::Draft;
use super::revision::differ_only_in_placement;
use super::rules::{Rules, update_config};
use super::slot::replace;
use super::slots::{SlotTasks, failure, has_ended, is_runnable, serves, slot_name};
use super::{group_turns, proof, rollback};
use crate::rollout::{self, Gate, RolloutContext, RolloutStep, SLOW_AFTER, SlotProgress, Stage};
use crate::{drain, images};

/// A slot after it was kept.
#[derive(Clone, Copy)]
pub(super) struct KeptSlot<'s, 'a> {
    /// Its tasks, the oldest first.
    pub(super) slot: &'s [&'a Task],
    /// Whether this plan already changes it.
    pub(super) changed: bool,
}

/// Continues the service's rollout, or starts one if tasks of another revision are left.
pub(super) fn continue_rollout<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    kept: &[KeptSlot<'_, 'a>],
    gate: Gate<'_>,
) {
    let Some(mut rollout) = moving_rollout(draft, rules, kept) else {
        return;
    };

    let config = update_config(draft.view, &draft.service);
    let canary = holding(&draft.service);
    let monitor = match canary {
        // Canaries are monitored for as long as the others wait for them.
        Some(_) => Duration::MAX,
        None => rollout::monitor_period(&config),
    };

    for task in kept.iter().flat_map(|kept| kept.slot) {
        if has_failed(rules, &rollout, monitor, task) && !rollout.failed.contains(&task.id) {
            rollout.failed.push(task.id.clone());
        }
    }

    let mut slots: Vec<SlotProgress> = Vec::with_capacity(kept.len());
    for kept in kept {
        let mut stage = stage(draft, rules, &rollout, kept);
        if matches!(stage, Stage::Old { .. }) && gate == Gate::Open && adopt(draft, rules, kept) {
            stage = Stage::Settled;
        }
        let note = match stage {
            Stage::Begun(since) if since + SLOW_AFTER <= draft.now => blocker(kept),
            Stage::Leaving(_) if draft.postponed_since(kept.slot).is_some() => {
                format!("the old task {}", safeguards::stop::AWAITS_TRANSFERS)
            }
            Stage::Leaving(_) => {
                drain::slow_nodes_message(&draft.slow_nodes(draft.waits_for(kept.slot).into_iter()))
            }
            _ => String::new(),
        };
        slots.push(SlotProgress { stage, note });
    }

    let now = draft.now;
    let missing_image = match rollout.last_batch_at {
        None => images::awaited(draft.view, &draft.service),
        Some(_) => None,
    };
    let gate = match (rollout.state(), &missing_image) {
        (RolloutState::RollingBack, _) => Gate::Open,
        (_, Some(what)) if gate == Gate::Open => Gate::Closed(what),
        _ => gate,
    };

    let decide = |rollout: &Rollout, canary| {
        let context = RolloutContext {
            rollout,
            config,
            gate,
            canary,
            proven: rules.proven,
            slots: &slots,
            now,
        };
        let step = rollout::advance(&context);
        let step = proof::hold_for_trial(draft, &step).unwrap_or(step);
        (step, rollout::progress(&context))
    };
    let (mut step, progress) = decide(&rollout, canary);
    if step == RolloutStep::Approve {
        rollout.approved = true;
        step = decide(&rollout, None).0;
    }

    let step = group_turns::limit(draft, kept, &mut rollout, step);

    rollout.set_waits_for(match step {
        RolloutStep::Start(_) => RolloutWait::Tasks,
        RolloutStep::Wait { kind, .. } => kind,
        _ => RolloutWait::Other,
    });

    match step {
        RolloutStep::Start(batch) => {
            for place in &batch {
                begin(draft, rules, kept[*place].slot);
            }
            let is_old = |slot: &&SlotProgress| matches!(slot.stage, Stage::Old { .. });
            let old = slots.iter().filter(is_old).count() - batch.len();
            rollout.message = rollout::progress_message(slots.len() - old, slots.len(), rollout.to);
            rollout.last_batch_at = Some(now);
        }
        // Nothing is left to be approved.
        RolloutStep::Approve => {}
        RolloutStep::Wait { reason, until, .. } => {
            rollout.message = reason;
            if let Some(until) = until {
                draft.recheck_at(until);
            }
        }
        RolloutStep::Pause(reason) => {
            rollout.set_state(match rollout.state() {
                RolloutState::RollingBack => RolloutState::RollbackPaused,
                _ => RolloutState::Paused,
            });
            let failure_details = failure_details(draft, &rollout);
            rollout.message = match rollout.reason.as_str() {
                "" => format!("{reason}{failure_details}; {progress}"),
                first => format!(
                    "{reason}{failure_details}; {progress}; it was being rolled back because {first}"
                ),
            };
        }
        RolloutStep::RollBack(reason) => {
            let failed = rollout.clone();
            let reason = format!("{reason}{}", failure_details(draft, &rollout));
            draft.service.rollout = Some(rollout);
            rollback::roll_back_failed(draft, &failed, &reason);
            return;
        }
        RolloutStep::Done => {
            let returned = rollout.state() == RolloutState::RollingBack;
            rollout.set_state(if returned {
                RolloutState::RolledBack
            } else {
                RolloutState::Completed
            });
            rollout.completed_at = Some(now);
            rollout.message = match (returned, rollout.reason.as_str()) {
                (false, _) => String::new(),
                (true, "") => format!(
                    "rolled back from revision {} to {}",
                    rollout.from, rollout.to
                ),
                (true, reason) => format!(
                    "rolled back from revision {} to {}: {reason}",
                    rollout.from, rollout.to
                ),
            };
        }
    }

    draft.service.rollout = Some(rollout);
}

/// The known causes of its failures, without duplicates: ` (rejected: image x not found)`.
fn failure_details(draft: &Draft<'_, '_>, rollout: &Rollout) -> String {
    let tasks = rollout.failed.iter();
    let tasks = tasks.filter_map(|id| draft.view.tasks().get(id));
    let has_cause =
        |task: &&Arc<Task>| !task.status.error.is_empty() || task.status.exit_code.is_some();
    let known: BTreeSet<String> = tasks
        .filter(has_cause)
        .filter_map(|task| failure(task))
        .collect();
    if known.is_empty() {
        String::new()
    } else {
        format!(" ({})", known.into_iter().collect::<Vec<_>>().join("; "))
    }
}

/// The rollout, if it moves.
fn moving_rollout<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    kept: &[KeptSlot<'_, 'a>],
) -> Option<Rollout> {
    let rollout = draft.service.rollout.clone();
    match rollout.as_ref().map(Rollout::state) {
        Some(state) if state.moves() => return rollout,
        Some(RolloutState::Paused | RolloutState::RollbackPaused) => return None,
        _ => {}
    }

    let is_old = |kept: &KeptSlot<'_, 'a>| {
        let newest = SlotTasks::of(kept.slot).newest?;
        (!kept.changed && newest.revision != rules.goal).then_some(newest.revision)
    };
    let from = kept.iter().find_map(is_old)?;
    draft.service.rollout = Some(Rollout {
        // A rollout to that revision has ended before.
        approved: true,
        ..new_rollout(from, rules.goal, draft.now)
    });
    None
}

/// A rollout that begins.
pub(super) fn new_rollout(from: u64, to: u64, now: Timestamp) -> Rollout {
    Rollout {
        state: RolloutState::Updating.into(),
        to,
        from,
        started_at: now,
        ..Rollout::default()
    }
}

/// Whether a task of this rollout has failed while it was monitored. Its successors in the slot
/// don't count again.
fn has_failed(rules: &Rules<'_>, rollout: &Rollout, monitor: Duration, task: &Task) -> bool {
    if task.revision != rules.goal
        || !is_runnable(task)
        || task.attempt > 0
        || task.meta.created_at < rollout.started_at
    {
        return false;
    }
    let failed = match task.status.state() {
        TaskState::Failed | TaskState::Rejected => true,
        // A task that should always run must not exit.
        TaskState::Complete => rules.restart(task.revision).condition() == RestartCondition::Any,
        _ => false,
    };
    failed && task.status.run_time() < monitor
}

fn stage<'a>(
    draft: &Draft<'a, '_>,
    rules: &Rules<'a>,
    rollout: &Rollout,
    kept: &KeptSlot<'_, 'a>,
) -> Stage {
    let current = SlotTasks::of(kept.slot);
    let Some(newest) = current.newest else {
        return Stage::Settled;
    };
    if let Some(wait) = draft.waits_for(kept.slot) {
        return Stage::Leaving(wait.since);
    }
    if let Some(since) = draft.postponed_since(kept.slot) {
        return Stage::Leaving(since);
    }
    if rules.retries(newest) {
        return Stage::Begun(draft.now);
    }

    let is_new = newest.meta.created_at >= rollout.started_at;
    if newest.revision == rules.goal && (!is_new || newest.attempt > 0 || has_ended(newest)) {
        return Stage::Settled;
    }
    if kept.changed {
        return Stage::Begun(draft.now);
    }
    if newest.revision != rules.goal {
        return Stage::Old {
            live: newest.is_live(),
            tried: newest.revision != rollout.from,
        };
    }

    // The first new task runs beside the old one until it is proven.
    if serves(draft.view, newest) && (current.older.is_none() || !rules.proven) {
        Stage::Running(newest.meta.updated_at.min(draft.now))
    } else {
        Stage::Begun(
            newest
                .meta
                .created_at
                .max(newest.not_before.unwrap_or_default()),
        )
    }
}

/// Changes the revision of a running task in place, if only the placement has changed and its node
/// still fits.
fn adopt<'a>(draft: &mut Draft<'a, '_>, rules: &Rules<'a>, kept: &KeptSlot<'_, 'a>) -> bool {
    let current = SlotTasks::of(kept.slot);
    let (Some(task), None) = (current.newest, current.older) else {
        return false;
    };
    let (Some(old), Some(goal)) = (rules.revision(task.revision), rules.revision(rules.goal))
    else {
        return false;
    };
    let Some(node) = draft.view.nodes().get(&task.node_id) else {
        return false;
    };

    let stays =
        !has_ended(task) && differ_only_in_placement(old, goal) && rules.suits(rules.goal, node);
    if stays {
        draft.change(task).revision = rules.goal;
    }
    stays
}

fn begin<'a>(draft: &mut Draft<'a, '_>, rules: &Rules<'a>, slot: &[&'a Task]) {
    let current = SlotTasks::of(slot);
    let reason = format!("replaced by a task of revision {}", rules.goal);
    if let (Some(_), Some(newest)) = (current.older, current.newest) {
        draft.end(newest, TaskState::Shutdown, &reason);
    }

    let Some(task) = current.older.or(current.newest) else {
        return;
    };
    // The task of a global service can only be replaced on its own node.
    let is_global = matches!(draft.service.spec.mode, Some(ServiceMode::Global(_)));
    let node = draft.view.nodes().get(&task.node_id);
    if is_global && node.is_some_and(|node| !rules.suits(rules.goal, node)) {
        let reason = format!("revision {} doesn't run on its node", rules.goal);
        draft.take_out(task, None, TaskState::Shutdown, &reason);
    } else {
        replace(draft, rules, slot, task, rules.goal, &reason);
    }
}

/// What holds a slot up.
fn blocker(kept: &KeptSlot<'_, '_>) -> String {
    let Some(newest) = SlotTasks::of(kept.slot).newest else {
        return String::new();
    };
    let slot = slot_name(newest);
    let status = &newest.status;
    match status.state() {
        TaskState::New | TaskState::Pending if !status.message.is_empty() => {
            format!("{slot} is waiting: {}", status.message)
        }
        state => format!("{slot} is not running yet: it is {state}"),
    }
}
