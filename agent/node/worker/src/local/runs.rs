//! Measures running containers. Each task is measured every few seconds for as long as it lives, so
//! the records of its container are read only after they have changed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use api::v1::{Socket, TaskSockets};
use engine::{Engine, Meter, SocketReader};
use jiff::Timestamp;
use model::Listening;

use crate::distribution::lock;
use crate::executor::Reading;

/// A file system notes times coarsely, so a second change soon after the first may have the same
/// time. A container that has changed more recently than this is read each time.
const SETTLED: Duration = Duration::from_secs(2);
/// The maximum number of sockets that are reported for a task.
const MAX_SOCKETS: usize = 64;

/// The current run of each container that was measured.
#[derive(Debug)]
pub(super) struct Runs {
    engine: Arc<Engine>,
    /// The runs by the IDs of their containers, each with the time of that one's last change.
    known: Mutex<BTreeMap<String, (SystemTime, Arc<Run>)>>,
    /// The zero of the clock of readings.
    began: Instant,
}

#[derive(Debug)]
struct Run {
    started_at: Timestamp,
    meter: Meter,
    sockets: SocketReader,
}

impl Runs {
    pub(super) fn new(engine: Arc<Engine>) -> Self {
        Runs {
            engine,
            known: Mutex::default(),
            began: Instant::now(),
        }
    }

    /// Measures these containers, and forgets all others. One that has ended is left out.
    pub(super) fn usage(&self, containers: Vec<String>) -> BTreeMap<String, Reading> {
        let readings: BTreeMap<String, Reading> = containers
            .into_iter()
            .filter_map(|id| self.read(&id).map(|reading| (id, reading)))
            .collect();

        lock(&self.known).retain(|id, _| readings.contains_key(id));
        readings
    }

    /// Reads the sockets of a container. Returns `None` if it has ended, or has too many to report.
    pub(super) fn sockets(&self, id: &str) -> Option<TaskSockets> {
        let run = self.get(id)?;
        let age = Timestamp::now().duration_since(run.started_at);
        let listeners = run
            .sockets
            .sockets()
            .filter(|all| all.len() <= MAX_SOCKETS)?;

        Some(TaskSockets {
            age_ms: age.as_millis().try_into().ok()?,
            listening: listeners.into_iter().map(Socket::from).collect(),
        })
    }

    /// Reads the ports on which a container can be reached. Returns `None` if it has ended.
    pub(super) fn listening(&self, id: &str) -> Option<Listening> {
        let ports = self.get(id)?.sockets.open_ports()?;
        Some(Listening::new(&ports.tcp, &ports.udp))
    }

    fn read(&self, id: &str) -> Option<Reading> {
        let counters = self.get(id)?.meter.read()?.cgroup;
        Some(Reading {
            cpu_nanoseconds: counters.cpu_nanoseconds,
            at_nanoseconds: self.began.elapsed().as_nanos() as u64,
            memory_bytes: counters.memory_bytes,
        })
    }

    /// Returns the run of a container, if it runs.
    fn get(&self, id: &str) -> Option<Arc<Run>> {
        let containers = self.engine.containers();
        let changed_at = containers.change_time(id)?;
        if let Some((known_at, run)) = lock(&self.known).get(id)
            && *known_at == changed_at
        {
            return Some(run.clone());
        }

        // The age comes before the records, or a change in between could be missed for good.
        let is_settled = changed_at.elapsed().is_ok_and(|age| age > SETTLED);
        let container = containers.get(id).ok().filter(|found| found.is_alive())?;
        let run = Arc::new(Run {
            started_at: container.state.started_at?,
            meter: containers.meter(&container).ok()?,
            sockets: container.socket_reader(),
        });

        if is_settled {
            lock(&self.known).insert(id.to_owned(), (changed_at, run.clone()));
        }
        Some(run)
    }
}
