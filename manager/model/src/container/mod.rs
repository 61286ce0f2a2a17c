//! The container of a service's tasks, as requested.

mod config;
mod file;
mod options;
mod project_files;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use bytes::Bytes;
use spec::mount::{is_system_path, normal};
use spec::volume::{VolumeOptions, VolumeSpec};

pub use config::ContainerError;
pub use file::{FileError, FileKind, MountedFile};
pub use options::{BlockIo, ContainerOptions, ParsedOptions};
pub use project_files::{FilesContent, Folder, ProjectFiles};

/// A container. Fields that are empty or 0 use the default of the image or the engine.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(prost_path = "crate::wire")]
pub struct ContainerSpec {
    /// Image reference; with a digest once it was resolved.
    #[prost(string, tag = "1")]
    pub image: String,
    /// Replaces the image's entrypoint.
    #[prost(message, optional, tag = "2")]
    pub entrypoint: Option<CommandLine>,
    /// Replaces the image's command.
    #[prost(message, optional, tag = "3")]
    pub command: Option<CommandLine>,
    /// `NAME=VALUE`, or `NAME` to remove a variable of the image. Values may hold
    /// `{{.Service.Name}}`, `{{.Task.Slot}}` and the like, as in Docker.
    #[prost(string, repeated, tag = "4")]
    pub env: Vec<String>,
    /// Host name; may hold the same.
    #[prost(string, tag = "5")]
    pub hostname: String,
    /// NIS domain name.
    #[prost(string, tag = "6")]
    pub domainname: String,
    /// Labels of the container.
    #[prost(btree_map = "string, string", tag = "7")]
    pub labels: BTreeMap<String, String>,
    /// The working directory.
    #[prost(string, tag = "8")]
    pub dir: String,
    /// The user of the process, as `USER[:GROUP]`.
    #[prost(string, tag = "9")]
    pub user: String,
    /// Further groups of the process.
    #[prost(string, repeated, tag = "10")]
    pub groups: Vec<String>,
    /// The mounts of the container.
    #[prost(message, repeated, tag = "11")]
    pub mounts: Vec<MountSpec>,
    /// Time between the stop signal and SIGKILL; `None` for 10 s.
    #[prost(uint64, optional, tag = "12")]
    pub stop_grace_ms: Option<u64>,
    /// The signal that ends it.
    #[prost(string, tag = "13")]
    pub stop_signal: String,
    /// Whether the container has a terminal.
    #[prost(bool, tag = "14")]
    pub tty: bool,
    /// Standard input stays open.
    #[prost(bool, tag = "15")]
    pub open_stdin: bool,
    /// Replaces the image's health check.
    #[prost(message, optional, tag = "16")]
    pub healthcheck: Option<HealthCheck>,
    /// Secrets that it is given.
    #[prost(message, repeated, tag = "17")]
    pub secrets: Vec<FileReference>,
    /// Configs that it is given.
    #[prost(message, repeated, tag = "18")]
    pub configs: Vec<FileReference>,
    /// The root file system is read-only.
    #[prost(bool, tag = "19")]
    pub read_only: bool,
    /// Run an init process that reaps zombies.
    #[prost(bool, tag = "20")]
    pub init: bool,
    /// The kernel settings (sysctls), by name.
    #[prost(btree_map = "string, string", tag = "21")]
    pub sysctls: BTreeMap<String, String>,
    /// Capabilities in addition to the default ones.
    #[prost(string, repeated, tag = "22")]
    pub cap_add: Vec<String>,
    /// Capabilities to do without.
    #[prost(string, repeated, tag = "23")]
    pub cap_drop: Vec<String>,
    /// Whether the container is privileged, so that everything is allowed.
    #[prost(bool, tag = "24")]
    pub privileged: bool,
    /// The resource limits, such as `nofile=1024:2048`.
    #[prost(string, repeated, tag = "25")]
    pub ulimits: Vec<String>,
    /// The adjustment of the OOM killer's score, from -1000 to 1000.
    #[prost(int32, optional, tag = "26")]
    pub oom_score_adj: Option<i32>,
    /// Size of /dev/shm in bytes.
    #[prost(uint64, tag = "27")]
    pub shm_bytes: u64,
    /// The security options, such as `seccomp=unconfined`, `apparmor=PROFILE` or
    /// `no-new-privileges`.
    #[prost(string, repeated, tag = "28")]
    pub security_opt: Vec<String>,
    /// Devices of the node: `/dev/X[:/dev/Y[:rwm]]`, or by the name that their vendor has given
    /// them: `nvidia.com/gpu=all`.
    #[prost(string, repeated, tag = "29")]
    pub devices: Vec<String>,
    /// The PID namespace: `host` shares that of the node.
    #[prost(string, tag = "30")]
    pub pid: String,
    /// IPC namespace: `host`, `private`, `shareable`.
    #[prost(string, tag = "31")]
    pub ipc: String,
    /// Replaces the node's default parent cgroup.
    #[prost(string, tag = "32")]
    pub cgroup_parent: String,
    /// Lines of /etc/hosts: `NAME:ADDRESS`.
    #[prost(string, repeated, tag = "33")]
    pub extra_hosts: Vec<String>,
    /// Name servers.
    #[prost(string, repeated, tag = "34")]
    pub dns: Vec<String>,
    /// Search domains.
    #[prost(string, repeated, tag = "35")]
    pub dns_search: Vec<String>,
    /// Options of the resolver.
    #[prost(string, repeated, tag = "36")]
    pub dns_options: Vec<String>,
    /// The options of the log driver.
    #[prost(btree_map = "string, string", tag = "37")]
    pub log_options: BTreeMap<String, String>,
    /// When the image is pulled: `missing` (also when empty), `always`, `never`.
    #[prost(string, tag = "38")]
    pub pull: String,
    /// What the registry asks for.
    #[prost(message, optional, tag = "39")]
    pub registry_auth: Option<RegistryAuth>,
    /// The limit of memory and swap together, in bytes; -1 for unlimited, 0 for the default.
    #[prost(int64, tag = "40")]
    pub memory_swap_bytes: i64,
    /// Its weight for CPU time, where 1024 is normal; 0 for the default.
    #[prost(uint64, tag = "41")]
    pub cpu_shares: u64,
    /// The log driver: `journald`, `syslog` or `none`; empty for files only.
    #[prost(string, tag = "60")]
    pub log_driver: String,
    /// The settings that Swarm lacks.
    #[prost(message, required, tag = "42")]
    pub options: ContainerOptions,
}

