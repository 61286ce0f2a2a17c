//! Estimates the round trip to a node from samples.

use std::collections::VecDeque;
use std::time::Duration;

/// The estimate is the shortest of so many samples. Queues and a busy processor only make single
/// samples longer.
const SAMPLES: usize = 6;
/// How many samples it takes before the estimate counts as measured.
const MIN_SAMPLES: usize = 3;
/// The steady value follows changes that are larger than this, plus a sixteenth of itself.
const JITTER: Duration = Duration::from_millis(5);

#[derive(Default)]
pub(super) struct RoundTrip {
    samples: VecDeque<Duration>,
    steady: Duration,
}

impl RoundTrip {
    pub(super) fn add(&mut self, sample: Duration) {
        self.samples.push_front(sample);
        self.samples.truncate(SAMPLES);
        if let Some(measured) = self.measured()
            && measured.abs_diff(self.steady) > JITTER + self.steady / 16
        {
            self.steady = measured;
        }
    }

    /// Returns the best guess so far, which is zero before the first sample.
    pub(super) fn estimate(&self) -> Duration {
        self.samples.iter().min().copied().unwrap_or_default()
    }

    pub(super) fn measured(&self) -> Option<Duration> {
        (self.samples.len() >= MIN_SAMPLES).then(|| self.estimate())
    }

    /// Returns a value that jitter doesn't change, so that nothing is decided again because of it.
    pub(super) fn steady(&self) -> Duration {
        self.steady
    }
}
