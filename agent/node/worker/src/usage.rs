//! What running tasks use, from two readings of each, and the requests that this node's proxy gives
//! to tasks anywhere. Pure.

use std::collections::{BTreeMap, BTreeSet};

use api::v1::TaskUsage;

use crate::executor::Reading;
use crate::sockets::SocketReadings;

/// Readings closer to each other than this say little.
const LEAST_NANOSECONDS: u64 = 500_000_000;

/// The last reading of each task.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    last: BTreeMap<String, Reading>,
    /// Tasks of other nodes that had requests in the last report.
    asked: BTreeSet<String>,
    pub(crate) sockets: SocketReadings,
}

impl Meter {
    /// Takes readings of local tasks and this proxy's request rate per task; returns the usage
    /// since the last call. A task is reported from its second reading on, and forgotten when it
    /// has none. Remote tasks are reported while they get requests, and once more.
    pub(crate) fn read(
        &mut self,
        now: &BTreeMap<String, Reading>,
        requests: &BTreeMap<String, f64>,
    ) -> Vec<TaskUsage> {
        let mut used = Vec::new();
        let mut last = BTreeMap::new();
        for (task, reading) in now {
            let mut kept = *reading;
            if let Some(before) = self.last.get(task) {
                let wall = reading.at_nanoseconds.saturating_sub(before.at_nanoseconds);
                if wall < LEAST_NANOSECONDS {
                    kept = *before;
                } else if let Some(cpu) =
                    reading.cpu_nanoseconds.checked_sub(before.cpu_nanoseconds)
                {
                    used.push(TaskUsage {
                        task_id: task.clone(),
                        cpus: cpu as f64 / wall as f64,
                        memory_bytes: reading.memory_bytes,
                        requests_per_second: requests.get(task).copied().unwrap_or_default(),
                        sockets: self.sockets.of(task),
                    });
                }
            }
            last.insert(task.clone(), kept);
        }
        let others = requests.iter().filter(|(task, _)| !now.contains_key(*task));
        for (task, rate) in others {
            let is_asked = *rate > 0.0;
            if is_asked || self.asked.contains(task) {
                used.push(TaskUsage {
                    task_id: task.clone(),
                    requests_per_second: *rate,
                    ..TaskUsage::default()
                });
            }
            if is_asked {
                self.asked.insert(task.clone());
            } else {
                self.asked.remove(task);
            }
        }
        self.asked.retain(|task| requests.contains_key(task));
        self.last = last;
        used
    }
}

#[cfg(test)]
mod tests {
    use super::{Meter, Reading};
    use std::collections::BTreeMap;

    #[test]
    fn use_is_the_difference_of_two_readings() {
        let mut meter = Meter::default();
        let mut check = |cpu_ms: u64, at_ms: u64, expected: Option<f64>| {
            let reading = Reading {
                cpu_nanoseconds: cpu_ms * 1_000_000,
                at_nanoseconds: at_ms * 1_000_000,
                memory_bytes: 5,
            };
            let used = meter.read(&[("t".to_owned(), reading)].into(), &BTreeMap::new());
            let cpus = used.first().map(|used| used.cpus);
            assert_eq!(cpus, expected, "{cpu_ms} at {at_ms}");
            assert!(used.iter().all(|used| used.memory_bytes == 5));
        };
        check(100, 1000, None);
        check(1100, 3000, Some(0.5));
        check(1200, 3100, None);
        check(5100, 5000, Some(2.0));
        check(10, 9000, None);
        check(1010, 10000, Some(1.0));
    }

    #[test]
    fn requests_to_local_and_remote_tasks_are_reported_while_there_are_any() {
        let mut meter = Meter::default();
        let mut check = |at_ms: u64, rates: &[(&str, f64)], expected: &[(&str, f64)]| {
            let reading = Reading {
                at_nanoseconds: at_ms * 1_000_000,
                ..Reading::default()
            };
            let rates = rates.iter().map(|(task, rate)| ((*task).to_owned(), *rate));
            let used = meter.read(&[("own".to_owned(), reading)].into(), &rates.collect());
            let told = used
                .iter()
                .map(|used| (used.task_id.as_str(), used.requests_per_second));
            assert_eq!(told.collect::<Vec<_>>(), expected, "at {at_ms}");
        };
        check(1000, &[("own", 5.0), ("other", 0.0)], &[]);
        check(
            2000,
            &[("own", 5.0), ("other", 7.0)],
            &[("own", 5.0), ("other", 7.0)],
        );
        check(3000, &[("other", 0.0)], &[("own", 0.0), ("other", 0.0)]);
        check(4000, &[("other", 0.0)], &[("own", 0.0)]);
    }
}
