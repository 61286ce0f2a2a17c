//! Errors of container operations.

use std::io;

use sys::error::chain;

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
        /// Its object.
        object: String,
        /// The kernel's answer.
        source: io::Error,
    },
    /// This node runs no containers.
    #[error("this node can't run containers: {0}")]
    NoContainers(String),
    /// The daemon is ending.
    #[error("{0} was interrupted")]
    Interrupted(&'static str),
}

impl Failure {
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