impl ContainerSpec {
    /// A mount of data that the container writes and that outlives it. Two containers that have it
    /// should not run at the same time.
    pub fn written_data(&self) -> Option<&MountSpec> {
        self.mounts.iter().find(|mount| mount.is_written_data())
    }

    /// Returns the images that a node needs for the container: those that it
    /// [names](Self::named_images), and those that carry the files of its project.
    pub fn images(&self) -> impl Iterator<Item = &str> {
        let of_files = self.mounts.iter();
        let of_files = of_files.filter_map(|mount| mount.files.as_ref()?.image());
        self.named_images().chain(of_files)
    }

    /// Returns the container's own image, and those that it mounts.
    pub fn named_images(&self) -> impl Iterator<Item = &str> {
        let mounted = self.mounts.iter().filter_map(MountSpec::image);
        std::iter::once(self.image.as_str()).chain(mounted)
    }
}

/// A command and its arguments. An empty list is different from none.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct CommandLine {
    /// The words.
    #[prost(string, repeated, tag = "1")]
    pub words: Vec<String>,
}

/// Name and password for a registry, or a token. Never printed.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
#[prost(skip_debug)]
pub struct RegistryAuth {
    /// The credentials as Docker's config file has them: base64 of `name:password`.
    #[prost(bytes = "bytes", tag = "1")]
    pub auth: Bytes,
}

impl fmt::Debug for RegistryAuth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RegistryAuth(..)")
    }
}

/// Something that is mounted.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct MountSpec {
    /// The kind of the mount.
    #[prost(enumeration = "MountKind", tag = "1")]
    pub kind: i32,
    /// A path of the node, an image, or the name of a volume. That name may contain
    /// `{{.Task.Slot}}`, for one volume per slot.
    #[prost(string, tag = "2")]
    pub source: String,
    /// Path in the container.
    #[prost(string, tag = "3")]
    pub target: String,
    /// Nothing may be written.
    #[prost(bool, tag = "4")]
    pub read_only: bool,
    /// `rprivate`, `rshared`, ...; empty for the usual one.
    #[prost(string, tag = "5")]
    pub propagation: String,
    /// Don't copy the image's files into a new volume.
    #[prost(bool, tag = "6")]
    pub no_copy: bool,
    /// Size of a tmpfs in bytes.
    #[prost(uint64, tag = "7")]
    pub tmpfs_bytes: u64,
    /// Mode of a tmpfs.
    #[prost(uint32, optional, tag = "8")]
    pub tmpfs_mode: Option<u32>,
    /// Labels of a new volume.
    #[prost(btree_map = "string, string", tag = "9")]
    pub labels: BTreeMap<String, String>,
    /// Options of a new volume: what is mounted in place of a directory. `type`, `device` and `o`;
    /// their values may hold `{{.Task.Slot}}` and the like.
    #[prost(btree_map = "string, string", tag = "10")]
    pub driver_options: BTreeMap<String, String>,
    /// Create a missing path of the node as an empty directory.
    #[prost(bool, tag = "11")]
    pub create_source: bool,
    /// Don't include what is mounted below the path of the node.
    #[prost(bool, tag = "12")]
    pub not_recursive: bool,
    /// Other options of a tmpfs, such as `exec` and `uid=1000`.
    #[prost(string, repeated, tag = "13")]
    pub tmpfs_options: Vec<String>,
    /// The volume must already exist on the node, and is never created.
    #[prost(bool, tag = "14")]
    pub external: bool,
    /// The name of the volume that stands for a path of the node, so that it can be backed up. It
    /// gets the `labels`.
    #[prost(string, optional, tag = "15")]
    pub directory_volume: Option<String>,
    /// The files of the project that it shows, or with which its volume starts.
    #[prost(message, optional, tag = "16")]
    pub files: Option<ProjectFiles>,
    /// The directory or file inside the volume or image that is mounted, in place of all of it.
    #[prost(string, optional, tag = "42")]
    pub part: Option<String>,
}

