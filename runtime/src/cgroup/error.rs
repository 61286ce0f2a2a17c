//! Errors of cgroups.

use std::io;
use std::path::PathBuf;

/// What an ordinary user needs for cgroups.
pub(super) const NEEDS_DELEGATION: &str = "without root, this needs cgroup v2 and a systemd user session with the package dbus-user-session";

#[derive(Debug, thiserror::Error)]
pub(crate) enum CgroupError {
    /// The path leaves the hierarchy, or is not valid.
    #[error("cgroup path {path:?} is not valid: {reason}")]
    Path {
        /// The path.
        path: String,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// No cgroup hierarchy is mounted.
    #[error("no cgroup hierarchy is mounted: mount cgroup2 at /sys/fs/cgroup")]
    NoHierarchy,
    /// The container of an ordinary user has no cgroup.
    #[error("the container has no cgroup: {NEEDS_DELEGATION}")]
    NotDelegated,
    /// Systemd has not created the scope.
    #[error(
        "systemd can't create scope {unit} for the container: {reason}. Without --systemd-cgroup, cgroups are created without systemd"
    )]
    Scope {
        /// The scope's name.
        unit: String,
        /// The message of systemd.
        reason: String,
    },
    /// This machine can't enforce the limit.
    #[error("{limit} can't be set: {reason}")]
    Unsupported {
        /// The limit and its value.
        limit: String,
        /// What is missing, and what to do.
        reason: String,
    },
    /// The kernel refused the value.
    #[error("the kernel refuses {value:?} for {}: {hint}", file.display())]
    Refused {
        /// The file that was written to.
        file: PathBuf,
        /// The value that was written.
        value: String,
        /// A hint on what to do.
        hint: String,
        /// The kernel's error.
        source: io::Error,
    },
    /// An operation on a file or directory of the hierarchy has failed.
    #[error("can't {operation} {}", path.display())]
    Io {
        /// A verb.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The kernel's error.
        source: io::Error,
    },
    /// The kernel has refused the program for device rules.
    #[error("can't {operation} the device program of {}: this needs a kernel with CONFIG_CGROUP_BPF, and CAP_SYS_ADMIN or CAP_BPF", cgroup.display())]
    DeviceProgram {
        /// The operation that failed: `load` or `attach`.
        operation: &'static str,
        /// The container's directory.
        cgroup: PathBuf,
        /// The kernel's error.
        source: io::Error,
    },
    /// Something took too long.
    #[error("{what} of {} after {seconds} s", path.display())]
    Timeout {
        /// What has not finished.
        what: &'static str,
        /// The cgroup's directory.
        path: PathBuf,
        /// The timeout.
        seconds: u64,
    },
}

impl CgroupError {
    pub(super) fn io(
        operation: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| CgroupError::Io {
            operation,
            path,
            source,
        }
    }
}

/// Result of this module.
pub(super) type Result<T, E = CgroupError> = std::result::Result<T, E>;

impl From<CgroupError> for crate::Error {
    fn from(error: CgroupError) -> crate::Error {
        let message = error.to_string();
        let kind = match &error {
            CgroupError::Path { .. } => crate::ErrorKind::InvalidSpec,
            CgroupError::NoHierarchy | CgroupError::NotDelegated | CgroupError::Scope { .. } => {
                crate::ErrorKind::Unsupported
            }
            CgroupError::Unsupported { .. } | CgroupError::Refused { .. } => {
                crate::ErrorKind::Limit
            }
            CgroupError::DeviceProgram { .. } => crate::ErrorKind::Unsupported,
            CgroupError::Io { source, .. } if source.kind() == io::ErrorKind::PermissionDenied => {
                crate::ErrorKind::Permission
            }
            CgroupError::Io { .. } | CgroupError::Timeout { .. } => crate::ErrorKind::Io,
        };
        match error {
            CgroupError::Refused { source, .. }
            | CgroupError::Io { source, .. }
            | CgroupError::DeviceProgram { source, .. } => {
                crate::Error::caused(kind, message, source)
            }
            _ => crate::Error::new(kind, message),
        }
    }
}
