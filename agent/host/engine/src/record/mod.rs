//! The record and the state of a container. Images, volumes and networks read them to find out what
//! is in use; nothing here starts or stops a container.

pub(crate) mod compose;
pub(crate) mod env_file;
pub(crate) mod exit_file;
pub(crate) mod health;
pub(crate) mod id;
pub(crate) mod lifecycle;
pub(crate) mod observe;
pub(crate) mod orphan;
pub(crate) mod records;
pub(crate) mod request;
pub(crate) mod restart;
pub(crate) mod running;
pub(crate) mod service_ports;
pub(crate) mod sockets;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use network::{Endpoint, PortMapping};
use serde::{Deserialize, Serialize};
use spec::health::HealthCheck;
use spec::port::ExposedPort;

use crate::record::health::Health;
use crate::record::request::RunSpec;

/// A container and its current state.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Container {
    /// The stored record of the container.
    #[serde(flatten)]
    pub record: Record,
    /// The current state of the container.
    pub state: State,
    /// Its places in networks, while it runs; published ports with them.
    pub endpoints: Vec<Endpoint>,
    /// The ports that this node publishes for the service of a task, while it runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub service_ports: Vec<PortMapping>,
}

impl Container {
    /// Returns the ID of the container: 64 hexadecimal digits.
    pub fn id(&self) -> &str {
        &self.record.id
    }

    /// The first twelve of them.
    pub fn short_id(&self) -> &str {
        short(&self.record.id)
    }

    /// The name.
    pub fn name(&self) -> &str {
        &self.record.name
    }

    /// Whether it runs or is paused.
    pub fn is_alive(&self) -> bool {
        matches!(self.state.status, Status::Running | Status::Paused)
    }

    /// Whether it runs, is paused, or is about to be restarted.
    pub fn is_active(&self) -> bool {
        self.is_alive() || self.state.status == Status::Restarting
    }
}

pub(crate) fn short(id: &str) -> &str {
    id.get(..12).unwrap_or(id)
}

/// The record of a container: `container.json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// The ID of the container: 64 hexadecimal digits.
    pub id: String,
    /// Unique on this host.
    pub name: String,
    /// When it was made.
    pub created: Timestamp,
    /// The image as it was requested.
    pub image: String,
    /// `sha256:` and 64 digits: the image's config.
    pub image_id: String,
    /// The process, from the image and the request.
    pub process: ProcessConfig,
    /// Labels of image and request.
    pub labels: BTreeMap<String, String>,
    /// Ports that image and request expose.
    pub exposed: Vec<ExposedPort>,
    /// Its mounts, volumes named.
    pub mounts: Vec<Mount>,
    /// The health check, from the image and the request; `None` if neither has one.
    #[serde(default)]
    pub health: Option<HealthCheck>,
    /// The request as it was given.
    pub spec: RunSpec,
    /// The parent of its cgroup, such as `mini`.
    pub cgroup_parent: String,
    /// The IDs of its user namespace, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id_range: Option<IdRange>,
}

/// The user and group IDs of the host that a container's IDs from 0 on stand for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdRange {
    /// The user ID of the container's root on the host.
    pub uid: u32,
    /// The group ID of the container's root on the host.
    pub gid: u32,
}

impl IdRange {
    /// How many user IDs and group IDs a container has.
    pub const SIZE: u32 = 65_536;
}

impl Record {
    /// Returns whether the container mounts the volume of this name.
    pub(crate) fn mounts_volume(&self, volume: &str) -> bool {
        let mut kinds = self.mounts.iter().map(|mount| &mount.kind);
        kinds.any(|kind| matches!(kind, MountKind::Volume { name, .. } if name == volume))
    }

    /// Returns the IDs of the container's own image, and of those that it mounts.
    pub fn image_ids(&self) -> impl Iterator<Item = &str> {
        let mounted = self.mounts.iter().filter_map(Mount::image_id);
        std::iter::once(self.image_id.as_str()).chain(mounted)
    }

    /// The path of its cgroup, the same in every hierarchy.
    pub fn cgroup_path(&self) -> String {
        match self.shared_cgroup() {
            Some(shared) => format!("{shared}/{}", self.id),
            None => format!("/{}/{}", self.cgroup_parent, self.id),
        }
    }

    /// Returns the cgroup that limits all containers together; `None` if this container has asked
    /// for another parent.
    pub(crate) fn shared_cgroup(&self) -> Option<String> {
        let has_own_parent = self.spec.container.cgroup_parent.is_some();
        (!has_own_parent).then(|| format!("/{}/containers", self.cgroup_parent))
    }
}

/// The process of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ProcessConfig {
    /// The entrypoint, then the command.
    pub entrypoint: Vec<String>,
    /// The command, or the arguments of the entrypoint.
    pub command: Vec<String>,
    /// The environment variables, each as `NAME=VALUE`.
    pub env: Vec<String>,
    /// `USER[:GROUP]` as in the image or the request; empty is root.
    pub user: String,
    /// The working directory, as an absolute path.
    pub workdir: PathBuf,
    /// Whether the process has a terminal.
    pub tty: bool,
    /// Standard input stays open.
    pub stdin: bool,
    /// The signal that stops it, e.g. `SIGTERM`.
    pub stop_signal: String,
}

impl ProcessConfig {
    /// Everything that is executed.
    pub fn args(&self) -> Vec<String> {
        self.entrypoint
            .iter()
            .chain(&self.command)
            .cloned()
            .collect()
    }
}

