//! The OCI runtime behind `minirun`: runs containers with Linux namespaces and cgroups.
//!
//! [`Runtime`] manages the containers of a state directory: create, start, kill, delete, exec and the other operations of the OCI runtime
//! specification. The parent process validates the specification and makes an immutable plan, which the container's init carries out.
//!
//! It does not download anything or configure networks, and leaves no mounts on the host.

pub mod cgroup;
pub mod command;
pub mod detach;
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
pub mod log;
pub mod monitor;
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
pub use mountinfo::mount_below;
pub use mounts::idmap::{can_map_ids, create_files_as};
pub use mounts::{clone_mount, mount_detached};
pub use options::{
    CgroupDriver, CheckpointOptions, CreateOptions, ExecOptions, StartGate, Stdio, Terminal,
};
pub use process::exec::ExecProcess;
pub use process::start::Created;
pub use runtime::Runtime;
pub use state::{State, Status};
pub use sys::descriptors::close_on_exec_from;
pub use sys::reexec::{protect, protected};
pub use user_namespace::UserNamespace;
