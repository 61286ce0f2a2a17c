//! Reconciles the tasks of services with their specifications.
//!
//! [`apply_spec()`] stores what users request. [`reconcile`] compares it with the existing tasks
//! and plans the next steps. Each step leaves the store consistent:
//!
//! - A **slot** (`slots`) is a number among the replicas, or a node. It has at most two tasks that
//!   should run: one, and one that replaces it (`slot`). A task that has ended is replaced by a new
//!   one, never restarted itself.
//! - `replicated`, `global` and `job` decide which slots there are. `rules` has what is the same
//!   for all of them.
//! - Before a task that receives requests is stopped, it drains (`drain`). The reason is not stored
//!   but computed each time. If it no longer applies, the task stays.
//! - `owners` stops a task with the one whose namespace or volumes it shares.
//! - `extension` says which tasks may run on after they were told to stop.
//! - [`one_off`] has the jobs of `compose run`.
//! - `rebalance` moves tasks to new nodes, if that is requested or they all share one.
//! - `rolling` updates tasks as [`crate::rollout`] decides, and `rollback` returns to an earlier
//!   revision. `proof` has what a release must show before it replaces the old one, and
//!   `group_turns` lets the members of a group stop one at a time.
//! - `members` keeps a member running while its peers are away.
//! - `both_sides` keeps the old and the new tasks while a release runs them beside each other.
//! - `releases` holds new tasks back for a snapshot, and keeps a rollback from running old jobs.
//! - `suspension` stops and pauses services, and starts their containers again.
//! - `draft` collects the changes.
//!
//! All state is in the service and its tasks, so that a new leader continues where the old one
//! stopped.

mod apply_spec;
mod approve;
mod both_sides;
mod dependencies;
mod details;
mod draft;
pub(crate) mod extension;
mod folder_copies;
mod global;
mod group_turns;
mod job;
pub(crate) mod listening;
mod members;
mod migration;
pub mod one_off;
mod owners;
pub(crate) mod proof;
mod rebalance;
pub(crate) mod releases;
mod removal;
mod replicated;
pub(crate) mod rerun;
mod revision;
mod rollback;
mod rolling;
mod rules;
pub(crate) mod runs;
mod slot;
pub(crate) mod slots;
pub(crate) mod suspension;
mod task_condition;
#[cfg(test)]
mod tests;

use model::{Service, ServiceMode, SnapshotStage};
use spec::Timestamp;
use store::View;

use crate::gate::{self, GateStatus};
use crate::groups::Group;
use crate::plan::{Ids, Plan};
use crate::release::is_skipped;
use crate::rollout::Gate;
use crate::sides::Part;
use crate::{Acks, allocator, data, reaper};
use draft::Draft;
use rules::Rules;
use slots::Slots;

pub use apply_spec::{AppliedSpec, apply_spec, remove};
pub(crate) use apply_spec::{
    accept_rollback, apply_spec_on, has_same_settings, matches_spec, recreate,
};
pub use approve::{ApproveError, approve, holding};
pub use details::{command_line, of_change as changes, resources};
pub use rebalance::lack_of_redundancy;
pub(crate) use replicated::remaining_slots;
pub(crate) use revision::{copy_revision, is_of};
pub use rollback::{RollbackError, cancel, roll_back, unfinished};
pub(crate) use rollback::{WayBack, restore};
pub(crate) use rules::{Coexistence, coexistence, monitor_of};

/// Plans the next steps of a service. Call it again when the service, one of its tasks, a node or a
/// dependency has changed, at [`Plan::next_check`], and when all nodes have programmed
/// [`Plan::unacknowledged`]. If the service no longer exists, its remains are removed.
pub fn reconcile(view: &View, service_id: &str, acks: &Acks, now: Timestamp, ids: Ids<'_>) -> Plan {
    let slots = Slots::of(view, service_id);
    let Some(known) = view.services().get(service_id) else {
        return removal::remove_rest(view, service_id, &slots);
    };
    let mut draft = Draft::new(view, acks, known, now, ids);
    draft.claim(data::record(view, known, &slots));
    if known.removing {
        removal::carry_on(&mut draft, &slots);
        return draft.plan();
    }
    if owners::follow(&mut draft, &slots) {
        return draft.plan();
    }
    if known.spec.is_one_off() {
        one_off::reconcile(&mut draft, &slots);
        return draft.plan();
    }
    suspension::pause(&mut draft, &slots);
    if yields_to_rollback(&mut draft, &slots) || suspension::stop(&mut draft, &slots) {
        return draft.plan();
    }
    let part = Part::of(view, known);
    if part.undecided().is_none() && dependencies::restart_with_dependency(&mut draft) {
        return draft.plan();
    }
    rerun::end_if_complete(&mut draft);
    if known.suspension.is_none() {
        runs::start_due(&mut draft, &slots);
    }
    let (open, message) = if part.is_held() {
        (false, String::new())
    } else {
        check_gate(&mut draft)
    };
    // A service that its release holds back lets the nodes copy meanwhile.
    if (open || part.is_held()) && !starts_nothing(&draft.service) {
        releases::advance(
            &mut draft.service,
            SnapshotStage::Waiting,
            SnapshotStage::Copying,
        );
    }
    releases::finish_if_running(&mut draft.service, &slots);
    let is_allocated = allocator::is_allocated(view, &draft.service);
    let waits_for = what_is_missing(&draft.service, is_allocated);
    let gate = match &draft.service.waiting {
        _ if part.is_held() => Gate::Held,
        _ if !is_allocated => Gate::Closed(&waits_for),
        _ if open && releases::is_copying(&draft.service) => Gate::Closed("a snapshot of its data"),
        _ if open => Gate::Open,
        Some(waiting) if waiting.expired => Gate::Expired(&message),
        _ => Gate::Closed(&message),
    };
    // If something can't be allocated, tasks are created anyway, because they show the reason.
    let may_grow = (is_allocated || !draft.service.error.is_empty())
        && !suspension::is_container_in_use(view, &slots);
    for task in slots.tasks() {
        if !slots::is_runnable(task) {
            draft.wait_for_end(task);
            extension::review(&mut draft, task);
        }
    }

    members::review(&mut draft, &slots, Group::certain(view, known).as_ref());

    let (retired, current) = slots.partition(|task| part.is_retired(task));
    both_sides::retire(&mut draft, part, &retired, &current);
    let (probing, current) = current.partition(|task| part.is_probe_task(task));
    both_sides::start_probe_task(&mut draft, part, &probing, &current);
    proof::limit_waits_for_ports(&mut draft, &current);
    match part.with_sides() {
        Some(member) => both_sides::reconcile(&mut draft, member, &current, open, may_grow),
        None => {
            let (_, current) = current.partition(|task| part.stands_by(task));
            reconcile_slots(&mut draft, &current, open, gate, may_grow);
        }
    }

    suspension::hand_over_containers(&mut draft, &slots);
    if draft.is_empty() {
        let forgotten = reaper::forget(view, &draft.service, &slots, now);
        draft.remove(forgotten);
    }
    draft.plan()
}

