//! Stretches of time, and the resolutions in which they are kept.

use std::num::NonZeroU32;
use std::ops::Range;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

/// The length of the frames that a host stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Resolution {
    /// Ten seconds, kept for two hours. This is the interval of the samples.
    Fine,
    /// One minute, kept for 25 hours.
    Medium,
    /// Fifteen minutes, kept for 30 days.
    Coarse,
}

impl Resolution {
    /// All resolutions, the finest first.
    pub const ALL: [Resolution; 3] = [Resolution::Fine, Resolution::Medium, Resolution::Coarse];

    /// Returns the length of a frame.
    pub const fn step(self) -> SignedDuration {
        SignedDuration::from_secs(match self {
            Resolution::Fine => 10,
            Resolution::Medium => 60,
            Resolution::Coarse => 900,
        })
    }

    /// Returns for how long its frames are kept at least.
    pub const fn retention(self) -> SignedDuration {
        SignedDuration::from_hours(match self {
            Resolution::Fine => 2,
            Resolution::Medium => 25,
            Resolution::Coarse => 30 * 24,
        })
    }

    /// Returns the start of the frame that contains a time.
    pub fn floor(self, time: Timestamp) -> Timestamp {
        floor(time, self.step().as_secs())
    }

    /// Returns the finest resolution that still has frames of this age.
    fn for_age(age: SignedDuration) -> Resolution {
        let mut all = Resolution::ALL.into_iter();
        all.find(|resolution| age <= resolution.retention())
            .unwrap_or(Resolution::Coarse)
    }
}

/// A stretch of time that is divided into equal steps. A node answers with a frame for each step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    start: Timestamp,
    step_seconds: NonZeroU32,
    steps: u16,
    resolution: Resolution,
}

impl Window {
    /// Returns a window of one step. It is widened to whole frames, and ends no later than `now`.
    pub fn whole(time: Range<Timestamp>, now: Timestamp) -> Window {
        let time = kept_part(time, now);
        let resolution = Resolution::for_age(now.duration_since(time.start));
        let frames = Window::of_frames(time, resolution);
        Window {
            step_seconds: frames
                .step_seconds
                .saturating_mul(at_least_one(frames.steps.into())),
            steps: 1,
            ..frames
        }
    }

    /// Returns a window for a plot with about this many points at most.
    pub fn plotted(time: Range<Timestamp>, now: Timestamp, points: u16) -> Window {
        /// Steps that a clock shows as round times, in seconds.
        const ROUND: [i64; 12] = [
            10, 20, 30, 60, 120, 300, 900, 1800, 3600, 7200, 21_600, 86_400,
        ];
        let time = kept_part(time, now);
        let finest = Resolution::for_age(now.duration_since(time.start));
        let length = time.end.duration_since(time.start).as_secs();
        let least = (length / i64::from(points.max(1))).max(finest.step().as_secs());
        let step = ROUND
            .into_iter()
            .find(|step| *step >= least)
            .unwrap_or(least);
        let divides = |resolution: &Resolution| step % resolution.step().as_secs() == 0;
        let resolution = Resolution::ALL.into_iter().rfind(divides).unwrap_or(finest);
        Window::new(time, step, resolution)
    }

    /// Returns a window with a step for each frame of a resolution.
    pub(crate) fn of_frames(time: Range<Timestamp>, resolution: Resolution) -> Window {
        Window::new(time, resolution.step().as_secs(), resolution)
    }

    fn new(time: Range<Timestamp>, step_seconds: i64, resolution: Resolution) -> Window {
        let start = floor(time.start, step_seconds);
        let length = time.end.duration_since(start).as_secs().max(1);
        let steps = (length + step_seconds - 1) / step_seconds;
        Window {
            start,
            step_seconds: at_least_one(step_seconds),
            steps: steps.try_into().unwrap_or(u16::MAX),
            resolution,
        }
    }

    /// Returns the coarsest resolution from which its steps are made.
    pub fn resolution(&self) -> Resolution {
        self.resolution
    }

    /// Returns the time of all its steps.
    pub fn time(&self) -> Range<Timestamp> {
        self.start..self.start_of(self.steps.into())
    }

    /// Returns the time of each step.
    pub fn steps(&self) -> impl ExactSizeIterator<Item = Range<Timestamp>> {
        (0..self.steps)
            .map(i64::from)
            .map(|step| self.start_of(step)..self.start_of(step + 1))
    }

    /// Returns the start of the step that contains a time.
    pub fn floor(&self, time: Timestamp) -> Timestamp {
        let seconds = time.duration_since(self.start).as_secs();
        self.start_of(seconds / i64::from(self.step_seconds.get()))
    }

    fn start_of(&self, step: i64) -> Timestamp {
        let offset = SignedDuration::from_secs(step * i64::from(self.step_seconds.get()));
        self.start.checked_add(offset).unwrap_or(Timestamp::MAX)
    }
}

/// Leaves out what is too old, and the frame that is still being measured.
fn kept_part(time: Range<Timestamp>, now: Timestamp) -> Range<Timestamp> {
    let oldest = now - Resolution::Coarse.retention();
    let newest = Resolution::Fine.floor(now);
    let start = time.start.clamp(oldest, newest - Resolution::Fine.step());
    start..time.end.clamp(start, newest)
}

fn floor(time: Timestamp, step_seconds: i64) -> Timestamp {
    let seconds = time.as_second();
    Timestamp::from_second(seconds - seconds.rem_euclid(step_seconds)).unwrap_or(time)
}

fn at_least_one(number: i64) -> NonZeroU32 {
    NonZeroU32::new(number.try_into().unwrap_or(u32::MAX)).unwrap_or(NonZeroU32::MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_made_of_frames_that_are_still_kept() {
        let now: Timestamp = "2026-03-01T12:00:07Z".parse().unwrap();
        for (from_minutes, to_minutes, step, resolution) in [
            (15, 0, 10, Resolution::Fine),
            (24 * 60, 0, 900, Resolution::Coarse),
            (600, 590, 60, Resolution::Medium),
            (3000, 2990, 900, Resolution::Coarse),
            (1_000_000, 0, 21_600, Resolution::Coarse),
        ] {
            let ago = |minutes| now - SignedDuration::from_mins(minutes);
            let window = Window::plotted(ago(from_minutes)..ago(to_minutes), now, 180);
            assert_eq!(
                (window.step_seconds.get(), window.resolution),
                (step, resolution)
            );
        }
    }

    #[test]
    fn a_summary_is_widened_only_to_whole_frames() {
        let now: Timestamp = "2026-03-01T12:00:47Z".parse().unwrap();
        let time = Window::whole(now - SignedDuration::from_hours(12)..now, now).time();
        assert_eq!(
            format!("{time:?}"),
            "2026-03-01T00:00:00Z..2026-03-01T12:01:00Z"
        );
    }
}
