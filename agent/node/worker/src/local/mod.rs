//! The executor that runs containers, with the engine of this node. Blocking work uses a few
//! threads.

mod access;
mod containers;
mod data;
#[cfg(test)]
mod engine_tests;
mod exec;
mod health;
mod host_network;
mod logs;
mod memory_files;
mod names;
mod network_changes;
mod networks;
mod node_info;
mod observe;
mod programmer;
#[cfg(test)]
mod programmer_tests;
mod project_files;
mod proxy;
mod proxy_report;
pub(crate) mod pull;
mod reservations;
mod run_spec;
#[cfg(test)]
mod run_spec_tests;
mod runs;
mod stop;
mod streams;
mod threads;
mod tunnel;
mod watch;
mod writable_files;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::v1::task_access::What;
use api::v1::{
    ArchivedLogs, CompareFilesReply, CompareFilesRequest, ExecInput, ExecOutput, ExecSpec,
};
use engine::{Config, Engine, TASK_LABEL};
use safeguards::stop::Traffic;
use tokio::sync::{Semaphore, mpsc};
use watcher::SharedWatcher;

use crate::assigned_task::AssignedTask;
use crate::distribution::Distribution;
use crate::executor::{
    Container, Executor, GraceExtension, LogOptions, Logs, NetworkReport, PullCounters, Reading,
};
use crate::fabric::DesiredNetworkState;
use crate::failure::{Failure, absent};
use crate::history_reader::HistoryReader;
use crate::step::Observed;
use crate::turns::{Party, Turns};
use crate::volumes::Volumes;
use memory_files::MemoryFiles;
use names::{Names, Transition};
use network_changes::NetworkChanges;
use networks::Networks;
use node_info::NodeInfoSource;
use observe::observed;
use programmer::NetworkProgrammer;
use project_files::FileCopies;
use proxy::Proxy;
use pull::Pulls;
use runs::Runs;
use streams::{Streams, WaitingStreams};
use watch::Process;
use writable_files::WritableFiles;

pub use host_network::{keep_repaired, open_node_ports, used_ranges};
pub use network_changes::AddressChanges;
pub use node_info::NodeInfo;
pub use tunnel::Tunnel;

/// How many containers of one stack are made, started or removed at once, and how many threads
/// program the network.
const AT_ONCE: usize = 8;

/// The executor that runs containers with the engine.
#[derive(Debug)]
pub struct EngineExecutor(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    engine: Arc<Engine>,
    node: NodeInfoSource,
    files: MemoryFiles,
    copies: FileCopies,
    writable_files: WritableFiles,
    streams: WaitingStreams,
    names: Names,
    networks: Networks,
    pulls: Arc<Pulls>,
    runs: Runs,
    volumes: Arc<Volumes>,
    health_files: SharedWatcher,
    turns: Turns,
    programming: Semaphore,
    reading: Semaphore,
    programmer: Arc<NetworkProgrammer>,
    tunnel: Tunnel,
    proxy: Proxy,
    docker_socket: PathBuf,
    history: Arc<HistoryReader>,
    network_changes: NetworkChanges,
    /// The task of each container that was made or found.
    tasks: Mutex<BTreeMap<String, String>>,
    /// The party of each task that was prepared or found.
    parties: Mutex<BTreeMap<String, Party>>,
    /// Containers that were told to end.
    stopping: Mutex<BTreeSet<String>>,
}

/// The names of containers that run tasks on this host, whatever cluster they are of.
pub fn running_tasks(config: Config) -> Result<Vec<String>, Failure> {
    let containers = Engine::open(config)?.containers().list(false)?.into_iter();
    let tasks =
        containers.filter(|found| found.record.spec.container.labels.contains_key(TASK_LABEL));
    Ok(tasks.map(|found| found.name().to_owned()).collect())
}

