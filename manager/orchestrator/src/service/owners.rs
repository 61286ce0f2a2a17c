//! Carries out what [`crate::pod`] decides for the tasks that share something with their owners.

use model::TaskState;

use super::draft::Draft;
use super::slots::Slots;
use crate::pod;

/// Stops the tasks whose owners stop, and binds new tasks to theirs. Returns whether it did. The
/// slot of a stopped task is vacant in the next plan, and gets a new task like any other.
pub(super) fn follow<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) -> bool {
    let mut has_changed = false;
    for &task in slots.tasks() {
        if let Some(reason) = pod::reason_to_stop(draft.view, &draft.service, task) {
            // The owner's ports get no new connections, and those that are open end here.
            if task.is_live() {
                let now = draft.now;
                draft.change(task).draining_since.get_or_insert(now);
            }
            draft.end(task, TaskState::Shutdown, &reason);
            has_changed = true;
        } else if let Some(owners) = pod::owners_to_bind(draft.view, &draft.service, task) {
            draft.change(task).owners = owners;
            has_changed = true;
        }
    }
    has_changed
}
