//! Runs of jobs that have a schedule.

use model::ServiceMode;
use spec::schedule::Schedule;

use super::draft::Draft;
use super::job;
use super::rules::Rules;
use super::slots::Slots;
use crate::gate::condition::run_failure;

/// A clock that goes back by less than this repeats no run.
const CLOCK_TOLERANCE_MS: i64 = 5 * 60_000;

/// Starts a run that is due, unless one is still in progress. Stores when the next one is due.
pub(super) fn start_due<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) {
    let service = &draft.service;
    let schedule = Schedule::parse(&service.spec.schedule).ok();
    let Some(schedule) = schedule.filter(|_| service.spec.is_job()) else {
        draft.service.next_run_ms = None;
        return;
    };
    let is_due = service
        .next_run_ms
        .is_some_and(|due_ms| due_ms <= draft.now_ms);
    if is_due {
        let job = match service.spec.mode {
            Some(ServiceMode::ReplicatedJob(job)) => Some(job),
            _ => None,
        };
        let run = service.job_iteration;
        // Gates don't affect a run in progress.
        let rules = Rules::new(draft.view, service, slots, true, draft.now_ms);
        if !job::is_running(&rules, slots, job, run, draft.now_ms) {
            draft.service.previous_failure = run_failure(service, slots).unwrap_or_default();
            draft.service.job_iteration += 1;
        }
    }
    // It was planned while the clock was ahead.
    let latest_ms = schedule.next_after(draft.now_ms + CLOCK_TOLERANCE_MS);
    let is_too_late =
        latest_ms.is_some_and(|latest_ms| draft.service.next_run_ms > Some(latest_ms));
    if is_due || is_too_late || draft.service.next_run_ms.is_none() {
        draft.service.next_run_ms = schedule.next_after(draft.now_ms);
    }
    if let Some(due_ms) = draft.service.next_run_ms {
        draft.recheck_at(due_ms);
    }
}
