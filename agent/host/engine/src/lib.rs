#![forbid(unsafe_code)]
//! Local containers, with no daemon: an image, the runtime and the network put together.
//!
//! This runs a container to its end:
//!
//! ```no_run
//! use engine::{Config, Engine, RunSpec, Stdio};
//!
//! let engine = Engine::open(Config::defaults()?)?;
//! let containers = engine.containers();
//!
//! let container = containers.create(&RunSpec::new("hello-world"))?;
//! containers.start(container.id(), Stdio::Detached)?;
//!
//! let status = containers.wait(container.id())?;
//! println!("{} has ended: {status:?}", container.name());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Several processes may open the [`Engine`] at once, because all shared state is in files, and
//! every change is one rename, symbolic link or lock. A container is a directory below
//! `containers/`: it exists from the moment its `container.json` is there. It runs as long as its
//! monitor holds the lock on `monitor.lock`; process ids are not used for that.
//!
//! Pure functions make the decisions (the image's rules, the OCI configuration); thin shells carry
//! them out.
//!
//! The engine never mounts anything on the host, never pins a namespace, keeps no process of its
//! own, and holds no lock over slow work that another container could wait for.
//!
//! # The parts
//!
//! Each line uses only the lines below it, and a test holds that.
//!
//! ```text
//! Engine, heal, prune                 the entrance, and what concerns all parts
//! Copies, Backups                     snapshots, replicas and backups; they pause containers
//! Containers, Logs                    create, start, stop, exec, files, logs
//! isolation, oci                      namespaces, devices, and the OCI configuration
//! Images, Volumes, Networks           they read the records, and don't know each other
//! record, events                      what a container is, its state, and the journal
//! Base                                configuration, directories, the two stores and the runtime
//! ```
//!
//! # `minictl run -d -p 8080:80 web`
//!
//! ```text
//! minictl ── engine ── images     finds the image, or pulls it: layers/<chainID>/fs
//!    │          │
//!    │          ├───── images     snapshot: an upper and a work directory (nothing is mounted yet)
//!    │          ├───── network    network namespace held by a descriptor, veth to the bridge, port map in nftables
//!    │          └───── container.json, config.json
//!    │
//!    └─ minirun monitor ─┬─ clone3: the first process of the container     (the overlay is mounted here, and only here)
//!          in its own    │   overlay on /, pivot_root, limits, seccomp, exec
//!          session       ├─ holds the pidfd, stdio and log, the network namespace, the published ports
//!                        ├─ forwards IPv6 clients of these ports to their IPv4 side
//!                        ├─ notices when the host's nftables change or the resolver ends; one of all monitors repairs it with
//!                        │   `minictl internal firewall`
//!                        ├─ runs health checks: for each a fork that joins the container, as `exec` does
//!                        ├─ on exit: writes exit.json, removes the cgroup, then becomes `minictl internal cleanup`;
//!                        │   with a restart policy, that waits for the delay and starts a new monitor
//!                        └─ if connections still have data to deliver: a fork keeps the network until they have, then becomes
//!                            `minictl internal tidy-networks`
//! ```
//!
//! `minictl` exits as soon as the monitor reports that the container runs. From then on, the
//! monitor is our only process beside the container. With a restart policy, it has a sleeping fork,
//! the watchdog, which becomes `minictl internal heal` if the monitor is killed.
//!
//! `minictl exec` becomes `minirun exec`, which gives the command new pipes and relays them. If a
//! container had a file of the host as its standard output, it could open it again as `/dev/stdout`
//! and truncate it. `minirun run`, `create` and `exec` without `--pipe-stdio` pass their own
//! streams on, as callers of runc expect (containerd passes pipes).
//!
//! # State on a host
//!
//! ```text
//! /var/lib/mini/                      permanent            (--data-root, MINI_DATA_ROOT)
//!   images/                           blobs, refs, lists, layers/<chainID>/{fs,meta}, active/<container>/{upper,work}
//!   build-cache/                      cache mounts, and checksums of files; the cached steps are in images/steps
//!   workspaces/<id>/                  temporary files of a running build; its secrets are below /run/mini/workspaces
//!   containers/<id>/                  container.json (record), config.json (OCI bundle), health-check.json, log, state, exit.json (the monitor's report), addresses.json, hosts, resolv.conf
//!   events/                           the journal of events: current, previous
//!   forwarded-logs/<id>/              the log of a container with the driver journald or syslog, and how far it was sent
//!   task-logs/<service>/<task>/       the logs of removed tasks
//!   task-images/<image>               records of the images of tasks and projects that may be removed again
//!   history/                          usage, traffic and requests: see the crate `recorder`
//!   names/<name>                      -> id
//!   networks/<name>.json              networks that people created
//!   volumes/<name>/_data              empty for a volume with options: it is mounted in containers only
//!   volumes/_*                        snapshots and replicas: see `copies`
//!   projects/<name>/                  secrets and configs of `minictl up`
//!   adopt/                            the journals of moves from Docker, and of projects that become stacks
//!   ui-token-key                      signs the tokens of `minid --ui`
//!   cluster/                          what `minid` keeps of its cluster: see docs/operations/cluster.md
//! /run/mini/                          until the next boot  (--run-root, MINI_RUN_ROOT)
//!   containers/<id>/                  monitor.lock, attach.sock, health.json (status and last results)
//!   restarts/<id>                     a pending restart: a named pipe that the waiting process keeps open
//!   operations/<id>.<random>          locked by the process that stops, restarts or removes a container
//!   unsaved-states/<id>               the state of a container while the disk takes no writes
//!   shutting-down                     exists from `system stop-containers` on
//!   runtime/<id>/                     the runtime's state
//!   apparmor-profile                  the AppArmor profile of containers, as it was loaded last
//!   network/                          endpoints, leases; lingering: endpoints of ended containers whose connections still deliver data
//!   projects/<name>.lock              held by the command that changes a project
//!   secrets/<task>/                   secrets and configs of the node's tasks, in a tmpfs that exists while one needs it
//!   ingress/                          the socket and the access log of the ingress
//!   volume-leases/<id>                until when containers may write to a volume that fails over
//!   minid.sock                        where `minid` answers `minictl`
//! ```
//!
//! Other users of the host can open none of this except the socket, which may have a group:
//! everything directly below the two roots has mode 0700 or 0600. The roots themselves keep their
//! mode, since a root may be a directory that also holds other files (`--data-root /srv`).
//!
//! A container's cgroup is `/<parent>/containers/<id>` in each hierarchy, and a limit on the
//! directory `containers` keeps memory for the host (`host/memory.rs`). The parent is `mini`
//! (`--cgroup-parent`). cgroup v2, v1 and hosts with both are supported: for each version, a pure
//! function turns limits into `(file, value)` pairs. Monitors and the resolver are in `/<parent>`
//! on v1. On v2 they are in `/<parent>/monitors`, because a directory that has others below it
//! cannot have processes. With `minirun --systemd-cgroup`, systemd creates a scope around a process
//! that waits there, and the container's cgroup is inside it, where systemd leaves it alone.
//!
//! # Where is it?
//!
//! | question | look in |
//! |---|---|
//! | Which IDs does `--userns auto` give, and who maps the files? | `isolation/userns.rs`, `runtime/src/mounts/idmap.rs` |
//! | Which devices does `--gpus` give? | `spec/src/device.rs`, `isolation/cdi/mod.rs` |
//! | What if the image has a link or a file where something is mounted? | `rootfs/mount_points.rs`, `runtime/src/safefs.rs` |
//! | Who completes a change of a running container whose command was killed? | `container/lifecycle/change.rs` |
//! | What is the state of a container, and who finishes a stop whose command was killed? | `record/lifecycle/`, `container/lifecycle/operation.rs` |
//! | Who may write to a volume? | `volume/writers.rs`, `safeguards/src/writer.rs` |
//! | Which fields do `inspect` and Docker's API show? | `docker/` |
//! | What does AppArmor forbid? | `isolation/mini-default.apparmor`, loaded by `isolation/apparmor.rs` |
//! | How does `cp` stay inside the container? | `container/files/`, `images/src/layer/extract.rs` |
//! | Who removes what a killed build has left? | `workspace.rs` |

