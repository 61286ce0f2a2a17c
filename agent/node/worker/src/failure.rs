//! Errors of container operations.

use std::io;

use engine::ErrorKind;
use model::Cause;
use sys::error::{chain, root};

/// A failed container operation. The message is for users, and includes all causes.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Failure {
    /// An engine error.
    #[error("{}", chain(.0))]
    Engine(#[from] engine::Error),
    /// A network error.
    #[error("{}", chain(.0))]
    Network(#[from] network::Error),
    /// An HTTP proxy error.
    #[error("{}", chain(.0))]
    Ingress(#[from] ingress::Error),
    /// The history can't be read.
    #[error("{}", chain(.0))]
    History(#[from] recorder::Error),
    /// A text of the service has an unknown placeholder.
    #[error(transparent)]
    Placeholder(#[from] model::template::UnknownPlaceholder),
    /// The request is invalid on this node.
    #[error("{0}")]
    Invalid(String),
    /// The kernel refused.
    #[error("{operation} {object}: {source}")]
    Io {
        /// The operation.
        operation: &'static str,
        /// The object of the operation.
        object: String,
        /// The kernel's answer.
        source: io::Error,
    },
    /// This node runs no containers.
    #[error("this node can't run containers: {0}")]
    NoContainers(String),
    /// The name of another node, and why it takes no data.
    #[error("can't send to {0}: {1}")]
    Unreachable(String, String),
    /// The daemon is ending.
    #[error("{0} was interrupted")]
    Interrupted(&'static str),
}

impl Failure {
    /// The cause to report for a task that fails with this.
    pub(crate) fn task_cause(&self) -> Cause {
        use io::ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
        match root(self).downcast_ref().map(io::Error::kind) {
            Some(StorageFull | QuotaExceeded | ReadOnlyFilesystem) => Cause::Disk,
            _ => Cause::Unspecified,
        }
    }

    pub(crate) fn io(
        operation: &'static str,
        object: impl std::fmt::Display,
    ) -> impl FnOnce(io::Error) -> Failure {
        let object = object.to_string();
        move |source| Failure::Io {
            operation,
            object,
            source,
        }
    }
}

/// Maps "not found" to `None`.
pub(crate) fn absent<T>(result: engine::Result<T>) -> Result<Option<T>, Failure> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => Ok(Some(other?)),
    }
}

/// A process that has ended meanwhile needs nothing more.
pub(crate) fn ended_is_fine(result: engine::Result<()>) -> Result<(), Failure> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::Conflict | ErrorKind::NotFound) => Ok(()),
        other => Ok(other?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_disk_is_recognised_by_the_kernels_error() {
        let cause = |kind: io::ErrorKind| {
            Failure::io("write", "the disk is full")(kind.into()).task_cause()
        };
        assert_eq!(cause(io::ErrorKind::StorageFull), Cause::Disk);
        assert_eq!(cause(io::ErrorKind::NotFound), Cause::Unspecified);
    }
}
