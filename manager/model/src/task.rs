//! A unit of work: one attempt to run a container.

use std::collections::BTreeMap;
use std::time::Duration;

use spec::Timestamp;

use crate::{ExpectedPorts, Listening, Meta};

/// One attempt to run one slot of a service. It is assigned to a node once, and its state only
/// moves forward.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Task {
    /// Drawn when it was made.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The version of the object, and when it was created and last changed.
    #[prost(message, required, tag = "2")]
    pub meta: Meta,
    /// The service that it belongs to.
    #[prost(string, tag = "3")]
    pub service_id: String,
    /// The number of the service's revision that the task runs.
    #[prost(uint64, tag = "4")]
    pub revision: u64,
    /// Number among the service's replicas, from 1; 0 where it is one per node.
    #[prost(uint64, tag = "5")]
    pub slot: u64,
    /// The node that it is bound to; empty before.
    #[prost(string, tag = "6")]
    pub node_id: String,
    /// The state that managers want it to reach.
    #[prost(enumeration = "TaskState", tag = "8")]
    pub desired_state: i32,
    /// The state it is in.
    #[prost(message, required, tag = "9")]
    pub status: TaskStatus,
    /// How many restarts the slot had before, within the window of the restart policy.
    #[prost(uint32, tag = "10")]
    pub attempt: u32,
    /// When this window began.
    #[prost(message, required, tag = "11")]
    pub window_start: Timestamp,
    /// It is not started before this time; `None` if it starts at once.
    #[prost(message, optional, tag = "12")]
    pub not_before: Option<Timestamp>,
    /// The delay after the task that it restarts, in milliseconds; 0 for none.
    #[prost(uint64, tag = "18")]
    pub delay_ms: u64,
    /// The run of a job that the task belongs to.
    #[prost(uint64, tag = "13")]
    pub job_iteration: u64,
    /// Why it was stopped, for people.
    #[prost(string, tag = "14")]
    pub reason: String,
    /// Its host ports, as allocated.
    #[prost(message, repeated, tag = "15")]
    pub ports: Vec<crate::PortSpec>,
    /// Since when it is draining, before it is stopped; `None` if it isn't.
    #[prost(message, optional, tag = "16")]
    pub draining_since: Option<Timestamp>,
    /// Volumes (by name) and paths that its node had before. If one that the task mounts is
    /// missing, the node rejects the task instead of creating it.
    #[prost(string, repeated, tag = "17")]
    pub existing_data: Vec<String>,
    /// The named volumes that it writes to. They are set when it gets a node.
    #[prost(message, repeated, tag = "19")]
    pub writes: Vec<crate::volume::VolumeWriter>,
    /// Whether it needs a lease because it writes to a volume that fails over. Its service may also
    /// ask for one by itself.
    #[prost(bool, tag = "20")]
    pub leased: bool,
    /// Whether the restart policy has made it, in place of a task that had ended.
    #[prost(bool, tag = "21")]
    pub is_restart: bool,
    /// Where it has to listen before it counts as running; `None` if that is not known.
    #[prost(message, optional, tag = "22")]
    pub expected_ports: Option<ExpectedPorts>,
    /// How it is to stop; `None` until it is replaced or scaled down.
    #[prost(message, optional, tag = "23")]
    pub stop_terms: Option<StopPolicy>,
    /// The names of the services that its service depends on. A node that shuts down without the
    /// managers stops their tasks after this one.
    #[prost(string, repeated, tag = "24")]
    pub dependencies: Vec<String>,
    /// The front page that it has yet to match, if it has come from another node by a move.
    #[prost(message, optional, tag = "25")]
    pub expected_page: Option<crate::http::Page>,
    /// How it has failed to do what the task before the move did, for people.
    #[prost(string, optional, tag = "26")]
    pub move_failure: Option<String>,
    /// How long its service lets it be [busy](TaskStatus::busy_for_ms), in milliseconds; 0 if that
    /// has set no limit. It stays when a failed release restores the service's old settings.
    #[prost(uint64, tag = "27")]
    pub max_busy_ms: u64,
    /// The addresses of its slot, which its container gets as its own. Only a member of a group has
    /// any; the others get theirs from their node.
    #[prost(message, repeated, tag = "28")]
    pub own_addresses: Vec<crate::VirtualAddress>,
    /// Its state in a group whose members surely depend on each other; `None` if it is in none.
    #[prost(message, optional, tag = "29")]
    pub membership: Option<Membership>,
    /// The IDs of the tasks whose namespaces or volumes it shares, by the names of their services.
    /// They are set once, when these tasks and this one have the same node.
    #[prost(btree_map = "string, string", tag = "42")]
    pub owners: BTreeMap<String, String>,
    /// Whether its processes are to be frozen.
    #[prost(bool, tag = "90")]
    pub paused: bool,
    /// Whether the operator has stopped it, so that its container is kept for the next start.
    #[prost(bool, tag = "91")]
    pub keeps_container: bool,
    /// The container that it starts again if it gets to that node, instead of creating one.
    #[prost(message, optional, tag = "92")]
    pub resumes: Option<crate::KeptContainer>,
}

