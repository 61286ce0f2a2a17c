#![forbid(unsafe_code)]
//! The worker of a node: it runs the tasks that the managers assign to it, and reports their
//! status.
//!
//! [`step`](mod@step) is a pure function that decides what a task does next. [`Worker`] tracks the
//! tasks of this node, has an [`Executor`] carry out each step, and queues reports.
//! [`Worker::serve`] talks to a manager. [`EngineExecutor`] is the executor that runs containers.
//! Its [`Distribution`] exchanges images with other nodes.
//!
//! A worker decides nothing about which tasks there are. It never ends a container because a
//! session, a manager or the daemon was lost: only because the managers said so, the container is
//! unhealthy, or the node leaves the cluster. The exception is a task that has asked for a lease:
//! see [`Volumes`]. Secrets are in memory, here and in the files that containers are given, and
//! nowhere else.
//!
//! After a restart it finds its containers by their label, and waits for the managers before it
//! changes anything.
//!
//! - **Without managers**, a task that ends is started again in its container: see `in_place`.
//! - **Health** is checked by the container's monitor. It replaces a file with the status and the
//!   last results, and the worker watches the directory. Nothing polls.
//! - **Ports:** a task only counts as running when it listens where the managers expect it to. The
//!   worker reads its sockets at growing intervals, and reports them: see `listening`.
//! - **Secrets** are in the managers' encrypted log and snapshots, and in memory. A node gets only
//!   those that its tasks name, as files in a tmpfs, and loses them with the task. No answer to a
//!   person contains them.
//! - **Logs and exec** are requests: the leader asks the node, and the node calls back. Both
//!   streams are connected by channels of limited size, so a slow reader slows down the writer.

mod actions;
mod actor;
mod assigned_task;
mod assignments;
mod distribution;
mod docker_socket;
mod drain;
mod entry;
mod event;
mod executor;
mod fabric;
mod failure;
mod history_reader;
mod hooks;
mod in_place;
mod listening;
mod local;
mod network_updater;
mod node_request;
mod outbox;
mod serve;
mod sockets;
mod startup;
mod state;
pub mod step;
mod turns;
mod unavailable;
mod usage;
mod volumes;
mod worker;

#[cfg(test)]
mod contract;
#[cfg(any(test, feature = "fake"))]
mod fake;
#[cfg(test)]
mod worker_tests;

pub use crate::fabric::{DesiredNetworkState, NodeHints, OverlayPath};
pub use assigned_task::AssignedTask;
pub use distribution::{Dial, Distribution};
pub use executor::{
    Container, Executor, GraceExtension, LogLine, LogOptions, Logs, NetworkReport, PullCounters,
    Reading,
};
pub use failure::Failure;
#[cfg(any(test, feature = "fake"))]
pub use fake::FakeExecutor;
pub use history_reader::HistoryReader;
pub use local::{
    AddressChanges, EngineExecutor, NodeInfo, Tunnel, keep_repaired, open_node_ports,
    running_tasks, used_ranges,
};
pub use unavailable::UnavailableExecutor;

pub use volumes::Volumes;
pub use worker::{Worker, WorkerStats};
