//! The errors of this crate.

use std::io;

use rustic_core::RusticError;
use safeguards::backup::{Cause, Failure};

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// Why work on a repository has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The location or the keys are invalid.
    #[error(transparent)]
    Invalid(#[from] safeguards::backup::BackupError),
    /// No key of the repository fits.
    #[error("wrong password: use the one with which the first backup was made")]
    WrongPassword,
    /// Another process has a lock that excludes ours. The text describes that process.
    #[error("it is locked by {0}; try again when that has ended")]
    Locked(String),
    /// The storage or a local disk has failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A rule forbids it, or the repository is damaged.
    #[error(transparent)]
    Refused(#[from] Failure),
    /// The repository can't be used.
    #[error("{0}")]
    Repository(String),
}

impl Error {
    pub(crate) fn damage(message: impl Into<String>) -> Error {
        Failure::new(Cause::Damage, message).into()
    }
}

impl From<Box<RusticError>> for Error {
    fn from(error: Box<RusticError>) -> Error {
        if error.is_incorrect_password() {
            Error::WrongPassword
        } else {
            Error::Repository(error.display_log())
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Refused(failure) => failure,
            other => Failure::new(Cause::Other, sys::error::chain(&other)),
        }
    }
}
