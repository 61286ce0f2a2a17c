//! Lets a rollout replace the members of a [group](crate::groups) one at a time.

use std::time::Duration;

use model::rollout::RolloutWait;
use model::{FailureAction, Rollout, RolloutState};

use super::draft::Draft;
use super::rolling::KeptSlot;
use super::rules::update_config;
use super::slots::serves;
use crate::groups::{self, Group, Hold};
use crate::rollout::RolloutStep;
use crate::sides::Part;

/// How long a rollout stands still before it fails because of a member that is down. The rollout of
/// that member may be about to repair it.
const PATIENCE: Duration = Duration::from_secs(15);

/// Narrows a step that begins slots down to one member that may stop now, or replaces it.
pub(super) fn limit(
    draft: &Draft<'_, '_>,
    kept: &[KeptSlot<'_, '_>],
    rollout: &mut Rollout,
    step: RolloutStep,
) -> RolloutStep {
    let view = draft.view;
    let service = &draft.service;
    let Some(group) = Group::of(view, service) else {
        return step;
    };

    // Commands report such a member at once, so the rollout must not go on if it is back soon.
    let mut tasks = kept.iter().flat_map(|kept| kept.slot);
    if matches!(step, RolloutStep::Start(_) | RolloutStep::Wait { .. })
        && tasks.any(|task| task.revision != service.revision && serves(view, task))
        && let Some(hold) = groups::stranded_member(view, &group)
    {
        return give_up(draft, rollout, hold.to_string());
    }
    let RolloutStep::Start(batch) = &step else {
        return step;
    };

    let deadline = rollout.last_batch_at.unwrap_or(rollout.started_at) + PATIENCE;
    let mut reason = "waits for its turn in its group".to_owned();
    for &place in batch {
        let slot = kept[place].slot[0].slot;
        match groups::may_stop(view, service, slot, draft.now) {
            Ok(()) if groups::has_turn(view, service, slot) => {
                return RolloutStep::Start(vec![place]);
            }
            Ok(()) => {}
            Err(hold) => {
                reason = hold.to_string();
                if matches!(hold, Hold::Down(_)) && draft.now >= deadline {
                    return give_up(draft, rollout, reason);
                }
            }
        }
    }

    let deadline = Some(deadline).filter(|deadline| *deadline > draft.now);
    let next_check = groups::next_check(view, &group, draft.now);
    RolloutStep::Wait {
        kind: RolloutWait::Turn,
        reason,
        until: next_check.into_iter().chain(deadline).min(),
    }
}

/// Fails a rollout, so that it doesn't go on by itself when the member is back.
fn give_up(draft: &Draft<'_, '_>, rollout: &mut Rollout, reason: String) -> RolloutStep {
    if Part::of(draft.view, &draft.service).is_judged_by_release() {
        // The release finds this, and undoes all of its changes.
        rollout.regression.clone_from(&reason);
        return RolloutStep::Wait {
            kind: RolloutWait::Other,
            reason,
            until: None,
        };
    }

    let action = update_config(draft.view, &draft.service).failure_action();
    match (rollout.state(), action) {
        (RolloutState::Updating, FailureAction::Auto | FailureAction::Rollback) => {
            RolloutStep::RollBack(reason)
        }
        _ => RolloutStep::Pause(reason),
    }
}
