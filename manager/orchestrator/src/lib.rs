#![forbid(unsafe_code)]
//! All decisions of the managers about services. The input is the state ([`store::View`]), the time and new IDs; the output is a [`Plan`]
//! of changes, which the caller commits. There is no clock, no randomness, no file access and no async task, so the same input gives the
//! same plan.
//!
//! - [`service`]: the tasks of a service: slots, restarts, jobs. [`rollout`] paces updates, [`gate`] delays starts, [`restart`] delays
//!   restarts, and [`reaper`] removes old tasks. Before a task stops, every node must know that it no longer receives requests (`drain`,
//!   [`acks`]).
//! - [`planner`]: what is planned when, and how plans become transactions.
//! - [`status`]: the progress of a service, for people. [`stability`]: whether its tasks work.
//! - [`scheduler`]: which node runs a task, or why none can. [`constraint`]: placement constraints. [`data`]: which nodes have the
//!   volumes and directories that a task needs.
//! - [`allocator`]: ranges of networks, virtual addresses, published ports, node numbers. [`endpoints`]: where the tasks of services are
//!   reached.
//! - [`stack`]: deployments and removals of stacks. [`autoscale`]: changes of the number of replicas.
//! - [`images`]: which nodes keep an image that was pushed to the cluster, and who downloads a layer from whom.
//!
//! Invariant: planning twice changes nothing. After a plan is committed, the next one is empty or makes further progress.

pub mod acks;
pub mod allocator;
pub mod autoscale;
pub mod check;
pub mod constraint;
pub mod data;
mod drain;
pub mod endpoints;
pub mod gate;
pub mod images;
pub mod plan;
pub mod planner;
pub mod reaper;
pub mod restart;
pub mod rollout;
pub mod scheduler;
pub mod service;
pub mod stability;
pub mod stack;
pub mod status;

pub use acks::Acks;
pub use plan::{Ids, Plan};