impl EngineExecutor {
    /// Opens the engine, and cleans up after a `kill -9` or a reboot. Needs root. `ingress` is the
    /// program of the HTTP proxy.
    pub fn open(
        config: Config,
        node: impl Fn() -> NodeInfo + Send + Sync + 'static,
        ingress: PathBuf,
        tunnel: Tunnel,
    ) -> Result<Self, Failure> {
        let secrets = config.run_root.join("secrets");
        let docker_socket = config.run_root.join(api::DOCKER_SOCKET);
        let copies = config.data_root.join("project-files");
        let engine = Engine::open(config)?;
        // A daemon that starts also tells the leader that any shutdown is over.
        engine.containers().end_shutdown()?;
        match engine.heal() {
            Ok(report) => report
                .problems
                .iter()
                .for_each(|problem| tracing::warn!(problem, "not everything is in order")),
            Err(error) => tracing::warn!(%error, "not everything is in order"),
        }
        let engine = Arc::new(engine);
        let pulls = Arc::new(Pulls::new(engine.clone()));
        Ok(EngineExecutor(Arc::new(Inner {
            history: HistoryReader::new(engine.clone(), node().id),
            programmer: Arc::new(NetworkProgrammer::new(engine.clone(), tunnel.clone())),
            tunnel,
            docker_socket,
            proxy: Proxy::new(engine.launcher(), ingress, engine.config().ingress_socket()),
            network_changes: NetworkChanges::default(),
            tasks: Mutex::default(),
            parties: Mutex::default(),
            stopping: Mutex::default(),
            volumes: Arc::new(Volumes::new(engine.clone(), pulls.clone(), node().id)),
            pulls,
            runs: Runs::new(engine.clone()),
            engine,
            node: NodeInfoSource(Box::new(node)),
            files: MemoryFiles::at(secrets),
            copies: FileCopies::at(copies),
            writable_files: WritableFiles::default(),
            streams: WaitingStreams::default(),
            names: Names::default(),
            networks: Networks::default(),
            health_files: SharedWatcher::default(),
            turns: Turns::new(AT_ONCE),
            programming: Semaphore::new(AT_ONCE),
            reading: Semaphore::new(threads::READS_AT_ONCE),
        })))
    }

    /// The process of a container, and where its health is written. None when there is no process.
    async fn process(
        &self,
        container: &str,
    ) -> Result<Option<(Process, Option<PathBuf>)>, Failure> {
        let id = container.to_owned();
        let look = move |inner: &Inner| {
            let process = absent(inner.engine.containers().process(&id))?.flatten();
            Ok(process.map(|process| (process, health::path(&inner.engine, &id))))
        };
        let found = self
            .read_container(container, "watching a container", look)
            .await?;
        found
            .map(|(process, path)| Ok((Process::of(process)?, path)))
            .transpose()
    }
}

#[tonic::async_trait]
impl Executor for EngineExecutor {
    async fn find(&self) -> Result<BTreeMap<String, Container>, Failure> {
        self.blocking(Party::Node, "looking for containers", Inner::find)
            .await
    }

    fn is_shutting_down(&self) -> bool {
        self.0.engine.containers().is_shutting_down()
    }

    fn distribution(&self) -> Option<Arc<Distribution>> {
        Some(self.0.pulls.distribution().clone())
    }

    fn volumes(&self) -> Option<Arc<Volumes>> {
        Some(self.0.volumes.clone())
    }

    fn history(&self) -> Option<Arc<HistoryReader>> {
        Some(self.0.history.clone())
    }

    fn docker_socket(&self) -> Option<PathBuf> {
        Some(self.0.docker_socket.clone())
    }

    fn pulled(&self) -> PullCounters {
        self.0.pulls.counted()
    }

    async fn pull(&self, assigned: &AssignedTask) -> Result<(), Failure> {
        let container = &assigned.revision.task.container;
        let policy = container.pull_policy().map_err(engine::Error::from)?;
        let party = Party::of(assigned);
        self.0.pulls.pull(&party, container, policy).await?;
        let for_volumes = writable_files::needed_images(&self.0.engine, assigned)?;
        for image in project_files::needed_images(assigned)
            .into_iter()
            .chain(for_volumes)
        {
            self.0.pulls.pull_files(&party, image).await?;
        }
        Ok(())
    }

