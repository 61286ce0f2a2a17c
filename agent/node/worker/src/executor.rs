//! The trait through which a worker runs containers. `contract` tests every implementation.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use api::v1::task_access::What;
use api::v1::{
    ArchivedLogs, CompareFilesReply, CompareFilesRequest, ExecInput, ExecOutput, ExecSpec, Problem,
    TaskSockets,
};
use bytes::Bytes;
use model::{Listening, TaskAddress};
use safeguards::stop::{Program, Traffic};
use spec::Timestamp;
use tokio::sync::mpsc;
use tokio::sync::oneshot;

use crate::assigned_task::AssignedTask;
use crate::distribution::Distribution;
use crate::fabric::DesiredNetworkState;
use crate::failure::Failure;
use crate::history_reader::HistoryReader;
use crate::step::Observed;
use crate::volumes::Volumes;

/// The container of a task as it is seen at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    /// The ID of the container.
    pub id: String,
    /// The observed state of the container.
    pub observed: Observed,
    /// Its addresses; known while it lives.
    pub addresses: Vec<TaskAddress>,
    /// The container's anonymous volumes, for [`model::TaskStatus::anonymous_volumes`].
    pub anonymous_volumes: Vec<String>,
    /// The volumes (by name) and paths of the node that it can write to.
    pub written: Vec<String>,
}

impl Container {
    /// A container that does not exist.
    pub fn missing(id: &str) -> Self {
        Container {
            id: id.to_owned(),
            observed: Observed::Missing,
            addresses: Vec::new(),
            anonymous_volumes: Vec::new(),
            written: Vec::new(),
        }
    }
}

/// Decides whether a program whose grace period is over may still run, so long after its signal.
pub type GraceExtension<'a> = &'a (dyn Fn(Duration, Program) -> bool + Sync);

/// Runs the containers of tasks. Every method may be called again after it failed, or after the
/// daemon was killed in the middle of it. A container goes on when the executor is dropped.
#[tonic::async_trait]
pub trait Executor: Send + Sync + 'static {
    /// Finds all task containers on this node, by task, including those of an earlier daemon.
    async fn find(&self) -> Result<BTreeMap<String, Container>, Failure>;

    /// Whether the host has begun to stop all containers. No task is started then.
    fn is_shutting_down(&self) -> bool {
        false
    }

    /// Gets the image of a task, as its pull policy says. Dropping the future cancels the pull.
    async fn pull(&self, _assigned: &AssignedTask) -> Result<(), Failure> {
        Ok(())
    }

    /// Creates networks, files and the container, without starting it. If the task already has a
    /// container, returns that. If it [resumes](model::Task::resumes) one, takes that over.
    async fn prepare(&self, assigned: &AssignedTask) -> Result<Container, Failure>;

    /// Starts a created container, and returns after the exec. Does nothing if it is already
    /// running.
    async fn start(&self, assigned: &AssignedTask, container: &str) -> Result<Container, Failure>;

    /// Waits until a container's state differs from `observed`, and returns it. A removed container
    /// is [`Observed::Missing`].
    async fn next(&self, container: &str, observed: &Observed) -> Result<Container, Failure>;

    /// Sends the stop signal, then SIGKILL after `grace` (`None`: the container's default), as soon
    /// as `may_go_on` says no. Returns when the container has exited.
    async fn stop(
        &self,
        container: &str,
        grace: Option<Duration>,
        may_go_on: GraceExtension<'_>,
    ) -> Result<Container, Failure>;

    /// Sends SIGKILL, and returns when the container has exited.
    async fn kill(&self, container: &str) -> Result<Container, Failure> {
        self.stop(container, Some(Duration::ZERO), &|_, _| false)
            .await
    }

    /// Freezes or thaws the processes of a container. Does nothing if it is in that state already,
    /// or has exited.
    async fn set_paused(&self, container: &str, _paused: bool) -> Result<(), Failure> {
        Err(Failure::Invalid(format!(
            "this node can't pause container {container}"
        )))
    }

    /// Removes a task's container (in any state), its files, and networks that are now unused. A
    /// container that a later task has taken over stays.
    async fn remove(&self, task: &str, container: Option<&str>) -> Result<(), Failure>;

    /// The usage of running containers; those that cannot be measured are left out.
    async fn usage(&self, containers: Vec<String>) -> BTreeMap<String, Reading>;

    /// The sockets on which a container listens; `None` if they can't be read.
    async fn sockets(&self, _container: String) -> Option<TaskSockets> {
        None
    }

    /// Where a container can be reached from outside; `None` if that can't be read.
    async fn listening(&self, _container: String) -> Option<Listening> {
        None
    }

    /// Whether the program of a container is at work; `None` if that can't be read.
    async fn activity(&self, _container: String) -> Option<engine::Activity> {
        None
    }

    /// Has this node's proxy probe the services with these names for the next few seconds.
    async fn probe_sites(&self, _services: Vec<String>) {}

    /// The last results of a container's health check, the oldest first.
    async fn health_results(&self, _container: &str) -> Result<Vec<engine::HealthLog>, Failure> {
        Ok(Vec::new())
    }

    /// The statistics of this node's proxy since it started; `None` while it serves nothing.
    async fn served(&self) -> Option<ingress::Stats> {
        None
    }

    /// Exchanges this node's images with other nodes; `None` if it has no image store.
    fn distribution(&self) -> Option<Arc<Distribution>> {
        None
    }

    /// Moves, replicates and backs up this node's volumes; `None` if it can't have any.
    fn volumes(&self) -> Option<Arc<Volumes>> {
        None
    }

    /// Compares a volume with new files of its project, and changes nothing.
    async fn compare_files(&self, _: CompareFilesRequest) -> Result<CompareFilesReply, Failure> {
        Err(Failure::Invalid("this node has no volumes".to_owned()))
    }

    /// Returns the reader of this node's history; `None` if it records none.
    fn history(&self) -> Option<Arc<HistoryReader>> {
        None
    }

    /// The socket on which this node may serve the Docker Engine API.
    fn docker_socket(&self) -> Option<PathBuf> {
        None
    }

    /// Statistics of its image pulls.
    fn pulled(&self) -> PullCounters {
        PullCounters::default()
    }

    /// Reads a container's log.
    async fn logs(&self, container: &str, options: LogOptions) -> Result<Logs, Failure>;

    /// Reads the logs of removed tasks, merged by time. By default there are none.
    fn archived_logs(&self, _which: ArchivedLogs, _options: LogOptions) -> Result<Logs, Failure> {
        Ok(Logs {
            lines: mpsc::channel(1).1,
            _end: oneshot::channel().0,
        })
    }

    /// Runs a process in a container until it exits. Dropping the future tries to stop the process.
    async fn exec(
        &self,
        container: &str,
        spec: &ExecSpec,
        input: mpsc::Receiver<ExecInput>,
        output: mpsc::Sender<ExecOutput>,
    ) -> Result<(), Failure>;

    /// Reaches into a container without starting a process: see `TaskAccess` in `control.proto`.
    async fn access(
        &self,
        container: &str,
        _what: What,
        _input: mpsc::Receiver<ExecInput>,
        _output: mpsc::Sender<ExecOutput>,
    ) -> Result<(), Failure> {
        Err(Failure::Invalid(format!(
            "this node can't reach into container {container}"
        )))
    }

    /// Replaces the state of this node's kernel, resolver and proxy, and returns when it is
    /// applied. Withdrawn tasks stay withdrawn.
    async fn program(
        &self,
        network_state: Arc<DesiredNetworkState>,
    ) -> Result<NetworkReport, Failure>;

    /// Checks them against the last programmed state, even from before a restart, and repairs
    /// external changes.
    async fn resync(&self) -> Result<NetworkReport, Failure>;

    /// Returns when the state may have been changed externally; never, if that can't be detected.
    async fn network_changed(&self) {
        std::future::pending().await
    }

    /// Stops routing to a task that has ended or doesn't work.
    async fn withdraw(&self, task: &str) -> Result<(), Failure>;

    /// Routes to a withdrawn task again, after it was restarted in place.
    async fn reinstate(&self, task: &str) -> Result<(), Failure>;

    /// How many connections there are to addresses.
    async fn open_flows(&self, addresses: &[IpAddr]) -> Result<usize, Failure>;

    /// What the TCP connections of a container are doing after it has drained for `waited`; `None`
    /// if that is unknown. Any client of a site may be an ingress.
    async fn traffic(
        &self,
        _container: &str,
        _waited: Duration,
        _is_site: bool,
    ) -> Result<Option<Traffic>, Failure> {
        Ok(None)
    }

    /// Removes all programmed state after the node has left its cluster.
    async fn unprogram(&self) -> Result<(), Failure>;
}