impl MountSpec {
    /// Whether it is a named volume or a path of the node, and may be written to.
    pub fn is_written_data(&self) -> bool {
        match self.kind() {
            MountKind::Bind => !self.read_only && !self.source.ends_with(".sock"),
            MountKind::Volume => !self.read_only && !self.source.is_empty(),
            MountKind::Tmpfs | MountKind::Files | MountKind::Image => false,
        }
    }

    /// Returns the name of the image, if it mounts one.
    pub fn image(&self) -> Option<&str> {
        (self.kind() == MountKind::Image).then_some(&self.source)
    }

    /// Returns whether both mounts show the same volume or path, and the same part of that.
    pub fn has_source_of(&self, other: &MountSpec) -> bool {
        self.source == other.source && self.subpath() == other.subpath()
    }

    /// Returns the part of a volume or of a project's directory that is mounted; `None` for all.
    pub fn subpath(&self) -> Option<&str> {
        match &self.files {
            Some(files) => files.subpath.as_deref(),
            None => self.part.as_deref(),
        }
    }

    /// Returns the name and the settings of the volume that stands for its path, if it has one.
    pub fn volume_for_directory(&self) -> Option<(&str, VolumeSpec)> {
        let name = self.directory_volume.as_deref()?;
        let path = normal(Path::new(&self.source)).display().to_string();
        Some((name, VolumeSpec::for_directory(&path, self.labels.clone())))
    }

    /// Returns its [`local_source`](Self::local_source), and the volume that stands for that.
    pub fn local_sources(&self) -> impl Iterator<Item = String> + use<> {
        let source = self.local_source().into_iter();
        source.chain(self.directory_volume.clone())
    }

    /// The name of the volume, or the path, if the mount has data that only one node has. `None`
    /// for memory, network file systems, system paths, anonymous volumes, and what every node can
    /// fetch.
    pub fn local_source(&self) -> Option<String> {
        let path = |path: &str| {
            let path = normal(Path::new(path));
            (!is_system_path(&path)).then(|| path.display().to_string())
        };
        match self.kind() {
            MountKind::Tmpfs | MountKind::Files | MountKind::Image => None,
            MountKind::Bind => path(&self.source),
            MountKind::Volume => {
                // Invalid options are refused when the service is checked.
                let options = VolumeOptions::new(self.driver_options.clone()).unwrap_or_default();
                match options.host_directory() {
                    Some(directory) => path(directory),
                    None if self.source.is_empty() || !options.is_local() => None,
                    None => Some(self.source.clone()),
                }
            }
        }
    }
}

/// The kind of a mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum MountKind {
    /// A path of the node.
    Bind = 0,
    /// A volume of the node.
    Volume = 1,
    /// A file system in memory.
    Tmpfs = 2,
    /// Read-only [files of the project](MountSpec::files), of which each node gets a copy.
    Files = 3,
    /// The read-only files of an image.
    Image = 4,
}

/// A health check, as in Docker. Fields that are 0 use the default.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct HealthCheck {
    /// `NONE`, `CMD` with a command, or `CMD-SHELL` with a shell command. Empty uses the image's.
    #[prost(string, repeated, tag = "1")]
    pub test: Vec<String>,
    /// Time between two checks; 0 for 30 s.
    #[prost(uint64, tag = "2")]
    pub interval_ms: u64,
    /// Maximum duration of a check; 0 for 30 s.
    #[prost(uint64, tag = "3")]
    pub timeout_ms: u64,
    /// Number of consecutive failures; 0 for 3.
    #[prost(uint32, tag = "4")]
    pub retries: u32,
    /// Time after the start in which failures don't count.
    #[prost(uint64, tag = "5")]
    pub start_period_ms: u64,
    /// Time between two checks during `start_period`; 0 for 5 s.
    #[prost(uint64, tag = "6")]
    pub start_interval_ms: u64,
}

/// A secret or config that is mounted as a file.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct FileReference {
    /// Full name of the secret or config.
    #[prost(string, tag = "1")]
    pub source: String,
    /// Path; of a secret relative to /run/secrets, of a config to /.
    #[prost(string, tag = "2")]
    pub target: String,
    /// Owner, name or number; empty for root.
    #[prost(string, tag = "3")]
    pub uid: String,
    /// Group, name or number; empty for root.
    #[prost(string, tag = "4")]
    pub gid: String,
    /// Mode; none for 0444.
    #[prost(uint32, optional, tag = "5")]
    pub mode: Option<u32>,
}