mod base;
mod config;
mod conflicts;
mod container;
pub mod copies;
pub mod docker;
mod engine;
mod error;
mod events;
mod heal;
mod host;
mod image;
mod isolation;
pub mod journal;
pub mod merge;
mod networking;
mod oci;
mod prune;
mod prune_condition;
mod record;
mod rootfs;
pub mod rootless;
mod run;
mod session;
mod state;
mod volume;
mod workspace;

pub use config::Config;
pub use container::access::DebugSpec;
pub use container::activity::Activity;
pub use container::attach::AttachClient;
pub use container::exec::TrackedExec;
pub use container::files::writable_layer::ContainerSize;
pub use container::files::{
    ContainerFiles, CopyOptions, FileInfo, archive_directory, extract_directory,
};
pub use container::lifecycle::start::Started;
pub use container::logs::{LogCursor, LogEntry, LogProgress, LogStream};
pub use container::stats::{
    InterfaceStats, Meter, ProcessTable, Reading, Stats, interfaces as parse_interfaces,
};
pub use container::terminal;
pub use container::{Containers, Logs};
pub use copies::handle::{Backups, Copies};
pub use dockerfile::health_json;
pub use engine::Engine;
pub use error::{Error, ErrorKind, Result};
pub use events::{Event, EventKind, EventReader};
pub use heal::HealReport;
pub use host::disk::Disk;
pub use host::headroom::memory_headroom;
pub use host::socket;
pub use host::system;
pub use image::copy::is_cluster_copy;
pub use image::history::HistoryEntry;
pub use image::import::NewImage;
pub use image::task_images::{ImageUses, RequestedUpdates, TaskImage};
pub use image::upkeep::{ImagePrune, ImagePruneReport};
pub use image::{Images, matches_reference};
pub use images::layer::expand_xz_or_bzip2;
pub use images::store::{BlobStatus, Ingest, StoreError};
pub use images::{
    Change, ChangeKind, CredentialLocation, CredentialProvider, CredentialSource, Credentials,
    Damage, Digest, DiskUsage, GcKind, Image, ImageSummary, KeepReason, LayerPatch, LayerState,
    ListEntry, Loaded, ManifestList, NoProgress, Peers, Platform, Progress, PullEvent, PullOptions,
    PushEvent, Pushed, Reference, RemoteImage, Removed, RepairAction, Repository, StoredObject,
    UploadState, check_credentials, choose_base, credentials, current_digest, look_up, registry_of,
    remote_manifest, search,
};
pub use isolation::apparmor::apparmor_problem;
pub use network::resolver::TTL as NAME_TTL_SECONDS;
pub use network::{Driver, Endpoint, Network, NetworkSpec, OverlaySpec, PortMapping, Protocol};
pub use networking::{Networks, answer_names, predefined};
pub use prune::{PruneReport, PruneSpec};
pub use prune_condition::PruneCondition;
pub use record::health::{Health, HealthLog, HealthStatus};
pub use record::id::random_id;
pub use record::lifecycle::UNKNOWN_EXIT_CODE;
pub use record::request::{DockerOptions, ExecSpec, LogOptions, Release, RunSpec, Stdio};
pub use record::sockets::{OpenPorts, SocketReader};
pub use record::{
    Backoff, Container, ExitStatus, IdRange, Mount, MountKind, ProcessConfig, Record, State, Status,
};
pub use rootfs::in_root::resolve as resolve_in_root;
pub use runtime::detach::{reset_inherited, reset_oom_score};
pub use runtime::monitor::attach as attach_packet;
pub use state::private::private_directory;
pub use volume::changes::{TreeChanges, changed_since};
pub use volume::draft::VolumeDraft;
pub use volume::folder::Folder;
pub use volume::operations::{disk_fault, named_volumes, needed_volumes, volume_cache};
pub use volume::writers::ActiveWriter;
pub use volume::{Volume, Volumes, size as size_of_tree};
pub use workspace::{BuildWorkspace, user_in};