fn reconcile_slots<'a>(
    draft: &mut Draft<'a, '_>,
    slots: &Slots<'a>,
    open: bool,
    gate: Gate<'_>,
    may_grow: bool,
) {
    let rules = Rules::new(draft.view, &draft.service, slots, open, draft.now);
    proof::recheck_when_lasted(draft, &rules, slots);

    match draft.service.spec.mode {
        Some(ServiceMode::Replicated(mode)) => {
            replicated::reconcile(draft, &rules, slots, mode.replicas, gate, may_grow);
        }
        Some(ServiceMode::Global(_)) => {
            let kept = global::keep_slots(draft, &rules, slots, may_grow);
            rolling::continue_rollout(draft, &rules, &kept, gate);
        }
        Some(ServiceMode::ReplicatedJob(job)) => {
            job::replicated(draft, &rules, slots, job, may_grow);
        }
        Some(ServiceMode::GlobalJob(_)) => job::per_node(draft, &rules, slots, may_grow),
        None => {}
    }
}

/// Plans for a service that starts no task because of a rollback. Returns whether that is so.
fn yields_to_rollback<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) -> bool {
    let service = &draft.service;
    if crate::stack::is_replacing_volumes(draft.view, &service.stack_id) {
        releases::rest(draft, slots);
    } else if is_skipped(service) {
        // Its dependents still rely on it to wait for the database.
        let (open, _) = check_gate(draft);
        releases::stop_tasks(draft, slots, "a rollback runs no old job");
        let rules = Rules::new(draft.view, &draft.service, slots, open, draft.now);
        rolling::continue_rollout(draft, &rules, &[], Gate::Open);
    } else if let Some(error) = releases::snapshot_error(service).map(str::to_owned)
        && let Some(update) = unfinished(service).cloned()
    {
        // No new task has started, so the old version is safe whatever the failure action says.
        rollback::roll_back_failed(draft, &update, &error);
    } else {
        return false;
    }
    true
}

/// Checks the gate of a service that has something to start, and stores the result in the service.
/// Returns whether the gate is open, and what it waits for.
fn check_gate(draft: &mut Draft<'_, '_>) -> (bool, String) {
    if draft.service.is_stopped() {
        return (false, String::new());
    }
    if starts_nothing(&draft.service) {
        return (draft.service.spec.depends_on.is_empty(), String::new());
    }
    if let Some(owner) = rerun::wait_for_owner(draft) {
        return (false, owner);
    }

    let GateStatus {
        open,
        latches,
        waiting,
        next_check,
    } = gate::status(draft.view, &draft.service, draft.now);
    if let Some(at) = next_check {
        draft.recheck_at(at);
    }
    let message = waiting
        .as_ref()
        .map_or_else(String::new, |waiting| waiting.message.clone());
    draft.service.latches = latches;
    draft.service.waiting = waiting;
    (open, message)
}

/// Whether the service has nothing to start now, so that its gate doesn't matter.
fn starts_nothing(service: &Service) -> bool {
    match service.spec.mode {
        Some(ServiceMode::Replicated(mode)) => mode.replicas == 0,
        _ => service.spec.is_job() && service.job_iteration == 0,
    }
}

fn what_is_missing(service: &Service, is_allocated: bool) -> String {
    match service.error.as_str() {
        _ if is_allocated => String::new(),
        "" => "its addresses and ports".to_owned(),
        error => error.to_owned(),
    }
}
