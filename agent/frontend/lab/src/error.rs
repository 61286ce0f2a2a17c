//! Errors of labs.

use std::fmt;
use std::io;
use std::path::PathBuf;

/// A result of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of a lab.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An invalid argument.
    #[error("invalid {what} {value:?}: {reason}")]
    Invalid {
        /// What the value is for, such as `lab name`.
        what: &'static str,
        /// The value as it was given.
        value: String,
        /// Why it is invalid, and what is valid.
        reason: String,
    },

    /// The caller is not root, and only root can create namespaces and cgroups.
    #[error("permission denied: run as root, for example with sudo")]
    NotRoot,

    /// A lab with this name exists.
    #[error("lab `{0}` is already up; choose another --name, or remove it with `{command}`", command = down_command(.0))]
    UpAlready(String),

    /// A lab with this name is running with another root directory.
    #[error(
        "a lab named `{name}` is already up with another --root (its processes are in {}); choose another --name",
        .cgroup.display()
    )]
    OtherRoot {
        /// The lab.
        name: String,
        /// One of the lab's cgroups.
        cgroup: PathBuf,
    },

    /// The lab does not exist.
    #[error("lab `{name}` is not up: {} does not exist{}", .directory.display(), Orphans(.directory, .orphans))]
    NotUp {
        /// The lab.
        name: String,
        /// Where it would be.
        directory: PathBuf,
        /// A cgroup with processes of a lab of that name, which has another root or lost its
        /// directory.
        orphans: Option<PathBuf>,
    },

    /// The lab was interrupted before its record was written.
    #[error("lab `{0}` was interrupted while it was starting; remove it with `{command}`", command = down_command(.0))]
    Incomplete(String),

    /// Another command is changing the lab.
    #[error(
        "lab `{0}` is being changed by another minictl; wait for it or stop it, then try again"
    )]
    Busy(String),

    /// A process of the lab can't take it down.
    #[error("lab `{0}` can't be removed from inside; exit `minictl lab exec` first")]
    InsideLab(String),

    /// A node that the lab does not have.
    #[error("lab `{lab}` has no node {node:?}: it has {}", .known.join(", "))]
    NoSuchNode {
        /// The lab.
        lab: String,
        /// The name as given.
        node: String,
        /// The names it has.
        known: Vec<String>,
    },

    /// The host could not be created.
    #[error("create host {node}: {reason}")]
    Host {
        /// The host.
        node: String,
        /// The error that the host reported.
        reason: String,
    },

    /// The process that holds a host's namespaces has ended.
    #[error("the process of host {node} has exited; remove the lab with `{command}`", command = down_command(.lab))]
    Lost {
        /// The lab.
        lab: String,
        /// The host.
        node: String,
    },

    /// The daemon's state does not allow the request.
    #[error("{node} {reason}")]
    Refused {
        /// The node.
        node: String,
        /// Why not, after the node's name: `is paused already`.
        reason: String,
    },

    /// A daemon has ended while it was starting.
    #[error("the daemon of {node} {how} right after its start{}", Tail(.log))]
    Ended {
        /// The node.
        node: String,
        /// `exited with code 1` or `was killed by signal 9`.
        how: String,
        /// The last lines of its log.
        log: String,
    },

    /// A daemon does not listen on its socket.
    #[error("the daemon of {node} does not listen on {} after {seconds} s{}", .socket.display(), Tail(.log))]
    NotListening {
        /// The node.
        node: String,
        /// The socket it should listen on.
        socket: PathBuf,
        /// How long it was waited for.
        seconds: u64,
        /// The last lines of its log.
        log: String,
    },

    /// A call to a daemon failed while the cluster was formed.
    #[error("{operation} {node}")]
    Cluster {
        /// `start the cluster on` or `join`.
        operation: &'static str,
        /// The node.
        node: String,
        /// What the caller's [`Cluster`](crate::Cluster) said.
        source: Box<dyn std::error::Error + Send + Sync>,
    },

    /// No mounted cgroup hierarchy can track the hosts' processes.
    #[error("no cgroup hierarchy is mounted: mount cgroup2 at /sys/fs/cgroup")]
    NoCgroups,

    /// Some killed processes of the lab are still running.
    #[error("{} is still there {seconds} s after its processes were killed: {left}", .cgroup.display())]
    ProcessesLeft {
        /// The cgroup.
        cgroup: PathBuf,
        /// What is in there, or what the kernel says.
        left: String,
        /// How long it was waited for.
        seconds: u64,
    },

    /// `lab.json` is damaged.
    #[error("read {}: not a lab's record", .path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// What the parser says.
        source: serde_json::Error,
    },

    /// The network refused.
    #[error(transparent)]
    Network(#[from] network::Error),

    /// An I/O error.
    #[error("{operation} {object}")]
    System {
        /// What was being done, e.g. `make directory`.
        operation: &'static str,
        /// The object of the operation.
        object: String,
        /// The refusal.
        source: io::Error,
    },
}

impl Error {
    /// Returns a function for `map_err` that adds the operation and its object to an I/O error.
    pub(crate) fn system<E: Into<io::Error>>(
        operation: &'static str,
        object: impl fmt::Display,
    ) -> impl FnOnce(E) -> Error {
        move |source| Error::System {
            operation,
            object: object.to_string(),
            source: source.into(),
        }
    }

    /// Whether a program to be executed does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Error::System { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }
}

fn down_command(name: &str) -> String {
    if name == crate::DEFAULT_NAME {
        "minictl lab down".to_owned()
    } else {
        format!("minictl lab down --name {name}")
    }
}

struct Tail<'a>(&'a str);

impl fmt::Display for Tail<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            "" => f.write_str("; its log is empty"),
            log => write!(f, "; its log ends with:\n{log}"),
        }
    }
}

struct Orphans<'a>(&'a PathBuf, &'a Option<PathBuf>);

impl fmt::Display for Orphans<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(cgroup) = self.1 else {
            return Ok(());
        };
        write!(
            f,
            ", but a lab with that name has processes in {}: use the --root that it was started with; if that \
             directory is lost, make {} and try again",
            cgroup.display(),
            self.0.display()
        )
    }
}
