#![forbid(unsafe_code)]
//! Local containers, with no daemon: an image, the runtime and the network put together.
//!
//! Several processes may open the [`Engine`] at once, because all shared state is in files, and every change is one
//! rename, symbolic link or lock. A container is a directory below `containers/`: it exists from the moment its
//! `container.json` is there. It runs as long as its monitor holds the lock on `monitor.lock`; process ids are not
//! used for that.
//!
//! Pure functions make the decisions (the image's rules, the OCI configuration); thin shells carry them out.
//!
//! The engine never mounts anything on the host, never pins a namespace, keeps no process of its own, and holds no
//! lock over slow work that another container could wait for.

mod config;
mod conflicts;
mod container;
pub mod docker;
mod engine;
mod error;
mod events;
mod files;
mod host;
mod image;
mod isolation;
mod lifecycle;
mod networking;
mod oci;
mod operations;
mod prune;
pub mod rootless;
mod state;
mod volume;

pub use config::Config;
pub use container::attach::AttachClient;
pub use container::env_file::read_env_file;
pub use container::exec::TrackedExec;
pub use container::health::{Health, HealthLog, HealthStatus};
pub use container::id::random_id;
pub use container::logs::{LogCursor, LogEntry, LogProgress, LogStream};
pub use container::request::{DockerOptions, ExecSpec, LogOptions, RunSpec, Stdio};
pub use container::stats::{InterfaceStats, ProcessTable, Stats};
pub use container::terminal;
pub use container::{
    Backoff, Container, ExitStatus, IdRange, Mount, MountKind, ProcessConfig, Record, State, Status,
};
pub use dockerfile::health_json;
pub use engine::Engine;
pub use error::{Error, ErrorKind, Result};
pub use events::{Event, EventKind, EventReader};
pub use files::in_root::resolve as resolve_in_root;
pub use files::writable_layer::ContainerSize;
pub use files::{ContainerFiles, CopyOptions, FileInfo};
pub use host::disk::Disk;
pub use host::socket;
pub use host::system;
pub use image::build::{BuildWorkspace, user_in};
pub use image::commit::NewImage;
pub use image::history::HistoryEntry;
pub use image::matches_reference;
pub use image::upkeep::{ImagePrune, ImagePruneReport};
pub use images::layer::expand_xz_or_bzip2;
pub use images::store::{BlobStatus, Ingest, StoreError};
pub use images::{
    Change, ChangeKind, CredentialLocation, CredentialSource, Credentials, Damage, Digest,
    DiskUsage, GcKind, Image, ImageSummary, LayerState, ListEntry, Loaded, ManifestList, Peers,
    Platform, Progress, PullEvent, PullOptions, PushEvent, Pushed, Reference, Remedy, RemoteImage,
    Removed, Repository, StoredObject, UploadState, credentials, log_in, log_out, look_up,
    registry_of, remote_manifest, search,
};
pub use isolation::apparmor::apparmor_problem;
pub use lifecycle::heal::HealReport;
pub use lifecycle::start::Started;
pub use network::resolver::TTL as NAME_TTL_SECONDS;
pub use network::{
    Driver, Endpoint, Listeners, Network, NetworkSpec, OverlaySpec, PortMapping, Protocol,
};
pub use networking::predefined;
pub use prune::{PruneCondition, PruneReport, PruneSpec};
pub use runtime::detach::reset_inherited;
pub use runtime::monitor::attach as attach_packet;
pub use state::private::private_directory;
pub use volume::operations::named_volumes;
pub use volume::{Volume, size as size_of_tree};

/// The label of this host's part of a network of the cluster. Its value is the cluster's ID of the network.
pub const CLUSTER_NETWORK_LABEL: &str = "mini.network.id";
/// The label of a container that runs a task of a cluster: the ID of the task.
pub const TASK_LABEL: &str = "mini.task.id";
/// The label with which Docker Compose and `minictl up` name the project of a container, a network or a volume.
pub const COMPOSE_PROJECT_LABEL: &str = "com.docker.compose.project";
/// The label with which they name the service of a container.
pub const COMPOSE_SERVICE_LABEL: &str = "com.docker.compose.service";
