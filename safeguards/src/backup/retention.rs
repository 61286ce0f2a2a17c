//! Decides which backups of a volume expire.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

use super::record::Backup;
use spec::Timestamp;

const DAY: Duration = Duration::from_hours(24);

/// A backup has shrunk if it is smaller than this part of the one before.
const FRACTION: u64 = 4;

/// Volumes that are smaller than this change their size by chance.
const NOTABLE_BYTES: u64 = 64_000;

/// How many backups are kept, as by `restic forget`. If all numbers are 0, all backups are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionPolicy {
    /// The number of newest backups that are kept.
    pub last: u32,
    /// The last one of each hour.
    pub hourly: u32,
    /// The last one of each day, in UTC.
    pub daily: u32,
    /// The last one of each week.
    pub weekly: u32,
    /// The last one of each month.
    pub monthly: u32,
    /// The last one of each year.
    pub yearly: u32,
}

/// Returns those of a volume's backups that may be deleted. They are sorted oldest first.
///
/// Besides what `keep` asks for, these stay: the newest backup, those with a `proven` ID, and all
/// up to the one that the volume has shrunk from. An incomplete backup takes no place of a good
/// one.
pub fn expired<'a>(
    backups: &'a [Backup],
    keep: RetentionPolicy,
    proven: &[&str],
    shrunk_from: Option<&Backup>,
    now: Timestamp,
) -> Vec<&'a Backup> {
    if keep == RetentionPolicy::default() {
        return Vec::new();
    }
    let complete = backups.iter().filter(|backup| !backup.is_incomplete);
    let newest_first: Vec<&Backup> = complete.rev().collect();
    let last = newest_first.iter().take(keep.last.max(1) as usize);
    let mut kept: BTreeSet<&str> = last.map(|backup| backup.id.as_str()).collect();
    kept.extend(kept_by_calendar(newest_first, keep, now));

    let oldest_kept = backups.iter().find(|backup| kept.contains(&*backup.id));
    let stays = |backup: &Backup| {
        kept.contains(&*backup.id)
            || proven.contains(&&*backup.id)
            || shrunk_from.is_some_and(|full| backup.order() <= full.order())
            || (backup.is_incomplete && oldest_kept.is_none_or(|old| old.order() < backup.order()))
    };
    backups.iter().filter(|backup| !stays(backup)).collect()
}

/// Returns the number of the hour, day or other period that a time is in.
type PeriodOf = fn(Timestamp) -> i64;

fn kept_by_calendar(mut backups: Vec<&Backup>, keep: RetentionPolicy, now: Timestamp) -> Vec<&str> {
    if (RetentionPolicy { last: 0, ..keep }) == RetentionPolicy::default() {
        return Vec::new();
    }
    // Otherwise a backup right after an accident would replace the good one of the same day. Those
    // from the future stay too, because it may be our own clock that is wrong.
    let recent = backups.iter().filter(|backup| backup.taken_at > now - DAY);
    let mut kept: Vec<&str> = recent.map(|backup| backup.id.as_str()).collect();

    backups.retain(|backup| backup.taken_at <= now);
    backups.sort_by_key(|backup| std::cmp::Reverse(backup.taken_at));
    let rules: [(u32, PeriodOf); 5] = [
        (keep.hourly, hour_of),
        (keep.daily, day_of),
        // Weeks begin on Monday, and 1970 began on a Thursday.
        (keep.weekly, |time| (day_of(time) + 3).div_euclid(7)),
        (keep.monthly, month_of),
        (keep.yearly, |time| month_of(time).div_euclid(12)),
    ];
    for (count, period_of) in rules {
        let periods = backups.chunk_by(|a, b| period_of(a.taken_at) == period_of(b.taken_at));
        let newest = periods.take(count as usize).map(|period| period[0]);
        kept.extend(newest.map(|backup| backup.id.as_str()));
    }
    kept
}

/// Counts the hours since 1970.
fn hour_of(time: Timestamp) -> i64 {
    time.as_secs().div_euclid(3600)
}

/// Counts the days since 1970.
fn day_of(time: Timestamp) -> i64 {
    hour_of(time).div_euclid(24)
}

