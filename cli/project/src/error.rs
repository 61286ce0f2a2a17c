//! Why a command on a project failed.

use std::io;
use std::path::{Path, PathBuf};

use orchestrator::release::{Refusal, TURN_OFF};

/// The result of this crate's functions.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A failure of a command on a project.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The engine failed.
    #[error(transparent)]
    Engine(#[from] engine::Error),
    /// Its site can't be served.
    #[error(transparent)]
    Site(#[from] sites::Error),
    /// Its data can't be copied or returned.
    #[error(transparent)]
    Data(#[from] Refusal),
    /// The snapshot before a release failed, for this reason.
    #[error("the snapshot before the release has failed: {0}; {TURN_OFF}")]
    Snapshot(String),
    /// Something failed for one service.
    #[error("service {name}")]
    Service {
        /// The name of the service.
        name: String,
        /// The error that occurred.
        source: Box<Error>,
    },
    /// An automatic update has met another change of the project.
    #[error("the project doesn't run as it was last deployed, or has just changed")]
    Changed,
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
    /// A new container failed, and the one that it was to replace keeps running.
    #[error("{old} keeps running, because its replacement failed")]
    NotReplaced {
        /// The name of the old container.
        old: String,
        /// Why the new one failed.
        source: Box<Error>,
    },
    /// A new container failed, and the one that was stopped for it runs again.
    #[error("{old} was started again, because its replacement failed")]
    Returned {
        /// The name of the old container.
        old: String,
        /// Why the new one failed.
        source: Box<Error>,
    },
    /// A new container failed, and so did the restart of the one that was stopped for it.
    #[error(
        "{old} is down: it was stopped and can't be started again ({restart}), and its replacement failed"
    )]
    Down {
        /// The name of the old container.
        old: String,
        /// Why it can't be started.
        restart: String,
        /// Why the new one failed.
        source: Box<Error>,
    },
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
