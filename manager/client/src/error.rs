//! Why a request has no answer.

use std::io;

use tonic::Code;

/// A failure to find or to ask a daemon. Its text is meant for the user.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An address, a context or a credential can't be used.
    #[error("{0}")]
    Setting(String),
    /// The daemon has refused the request, or can't be reached.
    #[error("{message}")]
    Request {
        /// The gRPC status code.
        code: Code,
        /// The message of the daemon, or what to do about the connection.
        message: String,
    },
    /// The runtime for the connection can't be started.
    #[error(transparent)]
    Runtime(io::Error),
}

impl Error {
    /// Returns whether a request has ended with this status code.
    pub fn is(&self, expected: Code) -> bool {
        matches!(self, Error::Request { code, .. } if *code == expected)
    }

    pub(crate) fn setting(message: impl Into<String>) -> Error {
        Error::Setting(message.into())
    }

    /// Describes a setting that is invalid because of another error.
    pub(crate) fn of(cause: &(dyn std::error::Error + 'static)) -> Error {
        Error::Setting(sys::error::chain(cause))
    }
}