/// The result of programming the network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NetworkReport {
    /// Warnings for the user, one sentence each.
    pub warnings: Vec<String>,
    /// The parts that failed, to report to the managers. The rest was applied.
    pub problems: Vec<Problem>,
    /// Published ports that something else on this node holds.
    pub ports_taken: u64,
}

/// Counters of image pulls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PullCounters {
    /// The number of successful pulls.
    pub done: u64,
    /// The number of failed pulls.
    pub failed: u64,
    /// Time spent on both.
    pub took: Duration,
}

/// A sample of a container's resource usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// Nanoseconds of processor time since its start.
    pub cpu_nanoseconds: u64,
    /// Nanoseconds on a monotonic clock.
    pub at_nanoseconds: u64,
    /// Bytes of memory.
    pub memory_bytes: u64,
}

/// Options for reading a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogOptions {
    /// Follow the log until the container exits.
    pub follow: bool,
    /// The last lines only.
    pub tail: Option<u64>,
    /// The start; `None` for no limit.
    pub since: Option<Timestamp>,
    /// The end; `None` for no limit.
    pub until: Option<Timestamp>,
}

/// A log being read. Reading ends when this is dropped.
#[derive(Debug)]
pub struct Logs {
    /// Its lines, in order; the last one may be a failure.
    pub lines: mpsc::Receiver<Result<LogLine, Failure>>,
    /// Wakes a reader that waits for more.
    pub(crate) _end: oneshot::Sender<()>,
}

/// A piece of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// Nanoseconds since 1970 (UTC).
    pub at_ns: i64,
    /// Whether it was written to standard error.
    pub stderr: bool,
    /// The bytes, with the newline that ends a whole line.
    pub data: Bytes,
    /// The task's name, a dot and its ID if the log is archived; otherwise empty.
    pub task: String,
}
