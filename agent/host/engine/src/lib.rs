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

mod addresses;
mod alerts;
mod apparmor;
mod attach;
mod boot;
mod build;
mod cdi;
mod change;
mod commit;
mod config;
mod conflicts;
mod connect;
mod container;
mod container_network;
mod create;
mod disk;
pub mod docker;
mod engine;
mod env_file;
mod error;
mod events;
mod exec;
mod external_runtime;
mod files;
mod handover;
mod heal;
mod health;
mod host;
mod id;
mod image;
mod image_config;
mod image_copy;
mod image_history;
mod image_transfer;
mod image_upkeep;
mod in_root;
mod json;
mod launch;
mod layout;
#[cfg(test)]
mod lifecycle_tests;
mod lock;
mod logs;
mod mount_points;
mod namespaces;
mod network_files;
mod network_plan;
mod oci;
mod operations;
mod orphan;
pub mod predefined;
mod private;
mod prune;
mod records;
mod remove;
mod request;
mod restart;
mod rootfs;
pub mod rootless;
mod run;
pub mod socket;
mod start;
mod stats;
mod stop;
pub mod system;
pub mod terminal;
mod update;
mod userns;
mod users;
mod volume;
mod volumes;
mod writable_layer;

pub use apparmor::apparmor_problem;
pub use attach::AttachClient;
pub use build::{BuildWorkspace, user_in};
pub use commit::NewImage;
pub use config::Config;
pub use container::{
    Backoff, Container, ExitStatus, IdRange, Mount, MountKind, ProcessConfig, Record, State, Status,
};
pub use disk::Disk;
pub use dockerfile::health_json;
pub use engine::Engine;
pub use env_file::read_env_file;
pub use error::{Error, ErrorKind, Result};
pub use events::{Event, EventKind, EventReader};
pub use exec::TrackedExec;
pub use files::{ContainerFiles, CopyOptions, FileInfo};
pub use heal::HealReport;
pub use health::{Health, HealthLog, HealthStatus};
pub use id::random_id;
pub use image::matches_reference;
pub use image_history::HistoryEntry;
pub use image_upkeep::{ImagePrune, ImagePruneReport};
pub use images::layer::expand_xz_or_bzip2;
pub use images::store::{BlobStatus, Ingest, StoreError};
pub use images::{
    Change, ChangeKind, CredentialLocation, CredentialSource, Credentials, Damage, Digest,
    DiskUsage, GcKind, Image, ImageSummary, LayerState, ListEntry, Loaded, ManifestList, Peers,
    Platform, Progress, PullEvent, PullOptions, PushEvent, Pushed, Reference, Remedy, RemoteImage,
    Removed, Repository, StoredObject, UploadState, credentials, log_in, log_out, look_up,
    registry_of, remote_manifest, search,
};
pub use in_root::resolve as resolve_in_root;
pub use logs::{LogCursor, LogEntry, LogProgress, LogStream};
pub use network::resolver::TTL as NAME_TTL_SECONDS;
pub use network::{
    Driver, Endpoint, Listeners, Network, NetworkSpec, OverlaySpec, PortMapping, Protocol,
};
pub use private::private_directory;
pub use prune::{PruneCondition, PruneReport, PruneSpec};
pub use request::{DockerOptions, ExecSpec, LogOptions, RunSpec, Stdio};
pub use runtime::detach::reset_inherited;
pub use runtime::monitor::attach as attach_packet;
pub use start::Started;
pub use stats::{InterfaceStats, ProcessTable, Stats};
pub use volume::{Volume, size as size_of_tree};
pub use volumes::named_volumes;
pub use writable_layer::ContainerSize;

/// The label of this host's part of a network of the cluster. Its value is the cluster's ID of the network.
pub const CLUSTER_NETWORK_LABEL: &str = "mini.network.id";
/// The label of a container that runs a task of a cluster: the ID of the task.
pub const TASK_LABEL: &str = "mini.task.id";
/// The label with which Docker Compose and `minictl up` name the project of a container, a network or a volume.
pub const COMPOSE_PROJECT_LABEL: &str = "com.docker.compose.project";
/// The label with which they name the service of a container.
pub const COMPOSE_SERVICE_LABEL: &str = "com.docker.compose.service";
