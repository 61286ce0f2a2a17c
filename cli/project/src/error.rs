//! Why a command on a project failed.

use std::io;
use std::path::{Path, PathBuf};

/// The result of this crate's functions.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A failure of a command on a project.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The engine failed.
    #[error(transparent)]
    Engine(#[from] engine::Error),
    /// Something failed for one service.
    #[error("service {name}")]
    Service {
        /// The name of the service.
        name: String,
        /// The error that occurred.
        source: Box<Error>,
    },
    /// The files and the command line ask for something that can't be done.
    #[error("{0}")]
    Invalid(String),
    /// A container did not reach the state that was waited for.
    #[error("{0}")]
    NotReady(String),
    /// A container that should run is paused.
    #[error("{0} is paused; resume it with `minictl unpause {0}`")]
    Paused(String),
    /// The services that are to be started have no containers.
    #[error("there is no container to start; create them with `minictl up -d`")]
    NothingToStart,
    /// The command of a hook failed.
    #[error("hook {0}")]
    Hook(String),
    /// The caller cancelled the command.
    #[error("interrupted")]
    Cancelled,
    /// A file operation failed.
    #[error("{operation} {}", path.display())]
    Io {
        /// The verb.
        operation: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

impl Error {
    pub(crate) fn io(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
        let path = path.to_owned();
        move |source| Error::Io {
            operation,
            path,
            source,
        }
    }

    pub(crate) fn of_service(self, name: &str) -> Error {
        match self {
            Error::Cancelled => self,
            other => Error::Service {
                name: name.to_owned(),
                source: Box::new(other),
            },
        }
    }
}
