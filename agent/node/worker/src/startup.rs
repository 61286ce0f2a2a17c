//! Tells a task that is still working on its start, as on a migration, from one that is stuck.
//!
//! A migration either computes or waits for a database, and its program opens its main port when it
//! is done. Such a task gets more time, since a migration that is killed may be left half applied.

use std::time::Duration;

use engine::Activity;
use model::readiness::{BUSY_REPORT_INTERVAL, MAX_BUSY_START};
use tokio::time::Instant;

const READING_INTERVAL: Duration = Duration::from_secs(1);
/// A task that uses less of a processor than this share is idle.
const MIN_PROCESSOR_SHARE: f64 = 0.05;
/// A task that has been busy within this time still is.
const RECENT: Duration = Duration::from_secs(10);
/// The time in which a health check has to pass after the work, if it has failed during it.
const HEALTH_CHECK_WAIT: Duration = Duration::from_secs(90);

/// The readings of a task that has yet to open its port.
#[derive(Debug, Default)]
pub(crate) struct WorkWatch {
    began_at: Option<Instant>,
    last_reading: Option<(Instant, Activity)>,
    busy_at: Option<Instant>,
    reported_at: Option<Instant>,
    is_check_excused: bool,
}

impl WorkWatch {
    /// Whether its activity has to be read now. A task that starts quickly is never read.
    pub(crate) fn is_due(&mut self, now: Instant) -> bool {
        let began_at = *self.began_at.get_or_insert(now);
        let read_at = self.last_reading.as_ref().map_or(began_at, |(at, _)| *at);
        now >= read_at + READING_INTERVAL && now < began_at + MAX_BUSY_START
    }

    /// Notes a reading. Returns the time since the start if the managers have to hear that the task
    /// is busy. It may listen on the `early_ports`, such as one for metrics.
    pub(crate) fn note(
        &mut self,
        activity: &Activity,
        early_ports: &[u32],
        now: Instant,
    ) -> Option<Duration> {
        let (earlier_at, earlier) = self.last_reading.replace((now, activity.clone()))?;
        let used = activity
            .processor_time
            .saturating_sub(earlier.processor_time);
        let computes = used > (now - earlier_at).mul_f64(MIN_PROCESSOR_SHARE);
        let waits_for_peer = earlier.has_connection && activity.has_connection;
        // A program that listens on the wrong port or address is done with its start.
        let mut ports = activity.tcp_ports.iter();
        let listens = ports.any(|port| !early_ports.contains(&u32::from(*port)));
        if listens || !(computes || waits_for_peer) {
            return None;
        }

        self.busy_at = Some(now);
        if self
            .reported_at
            .is_some_and(|at| now < at + BUSY_REPORT_INTERVAL)
        {
            return None;
        }
        self.reported_at = Some(now);
        Some(now - self.began_at?)
    }

    /// Whether a failed health check must not end the task yet. `has_failed` says that it has
    /// failed while the port is still closed.
    pub(crate) fn excuses_check(&mut self, has_failed: bool, now: Instant) -> bool {
        let Some(idle_for) = self.busy_at.map(|busy_at| now - busy_at) else {
            return false;
        };
        self.is_check_excused |= has_failed && idle_for < RECENT;
        self.is_check_excused && idle_for < HEALTH_CHECK_WAIT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a task each second for a minute. Returns the number of reports, and whether a failed
    /// health check is excused then.
    fn watch(activity_at: impl Fn(u32) -> Activity) -> (usize, bool) {
        let began_at = Instant::now();
        let mut watch = WorkWatch::default();
        let mut reports = Vec::new();
        for second in 0..=60 {
            let now = began_at + READING_INTERVAL * second;
            if watch.is_due(now) {
                reports.extend(watch.note(&activity_at(second), &[9100], now));
            }
        }

        let ended_at = began_at + READING_INTERVAL * 60;
        let is_excused = watch.excuses_check(true, ended_at);
        assert!(!watch.excuses_check(true, ended_at + HEALTH_CHECK_WAIT));
        (reports.len(), is_excused)
    }

    #[test]
    fn a_task_is_busy_while_it_computes_or_holds_a_connection_and_has_no_port() {
        let computing = |percent: u64, second| Activity {
            processor_time: Duration::from_millis(percent * 10) * second,
            ..Activity::default()
        };
        let connected = |has_connection, port: Option<u16>| Activity {
            has_connection,
            tcp_ports: Vec::from_iter(port),
            ..Activity::default()
        };

        assert_eq!(watch(|second| computing(50, second)), (6, true));
        assert_eq!(watch(|second| computing(1, second)), (0, false));
        assert_eq!(watch(|second| computing(50, second.min(5))), (1, false));
        assert_eq!(watch(|_| connected(true, Some(9100))), (6, true));
        assert_eq!(watch(|_| connected(true, Some(3000))), (0, false));
        assert_eq!(watch(|second| connected(second % 2 == 0, None)), (0, false));
    }
}
