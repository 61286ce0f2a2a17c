//! Runs of jobs that have a schedule.

use std::time::Duration;

use model::ServiceMode;
use spec::schedule::Schedule;

use super::draft::Draft;
use super::job;
use super::rules::Rules;
use super::slots::Slots;
use crate::gate::condition::run_failure;

/// A clock that goes back by less than this repeats no run.
const CLOCK_TOLERANCE: Duration = Duration::from_mins(5);

/// Starts a run that is due, unless one is still in progress. Stores when the next one is due.
pub(super) fn start_due<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) {
    let service = &draft.service;
    let schedule = Schedule::parse(&service.spec.schedule).ok();
    let Some(schedule) = schedule.filter(|_| service.spec.is_job()) else {
        draft.service.next_run = None;
        return;
    };
    let is_due = service.next_run.is_some_and(|due_at| due_at <= draft.now);
    if is_due {
        let job = match service.spec.mode {
            Some(ServiceMode::ReplicatedJob(job)) => Some(job),
            _ => None,
        };
        let run = service.job_iteration;
        // Gates don't affect a run in progress.
        let rules = Rules::new(draft.view, service, slots, true, draft.now);
        if !job::is_running(&rules, slots, job, run, draft.now) {
            draft.service.previous_failure = run_failure(service, slots).unwrap_or_default();
            draft.service.job_iteration += 1;
        }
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