/// Counts the months since the year 0.
fn month_of(time: Timestamp) -> i64 {
    let date = TimeZone::UTC.to_datetime(time.into());
    i64::from(date.year()) * 12 + i64::from(date.month()) - 1
}

/// Returns the last backup of `full` size if a `new` one is only a fraction of that.
pub fn shrunk_from<'a>(full: Option<&'a Backup>, new: &Backup) -> Option<&'a Backup> {
    full.filter(|full| full.bytes >= NOTABLE_BYTES && new.bytes < full.bytes / FRACTION)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn midnight(day: i64) -> Timestamp {
        Timestamp::from_secs(day * 86_400)
    }

    /// Backups in the order in which they were made. Each has its day as its ID.
    fn made_on(days: &[i64]) -> Vec<Backup> {
        let backup = |(day, number): (&i64, u64)| Backup {
            id: day.to_string(),
            number,
            taken_at: midnight(*day),
            ..Backup::default()
        };
        days.iter().zip(1..).map(backup).collect()
    }

    fn ids(backups: Vec<&Backup>) -> Vec<&str> {
        backups.into_iter().map(|backup| &*backup.id).collect()
    }

    fn daily(daily: u32) -> RetentionPolicy {
        RetentionPolicy {
            daily,
            ..RetentionPolicy::default()
        }
    }

    fn last(last: u32) -> RetentionPolicy {
        RetentionPolicy {
            last,
            ..RetentionPolicy::default()
        }
    }

    #[test]
    fn the_last_backup_of_each_period_stays() {
        let backups = made_on(&[1, 3, 4, 10, 11, 30, 31, 400]);
        let gone = |keep| ids(expired(&backups, keep, &[], None, midnight(400))).join(" ");
        assert_eq!(gone(RetentionPolicy::default()), "");
        assert_eq!(gone(last(6)), "1 3");
        assert_eq!(gone(daily(3)), "1 3 4 10 11");
        let with = |change: fn(&mut RetentionPolicy)| {
            let mut keep = RetentionPolicy::default();
            change(&mut keep);
            gone(keep)
        };
        assert_eq!(with(|keep| keep.weekly = 9), "1 4 30");
        assert_eq!(with(|keep| keep.monthly = 9), "1 3 4 10 11");
        assert_eq!(with(|keep| keep.yearly = 9), "1 3 4 10 11 30");
    }

    #[test]
    fn a_wrong_clock_costs_no_good_backup() {
        let gone = |days: &[i64], keep, today: i64| {
            ids(expired(&made_on(days), keep, &[], None, midnight(today))).join(" ")
        };
        assert_eq!(gone(&[1, 2, 400, 3], daily(3), 3), "");
        assert_eq!(gone(&[1, 400, 3], last(1), 3), "1 400");
        assert_eq!(gone(&[398, 399, 400, 3], daily(2), 3), "");
        assert_eq!(gone(&[399, 400, 3], daily(2), 400), "");
    }

    #[test]
    fn proven_and_full_backups_stay_and_incomplete_ones_do_not_count() {
        let mut backups = made_on(&[1, 2, 3, 4]);
        let now = midnight(4);
        assert_eq!(
            ids(expired(&backups, last(1), &["2"], None, now)),
            ["1", "3"]
        );
        let full = Some(&backups[1]);
        assert_eq!(ids(expired(&backups, last(1), &[], full, now)), ["3"]);
        backups[0].is_incomplete = true;
        backups[2].is_incomplete = true;
        assert_eq!(ids(expired(&backups, last(2), &[], None, now)), ["1"]);
    }

    #[test]
    fn a_backup_has_shrunk_if_it_is_a_fraction_of_a_notable_one() {
        let sized = |bytes| Backup {
            bytes,
            ..Backup::default()
        };
        let has_shrunk = |old, new| shrunk_from(Some(&sized(old)), &sized(new)).is_some();
        assert!(has_shrunk(2_000_000, 176));
        assert!(!has_shrunk(2_000_000, 500_000));
        assert!(!has_shrunk(5000, 0));
    }
}
