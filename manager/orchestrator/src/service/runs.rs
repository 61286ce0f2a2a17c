//! Runs of jobs that have a schedule.
//!
//! A task that is at work is never stopped for the next run, which is skipped instead. But a run
//! that only waits to retry gives way, so that a job which always fails gets its fix.

use std::time::Duration;

use model::{Service, ServiceMode, Task, TaskState};
use spec::Timestamp;
use spec::duration::rough;
use spec::schedule::Schedule;

use super::draft::Draft;
use super::job;
use super::rules::Rules;
use super::slots::Slots;
use crate::gate::condition::{is_of_run, run_failure};

/// A clock that goes back by less than this repeats no run.
const CLOCK_TOLERANCE: Duration = Duration::from_mins(5);
/// A run whose task has not started after this time is late.
const START_TIMEOUT: Duration = Duration::from_mins(5);

/// Starts a run that is due, unless one is still at work. Stores when the next one is due.
pub(super) fn start_due<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) {
    let service = &draft.service;
    let schedule = Schedule::parse(&service.spec.schedule).ok();
    let Some(schedule) = schedule.filter(|_| service.spec.is_job()) else {
        draft.service.next_run = None;
        return;
    };

    let is_due = service.next_run.is_some_and(|due_at| due_at <= draft.now);
    let starts = if is_in_progress(draft, slots) {
        if is_due {
            draft.service.overdue_run = draft.service.job_iteration;
        }
        gives_way(&draft.service, slots)
    } else {
        is_due
    };
    if starts {
        draft.service.previous_failure = run_failure(&draft.service, slots).unwrap_or_default();
        draft.service.job_iteration += 1;
    }

    // It was planned while the clock was ahead.
    let latest = schedule.next_after(draft.now + CLOCK_TOLERANCE);
    let is_too_late = latest.is_some_and(|latest| draft.service.next_run > Some(latest));
    if is_due || is_too_late || draft.service.next_run.is_none() {
        draft.service.next_run = schedule.next_after(draft.now);
    }
    if let Some(due_at) = draft.service.next_run {
        draft.recheck_at(due_at);
    }
}

/// Returns why the last run of a scheduled job, which is not complete, counts as unsuccessful;
/// `None` if it may yet succeed on time.
pub(crate) fn problem(service: &Service, slots: &Slots<'_>, now: Timestamp) -> Option<String> {
    if let Some(failure) = run_failure(service, slots) {
        return Some(failure);
    }

    let tasks = tasks_of_run(service, slots);
    for task in tasks.iter().filter(|task| task.is_wanted()) {
        let age = now - task.meta.created_at;
        let is_overdue = service.overdue_run == service.job_iteration;
        if task.is_live() && is_overdue {
            return Some(format!(
                "it still runs after {}, so later runs are skipped; `minictl service update --force {}` starts it anew",
                rough(age),
                service.spec.name
            ));
        }
        if task.status.state() < TaskState::Starting && (is_overdue || age >= START_TIMEOUT) {
            return Some(format!("it has not started for {}", rough(age)));
        }
    }
    Some(service.previous_failure.clone()).filter(|failure| !failure.is_empty())
}

fn is_in_progress<'a>(draft: &Draft<'a, '_>, slots: &Slots<'a>) -> bool {
    let service = &draft.service;
    let job = match service.spec.mode {
        Some(ServiceMode::ReplicatedJob(job)) => Some(job),
        _ => None,
    };

    // Gates don't affect a run in progress.
    let rules = Rules::new(draft.view, service, slots, true, draft.now);
    job::is_running(&rules, slots, job, service.job_iteration, draft.now)
}

/// Whether the run in progress is replaced by a new one.
fn gives_way(service: &Service, slots: &Slots<'_>) -> bool {
    let tasks = tasks_of_run(service, slots);
    if tasks.iter().any(|task| task.is_wanted() && task.is_live()) {
        return false;
    }

    let is_overdue = service.overdue_run == service.job_iteration;
    let is_outdated = tasks.iter().any(|task| {
        task.revision != service.revision && task.status.state() != TaskState::Complete
    });
    if run_failure(service, slots).is_some() {
        is_overdue || is_outdated
    } else {
        is_overdue && is_outdated
    }
}

fn tasks_of_run<'a>(service: &Service, slots: &Slots<'a>) -> Vec<&'a Task> {
    let tasks = slots.tasks().iter().copied();
    tasks.filter(|task| is_of_run(service, task)).collect()
}