/// What a node needs from the managers to apply [`safeguards::stop`] to a task.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct StopPolicy {
    /// Whether another version replaces it, which may lack the files of its pages.
    #[prost(bool, tag = "1")]
    pub is_outdated: bool,
    /// Whether it may take minutes for a transfer or a job.
    #[prost(bool, tag = "2")]
    pub allows_extension: bool,
    /// Until when it runs on as the reserve of its site.
    #[prost(message, optional, tag = "3")]
    pub reserved_until: Option<Timestamp>,
    /// The `--timeout` of the command that stops it, in milliseconds. It replaces the grace period,
    /// and limits the drain.
    #[prost(uint64, optional, tag = "90")]
    pub timeout_ms: Option<u64>,
    /// Whether it gets SIGKILL at once, even if it is already stopping.
    #[prost(bool, tag = "91")]
    pub kills: bool,
}

/// The state of a task that replicates its data with others.
///
/// Its peers never close their connections. So it gets no drain, and
/// [`safeguards::stop::MEMBER_GRACE_PERIOD`], unless its service says otherwise. Its health check
/// may fail only because they are away, so its node leaves that decision to the managers.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct Membership {
    /// Since when it has been unhealthy although its peers are there; `None` if it is not.
    #[prost(message, optional, tag = "1")]
    pub unhealthy_since: Option<Timestamp>,
    /// Whether that has lasted too long, so that it is stopped like any other unhealthy task.
    #[prost(bool, tag = "2")]
    pub must_fail: bool,
}

/// A task's observed state.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct TaskStatus {
    /// How far it has come.
    #[prost(enumeration = "TaskState", tag = "1")]
    pub state: i32,
    /// When that was seen.
    #[prost(message, required, tag = "2")]
    pub at: Timestamp,
    /// A message that says what is going on.
    #[prost(string, tag = "3")]
    pub message: String,
    /// A message that says what went wrong.
    #[prost(string, tag = "4")]
    pub error: String,
    /// How its process ended.
    #[prost(int32, optional, tag = "5")]
    pub exit_code: Option<i32>,
    /// Whether it does its work.
    #[prost(enumeration = "Health", tag = "6")]
    pub health: i32,
    /// Id of its container; empty before there is one.
    #[prost(string, tag = "7")]
    pub container_id: String,
    /// Its addresses on its networks.
    #[prost(message, repeated, tag = "8")]
    pub addresses: Vec<TaskAddress>,
    /// Whether it can receive requests.
    #[prost(bool, tag = "9")]
    pub routable: bool,
    /// When it was first seen running, by the clock of `at`; `None` if it never was.
    #[prost(message, optional, tag = "10")]
    pub running_since: Option<Timestamp>,
    /// The paths in the container of the anonymous volumes that its slot keeps, including those
    /// that the image declares. See [`crate::anonymous_volume`].
    #[prost(string, repeated, tag = "11")]
    pub anonymous_volumes: Vec<String>,
    /// The kind of problem that `error` or `message` describes.
    #[prost(enumeration = "Cause", tag = "12")]
    pub cause: i32,
    /// Where it listens, or did before it was told to stop; `None` if that is not known.
    #[prost(message, optional, tag = "13")]
    pub listening: Option<Listening>,
    /// Whether it is stopping, and has got more than the usual time for a transfer or a job.
    #[prost(bool, tag = "14")]
    pub is_extended: bool,
    /// How long it had been starting when it was last seen at work without an open port, in
    /// milliseconds; 0 if it never was. Its node repeats this report while the work goes on.
    #[prost(uint64, tag = "15")]
    pub busy_for_ms: u64,
    /// Whether it may have changed data while its port was not open yet, as a migration does.
    #[prost(bool, tag = "16")]
    pub may_have_changed_data: bool,
    /// Whether its node has frozen its processes.
    #[prost(bool, tag = "90")]
    pub paused: bool,
}

impl TaskStatus {
    /// Carries `running_since` over from an earlier status of the same task.
    #[must_use]
    pub fn after(mut self, earlier: &TaskStatus) -> Self {
        let seen_now = (self.state() == TaskState::Running).then_some(self.at);
        self.running_since = earlier.running_since.or(self.running_since).or(seen_now);
        self
    }

