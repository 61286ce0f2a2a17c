//! Defines the errors of this crate, which also prints them all.

use std::fmt::Display;
use std::io;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Engine(#[from] engine::Error),
    #[error(transparent)]
    Network(#[from] network::Error),
    #[error("read or write JSON")]
    Json(#[from] serde_json::Error),
    #[error("read {answer}")]
    Unreadable {
        answer: String,
        source: serde_json::Error,
    },
    #[error("{operation}")]
    Io {
        operation: String,
        source: io::Error,
    },
    #[error("Docker refuses {request}: {message}")]
    Docker {
        request: String,
        status: u16,
        message: String,
    },
    #[error("{0}")]
    Failed(String),
}

impl Error {
    pub(crate) fn io(operation: &str, object: impl Display) -> impl FnOnce(io::Error) -> Error {
        move |source| Error::Io {
            operation: format!("{operation} {object}"),
            source,
        }
    }

    /// Wraps the reason why another program's `answer` can't be understood.
    pub(crate) fn unreadable(answer: String) -> impl FnOnce(serde_json::Error) -> Error {
        move |source| Error::Unreadable { answer, source }
    }
}

/// Returns an error with a formatted message.
macro_rules! fail {
    ($($part:tt)*) => {
        return Err($crate::error::Error::Failed(format!($($part)*)))
    };
}
pub(crate) use fail;

/// Turns the engine's answer that an object doesn't exist into `None`.
pub(crate) fn if_found<T>(result: engine::Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == engine::ErrorKind::NotFound => Ok(None),
        other => Ok(Some(other?)),
    }
}
