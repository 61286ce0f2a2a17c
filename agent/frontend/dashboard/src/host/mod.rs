//! A host without a cluster: its containers take the place of tasks, and its compose projects that
//! of stacks.

mod logs;
mod summaries;

use std::os::fd::AsFd;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::overview::Subject;
use api::v1::{Details, NodeUsage, Overview, VolumeSummary};
use diagnosis::Problem;
use engine::{Container, Engine};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tonic::transport::Channel;

use crate::error::{Error, Result};
use crate::host_meter::HostMeter;
use crate::{lock, now};

pub(crate) use recorder::HOST_ID;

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
    /// The turns to read the history, so that viewers can't take all threads.
    readers: Arc<Semaphore>,
    meters: Mutex<Meters>,
}

/// The last readings.
#[derive(Debug, Default)]
struct Meters {
    host: HostMeter,
    usage: Option<NodeUsage>,
    volumes: Vec<VolumeSummary>,
}

impl Host {
    pub(crate) fn new(engine: Engine) -> Host {
        Host(Arc::new(Inner {
            engine,
            containers: watch::Sender::default(),
            readers: Arc::new(Semaphore::new(3)),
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
            self.measure(&containers)?;
        }
        problems.extend(checkup::of_containers(&self.0.engine, &containers));
        diagnosis::demote_consequences(&mut problems);
        let overview = summaries::overview(
            &engine::system::name(),
            lock(&self.0.meters).usage,
            problems,
            &containers,
            now(),
        );
        self.0.containers.send_replace(containers);
        Ok(Overview {
            volumes: lock(&self.0.meters).volumes.clone(),
            ..overview
        })
    }

    fn measure(&self, containers: &[Container]) -> engine::Result<()> {
        let engine = &self.0.engine;
        let mut named = engine.volumes().list()?;
        named.retain(|volume| volume.anonymous_of.is_none());
        let volumes = named
            .iter()
            .map(|volume| summaries::volume(volume, containers))
            .collect();
        let mut meters = lock(&self.0.meters);
        meters.usage = meters.host.read(engine.config());
        meters.volumes = volumes;
        Ok(())
    }

    /// Answers a query from this host's history.
    pub(crate) async fn history(&self, query: telemetry::Query) -> Result<telemetry::Reply> {
        let permit = self.0.readers.clone().acquire_owned().await;
        let host = self.clone();
        let reply = tokio::task::spawn_blocking(move || {
            let _guard = permit;
            recorder::ask_host(&host.0.engine, &query)
        });
        Ok(reply
            .await
            .map_err(|error| recorder::Error::Io(error.into()))??)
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
        summaries::details(subject, &containers, &problems).ok_or(Error::Gone)
    }
}
