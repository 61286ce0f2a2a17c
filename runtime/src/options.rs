//! Options for creating containers and executing processes, besides their specifications.

use std::fs::File;
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use crate::error::{Error, Result};

/// Options for creating a container.
#[derive(Debug, Default)]
pub struct CreateOptions {
    /// The streams of init if it has no terminal.
    pub stdio: Stdio,
    /// The receiver of the terminal if `process.terminal` is set.
    pub terminal: Terminal,
    /// The rule for who can start the container.
    pub start_barrier: StartBarrier,
    /// The driver that creates the container's cgroup.
    pub cgroup_driver: CgroupDriver,
    /// Kill init when the caller of [`crate::Runtime::create`] ends.
    pub die_with_parent: bool,
    /// Descriptors 3 to 2 + n of the caller stay open in the container.
    pub preserve_fds: u32,
    /// Variables (`NAME=VALUE`) to add to the environment of init.
    pub env: Vec<String>,
    /// Give the container a socket for notifications to systemd, as `NOTIFY_SOCKET`.
    pub notify_socket: bool,
    /// MS_MOVE and chroot instead of pivot_root, for a root in an initial ram disk.
    pub no_pivot: bool,
    /// Keep the caller's session keyring.
    pub no_new_keyring: bool,
    /// A file for the process ID, written when the container is created.
    pub pid_file: Option<PathBuf>,
    /// A unix socket that gets the pidfd of init.
    pub pidfd_socket: Option<PathBuf>,
    /// The program of another OCI runtime, which creates the container's processes. Of the other
    /// options, only `stdio` applies then, and the caller becomes a subreaper.
    pub external: Option<PathBuf>,
    /// Restore the processes of this checkpoint instead of creating an init. They run at once, with
    /// the caller's streams, and `die_with_parent` has no effect.
    pub checkpoint: Option<CheckpointOptions>,
}

/// Options for saving a checkpoint, and for restoring it. See criu(8).
#[derive(Debug)]
pub struct CheckpointOptions {
    /// The directory of the checkpoint.
    pub image_path: PathBuf,
    /// The directory for CRIU's log, if it is another one.
    pub work_path: Option<PathBuf>,
    /// The container continues after it has been saved.
    pub leave_running: bool,
    /// Save only its memory. It continues.
    pub pre_dump: bool,
    /// Save only what has changed since this pre-dump, which is relative to `image_path`.
    pub parent_path: Option<String>,
    /// Allow open TCP connections.
    pub tcp_established: bool,
    /// Allow Unix sockets that are connected to other processes.
    pub external_unix_sockets: bool,
    /// Allow file locks.
    pub file_locks: bool,
    /// Allow a terminal or session that belongs to the caller's shell.
    pub shell_job: bool,
}

impl Default for CheckpointOptions {
    fn default() -> Self {
        CheckpointOptions {
            image_path: PathBuf::from("checkpoint"),
            work_path: None,
            leave_running: false,
            pre_dump: false,
            parent_path: None,
            tcp_established: false,
            external_unix_sockets: false,
            file_locks: false,
            shell_job: false,
        }
    }
}

/// Options for executing a process in a container.
#[derive(Debug, Default)]
pub struct ExecOptions {
    /// Its streams if it has no terminal.
    pub stdio: Stdio,
    /// The receiver of the terminal if `process.terminal` is set.
    pub terminal: Terminal,
    /// Descriptors 3 to 2 + n of the caller stay open in the process.
    pub preserve_fds: u32,
    /// A file for the process ID, written when the program is executed.
    pub pid_file: Option<PathBuf>,
    /// A unix socket that gets the pidfd of the process.
    pub pidfd_socket: Option<PathBuf>,
    /// The cgroup to run in, below that of the container.
    pub cgroup: Option<String>,
    /// Reset priorities, limits, processors and everything else that [`crate::detach`] lists,
    /// instead of inheriting them from the caller.
    pub reset_inherited: bool,
    /// If the container is paused, wait until it is resumed instead of failing.
    pub ignore_paused: bool,
}

/// Standard input, output and error.
#[derive(Debug, Default)]
pub enum Stdio {
    /// The caller's own streams. Callers of runc pass pipes and expect this. Don't use it for files
    /// of the host, because the container could open them again as `/dev/stdout`.
    #[default]
    Inherit,
    /// The given descriptors for standard input, output and error.
    Given([OwnedFd; 3]),
}

impl Stdio {
    /// `/dev/null` for all three.
    ///
    /// # Errors
    /// If the caller has too many open files, or `/dev/null` is missing.
    pub fn null() -> Result<Stdio> {
        let open = || {
            File::options()
                .read(true)
                .write(true)
                .open("/dev/null")
                .map(OwnedFd::from)
                .map_err(Error::sys("open", "/dev/null"))
        };
        Ok(Stdio::Given([open()?, open()?, open()?]))
    }
}

/// The receiver of the master of a terminal.
#[derive(Debug, Default)]
pub enum Terminal {
    /// The caller: [`crate::Created::terminal`].
    #[default]
    Caller,
    /// The caller, which copies the output to a pipe or a file. Lines end in LF instead of CR LF.
    Redirected,
    /// It is sent over this unix socket (SCM_RIGHTS).
    Socket(PathBuf),
}

/// The driver that creates the cgroup of a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CgroupDriver {
    /// This library, at `linux.cgroupsPath` below each hierarchy.
    #[default]
    Cgroupfs,
    /// Systemd creates a scope, and this library a cgroup in it; `linux.cgroupsPath` is
    /// `SLICE:PREFIX:NAME`.
    Systemd,
}

/// The rule for who can start a created container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StartBarrier {
    /// Only [`crate::Created::start`] can start the container. If [`crate::Created`] is dropped or
    /// its process dies, the container ends.
    #[default]
    Held,
    /// Any process can start the container, with [`crate::Runtime::start`].
    Open,
}