/// One mount of a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// The type of the mount, with its source.
    pub kind: MountKind,
    /// Where, in the container.
    pub target: PathBuf,
    /// Nothing may be written through it.
    pub read_only: bool,
    /// The propagation of the mount, `rprivate` by default.
    pub propagation: String,
    /// The file or directory in a volume or an image that is mounted; `None` for all of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subpath: Option<PathBuf>,
}

/// The type of a mount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum MountKind {
    /// A path of the host.
    Bind {
        /// The path.
        source: PathBuf,
        /// Whether the mounts below the path are included.
        recursive: bool,
    },
    /// A volume.
    Volume {
        /// The name of the volume.
        name: String,
        /// Created without a name for this container, and removed with it.
        anonymous: bool,
    },
    /// A file system in memory.
    Tmpfs {
        /// Options of the mount.
        options: Vec<String>,
    },
    /// The files of an image, which the container's snapshot keeps.
    Image {
        /// The image as it was requested.
        name: String,
        /// The ID of the image.
        id: String,
    },
}

impl Mount {
    /// Returns the ID of the image, if it mounts one.
    pub fn image_id(&self) -> Option<&str> {
        match &self.kind {
            MountKind::Image { id, .. } => Some(id),
            _ => None,
        }
    }
}

/// The state of a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The state in one word.
    pub status: Status,
    /// PID of its init, in the host's namespace.
    pub pid: Option<i32>,
    /// The exit code, as a shell reports it: 137 after SIGKILL.
    pub exit_code: Option<i32>,
    /// The signal that ended it.
    pub signal: Option<i32>,
    /// Whether the OOM killer killed one of its processes.
    pub oom_killed: bool,
    /// Whether that was because the host lacked memory, and not at the container's own limit.
    #[serde(default)]
    pub host_out_of_memory: bool,
    /// Why it could not be started or went lost.
    pub error: Option<String>,
    /// When it was started last.
    pub started_at: Option<Timestamp>,
    /// When it ended last.
    pub finished_at: Option<Timestamp>,
    /// How it is, while it runs and is probed.
    #[serde(default)]
    pub health: Option<Health>,
    /// Its restarts by the restart policy; `None` if there was none.
    #[serde(default)]
    pub backoff: Option<Backoff>,
    /// Whether a person has stopped or killed it since its last start.
    #[serde(default)]
    pub stopped: bool,
    /// Whether it is down because of a shutdown or a power cut. Its exit code is no result then.
    #[serde(default)]
    pub stopped_by_host: bool,
}

impl State {
    /// Whether it is not healthy yet, and may be replaying a log. Deadlines stand still meanwhile.
    pub fn is_recovering(&self) -> bool {
        self.health
            .as_ref()
            .is_some_and(|health| health.is_recovering)
    }

    /// How often its policy has restarted it since a person or a boot has started it.
    pub fn restart_count(&self) -> u32 {
        self.backoff.as_ref().map_or(0, |backoff| backoff.count)
    }

    pub(crate) fn new(status: Status) -> Self {
        State {
            status,
            pid: None,
            exit_code: None,
            signal: None,
            oom_killed: false,
            host_out_of_memory: false,
            error: None,
            started_at: None,
            finished_at: None,
            health: None,
            backoff: None,
            stopped: false,
            stopped_by_host: false,
        }
    }
}

/// The state in one word.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// The container was created, but never started.
    Created,
    /// Its first process runs.
    Running,
    /// The container's processes are frozen.
    Paused,
    /// Its first process has ended, and its restart policy or `restart` will start it again.
    Restarting,
    /// Its first process has ended.
    Exited,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Status::Created => "created",
            Status::Running => "running",
            Status::Paused => "paused",
            Status::Restarting => "restarting",
            Status::Exited => "exited",
        })
    }
}

/// How a container exited: `exit.json`, written by the monitor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExitStatus {
    /// The exit code, as a shell reports it: 137 after SIGKILL.
    pub exit_code: i32,
    /// The signal that ended it.
    #[serde(default)]
    pub signal: Option<i32>,
    /// Whether the OOM killer killed one of its processes.
    #[serde(default)]
    pub oom_killed: bool,
    /// Whether that was because the host lacked memory, and not at the container's own limit.
    #[serde(default)]
    pub host_out_of_memory: bool,
    /// The ID of the container's first process.
    #[serde(default)]
    pub pid: Option<i32>,
    /// When it was started.
    #[serde(default)]
    pub started_at: Option<Timestamp>,
    /// The time when the container ended.
    #[serde(default)]
    pub finished_at: Option<Timestamp>,
    /// Why the exit was not observed, or is not the program's own result.
    #[serde(default)]
    pub error: Option<String>,
}

impl ExitStatus {
    /// How long the container has run; zero if that is unknown.
    pub fn run_time(&self) -> Duration {
        let times = self.started_at.zip(self.finished_at);
        let ran = times.and_then(|(start, end)| end.duration_since(start).try_into().ok());
        ran.unwrap_or_default()
    }
}

/// The restarts of a container since a person or a boot has started it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backoff {
    /// The number of restarts, including one that is still waited for.
    pub count: u32,
    /// The delay before the latest restart.
    pub delay: Duration,
    /// When the latest restart is or was due.
    pub due: Timestamp,
    /// The exit that caused it.
    pub exit: ExitStatus,
}
