//! Why a command can't run on another host, or can't get its files.

use std::io;

/// A failure at either end of a forwarded command. Its text is meant for the user.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The command line or a file asks for something that doesn't work.
    #[error("{0}")]
    Refused(String),
    /// The other host can't be reached, or the connection was lost.
    #[error("{0}")]
    Connection(String),
    /// A file or a stream can't be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Error {
    /// Refuses `what`, which works only on the machine where it is typed, and says what to do
    /// `instead`.
    pub fn needs_same_machine(what: &str, instead: &str) -> Error {
        Error::Refused(format!("{what} doesn't work on another host; {instead}"))
    }

    pub(crate) fn refused(message: impl Into<String>) -> Error {
        Error::Refused(message.into())
    }

    /// Describes a refusal because of another error.
    pub(crate) fn of(cause: &(dyn std::error::Error + 'static)) -> Error {
        Error::Refused(sys::error::chain(cause))
    }
}

impl From<String> for Error {
    fn from(message: String) -> Error {
        Error::Refused(message)
    }
}