    async fn compare_files(
        &self,
        request: CompareFilesRequest,
    ) -> Result<CompareFilesReply, Failure> {
        let party = Party::Stack(request.stack.clone());
        if let Some(image) = writable_files::image_to_compare(&self.0.engine, &request)?
            && let Err(failure) = self.0.pulls.pull_files(&party, image).await
        {
            tracing::debug!(%failure, "files are compared by their seals alone");
        }
        let compare = move |inner: &Inner| writable_files::compare(&inner.engine, &request);
        self.blocking(party, "comparing files", compare).await
    }

    async fn prepare(&self, assigned: &AssignedTask) -> Result<Container, Failure> {
        let party = Party::of(assigned);
        let task = assigned.task.id.clone();
        self.0.parties().insert(task, party.clone());
        let own = assigned.clone();
        let make = move |inner: &Inner| {
            let made = inner.make(&own)?;
            let task = own.task.id.clone();
            inner.tasks().insert(made.id.clone(), task);
            Ok(made)
        };
        self.blocking(party, "making a container", make).await
    }

    async fn start(&self, assigned: &AssignedTask, container: &str) -> Result<Container, Failure> {
        self.0.volumes.require_current_mounts(container).await?;
        // The next release can only take a snapshot of a volume that the managers know of.
        if !assigned.task.writes.is_empty() {
            self.0.volumes.report_at_once();
        }
        let party = Party::of(assigned);
        // A volume may have got older files since the container was created.
        for image in writable_files::needed_images(&self.0.engine, assigned)? {
            self.0.pulls.pull_files(&party, image).await?;
        }
        if assigned.needs_lease() {
            self.0.volumes.acquire_lease(&assigned.task.id).await?;
        }
        let has_terminal = assigned.revision.task.container.tty;
        let assigned = assigned.clone();
        let id = container.to_owned();
        let start = move |inner: &Inner| {
            inner.stopping().remove(&id);
            // They are gone after a reboot.
            inner.files.write(&assigned)?;
            inner.names.update(&inner.engine, &id, Transition::Starts);
            let guards = inner.writable_files.update(&inner.engine, &assigned)?;
            let enter = |addresses: &[IpAddr]| {
                let revision = &assigned.revision.id;
                Ok(inner.programmer.enter(&id, revision, addresses)?)
            };
            let containers = inner.engine.containers();
            let started = containers.start_with(&id, run_spec::stdio(&assigned), &enter)?;
            drop(guards);

            for warning in started.warnings {
                tracing::warn!(task = assigned.task.id, warning, "a task was started");
            }
            Ok((inner.settled(observed(&started.container))?, started.attach))
        };
        let (started, attached) = self.blocking(party, "starting a container", start).await?;
        if let Some(client) = attached {
            let streams = Streams::new(client, has_terminal);
            self.keep_streams(
                container,
                streams.map_err(Failure::io("attach to", container))?,
            );
        }
        Ok(started)
    }

