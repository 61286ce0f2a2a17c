//! Lets `croner` use our version of `jiff`.

use std::cmp::Ordering;

use croner::{CivilDate, CivilDateTime, CivilTime, CronDateTime, CronError, Resolution, Weekday};
use jiff::SignedDuration;
use jiff::civil::DateTime;

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// The calendar of `croner` begins here.
const EARLIEST: DateTime = DateTime::constant(1, 1, 1, 0, 0, 0, 0);

/// The time on a clock that is never changed.
#[derive(Clone, Copy)]
pub(super) struct WallClock(DateTime);

impl WallClock {
    /// Converts milliseconds since 1970. A time outside the calendar becomes its first or last one.
    pub(super) fn from_millis(ms: i64) -> WallClock {
        WallClock(
            EPOCH
                .saturating_add(SignedDuration::from_millis(ms))
                .max(EARLIEST),
        )
    }

    pub(super) fn as_millis(self) -> i64 {
        self.0.duration_since(EPOCH).as_secs() * 1000
    }
}

impl CronDateTime for WallClock {
    fn to_civil(&self) -> CivilDateTime {
        let WallClock(time) = self;
        CivilDateTime::new(
            CivilDate::from_parts_unchecked(
                time.year().into(),
                time.month() as u32,
                time.day() as u32,
            ),
            CivilTime::from_parts_unchecked(
                time.hour() as u32,
                time.minute() as u32,
                time.second() as u32,
            ),
        )
    }

    fn civil_weekday(&self) -> Weekday {
        Weekday::from_days_from_sunday(self.0.weekday().to_sunday_zero_offset() as u32)
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let time = DateTime::new(
            civil.year() as i16,
            civil.month() as i8,
            civil.day() as i8,
            civil.hour() as i8,
            civil.minute() as i8,
            civil.second() as i8,
            0,
        );
        let time = time.map_err(|_| CronError::InvalidDate)?;
        Ok(Resolution::Single(WallClock(time)))
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        let later = self.0.checked_add(SignedDuration::from_secs(seconds));
        later.ok().map(WallClock)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}
