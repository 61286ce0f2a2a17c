//! Options of a monitor.

use std::ffi::OsString;
use std::net::SocketAddrV4;
use std::os::fd::RawFd;
use std::path::PathBuf;
use std::time::Duration;

use crate::{ContainerId, Runtime};

/// Options of a monitor.
#[derive(Debug)]
pub struct Options {
    /// The runtime that creates the container.
    pub runtime: Runtime,
    /// The program of another OCI runtime, which creates the container's processes.
    pub external_runtime: Option<PathBuf>,
    /// IPv6 sockets, listening or bound for UDP, each with the address that its clients are
    /// forwarded to.
    pub forwards: Vec<(RawFd, SocketAddrV4)>,
    /// The OCI bundle.
    pub bundle: PathBuf,
    /// The parent of the containers' cgroups. The monitor leaves its caller's cgroup and moves
    /// there.
    pub cgroup_parent: String,
    /// A file that the caller has locked (flock(2)). It stays locked while the monitor runs.
    pub lock_fd: RawFd,
    /// The log.
    pub log: PathBuf,
    /// The size in bytes at which the log is rotated; 0 for never.
    pub log_max_size: u64,
    /// The maximum number of log files.
    pub log_max_files: u32,
    /// The file for the record of the exit.
    pub exit_file: PathBuf,
    /// A connected socket of the client that starts the container.
    pub attach_fd: Option<RawFd>,
    /// The path of the socket for other clients.
    pub attach_socket: Option<PathBuf>,
    /// Pass on standard input from the clients.
    pub stdin: bool,
    /// Gets the result of the start.
    pub report_fd: RawFd,
    /// The health check: a [`super::health::Check`] as JSON.
    pub health_check: Option<PathBuf>,
    /// The file for the health status and the last results.
    pub health_file: Option<PathBuf>,
    /// Runs when the health status has changed, with `healthy` or `unhealthy` as its last argument.
    pub health_command: Vec<OsString>,
    /// Runs after the host's nftables have changed, or the resolver has ended. Only one of the
    /// monitors with the same lock file runs it.
    pub firewall_command: Vec<OsString>,
    /// Locked while that command runs.
    pub firewall_lock: Option<PathBuf>,
    /// Contains the process ID of the resolver.
    pub resolver_file: Option<PathBuf>,
    /// The container is killed when this lease expires: see [`sys::lease`].
    pub lease_file: Option<PathBuf>,
    /// The monitor executes this after the container's end.
    pub exit_command: Vec<OsString>,
    /// Runs if the monitor is killed.
    pub watchdog_command: Vec<OsString>,
    /// Keep the container's network after its end until its connections have delivered all data.
    pub linger: Option<Linger>,
    /// The container.
    pub id: ContainerId,
}

/// How to keep the network of a container that has ended.
#[derive(Debug, Clone)]
pub struct Linger {
    /// Locked (flock(2)) while the network is kept, starting before the exit is recorded.
    pub file: PathBuf,
    /// The parent of the containers' cgroups.
    pub cgroup_parent: String,
    /// The network is released after this time, even if some data is undelivered.
    pub timeout: Duration,
    /// Executed after the network was released.
    pub command: Vec<OsString>,
}
