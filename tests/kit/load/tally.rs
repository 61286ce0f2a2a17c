//! What was counted, by phase.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::client::Failure;

/// The phases of a run, in order.
#[derive(Default)]
pub(crate) struct Phases {
    /// Number of the current one, from 1; 0 before the first.
    current: AtomicUsize,
    /// Number of the latest one in which a request has started.
    requested: AtomicUsize,
    begun: Mutex<Vec<(String, Instant)>>,
}

impl Phases {
    /// Notes that a request starts, and returns the number of its phase.
    pub(crate) fn start_request(&self) -> usize {
        let current = self.current.load(Ordering::Relaxed);
        self.requested.fetch_max(current, Ordering::Relaxed);
        current
    }

    /// Waits until a request has started in the current phase.
    pub(crate) fn wait_for_request(&self) {
        while self.requested.load(Ordering::Relaxed) < self.current.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Begins a new phase, to which requests belong from now on.
    pub(crate) fn begin(&self, name: &str) {
        let mut begun = self.begun.lock().expect("nobody panics with it");
        begun.push((name.to_owned(), Instant::now()));
        self.current.store(begun.len(), Ordering::Relaxed);
    }

    /// Names, and how long each took.
    pub(crate) fn end(&self) -> Vec<(String, Duration)> {
        let begun = self.begun.lock().expect("nobody panics with it");
        let ends = begun.iter().skip(1).map(|(_, at)| *at);
        let ends = ends.chain([Instant::now()]);
        let both = begun.iter().zip(ends);
        both.map(|((name, from), to)| (name.clone(), to - *from))
            .collect()
    }
}

/// What came of requests, by the number of the phase that they began in. What began before the
/// first phase is not counted.
#[derive(Default)]
pub(crate) struct Tally(BTreeMap<usize, Phase>);

#[derive(Default)]
struct Phase {
    /// How long each took that went well: microseconds.
    took: Vec<u32>,
    failed: BTreeMap<Failure, u64>,
}

impl Tally {
    pub(crate) fn count(&mut self, phase: usize, took: Duration, outcome: Result<(), Failure>) {
        if phase == 0 {
            return;
        }
        let phase = self.0.entry(phase).or_default();
        match outcome {
            Ok(()) => phase
                .took
                .push(u32::try_from(took.as_micros()).unwrap_or(u32::MAX)),
            Err(failure) => *phase.failed.entry(failure).or_default() += 1,
        }
    }

    pub(crate) fn add(&mut self, other: Tally) {
        for (number, phase) in other.0 {
            let own = self.0.entry(number).or_default();
            own.took.extend(phase.took);
            for (failure, count) in phase.failed {
                *own.failed.entry(failure).or_default() += count;
            }
        }
    }

    /// Returns the number of failed requests.
    pub(crate) fn failed(&self) -> u64 {
        self.0
            .values()
            .flat_map(|phase| phase.failed.values())
            .sum()
    }

    /// A row for each phase, for people or (`json`) one object a line.
    pub(crate) fn table(&mut self, phases: &[(String, Duration)], json: bool) -> String {
        let mut out = String::new();
        if !json {
            let _ = writeln!(
                out,
                "{:<34} {:>7} {:>9} {:>8} {:>9} {:>9}  what failed",
                "phase", "seconds", "requests", "failed", "p50 ms", "p99 ms"
            );
        }
        for (index, (name, took)) in phases.iter().enumerate() {
            let phase = self.0.entry(index + 1).or_default();
            phase.took.sort_unstable();
            let at = |part: f64| {
                let last = phase.took.len().saturating_sub(1);
                let place = (last as f64 * part).round() as usize;
                phase.took.get(place).copied().unwrap_or(0) as f64 / 1000.0
            };
            let failed: u64 = phase.failed.values().sum();
            let requests = phase.took.len() as u64 + failed;
            let p50 = at(0.5);
            let p99 = at(0.99);
            let seconds = took.as_secs_f64();
            let reasons: Vec<String> = phase
                .failed
                .iter()
                .map(|(failure, count)| format!("{count} {failure}"))
                .collect();
            let reasons = reasons.join(", ");
            let _ = if json {
                writeln!(
                    out,
                    "{{\"phase\":{name:?},\"seconds\":{seconds:.1},\"requests\":{requests},\"failed\":{failed},\"p50_ms\":{p50:.2},\"p99_ms\":{p99:.2},\"reasons\":{reasons:?}}}"
                )
            } else {
                writeln!(
                    out,
                    "{name:<34} {seconds:>7.1} {requests:>9} {failed:>8} {p50:>9.2} {p99:>9.2}  {reasons}"
                )
            };
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Tally;
    use crate::client::Failure;

    #[test]
    fn phases_are_told_apart() {
        let mut one = Tally::default();
        one.count(0, Duration::ZERO, Err(Failure::Refused));
        for ms in 1..=100 {
            one.count(1, Duration::from_millis(ms), Ok(()));
        }
        let mut other = Tally::default();
        other.count(2, Duration::ZERO, Err(Failure::Status(502)));
        other.count(2, Duration::ZERO, Err(Failure::Reset));
        one.add(other);
        assert_eq!(one.failed(), 2);
        let phases = [
            ("before".to_owned(), Duration::from_secs(2)),
            ("update".to_owned(), Duration::from_secs(3)),
        ];
        let lines: Vec<String> = one
            .table(&phases, true)
            .lines()
            .map(str::to_owned)
            .collect();
        assert_eq!(
            lines,
            [
                r#"{"phase":"before","seconds":2.0,"requests":100,"failed":0,"p50_ms":51.00,"p99_ms":99.00,"reasons":""}"#,
                r#"{"phase":"update","seconds":3.0,"requests":2,"failed":2,"p50_ms":0.00,"p99_ms":0.00,"reasons":"1 reset, 1 status 502"}"#,
            ]
        );
    }
}
