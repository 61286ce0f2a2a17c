use std::collections::BTreeSet;

use super::*;

/// Returns the time that is so many hours after the midnight of a Thursday.
fn hour(hours: i64) -> Timestamp {
    Timestamp::from_secs(hours * 3600)
}

fn nightly() -> Plan {
    Plan {
        cron: "0 3 * * *".to_owned(),
        ..Plan::default()
    }
}

fn success(now: Timestamp) -> Outcome {
    Ok(Report::of(Backup {
        id: now.to_string(),
        taken_at: now,
        ..Backup::default()
    }))
}

fn failure(cause: Cause) -> Outcome {
    Err(Failure::new(cause, "no room"))
}

fn backed_up_at(now: Timestamp) -> History {
    let mut history = History::since(hour(1));
    history.record(BackupJob::BackUp, &success(now), now);
    history
}

/// Returns the most urgent job that is due, or else the next one, and its time.
fn next_job(history: &History, plan: &Plan, now: Timestamp) -> Option<(BackupJob, Timestamp)> {
    let with_time = |job| Some((job, history.due_at(job, plan, now)?));
    let pending = BackupJob::ALL.into_iter().filter_map(with_time);
    pending.min_by_key(|(job, due_at)| ((*due_at).max(now), *job))
}

fn causes(history: &History, now: Timestamp) -> Vec<String> {
    let problems = history.problems(&BackupSubject::Volume("v".to_owned()), &nightly(), now);
    problems.into_iter().map(|problem| problem.cause).collect()
}

#[test]
fn a_new_destination_is_probed_without_postponing_its_first_backup() {
    let mut history = History::since(hour(1));
    assert_eq!(
        next_job(&history, &nightly(), hour(1)),
        Some((BackupJob::Probe, hour(1)))
    );
    history.record(BackupJob::Probe, &Ok(Report::default()), hour(4));
    let next = next_job(&history, &nightly(), hour(4));
    assert_eq!(next, Some((BackupJob::BackUp, hour(3))));
}

#[test]
fn missed_and_failed_backups_are_due_and_are_problems() {
    let mut history = backed_up_at(hour(3));
    let due_at = |history: &History| history.due_at(BackupJob::BackUp, &nightly(), hour(4));
    assert_eq!(due_at(&history), Some(hour(27)));
    assert!(causes(&history, hour(33)).is_empty());
    assert_eq!(
        causes(&history, hour(34)),
        ["its backup is late, and the last good one is 31h old"]
    );
    history.record(BackupJob::BackUp, &failure(Cause::Cancelled), hour(4));
    assert_eq!(due_at(&history), Some(hour(27)));
    history.record(BackupJob::BackUp, &failure(Cause::Other), hour(4));
    assert_eq!(due_at(&history), Some(hour(4) + RETRY_AFTER));
    assert!(causes(&history, hour(4))[0].ends_with("60m old: no room"));
}

#[test]
fn every_job_goes_on_after_the_clock_was_ahead() {
    let mut plan = nightly();
    plan.drill.schedule = Some("@weekly".to_owned());
    let year = hour(365 * 24);
    let now = hour(5);
    let mut history = History::since(year);
    for job in [BackupJob::BackUp, BackupJob::ReadBack, BackupJob::Drill] {
        history.record(job, &success(year), year);
    }
    for job in [BackupJob::BackUp, BackupJob::ReadBack, BackupJob::Drill] {
        assert_eq!(next_job(&history, &plan, now), Some((job, now)));
        history.record(job, &success(now), now);
    }
    let next = next_job(&history, &plan, now);
    assert_eq!(next, Some((BackupJob::BackUp, hour(27))));
}

#[test]
fn all_parts_are_read_within_a_month_even_if_the_host_is_often_off() {
    for days_between in [1, 3, 40] {
        let mut history = backed_up_at(hour(1));
        let mut unread: BTreeSet<u32> = (0..PARTS).collect();
        let mut now = hour(1);
        while now < hour(28 * 24) {
            now += days_between * DAY;
            assert!(
                history
                    .due_at(BackupJob::ReadBack, &nightly(), now)
                    .unwrap()
                    <= now
            );
            let parts = history.parts_due(now);
            unread.retain(|part| !parts.contains(part));
            let mut report = success(now).unwrap();
            report.parts_read = parts.len() as u32;
            history.record(BackupJob::ReadBack, &Ok(report), now);
        }
        assert!(unread.is_empty(), "{days_between}: {unread:?}");
    }
}

#[test]
fn damage_is_a_problem_until_a_backup_has_repaired_it() {
    let mut history = backed_up_at(hour(3));
    history.record(BackupJob::ReadBack, &failure(Cause::Damage), hour(5));
    history.record(BackupJob::ReadBack, &success(hour(5)), hour(5));
    assert_eq!(
        causes(&history, hour(5)),
        ["its backups are damaged: no room"]
    );
    assert_eq!(
        next_job(&history, &nightly(), hour(5)),
        Some((BackupJob::BackUp, hour(5) + RETRY_AFTER))
    );
    history.record(BackupJob::BackUp, &success(hour(6)), hour(6));
    assert!(causes(&history, hour(6)).is_empty());
}

#[test]
fn a_schedule_that_cannot_be_read_is_a_problem() {
    let plan = Plan {
        cron: "CRON_TZ=Nowhere/Town 0 3 * * *".to_owned(),
        ..Plan::default()
    };
    let problems = History::since(hour(0)).problems(&BackupSubject::Cluster, &plan, hour(0));
    assert!(
        problems[0]
            .cause
            .starts_with("its schedule can't be followed")
    );
    assert_eq!(problems[0].command, "minictl cluster backup --now");
}
