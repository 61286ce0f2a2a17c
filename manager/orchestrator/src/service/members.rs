//! Keeps the tasks of a service in step with the other members of their [group](crate::groups).

use model::{Membership, Task};

use super::draft::Draft;
use super::slots::{Slots, has_ended, is_runnable};
use crate::groups::recovery::{self, RECOVERY_TIME};
use crate::groups::{self, Group, Hold};

/// Updates the membership of each task that should run, and ends delays that are needless now.
pub(super) fn review<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>, group: Option<&Group<'_>>) {
    let view = draft.view;
    let now = draft.now;

    for &task in slots.tasks() {
        if !is_runnable(task) || has_ended(task) {
            continue;
        }

        let membership = group.map(|group| recovery::membership(view, group, task, now));
        if membership != task.membership {
            draft.change(task).membership = membership;
        }
        if let Some(Membership {
            unhealthy_since: Some(since),
            must_fail: false,
        }) = membership
        {
            draft.recheck_at(since + RECOVERY_TIME);
        }

        if task.is_delayed(now)
            && group.is_some_and(|group| recovery::has_returned_peer(view, group, task))
        {
            draft.change(task).not_before = None;
        }
    }
}

/// Whether a task has to run on for its group, although its successor is waiting.
pub(super) fn is_held(draft: &mut Draft<'_, '_>, task: &Task) -> bool {
    let view = draft.view;
    let Err(hold) = groups::may_stop(view, &draft.service, task.slot, draft.now) else {
        return false;
    };

    let group = Group::of(view, &draft.service);
    if let Some(at) = group.and_then(|group| groups::next_check(view, &group, draft.now)) {
        draft.recheck_at(at);
    }
    if let Hold::Down(_) = hold {
        draft.hold = Some(hold);
    }
    true
}
