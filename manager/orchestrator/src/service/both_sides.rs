//! The tasks of a service while a release runs its two [sides](crate::sides), and afterwards.
//!
//! Each side has slots of its own, so restarts, moves and scaling work as they always do.

use model::release::Member;
use model::{ServiceMode, Task, TaskState};

use super::draft::Draft;
use super::rules::Rules;
use super::slots::{Slots, is_runnable, serves};
use super::{global, replicated};
use crate::sides::Part;

/// Keeps the tasks of both sides. `is_open` says whether those of the new side may start.
pub(super) fn reconcile<'a>(
    draft: &mut Draft<'a, '_>,
    member: &Member,
    slots: &Slots<'a>,
    is_open: bool,
    may_grow: bool,
) {
    let (new, old) = slots.partition(|task| task.revision == member.new_revision);
    let rules_for = |draft: &Draft<'a, '_>, side: &Slots<'a>, revision, is_open| {
        Rules::new(draft.view, &draft.service, side, is_open, draft.now).of_side(revision)
    };

    let rules = rules_for(draft, &old, member.old_revision, true);
    let mode = member.before.as_ref().and_then(|spec| spec.mode.clone());
    keep(draft, &rules, &old, mode, true);

    let rules = rules_for(draft, &new, member.new_revision, is_open).with_first_alone(&new);
    let mode = draft.service.spec.mode.clone();
    keep(draft, &rules, &new, mode, may_grow);
}

fn keep<'a>(
    draft: &mut Draft<'a, '_>,
    rules: &Rules<'a>,
    side: &Slots<'a>,
    mode: Option<ServiceMode>,
    may_grow: bool,
) {
    match mode {
        Some(ServiceMode::Replicated(mode)) => {
            let revision = may_grow.then_some(rules.goal);
            replicated::keep_slots(draft, rules, side, mode.replicas, revision);
        }
        Some(ServiceMode::Global(_)) => drop(global::keep_slots(draft, rules, side, may_grow)),
        // Jobs have no sides.
        Some(ServiceMode::ReplicatedJob(_) | ServiceMode::GlobalJob(_)) | None => {}
    }
}

/// Starts the probe task of a site when its release needs one. It is never restarted.
pub(super) fn start_probe_task<'a>(
    draft: &mut Draft<'a, '_>,
    part: Part<'_>,
    probing: &Slots<'a>,
    others: &Slots<'a>,
) {
    let Some(revision) = part
        .due_probe_revision()
        .filter(|_| probing.tasks().is_empty())
    else {
        return;
    };

    // The node of a working task has the image, and whatever else the site needs.
    let view = draft.view;
    if let Some(working) = others.tasks().iter().find(|task| serves(view, task)) {
        draft.add(Task {
            revision,
            slot: working.slot,
            node_id: working.node_id.clone(),
            desired_state: TaskState::Running.into(),
            ..Task::default()
        });
    }
}

/// Stops the tasks of the side that has lost. `others` are the remaining tasks of the service.
pub(super) fn retire<'a>(
    draft: &mut Draft<'a, '_>,
    part: Part<'_>,
    retired: &Slots<'a>,
    others: &Slots<'a>,
) {
    let view = draft.view;
    let successor: Option<&Task> = others
        .tasks()
        .iter()
        .copied()
        .find(|task| task.is_wanted() && serves(view, task));

    for task in retired.tasks().iter().filter(|task| is_runnable(task)) {
        let reason = if part.is_probe_task(task) {
            "it only ran to probe the new version behind it".to_owned()
        } else {
            format!("replaced by a task of revision {}", draft.service.revision)
        };
        draft.take_out(task, successor, TaskState::Shutdown, &reason);
    }
}
