#![forbid(unsafe_code)]
//! The HTTP ingress of a node: a reverse proxy that spreads requests over the tasks of services. It
//! is a process of its own (`mini-ingress`), so that it outlives the daemon. A [`Client`]
//! configures it over a socket.
//!
//! - [`Client::ensure`] starts the process if none runs, and puts a new one in place of an older
//!   one without a connection lost.
//! - [`Client::apply`] tells it what to serve, and returns when it is served.
//!
//! The process runs in a [sandbox](runtime::sandbox), so it can neither open a file nor bind a
//! port. It opens its log and its control socket before it enters that, and the client binds the
//! ports for it.

mod backend;
mod client;
mod clock;
pub mod command;
mod config;
mod control_socket;
mod departure;
mod evidence;
mod log;
mod mutex;
mod protocol;
mod proxy;
mod sender;
mod server;
mod service;
mod shares;
mod site;
mod stats;
mod table;
mod tls;
mod upload;

pub use client::{Client, Error, Result};
pub use config::{Backend, Certificate, Config, Listener, Problem, Protocol, Route, TaskNames};
pub use log::log_files;
pub use protocol::Applied;
#[cfg(any(test, feature = "fuzz"))]
pub use proxy::fuzz;
pub use service::{Service, Task};
pub use stats::{BackendStats, MaintenanceTimes, ServiceStats, SiteTraffic, Stats};
