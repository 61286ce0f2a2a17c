//! The handle for controlling and querying a worker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::v1::{AssignmentsMessage, ImageDownload, ServiceRequests, TaskRequests, TaskUsage};
use model::TaskState;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::actor::Actor;
use crate::distribution::Distribution;
use crate::event::Event;
use crate::executor::{Executor, PullCounters};
use crate::fabric::{NodeHints, OverlayPath, paths};
use crate::failure::Failure;
use crate::state::WorkerState;
use crate::usage::Meter;
use crate::volumes::Volumes;

/// The timeout for counting tasks.
const COUNTING: Duration = Duration::from_secs(1);

/// A worker; clones share its state. It stops when the last one is dropped, but containers keep
/// running.
#[derive(Clone)]
pub struct Worker(Arc<Inner>);

struct Inner {
    executor: Arc<dyn Executor>,
    state: Arc<WorkerState>,
    events: mpsc::UnboundedSender<Event>,
    /// Held while it is measured.
    meter: Arc<Mutex<Meter>>,
    actor: JoinHandle<()>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.actor.abort();
    }
}

impl Worker {
    /// Starts a node's worker. It finds existing task containers, and stops none before assignments
    /// arrive.
    pub fn start(executor: Arc<dyn Executor>, node_id: &str) -> Worker {
        let (events, received) = mpsc::unbounded_channel();
        let state = Arc::<WorkerState>::default();
        let actor = Actor::new(executor.clone(), node_id, state.clone(), events.downgrade());
        Worker(Arc::new(Inner {
            executor,
            state,
            events,
            meter: Arc::default(),
            actor: tokio::spawn(actor.run(received)),
        }))
    }

    /// Applies assignments from a manager.
    pub fn assign(&self, message: AssignmentsMessage) {
        self.send(Event::Assigned(message));
    }

    /// Returns the last measured usage of running tasks, and starts a new measurement. Never
    /// blocks.
    pub fn usage(&self) -> Vec<TaskUsage> {
        let executor = self.0.executor.clone();
        let state = self.0.state.clone();
        if let Ok(mut meter) = self.0.meter.clone().try_lock_owned() {
            tokio::spawn(async move {
                let living = state.living();
                let containers = living.values().cloned().collect();
                let readings = executor.usage(containers).await;
                let now = std::time::Instant::now();
                for task in meter.sockets.due(&living, now) {
                    let sockets = executor.sockets(living[&task].clone()).await;
                    meter.sockets.put(task, sockets, now);
                }
                let served = executor.served().await.unwrap_or_default();
                let mut requests = served.requests_per_second();
                let mut by_task = BTreeMap::new();
                for (task, container) in living {
                    match readings.get(&container) {
                        Some(reading) => drop(by_task.insert(task, *reading)),
                        // Partial usage would look like the total.
                        None => drop(requests.remove(&task)),
                    }
                }
                state.measured(meter.read(&by_task, &requests));
            });
        }
        self.0.state.take_measured()
    }

    /// Has the HTTP proxy probe the services with these names for the next few seconds.
    pub fn probe_sites(&self, services: Vec<String>) {
        if !services.is_empty() {
            let executor = self.0.executor.clone();
            tokio::spawn(async move { executor.probe_sites(services).await });
        }
    }

    /// The current counters of the HTTP proxy; `None` if they take longer than `limit`.
    pub async fn requests(&self, limit: Duration) -> Option<Vec<ServiceRequests>> {
        let executor = self.0.executor.clone();
        // A request to the proxy must not be dropped half-way.
        let served =
            tokio::time::timeout(limit, tokio::spawn(async move { executor.served().await }))
                .await
                .ok()?
                .ok()?;
        let of_task = |backend: ingress::BackendStats| TaskRequests {
            task_id: backend.id,
            answers: Some(backend.answers),
        };
        let services = served.unwrap_or_default().services.into_iter();
        Some(
            services
                .map(|service| ServiceRequests {
                    service: service.service,
                    lost_files: service.hints.lost_files,
                    lost_sessions: service.hints.lost_sessions,
                    waiting: service.waiting,
                    total: service.requests,
                    failed: service.errors,
                    unserved: service.unserved,
                    probes: service.probes,
                    tasks: service.backends.into_iter().map(of_task).collect(),
                })
                .collect::<Vec<_>>(),
        )
    }