    async fn next(&self, container: &str, before: &Observed) -> Result<Container, Failure> {
        loop {
            let Some((process, place)) = self.process(container).await? else {
                return self.end_of(container).await;
            };
            // Watch before reading, so that no change is missed.
            let health = place.and_then(|path| self.0.health_files.replacements_of(&path).ok());
            let id = container.to_owned();
            let look = move |inner: &Inner| inner.look(&id);
            let now = self
                .read_container(container, "watching a container", look)
                .await?;
            if now.observed != *before {
                return Ok(now);
            }
            let replaced = async {
                match &health {
                    Some(health) => health.changed().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                ended = process.ended() => {
                    ended?;
                    self.ended(container).await;
                    return self.end_of(container).await;
                }
                () = replaced => {}
            }
        }
    }

    async fn stop(
        &self,
        container: &str,
        grace: Option<Duration>,
        may_go_on: GraceExtension<'_>,
    ) -> Result<Container, Failure> {
        self.0.stopping().insert(container.to_owned());
        if let Some((process, _)) = self.process(container).await? {
            self.terminate(container, &process, grace, may_go_on)
                .await?;
        }
        self.end_of(container).await
    }

    async fn kill(&self, container: &str) -> Result<Container, Failure> {
        self.kill_at_once(container).await
    }

    async fn set_paused(&self, container: &str, paused: bool) -> Result<(), Failure> {
        self.freeze_or_thaw(container, paused).await
    }

    async fn traffic(
        &self,
        container: &str,
        waited: Duration,
        is_site: bool,
    ) -> Result<Option<Traffic>, Failure> {
        let id = container.to_owned();
        let count = move |inner: &Inner| {
            let found = absent(inner.engine.containers().get(&id))?;
            Ok(found.map(|found| found.traffic(waited, |_| is_site)))
        };
        self.for_container(container, "counting connections", count)
            .await
    }

    async fn remove(&self, task: &str, container: Option<&str>) -> Result<(), Failure> {
        let party = self.0.party_of(task);
        let task = task.to_owned();
        let container = container.map(str::to_owned);
        let remove = move |inner: &Inner| {
            if let Some(container) = container.filter(|id| !inner.is_taken_over(id, &task)) {
                inner.programmer.leave(&container);
                logs::archive(&inner.engine, &container);
                absent(inner.engine.containers().remove(&container, true, true))?;
                inner
                    .names
                    .update(&inner.engine, &container, Transition::Removed);
                inner.tasks().remove(&container);
                inner.stopping().remove(&container);
            }
            inner.volumes.drop_lease(&task)?;
            inner.files.remove(&task)?;
            inner.copies.retain(|other| other != task)?;
            inner.parties().remove(&task);
            inner.networks.release(&inner.engine, &task)
        };
        self.blocking(party, "removing a container", remove).await
    }

    async fn usage(&self, containers: Vec<String>) -> BTreeMap<String, Reading> {
        let measure = move |inner: &Inner| Ok(inner.runs.usage(containers));
        let measured = self.blocking(Party::Node, "measuring containers", measure);
        measured.await.unwrap_or_default()
    }

    async fn sockets(&self, container: String) -> Option<api::v1::TaskSockets> {
        let read = move |inner: &Inner| Ok(inner.runs.sockets(&container));
        // The measurements of all tasks wait for it, so it must not wait for the task's stack.
        let sockets = self.blocking(Party::Node, "reading sockets", read);
        sockets.await.ok()?
    }

    async fn listening(&self, container: String) -> Option<model::Listening> {
        let id = container.clone();
        let read = move |inner: &Inner| Ok(inner.runs.listening(&id));
        let ports = self.read_container(&container, "reading sockets", read);
        ports.await.ok()?
    }

    async fn activity(&self, container: String) -> Option<engine::Activity> {
        let id = container.clone();
        let read = move |inner: &Inner| Ok(inner.engine.containers().activity(&id)?);
        let activity = self.for_container(&container, "reading processes", read);
        activity.await.ok()?
    }

    async fn probe_sites(&self, services: Vec<String>) {
        self.0.proxy.probe(services).await;
    }

    async fn health_results(&self, container: &str) -> Result<Vec<engine::HealthLog>, Failure> {
        let health = self.0.engine.containers().get(container)?.state.health;
        Ok(health.map(|health| health.log).unwrap_or_default())
    }

    async fn served(&self) -> Option<ingress::Stats> {
        self.0.proxy.stats().await
    }

    async fn logs(&self, container: &str, options: LogOptions) -> Result<Logs, Failure> {
        logs::read(self.0.engine.clone(), container.to_owned(), options)
    }

    fn archived_logs(&self, which: ArchivedLogs, options: LogOptions) -> Result<Logs, Failure> {
        logs::read_archived(self.0.engine.clone(), which, options)
    }

    async fn exec(
        &self,
        container: &str,
        spec: &ExecSpec,
        input: mpsc::Receiver<ExecInput>,
        output: mpsc::Sender<ExecOutput>,
    ) -> Result<(), Failure> {
        let id = container.to_owned();
        let own = spec.clone();
        let command = move |inner: &Inner| exec::command(&inner.engine, &id, &own);
        let command = self
            .for_container(container, "starting a process", command)
            .await?;
        let terminal = spec.tty.then(|| spec.size.unwrap_or_default());
        exec::run(command, terminal, spec.stdin || spec.tty, input, output).await
    }

    async fn access(
        &self,
        container: &str,
        what: What,
        input: mpsc::Receiver<ExecInput>,
        output: mpsc::Sender<ExecOutput>,
    ) -> Result<(), Failure> {
        let engine = self.0.engine.clone();
        let id = container.to_owned();
        match what {
            What::Processes(_) => access::processes(engine, id, output).await,
            What::CopyFrom(request) => access::copy_from(engine, id, request, output).await,
            What::CopyTo(request) => access::copy_to(engine, id, request, input, output).await,
            What::Port(port) => access::port(engine, id, port.number, input, output).await,
            What::Signal(name) => access::signal(engine, id, name, output).await,
            What::Streams(_) => {
                let streams = self.0.streams.take(container).ok_or_else(|| {
                    Failure::Invalid("the streams of the command are gone".to_owned())
                })?;
                // The container may exit meanwhile.
                let signal = |name: String| drop(engine.containers().kill(&id, Some(&name)));
                streams.relay(input, output, signal).await
            }
        }
    }

    async fn program(
        &self,
        network_state: Arc<DesiredNetworkState>,
    ) -> Result<NetworkReport, Failure> {
        const WHAT: &str = "programming the network";
        let own = network_state.clone();
        let program = move |programmer: &NetworkProgrammer| programmer.program(&own);
        let done = self.with_programmer(WHAT, program).await;
        // Even if the kernel update fails, the proxy must stop using removed tasks.
        let unserved = self.0.proxy.serve(&network_state.proxy).await;
        let mut programmed = done?;
        if programmed.ports_taken > 0 {
            // The proxy may have held these ports until now.
            programmed = self
                .with_programmer(WHAT, NetworkProgrammer::resync)
                .await?;
        }
        self.report_proxy(&mut programmed, unserved?).await?;
        let inner = self.0.clone();
        let offer = move |_: &NetworkProgrammer| {
            let offered = &network_state.attachable;
            Ok(inner
                .networks
                .offer(&inner.engine, offered, &inner.node.0().id))
        };
        programmed
            .warnings
            .extend(self.with_programmer(WHAT, offer).await?);
        Ok(programmed)
    }

    async fn resync(&self) -> Result<NetworkReport, Failure> {
        let inner = self.0.clone();
        let resync = move |programmer: &NetworkProgrammer| {
            inner.names.retry(&inner.engine);
            programmer.resync()
        };
        let mut programmed = self
            .with_programmer("looking after the network", resync)
            .await?;
        let unserved = self.0.proxy.resync().await?;
        self.report_proxy(&mut programmed, unserved).await?;
        Ok(programmed)
    }

    async fn network_changed(&self) {
        self.0.network_changes.next().await;
    }

    async fn withdraw(&self, task: &str) -> Result<(), Failure> {
        let own = task.to_owned();
        let withdraw = move |programmer: &NetworkProgrammer| programmer.withdraw(&own);
        let done = self.with_programmer("withdrawing a task", withdraw).await;
        self.0.proxy.withdraw(task).await?;
        done
    }

    async fn reinstate(&self, task: &str) -> Result<(), Failure> {
        let own = task.to_owned();
        let reinstate = move |programmer: &NetworkProgrammer| programmer.reinstate(&own);
        let done = self.with_programmer("reinstating a task", reinstate).await;
        self.0.proxy.reinstate(task).await.and(done)
    }

    async fn open_flows(&self, addresses: &[IpAddr]) -> Result<usize, Failure> {
        let addresses = addresses.to_vec();
        let count = move |programmer: &NetworkProgrammer| programmer.open_flows(&addresses);
        self.with_programmer("counting connections", count).await
    }

    async fn unprogram(&self) -> Result<(), Failure> {
        self.0.proxy.stop().await?;
        let inner = self.0.clone();
        let forget = move |programmer: &NetworkProgrammer| {
            programmer.unprogram()?;
            inner.engine.volumes().set_leased(&BTreeSet::new())?;
            inner.engine.volumes().set_held(&BTreeSet::new())?;
            // Only a node of a cluster can show and trim these logs.
            inner.engine.logs().trim_archive(Duration::ZERO, 0)?;
            inner.networks.offer(&inner.engine, &[], &inner.node.0().id);
            inner.networks.sweep(&inner.engine)
        };
        self.with_programmer("taking away the network", forget)
            .await?;
        self.0.tunnel.forget()
    }
}
