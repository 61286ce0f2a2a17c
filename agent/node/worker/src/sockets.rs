//! The sockets on which tasks listen. The leader compares them with the published ports.
//!
//! To list the sockets of a namespace, the kernel walks those of the whole host. So only a few
//! tasks are read for each heartbeat, and the others are reported as they were.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::v1::TaskSockets;

/// The maximum number of tasks that are read for one heartbeat.
const MAX_READS: usize = 8;
/// A task that is younger than this may still be starting, and is read more often.
const YOUNG_MS: u64 = 70_000;
/// The least pause between two readings of it. During an update, a second has several heartbeats.
const YOUNG_INTERVAL: Duration = Duration::from_secs(3);
/// The pause between two readings of an older task.
const INTERVAL: Duration = Duration::from_secs(20);

/// The last reading of each task, and when it was made.
#[derive(Debug, Default)]
pub(crate) struct SocketReadings(BTreeMap<String, (Option<TaskSockets>, Instant)>);

impl SocketReadings {
    /// Returns the tasks to read now, and forgets those that no longer run. `living` has the
    /// container of each task.
    pub(crate) fn due(&mut self, living: &BTreeMap<String, String>, now: Instant) -> Vec<String> {
        self.0.retain(|task, _| living.contains_key(task));
        let is_due = |task: &&String| match self.0.get(*task) {
            Some((Some(sockets), read_at)) if sockets.age_ms < YOUNG_MS => {
                now.duration_since(*read_at) >= YOUNG_INTERVAL
            }
            Some((_, read_at)) => now.duration_since(*read_at) >= INTERVAL,
            None => true,
        };
        let mut due: Vec<&String> = living.keys().filter(is_due).collect();
        due.sort_by_key(|task| self.0.get(*task).map(|(_, read_at)| *read_at));
        due.into_iter().take(MAX_READS).cloned().collect()
    }

    pub(crate) fn put(&mut self, task: String, sockets: Option<TaskSockets>, now: Instant) {
        self.0.insert(task, (sockets, now));
    }

    pub(crate) fn of(&self, task: &str) -> Option<TaskSockets> {
        self.0.get(task)?.0.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_take_turns_and_old_ones_rest() {
        let living = (0..12)
            .map(|task| (task.to_string(), String::new()))
            .collect();
        let mut readings = SocketReadings::default();
        let start = Instant::now();
        let mut count_at = |seconds| {
            let now = start + Duration::from_secs(seconds);
            let due = readings.due(&living, now);
            for task in &due {
                let old = TaskSockets {
                    age_ms: YOUNG_MS,
                    listening: Vec::new(),
                };
                readings.put(task.clone(), Some(old), now);
            }
            due.len()
        };
        assert_eq!([0, 5, 10, 20, 25].map(&mut count_at), [8, 4, 0, 8, 4]);
    }
}
