//! The OCI runtime behind `minirun`: runs containers with Linux namespaces and cgroups.
//!
//! This starts a container from a bundle, and removes it:
//!
//! ```no_run
//! use runtime::{ContainerId, CreateOptions, Runtime};
//!
//! let runtime = Runtime::new("/run/minirun");
//! let id: ContainerId = "web".parse()?;
//!
//! let mut container = runtime.create(&id, "/srv/bundle".as_ref(), CreateOptions::default())?;
//! container.start()?;
//!
//! let force = true;
//! runtime.delete(&id, force)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! [`Runtime`] manages the containers of a state directory: create, start, kill, delete, exec and
//! the other operations of the OCI runtime specification. The parent process validates the
//! specification and makes an immutable plan, which the container's init carries out.
//!
//! It does not download anything or configure networks, and leaves no mounts on the host.
//!
//! # Where is it?
//!
//! | question | look in |
//! |---|---|
//! | What does `--runtime` leave to the other runtime? | `external.rs` |
//! | Who answers a published port over IPv6? | `monitor/forward.rs`, `sys/proxy/`, `agent/host/network/src/ports.rs` |
//! | How is a container saved and restored? | `checkpoint/` |
//! | What does a container inherit from the caller of `minictl`? | `detach.rs` |
//! | When is a container unhealthy? | `monitor/health/` |
//! | Which system calls may a container make? | `seccomp/` |
//! | What confines the ingress, the backups and the readers of a commit? | `sandbox/` |
//! | What is hidden below `/proc` and `/sys`? | `system_paths.rs` |
//! | What keeps the network after a container has ended? | `monitor/linger.rs`, `agent/host/network/src/linger.rs` |

pub mod cgroup;
pub mod command;
pub mod detach;
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
pub mod log;
pub mod monitor;
pub mod sandbox;
pub mod seccomp;
pub mod system_paths;

mod capabilities;
mod checkpoint;
mod console;
mod error;
mod external;
mod hooks;
mod id;
mod logging;
mod mountinfo;
mod mounts;
mod network;
mod notify;
mod options;
mod process;
mod rlimits;
mod rootfs;
mod runtime;
mod safefs;
mod spec;
mod state;
mod sys;
mod user_namespace;

pub use error::{Error, ErrorKind, Result};
pub use id::ContainerId;
pub use mountinfo::{mount_below, mount_inside};
pub use mounts::idmap::{can_map_ids, create_files_as};
pub use mounts::{clone_mount, mount_detached};
pub use options::{
    CgroupDriver, CheckpointOptions, CreateOptions, ExecOptions, StartBarrier, Stdio, Terminal,
};
pub use process::exec::ExecProcess;
pub use process::start::Created;
pub use runtime::Runtime;
pub use state::{State, Status};
pub use sys::descriptors::close_on_exec_from;
pub use sys::reexec::{protect, protected};
pub use user_namespace::UserNamespace;
