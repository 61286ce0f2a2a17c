//! Runs of jobs that have a schedule.
//!
//! A task that is at work is never stopped for the next run, which is skipped or queued instead.
//! But a run that only waits to retry gives way, so that a job which always fails gets its fix.

use std::time::Duration;

use model::{JobSchedule, Service, ServiceMode, Task, TaskState};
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
/// A run counts as missed if no leader has seen it for this long. An election takes less.
const MISSED_AFTER: Duration = Duration::from_mins(1);
/// The most runs that wait, so that a job which has hung for days doesn't run for days afterwards.
const MAX_QUEUED_RUNS: u32 = 10;

/// Starts a run that is due, unless one is still at work. Stores when the next one is due.
pub(super) fn start_due<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) {
    let timetable = Timetable::of(&draft.service);
    if timetable.0.is_empty() {
        draft.service.next_run = None;
        return;
    }

    let now = draft.now;
    let due_since = draft.service.next_run.filter(|due_at| *due_at <= now);
    let due = due_since.and_then(|since| timetable.due(since, now));
    let was_missed = due_since.is_some_and(|since| since + MISSED_AFTER <= now);
    let is_busy = is_in_progress(draft, slots);

    let service = &mut draft.service;
    match due {
        Some(schedule) if schedule.queues && service.queued_runs < MAX_QUEUED_RUNS => {
            service.queued_runs += 1;
        }
        // After an outage, the node may have yet to report that the last run has ended long ago.
        Some(schedule) if is_busy && was_missed && !schedule.skips_missed => {
            service.queued_runs = service.queued_runs.max(1);
        }
        Some(_) if is_busy => service.overdue_run = service.job_iteration,
        _ => {}
    }

    let starts = if is_busy {
        gives_way(service, slots)
    } else {
        due.is_some() || service.queued_runs > 0
    };
    if starts {
        service.previous_failure = run_failure(service, slots).unwrap_or_default();
        service.job_iteration += 1;
        service.queued_runs = service.queued_runs.saturating_sub(1);
    }

    // It was planned while the clock was ahead.
    let latest = timetable.next_after(now + CLOCK_TOLERANCE);
    let is_too_late = latest.is_some_and(|latest| service.next_run > Some(latest));
    if due_since.is_some() || is_too_late || service.next_run.is_none() {
        service.next_run = timetable.next_after(now);
    }
    if let Some(due_at) = service.next_run {
        draft.recheck_at(due_at);
    }
}

/// The schedules of a job, each with its parsed times.
struct Timetable(Vec<(JobSchedule, Schedule)>);

impl Timetable {
    fn of(service: &Service) -> Timetable {
        let parse = |schedule: JobSchedule| {
            let times = Schedule::parse(&schedule.cron).ok()?;
            service.spec.is_job().then_some((schedule, times))
        };
        Timetable(
            service
                .spec
                .schedules()
                .into_iter()
                .filter_map(parse)
                .collect(),
        )
    }

    fn next_after(&self, time: Timestamp) -> Option<Timestamp> {
        let all = self.0.iter();
        all.filter_map(|(_, times)| times.next_after(time)).min()
    }

    /// Returns a schedule that asks for a run between two times. If several do, they get one run
    /// together, which is queued if any of them says so.
    fn due(&self, since: Timestamp, now: Timestamp) -> Option<&JobSchedule> {
        let is_due = |(schedule, times): &&(JobSchedule, Schedule)| {
            let mut after = since - Duration::from_millis(1);
            if schedule.skips_missed {
                after = after.max(now - MISSED_AFTER);
            }
            times.next_after(after).is_some_and(|due_at| due_at <= now)
        };
        let due = self.0.iter().filter(is_due).map(|(schedule, _)| schedule);
        due.max_by_key(|schedule| schedule.queues)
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

    let is_overdue = service.overdue_run == service.job_iteration || service.queued_runs > 0;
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