/// The label of this host's part of a network of the cluster. Its value is the cluster's ID of the
/// network.
pub const CLUSTER_NETWORK_LABEL: &str = "mini.network.id";
/// The label of a container that runs a task of a cluster: the ID of the task.
pub const TASK_LABEL: &str = "mini.task.id";

/// The label with the ID of a task's service.
pub const SERVICE_ID_LABEL: &str = "mini.service.id";
/// The label with the name of a task's service.
pub const SERVICE_NAME_LABEL: &str = "mini.service.name";
/// The label with the names of the services that a task depends on, separated by commas.
pub const DEPENDENCIES_LABEL: &str = "mini.service.dependencies";

/// The label of a task that the restart policy has made, in place of one that had ended.
pub const RESTART_LABEL: &str = "mini.task.restart";
/// The label of the objects that `minictl adopt` has created.
pub const ADOPTED_LABEL: &str = "mini.adopted";
pub use spec::COMPOSE_PROJECT_LABEL;

/// The label with the name of an object's stack.
const STACK_LABEL: &str = "com.docker.stack.namespace";
/// The label with which they name the service of a container.
pub const COMPOSE_SERVICE_LABEL: &str = "com.docker.compose.service";
/// The label with the directory of a container's project.
pub const COMPOSE_DIRECTORY_LABEL: &str = "com.docker.compose.project.working_dir";
/// The label with the compose files of a container's project, separated by commas.
pub const COMPOSE_FILES_LABEL: &str = "com.docker.compose.project.config_files";
/// The label with the files of `--env-file` for a container's project, separated by commas.
pub const COMPOSE_ENV_FILES_LABEL: &str = "com.docker.compose.project.environment_file";
/// The label with the dependencies of a container: `SERVICE:CONDITION:RESTART`, separated by
/// commas.
pub const COMPOSE_DEPENDS_ON_LABEL: &str = "com.docker.compose.depends_on";
