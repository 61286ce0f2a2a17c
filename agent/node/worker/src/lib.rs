#![forbid(unsafe_code)]
//! The worker of a node: it runs the tasks that the managers assign to it, and reports their status.
//!
//! [`step`](mod@step) is a pure function that decides what a task does next. [`Worker`] tracks the tasks of this node, has an
//! [`Executor`] carry out each step, and queues reports. [`Worker::serve`] talks to a manager. [`EngineExecutor`] is the
//! executor that runs containers. Its [`Distribution`] exchanges images with other nodes.
//!
//! A worker decides nothing about which tasks there are. It never ends a container because a session, a manager or the daemon was
//! lost: only because the managers said so, or because the container says that it is unhealthy. Secrets are in memory, here and in
//! the files that containers are given, and nowhere else.

mod actor;
mod assigned_task;
mod assignments;
mod distribution;
mod docker_socket;
mod drain;
mod entry;
mod errand;
mod event;
mod executor;
mod fabric;
mod failure;
mod local;
mod network_updater;
mod outbox;
mod serve;
mod state;
pub mod step;
mod unavailable;
mod usage;
mod worker;

#[cfg(test)]
mod contract;
#[cfg(test)]
mod fake;
#[cfg(test)]
mod worker_tests;

pub use crate::fabric::{AvoidedNodes, DesiredNetworkState};
pub use assigned_task::AssignedTask;
pub use distribution::{Dial, Distribution};
pub use executor::{
    Container, Executor, LogLine, LogOptions, Logs, NetworkReport, Pulled, Reading,
};
pub use failure::Failure;
pub use local::{AddressChanges, EngineExecutor, NodeInfo, Tunnel, running_tasks, used_ranges};
pub use unavailable::UnavailableExecutor;
pub use usage::Measurement;
pub use worker::{Worker, WorkerStats};
