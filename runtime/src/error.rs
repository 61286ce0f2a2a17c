//! Errors of this crate.

use std::fmt::Display;

use nix::errno::Errno;

/// The result of an operation of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

type Source = Box<dyn std::error::Error + Send + Sync>;

/// An error: its kind, a message that names the operation and the object, and the cause as
/// `source`.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    kind: ErrorKind,
    message: String,
    #[source]
    source: Option<Source>,
}

/// Kinds of errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The container does not exist.
    NotFound,
    /// A container with this ID exists.
    AlreadyExists,
    /// The bundle, its `config.json` or an argument is invalid.
    InvalidSpec,
    /// The container's status does not allow this.
    WrongStatus,
    /// The program does not exist in the container: exit code 127.
    CommandNotFound,
    /// The program exists but can't be executed: exit code 126.
    CommandNotExecutable,
    /// A poststart hook has failed.
    Poststart,
    /// The kernel refuses a limit.
    Limit,
    /// The caller is not allowed to do this.
    Permission,
    /// The kernel or the machine does not support this.
    Unsupported,
    /// Any other error of a system call.
    Io,
}

impl ErrorKind {
    const ALL: [(ErrorKind, &'static str); 11] = [
        (ErrorKind::NotFound, "not_found"),
        (ErrorKind::AlreadyExists, "already_exists"),
        (ErrorKind::InvalidSpec, "invalid_spec"),
        (ErrorKind::WrongStatus, "wrong_status"),
        (ErrorKind::CommandNotFound, "command_not_found"),
        (ErrorKind::CommandNotExecutable, "command_not_executable"),
        (ErrorKind::Poststart, "poststart"),
        (ErrorKind::Limit, "limit"),
        (ErrorKind::Permission, "permission"),
        (ErrorKind::Unsupported, "unsupported"),
        (ErrorKind::Io, "io"),
    ];

    /// The name in reports between processes, such as `command_not_found`.
    pub fn as_str(self) -> &'static str {
        Self::ALL
            .iter()
            .find(|(kind, _)| *kind == self)
            .map_or("io", |(_, name)| name)
    }

    /// The reverse of [`ErrorKind::as_str`].
    pub fn from_name(name: &str) -> Option<ErrorKind> {
        Self::ALL
            .iter()
            .find(|(_, known)| *known == name)
            .map(|(kind, _)| *kind)
    }

    fn of(errno: Errno) -> ErrorKind {
        match errno {
            Errno::EPERM | Errno::EACCES => ErrorKind::Permission,
            Errno::ENOSYS | Errno::EOPNOTSUPP => ErrorKind::Unsupported,
            _ => ErrorKind::Io,
        }
    }
}

impl Error {
    /// An error without a cause.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Error {
        Error {
            kind,
            message: message.into(),
            source: None,
        }
    }

    /// An error with its cause.
    pub fn caused(kind: ErrorKind, message: impl Into<String>, source: impl Into<Source>) -> Error {
        Error {
            kind,
            message: message.into(),
            source: Some(source.into()),
        }
    }

    /// An [`ErrorKind::InvalidSpec`] error.
    pub(crate) fn invalid(message: impl Into<String>) -> Error {
        Error::new(ErrorKind::InvalidSpec, message)
    }

    /// Returns a function for `map_err` after a system call, which says that `operation` on
    /// `object` has failed.
    pub(crate) fn sys<E: Into<std::io::Error>>(
        operation: &str,
        object: impl Display,
    ) -> impl FnOnce(E) -> Error {
        let message = format!("{operation} {object}");
        move |error| {
            let error: std::io::Error = error.into();
            let kind = error
                .raw_os_error()
                .map_or(ErrorKind::Io, |code| ErrorKind::of(Errno::from_raw(code)));
            Error::caused(kind, message, error)
        }
    }

    /// The kind of the error.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns the error with another kind.
    pub(crate) fn with_kind(mut self, kind: ErrorKind) -> Error {
        self.kind = kind;
        self
    }

    /// Adds a message in front; this error becomes the cause.
    pub(crate) fn within(self, message: impl Display) -> Error {
        Error {
            kind: self.kind,
            message: message.to_string(),
            source: Some(Box::new(self)),
        }
    }

    /// The exit code for a command line: 127 and 126 as in a shell, otherwise 1.
    pub fn exit_code(&self) -> i32 {
        match self.kind {
            ErrorKind::CommandNotFound => 127,
            ErrorKind::CommandNotExecutable => 126,
            _ => 1,
        }
    }

    /// The error and all its causes in one line: `mount /proc: permission denied`.
    pub fn chain(&self) -> String {
        let mut text = self.to_string();
        let mut source = std::error::Error::source(self);
        while let Some(cause) = source {
            text.push_str(": ");
            text.push_str(&plain(&cause.to_string()));
            source = cause.source();
        }
        text
    }
}

/// Removes the number from messages such as `Permission denied (os error 13)`, and converts them to
/// lower case.
fn plain(text: &str) -> String {
    let Some((words, _)) = text.split_once(" (os error ") else {
        return text.to_owned();
    };
    let mut letters = words.chars();
    letters.next().map_or_else(String::new, |first| {
        first.to_lowercase().chain(letters).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chain_is_one_line() {
        let error = Error::sys("mount", "/proc")(Errno::EACCES).within("start c1");
        assert_eq!(error.chain(), "start c1: mount /proc: permission denied");
        assert_eq!(error.kind(), ErrorKind::Permission);
    }

    #[test]
    fn kinds_are_parsed_from_their_names() {
        for (kind, name) in ErrorKind::ALL {
            assert_eq!(ErrorKind::from_name(kind.as_str()), Some(kind), "{name}");
        }
    }
}
