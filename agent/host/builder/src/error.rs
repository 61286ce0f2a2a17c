//! Why a build failed.

use std::io;
use std::path::Path;

/// The result of a build, or of a part of it.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a build failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An instruction has a mistake, or has failed.
    #[error("{place}")]
    Instruction {
        /// The file and line, such as `Dockerfile:7`.
        place: String,
        /// The lines of the instruction, numbered; empty if it is about the whole file.
        excerpt: String,
        /// The cause.
        source: Box<Error>,
    },
    /// The request or the Dockerfile asks for something that can't be done. The text says what to
    /// change.
    #[error("{0}")]
    Invalid(String),
    /// The client expects a policy to be enforced.
    #[error(
        "the build has a policy, which can't be enforced here; to build without it, use --policy disabled=true"
    )]
    Policy,
    /// The command of `RUN` has failed.
    #[error("the command exited with code {0}")]
    Command(i32),
    /// The kernel has killed the command of `RUN`.
    #[error("the command ran out of memory and was killed")]
    OutOfMemory,
    /// The command of `RUN` has needed more memory than its tenant may use.
    #[error(
        "the command was killed at its limit of {} MiB of memory; that is the `--quota memory` of `minictl follow add`, and at most half of the server's memory",
        .0.0 >> 20
    )]
    MemoryLimit(spec::size::ByteSize),
    /// The build was interrupted, or another stage has failed.
    #[error("the build was cancelled")]
    Cancelled,
    /// A download, or a program that the build uses, has failed.
    #[error("can't {operation}: {why}")]
    External {
        /// Such as `download URL`.
        operation: String,
        /// The error message of the server or the program.
        why: String,
    },
    /// A file can't be read or written.
    #[error("can't {operation} {path}")]
    Io {
        /// The operation that failed, such as `read`.
        operation: &'static str,
        /// The file.
        path: String,
        /// The cause.
        source: io::Error,
    },
    /// An error of the engine, a registry or an image.
    #[error(transparent)]
    Engine(Box<engine::Error>),
    /// An error of the image store.
    #[error(transparent)]
    Store(#[from] images::StoreError),
}

impl Error {
    /// The message with its causes, and below it the lines of the Dockerfile.
    pub fn report(&self) -> String {
        let message = sys::error::chain(self);
        match self {
            Error::Instruction { excerpt, .. } => {
                format!("{message}\n{excerpt}").trim_end().to_owned()
            }
            _ => message,
        }
    }

    /// Returns a function for `map_err` that adds the operation and the file to an I/O error.
    pub fn io<E: Into<io::Error>>(
        operation: &'static str,
        path: &(impl AsRef<Path> + ?Sized),
    ) -> impl FnOnce(E) -> Error {
        move |source| Error::Io {
            operation,
            path: path.as_ref().display().to_string(),
            source: source.into(),
        }
    }
}

impl From<engine::Error> for Error {
    fn from(error: engine::Error) -> Error {
        Error::Engine(error.into())
    }
}

impl From<images::Error> for Error {
    fn from(error: images::Error) -> Error {
        engine::Error::from(error).into()
    }
}