    /// The worker's statistics. They show no tasks until it has found its containers.
    pub async fn stats(&self) -> WorkerStats {
        let (answer, counted) = oneshot::channel();
        self.send(Event::Count(answer));
        let counted = tokio::time::timeout(COUNTING, counted).await;
        let (acknowledged, unacknowledged) = self.0.state.reports();
        let (programmed, programming_failures, ports_taken) = self.0.state.network_counts();
        WorkerStats {
            programmed,
            programming_failures,
            ports_taken,
            tasks: counted.ok().and_then(Result::ok).unwrap_or_default(),
            containers: self.0.state.living().len() as u64,
            reports_acknowledged: acknowledged,
            reports_waiting: unacknowledged,
            pulled: self.0.executor.pulled(),
        }
    }

    /// Returns the proxy's metrics; none while it serves nothing.
    pub async fn proxy_metrics(&self) -> Vec<telemetry::metric::Metric> {
        let served = tokio::time::timeout(COUNTING, self.0.executor.served()).await;
        let served = served.ok().flatten();
        served.map(|served| served.metrics()).unwrap_or_default()
    }

    /// Returns how long the worker has had no session with a manager.
    pub fn time_without_managers(&self) -> Duration {
        self.0.state.time_without_managers()
    }

    /// The containers of tasks that live on this node, by task.
    pub fn living(&self) -> BTreeMap<String, String> {
        self.0.state.living()
    }

    /// Stops and removes all tasks and the network state when the node leaves its cluster. Returns
    /// when done.
    pub async fn leave(&self) {
        let (done, all) = oneshot::channel();
        self.send(Event::Leave(done));
        // An actor that has ended has nothing left to do.
        let _ = all.await;
    }

    /// The managers have removed this node: all tasks that are here end, and it shares no networks
    /// any more, unless they readmit it.
    pub fn removed(&self) {
        self.send(Event::Removed);
    }

    /// Tells the leader what is wrong with the containers of this host that are no tasks. Each
    /// problem names its container.
    pub fn report_containers(&self, problems: Vec<api::v1::Problem>) {
        self.0.state.set_container_problems(problems);
    }

    /// Replaces what gossip knows about the other nodes. New connections go to the nearest tasks on
    /// nodes that answer, if there are any, whatever the managers say.
    pub fn set_hints(&self, hints: NodeHints) {
        self.send(Event::Hints(hints));
    }

    /// Returns the images that this node is receiving from others.
    pub fn downloads(&self) -> Vec<ImageDownload> {
        self.distribution()
            .map(|images| images.downloads())
            .unwrap_or_default()
    }

    /// Returns the ways on which this node sends the packets of tasks to other nodes now.
    pub fn overlay_paths(&self) -> Vec<OverlayPath> {
        paths::limit_to_links(self.0.state.overlay_paths())
    }

    /// The IDs of the tasks that don't serve, as long as the managers have not been told.
    pub fn unreported_outages(&self) -> Vec<String> {
        self.0.state.outbox().unroutable()
    }

    /// Exchanges this node's images with other nodes; `None` if it has no image store.
    pub fn distribution(&self) -> Option<Arc<Distribution>> {
        self.0.executor.distribution()
    }

    /// Moves, replicates and backs up this node's volumes; `None` if it can't have any.
    pub fn volumes(&self) -> Option<Arc<Volumes>> {
        self.0.executor.volumes()
    }

    /// Returns the ID of a task's container. After the start of the daemon, this waits until the
    /// worker has found the containers that are already there.
    pub(crate) async fn container_of(&self, task: &str) -> Result<String, Failure> {
        let (answer, container) = oneshot::channel();
        self.send(Event::ContainerOf(task.to_owned(), answer));
        // An actor that has ended has removed all containers.
        let container = container.await.ok().flatten();
        container
            .ok_or_else(|| Failure::Invalid(format!("task {task} has no container on its node")))
    }

    pub(crate) fn executor(&self) -> &Arc<dyn Executor> {
        &self.0.executor
    }

    pub(crate) fn state(&self) -> &Arc<WorkerState> {
        &self.0.state
    }

    pub(crate) fn send(&self, event: Event) {
        // The actor runs until the last handle is dropped.
        let _ = self.0.events.send(event);
    }
}

/// The statistics of a worker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkerStats {
    /// Tasks by the state that they have reached.
    pub tasks: BTreeMap<TaskState, u64>,
    /// The number of running containers.
    pub containers: u64,
    /// Statuses that the managers have acknowledged since it began.
    pub reports_acknowledged: u64,
    /// Statuses that they have not.
    pub reports_waiting: u64,
    /// Images that were pulled since it began.
    pub pulled: PullCounters,
    /// The state version that kernel, resolver and proxy have applied; 0 for none.
    pub programmed: u64,
    /// Programming failures since it started.
    pub programming_failures: u64,
    /// Published ports that something else on this node holds.
    pub ports_taken: u64,
}
