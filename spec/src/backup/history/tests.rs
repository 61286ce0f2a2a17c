use std::collections::BTreeSet;

use super::*;

const HOUR: i64 = 60 * MINUTE_MS;

fn nightly() -> Plan {
    Plan {
        cron: "0 3 * * *".to_owned(),
        ..Plan::default()
    }
}

fn success(now_ms: i64) -> Outcome {
    Ok(Report::of(Backup {
        id: now_ms.to_string(),
        taken_ms: now_ms,
        ..Backup::default()
    }))
}

fn failure(cause: Cause) -> Outcome {
    Err(Failure::new(cause, "no room"))
}

fn backed_up_at(now_ms: i64) -> History {
    let mut history = History::since(HOUR);
    history.record(Duty::BackUp, &success(now_ms), now_ms);
    history
}

/// Returns the most urgent duty that is due, or else the next one, and its time.
fn next_duty(history: &History, plan: &Plan, now_ms: i64) -> Option<(Duty, i64)> {
    let with_time = |duty| Some((duty, history.due_ms(duty, plan, now_ms)?));
    let pending = Duty::ALL.into_iter().filter_map(with_time);
    pending.min_by_key(|(duty, due_ms)| ((*due_ms).max(now_ms), *duty))
}

fn causes(history: &History, now_ms: i64) -> Vec<String> {
    let troubles = history.troubles(&BackupOf::Volume("v".to_owned()), &nightly(), now_ms);
    troubles.into_iter().map(|trouble| trouble.cause).collect()
}

#[test]
fn a_new_destination_is_probed_without_postponing_its_first_backup() {
    let mut history = History::since(HOUR);
    assert_eq!(
        next_duty(&history, &nightly(), HOUR),
        Some((Duty::Probe, HOUR))
    );
    history.record(Duty::Probe, &Ok(Report::default()), 4 * HOUR);
    let next = next_duty(&history, &nightly(), 4 * HOUR);
    assert_eq!(next, Some((Duty::BackUp, 3 * HOUR)));
}

#[test]
fn missed_and_failed_backups_are_due_and_are_problems() {
    let mut history = backed_up_at(3 * HOUR);
    let due_ms = |history: &History| history.due_ms(Duty::BackUp, &nightly(), 4 * HOUR);
    assert_eq!(due_ms(&history), Some(27 * HOUR));
    assert!(causes(&history, 33 * HOUR).is_empty());
    assert_eq!(
        causes(&history, 34 * HOUR),
        ["its backup is late, and the last good one is 31h old"]
    );
    history.record(Duty::BackUp, &failure(Cause::Cancelled), 4 * HOUR);
    assert_eq!(due_ms(&history), Some(27 * HOUR));
    history.record(Duty::BackUp, &failure(Cause::Other), 4 * HOUR);
    assert_eq!(due_ms(&history), Some(4 * HOUR + RETRY_MS));
    assert!(causes(&history, 4 * HOUR)[0].ends_with("60m old: no room"));
}

#[test]
fn every_duty_goes_on_after_the_clock_was_ahead() {
    let mut plan = nightly();
    plan.drill.schedule = Some("@weekly".to_owned());
    let year = 365 * DAY_MS;
    let now_ms = 5 * HOUR;
    let mut history = History::since(year);
    for duty in [Duty::BackUp, Duty::ReadBack, Duty::Drill] {
        history.record(duty, &success(year), year);
    }
    for duty in [Duty::BackUp, Duty::ReadBack, Duty::Drill] {
        assert_eq!(next_duty(&history, &plan, now_ms), Some((duty, now_ms)));
        history.record(duty, &success(now_ms), now_ms);
    }
    let next = next_duty(&history, &plan, now_ms);
    assert_eq!(next, Some((Duty::BackUp, 27 * HOUR)));
}

#[test]
fn all_parts_are_read_within_a_month_even_if_the_host_is_often_off() {
    for days_between in [1, 3, 40] {
        let mut history = backed_up_at(HOUR);
        let mut unread: BTreeSet<u32> = (0..PARTS).collect();
        let mut now_ms = HOUR;
        while now_ms < 28 * DAY_MS {
            now_ms += days_between * DAY_MS;
            assert!(history.due_ms(Duty::ReadBack, &nightly(), now_ms).unwrap() <= now_ms);
            let parts = history.parts_due(now_ms);
            unread.retain(|part| !parts.contains(part));
            let mut report = success(now_ms).unwrap();
            report.parts_read = parts.len() as u32;
            history.record(Duty::ReadBack, &Ok(report), now_ms);
        }
        assert!(unread.is_empty(), "{days_between}: {unread:?}");
    }
}

#[test]
fn damage_is_a_problem_until_a_backup_has_repaired_it() {
    let mut history = backed_up_at(3 * HOUR);
    history.record(Duty::ReadBack, &failure(Cause::Damage), 5 * HOUR);
    history.record(Duty::ReadBack, &success(5 * HOUR), 5 * HOUR);
    assert_eq!(
        causes(&history, 5 * HOUR),
        ["its backups are damaged: no room"]
    );
    assert_eq!(
        next_duty(&history, &nightly(), 5 * HOUR),
        Some((Duty::BackUp, 5 * HOUR + RETRY_MS))
    );
    history.record(Duty::BackUp, &success(6 * HOUR), 6 * HOUR);
    assert!(causes(&history, 6 * HOUR).is_empty());
}

#[test]
fn a_schedule_that_cannot_be_read_is_a_problem() {
    let plan = Plan {
        cron: "CRON_TZ=Nowhere/Town 0 3 * * *".to_owned(),
        ..Plan::default()
    };
    let troubles = History::since(0).troubles(&BackupOf::Cluster, &plan, 0);
    assert!(
        troubles[0]
            .cause
            .starts_with("its schedule can't be followed")
    );
    assert_eq!(troubles[0].command, "minictl cluster backup --now");
}