    /// Whether it ended through no fault of its own. A task that is interrupted right after its
    /// start may well be the reason.
    pub fn was_interrupted(&self) -> bool {
        const STARTUP_TIME: Duration = Duration::from_secs(5);
        self.cause() == Cause::Interrupted && self.run_time() >= STARTUP_TIME
    }

    /// How long an ended task ran, as far as is known.
    pub fn run_time(&self) -> Duration {
        self.running_since
            .map_or(Duration::ZERO, |since| self.at - since)
    }
}

/// Why a task has failed, or is not running yet. Code decides by this, and people read the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Cause {
    /// There is no problem, or it is none of these.
    Unspecified = 0,
    /// Its process exited with a code other than 0.
    ExitCode = 1,
    /// The kernel killed its process for lack of memory.
    OutOfMemory = 2,
    /// Its health check fails.
    HealthCheck = 3,
    /// Its host went down, or its monitor was killed.
    Interrupted = 4,
    /// The disk of its node is full or read-only.
    Disk = 5,
    /// It does not listen where the tasks of its service did.
    NotListening = 6,
    /// A planned stop has killed it, or has not waited for all its requests.
    CutShort = 7,
    /// The kernel killed its process because its node lacked memory, and not at its own limit.
    NodeOutOfMemory = 8,
}

/// The address of a task on a network.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct TaskAddress {
    /// Name of the network.
    #[prost(string, tag = "1")]
    pub network: String,
    /// The address, without prefix length.
    #[prost(string, tag = "2")]
    pub address: String,
}

/// The health of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Health {
    /// It is not probed.
    Unprobed = 0,
    /// No check has succeeded yet.
    Starting = 1,
    /// The container passes its health check.
    Healthy = 2,
    /// The container fails its health check.
    Unhealthy = 3,
    /// No check has succeeded yet, and it has [more time](spec::health::RECOVERY_TIME) for that.
    Recovering = 4,
}

/// The state of a task; it never goes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum TaskState {
    /// The task was created.
    New = 0,
    /// Waiting for a node, addresses or ports.
    Pending = 64,
    /// Bound to a node.
    Assigned = 192,
    /// The node has taken it on.
    Accepted = 256,
    /// The image is being pulled, or the container created.
    Preparing = 320,
    /// It could start at once.
    Ready = 384,
    /// The process is running, but is not healthy yet, or does not listen yet.
    Starting = 448,
    /// It does what it shall.
    Running = 512,
    /// It ended with 0.
    Complete = 576,
    /// It was told to end.
    Shutdown = 640,
    /// It ended with another code.
    Failed = 704,
    /// The node could not take it on.
    Rejected = 768,
    /// It is to be forgotten.
    Remove = 800,
    /// Its node was lost.
    Orphaned = 832,
}

impl std::fmt::Display for TaskState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", format!("{self:?}").to_lowercase())
    }
}

impl TaskState {
    /// Whether the task will never run again.
    pub fn is_final(self) -> bool {
        self > TaskState::Running
    }
}

impl Task {
    /// Whether its node leaves it running while its health check fails.
    pub fn may_be_unhealthy(&self) -> bool {
        self.membership.is_some_and(|member| !member.must_fail)
    }

    /// Whether it must not start yet, because it restarts another task after a delay.
    pub fn is_delayed(&self, now: Timestamp) -> bool {
        self.delayed_until(now).is_some()
    }

    /// Returns the end of its delay; `None` if it has none, or if that is over.
    pub fn delayed_until(&self, now: Timestamp) -> Option<Timestamp> {
        self.not_before.filter(|not_before| *not_before > now)
    }

    /// Whether its process is running, as far as is known.
    pub fn is_live(&self) -> bool {
        matches!(
            self.status.state(),
            TaskState::Starting | TaskState::Running
        )
    }

    /// Whether its process was started, even if it has ended since.
    pub fn has_run(&self) -> bool {
        self.is_live() || self.status.exit_code.is_some()
    }

    /// Returns until when it is the reserve of its site; `None` if it is not.
    pub fn reserved_until(&self) -> Option<Timestamp> {
        self.stop_terms?.reserved_until
    }

    /// Whether it should run, and has not ended.
    pub fn is_wanted(&self) -> bool {
        self.desired_state() <= TaskState::Running && !self.status.state().is_final()
    }

    /// What people call it: `<service>.<slot>`, or `<service>.<node id>` where it is one per node.
    pub fn name(&self, service: &str) -> String {
        match self.slot {
            0 if self.node_id.is_empty() => format!("{service}.{}", self.id),
            0 => format!("{service}.{}", self.node_id),
            slot => format!("{service}.{slot}"),
        }
    }
}

impl std::fmt::Display for Health {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Health::Unprobed => "none",
            Health::Starting => "starting",
            Health::Recovering => "recovering",
            Health::Healthy => "healthy",
            Health::Unhealthy => "unhealthy",
        })
    }
}
