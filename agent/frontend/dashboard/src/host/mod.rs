//! A host without a cluster: its containers take the place of tasks, and its compose projects that
//! of stacks.

mod logs;
mod summaries;

use std::collections::HashMap;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::overview::{Histories, Subject};
use api::v1::{Details, NodeUsage, Overview, UsageSample};
use diagnosis::Problem;
use engine::{Container, Engine, Stats};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::transport::Channel;

use crate::error::{Error, Result};
use crate::host_meter::HostMeter;
use crate::{lock, now_ms};

pub(crate) use summaries::HOST_ID;

/// How often usage is measured.
const MEASURE_INTERVAL: Duration = Duration::from_secs(3);
/// The minimum pause between two lists of the containers. Events of that time are shown together.
const MIN_PAUSE: Duration = Duration::from_millis(50);

/// The containers of this host; clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Host(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    engine: Engine,
    /// The containers as they were last listed.
    containers: watch::Sender<Arc<[Container]>>,
    histories: Mutex<Histories>,
    meters: Mutex<Meters>,
}

/// The last readings.
#[derive(Debug, Default)]
struct Meters {
    host: HostMeter,
    usage: Option<NodeUsage>,
    containers: HashMap<String, Stats>,
}

impl Host {
    pub(crate) fn new(engine: Engine) -> Host {
        Host(Arc::new(Inner {
            engine,
            containers: watch::Sender::default(),
            histories: Mutex::default(),
            meters: Mutex::default(),
        }))
    }

    /// The path of `minirun`.
    pub(crate) fn runtime(&self) -> &Path {
        &self.0.engine.config().minirun
    }

    /// Gathers the host's whole list of problems.
    pub(crate) async fn problems(&self, daemon: Channel) -> Vec<Problem> {
        let daemon = checkup::Daemon::ask(daemon).await;
        self.check(move |engine| checkup::of_host(engine, &daemon))
            .await
    }

    /// Gathers the problems that are not of single containers. These have no events.
    pub(crate) async fn problems_without_events(&self, daemon: Channel) -> Vec<Problem> {
        let daemon = checkup::Daemon::ask(daemon).await;
        self.check(move |engine| {
            let mut problems = checkup::of_system(engine);
            problems.extend(daemon.problem(checkup::is_node(engine.config())));
            problems
        })
        .await
    }

    async fn check(
        &self,
        gather: impl FnOnce(&Engine) -> Vec<Problem> + Send + 'static,
    ) -> Vec<Problem> {
        let host = self.clone();
        let gathered = tokio::task::spawn_blocking(move || gather(&host.0.engine)).await;
        gathered.unwrap_or_else(|error| vec![checkup::unchecked(&error)])
    }

    /// Publishes a complete overview now, after each event, and after each measurement. `others`
    /// has the current [`Host::problems_without_events`]. Returns only with an error.
    pub(crate) async fn follow(
        &self,
        mut others: watch::Receiver<Vec<Problem>>,
        publish: impl Fn(Overview),
    ) -> Result<()> {
        let mut events = self.0.engine.events(false)?;
        let descriptor = events.as_fd().try_clone_to_owned().map_err(Error::Events)?;
        let written = crate::register(descriptor).map_err(Error::Events)?;
        let mut measurement = Instant::now();
        loop {
            let host = self.clone();
            let is_due = measurement <= Instant::now();
            if is_due {
                measurement = Instant::now() + MEASURE_INTERVAL;
            }
            let known = others.borrow_and_update().clone();
            let listed = tokio::task::spawn_blocking(move || host.overview(is_due, known)).await;
            publish(listed.map_err(|error| Error::Events(error.into()))??);
            sleep(MIN_PAUSE).await;
            tokio::select! {
                ready = written.readable() => ready.map_err(Error::Events)?.clear_ready(),
                () = sleep_until(measurement) => {}
                Ok(()) = others.changed() => {}
            }
            events.read::<engine::Event>().map_err(Error::Events)?;
        }
    }

    fn overview(
        &self,
        should_measure: bool,
        mut problems: Vec<Problem>,
    ) -> engine::Result<Overview> {
        let containers: Arc<[Container]> = self.0.engine.containers().list(true)?.into();
        if should_measure {
            self.measure(&containers);
        }
        problems.extend(checkup::of_containers(&self.0.engine, &containers));
        let overview = summaries::overview(
            &engine::system::name(),
            lock(&self.0.meters).usage,
            problems,
            &containers,
            now_ms(),
        );
        self.0.containers.send_replace(containers);
        Ok(overview)
    }

    fn measure(&self, containers: &[Container]) {
        let engine = &self.0.engine;
        let mut meters = lock(&self.0.meters);
        meters.usage = meters.host.read(&engine.config().data_root);
        let host = Subject::Node(summaries::HOST_ID.to_owned());
        let mut samples: Vec<_> = meters
            .usage
            .map(|usage| {
                let sample = UsageSample {
                    cpus: usage.cpu_percent as f32 / 100.0,
                    memory_bytes: usage.memory_bytes as f32,
                    ..UsageSample::default()
                };
                (host.clone(), sample)
            })
            .into_iter()
            .collect();
        let earlier = std::mem::take(&mut meters.containers);
        for container in containers
            .iter()
            .filter(|container| container.state.pid.is_some())
        {
            let id = &container.record.id;
            // It may have ended meanwhile.
            let Ok(now) = engine.containers().stats(id) else {
                continue;
            };
            if let Some(sample) = earlier.get(id).map(|before| sample(before, &now)) {
                samples.extend(summaries::subjects(container).map(|subject| (subject, sample)));
                let network = UsageSample {
                    network_bytes_per_second: sample.network_bytes_per_second,
                    ..UsageSample::default()
                };
                samples.push((host.clone(), network));
            }
            meters.containers.insert(id.clone(), now);
        }
        let existing: std::collections::HashSet<Subject> = containers
            .iter()
            .flat_map(summaries::subjects)
            .chain([host])
            .collect();
        lock(&self.0.histories).record(now_ms(), samples, |subject| existing.contains(subject));
    }

    /// The containers of a subject, as they were listed last.
    fn containers_of(&self, subject: &Subject) -> Vec<Container> {
        let containers = self.0.containers.borrow().clone();
        let is_part =
            |container: &&Container| summaries::subjects(container).any(|own| own == *subject);
        containers.iter().filter(is_part).cloned().collect()
    }

    /// The details of a subject, or why there are none.
    pub(crate) fn details(&self, subject: &Subject) -> Result<Details> {
        let containers = self.containers_of(subject);
        let problems = match subject {
            Subject::Task(_) => checkup::of_containers(&self.0.engine, &containers),
            _ => Vec::new(),
        };
        let details = summaries::details(subject, &containers, &problems);
        Ok(Details {
            usage: lock(&self.0.histories).of(subject),
            ..details.ok_or(Error::Gone)?
        })
    }
}

fn sample(before: &Stats, now: &Stats) -> UsageSample {
    let nanoseconds = now
        .taken_at_nanoseconds
        .saturating_sub(before.taken_at_nanoseconds)
        .max(1) as f32;
    let network = |stats: &Stats| stats.network_received + stats.network_sent;
    UsageSample {
        cpus: now.cpu_nanoseconds.saturating_sub(before.cpu_nanoseconds) as f32 / nanoseconds,
        memory_bytes: now.memory as f32,
        network_bytes_per_second: network(now).saturating_sub(network(before)) as f32 * 1e9
            / nanoseconds,
        ..UsageSample::default()
    }
}
