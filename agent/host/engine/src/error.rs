//! The errors of the engine, and their kinds.

use std::io;
use std::path::{Path, PathBuf};

use oci_spec::OciSpecError;
use spec::ParseError;

/// The engine's result.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The kind of a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The object does not exist.
    NotFound,
    /// The object, its name or its port is taken, or it is in the wrong state.
    Conflict,
    /// The request is invalid, or asks for a limit that this host can't set.
    Invalid,
    /// The machine or the network did not allow it: no permission, no space, no connection.
    Environment,
    /// The operation is possible, but was refused.
    Refused,
    /// The container's command could not be executed: exit code 126.
    CommandNotExecutable,
    /// The container's command does not exist: exit code 127.
    CommandNotFound,
    /// A state on the disk that should not be.
    Internal,
}

/// A failure of the engine.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A value that a person typed.
    #[error(transparent)]
    Parse(#[from] ParseError),
    /// A filter can't be used.
    #[error(transparent)]
    Filter(#[from] spec::filter::FilterError),
    /// A time can't be read.
    #[error(transparent)]
    Time(#[from] spec::moment::InvalidTime),
    /// No such container, volume, ...
    #[error("no such {what}: {name}")]
    NotFound {
        /// The noun.
        what: &'static str,
        /// The name as it was requested.
        name: String,
    },
    /// An image that is needed is not on this host.
    #[error("no such image: {0}; pull it with `minictl pull {0}`")]
    NoImage(String),
    /// This host has the image only for another platform than the one that was asked for.
    #[error(
        "image {name} is for {found}, not for {wanted}; pull it with `minictl pull --platform {wanted} {name}`"
    )]
    OtherPlatform {
        /// The name as it was requested.
        name: String,
        /// The platform of the image, as `os/arch[/variant]`.
        found: String,
        /// The platform that was asked for, in the same form.
        wanted: String,
    },
    /// A prefix of an id that several objects share.
    #[error("{what} ID {prefix} is ambiguous; use more characters")]
    Ambiguous {
        /// The noun.
        what: &'static str,
        /// The prefix as it was requested.
        prefix: String,
    },
    /// The container's name is taken.
    #[error(
        "the container name \"{name}\" is already in use by container {id}; remove or rename that container, or choose another name"
    )]
    NameTaken {
        /// The name.
        name: String,
        /// The container that has it; the first twelve digits of its id.
        id: String,
    },
    /// The object is in a state in which this cannot be done.
    #[error("can't {operation} {object}: {why}")]
    State {
        /// The verb.
        operation: &'static str,
        /// The noun and its name.
        object: String,
        /// The reason and what to do.
        why: String,
    },
    /// The request contradicts itself or the image.
    #[error("{0}")]
    Invalid(String),
    /// The operation is possible, but was refused.
    #[error("{0}")]
    Refused(String),
    /// Something of the machine is missing.
    #[error("{0}")]
    Environment(String),
    /// Work on the backups of a volume has failed.
    #[error("{failure}")]
    Backup {
        /// The ID of the volume.
        volume_id: String,
        /// The reason for the failure.
        failure: safeguards::backup::Failure,
    },
    /// The container's first process could not be executed.
    #[error("can't start container {container}: {message}")]
    Start {
        /// Name or short id.
        container: String,
        /// 126, 127, limits, ...
        kind: ErrorKind,
        /// The runtime's message.
        message: String,
    },
    /// A system call on a file or a process.
    #[error("{operation} {object}")]
    Io {
        /// The verb.
        operation: &'static str,
        /// The path or process.
        object: String,
        /// The kernel's answer.
        source: io::Error,
    },
    /// One of our files can't be read.
    #[error("{path} is damaged")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The parser's error.
        source: serde_json::Error,
    },
    /// The record of a container can't be read.
    #[error(
        "the record of container {id} is damaged ({why}); remove the container with `minictl rm -f {id}`"
    )]
    DamagedContainer {
        /// Its id's first twelve digits.
        id: String,
        /// The parser's error.
        why: serde_json::Error,
    },
    /// The record of a volume can't be read.
    #[error(
        "the record of volume {name} is damaged ({why}); copy the files that you need from {}, then remove the volume with `minictl volume rm -f {name}`",
        .files.display()
    )]
    DamagedVolume {
        /// The name of the volume.
        name: String,
        /// The directory with its files.
        files: PathBuf,
        /// The parser's error.
        why: serde_json::Error,
    },
    /// The image store or a registry.
    #[error(transparent)]
    Image(#[from] images::Error),
    /// The network.
    #[error(transparent)]
    Network(#[from] network::Error),
    /// A volume can't be mounted.
    #[error("mount volume {volume} ({device})")]
    Volume {
        /// The name of the volume.
        volume: String,
        /// The type and the device.
        device: String,
        /// The reason why the volume can't be mounted.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The runtime.
    #[error("{operation} container {container}")]
    Runtime {
        /// The verb.
        operation: &'static str,
        /// The name or short id.
        container: String,
        /// The runtime's error.
        source: runtime::Error,
    },
}

/// A builder of the OCI types refuses only what lacks a field, and none does.
impl From<OciSpecError> for Error {
    fn from(error: OciSpecError) -> Self {
        Error::Invalid(error.to_string())
    }
}

impl From<images::StoreError> for Error {
    fn from(error: images::StoreError) -> Self {
        Error::Image(error.into())
    }
}

impl Error {
    /// The name of a network that is not on this host, where that is what's wrong.
    pub fn absent_network(&self) -> Option<&str> {
        match self {
            Error::Network(network::Error::NetworkNotFound(name)) => Some(name),
            _ => None,
        }
    }

    /// Whether a registry wants a name and a password, or others than it was given.
    pub fn is_unauthorized(&self) -> bool {
        matches!(self, Error::Image(error) if error.kind() == images::ErrorKind::Unauthorized)
    }

    /// Whether a registry can't be reached, or has no time for the request.
    pub fn is_registry_unavailable(&self) -> bool {
        use images::ErrorKind::{RateLimited, Unreachable};
        matches!(self, Error::Image(error) if matches!(error.kind(), Unreachable | RateLimited))
    }

    /// The error's kind.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Parse(_)
            | Error::Filter(_)
            | Error::Time(_)
            | Error::Ambiguous { .. }
            | Error::Invalid(_) => ErrorKind::Invalid,
            Error::NotFound { .. } | Error::NoImage(_) | Error::OtherPlatform { .. } => {
                ErrorKind::NotFound
            }
            Error::NameTaken { .. } | Error::State { .. } => ErrorKind::Conflict,
            Error::Refused(_) => ErrorKind::Refused,
            Error::Environment(_)
            | Error::Io { .. }
            | Error::Volume { .. }
            | Error::Backup { .. } => ErrorKind::Environment,
            Error::Start { kind, .. } => *kind,
            Error::Damaged { .. }
            | Error::DamagedContainer { .. }
            | Error::DamagedVolume { .. } => ErrorKind::Internal,
            Error::Image(error) => error.into(),
            Error::Network(error) => error.into(),
            Error::Runtime { source, .. } => source.kind().into(),
        }
    }

    /// The exit code of a `run` or `exec` that failed so: 126 and 127 for the container's command,
    /// else 125.
    pub fn exit_code(&self) -> i32 {
        match self.kind() {
            ErrorKind::CommandNotExecutable => 126,
            ErrorKind::CommandNotFound => 127,
            _ => 125,
        }
    }

    /// Whether a pull could provide the image that is missing.
    pub fn needs_pull(&self) -> bool {
        matches!(self, Error::NoImage(_) | Error::OtherPlatform { .. })
    }

    pub(crate) fn container(name: &str) -> Error {
        Error::NotFound {
            what: "container",
            name: name.to_owned(),
        }
    }

    pub(crate) fn io(
        operation: &'static str,
        object: impl AsRef<Path>,
    ) -> impl FnOnce(io::Error) -> Error {
        let object = object.as_ref().display().to_string();
        move |source| Error::Io {
            operation,
            object,
            source,
        }
    }

    pub(crate) fn errno(
        operation: &'static str,
        object: impl AsRef<Path>,
    ) -> impl FnOnce(nix::errno::Errno) -> Error {
        let map = Error::io(operation, object);
        move |errno| map(errno.into())
    }
}

impl From<&images::Error> for ErrorKind {
    fn from(error: &images::Error) -> Self {
        match error.kind() {
            images::ErrorKind::NotFound | images::ErrorKind::NoPlatform => ErrorKind::NotFound,
            images::ErrorKind::Invalid | images::ErrorKind::Ambiguous => ErrorKind::Invalid,
            images::ErrorKind::InUse => ErrorKind::Conflict,
            _ => ErrorKind::Environment,
        }
    }
}

impl From<&network::Error> for ErrorKind {
    fn from(error: &network::Error) -> Self {
        match error {
            network::Error::Invalid { .. } | network::Error::Ambiguous { .. } => ErrorKind::Invalid,
            network::Error::NetworkNotFound(_) => ErrorKind::NotFound,
            network::Error::NameTaken(_)
            | network::Error::Overlap { .. }
            | network::Error::RangeInUse { .. }
            | network::Error::InUse { .. }
            | network::Error::AddressTaken { .. }
            | network::Error::AlreadyConnected { .. }
            | network::Error::PortTaken { .. } => ErrorKind::Conflict,
            network::Error::Predefined(_) | network::Error::NotAttachable(_) => ErrorKind::Refused,
            _ => ErrorKind::Environment,
        }
    }
}

impl From<runtime::ErrorKind> for ErrorKind {
    fn from(kind: runtime::ErrorKind) -> Self {
        match kind {
            runtime::ErrorKind::NotFound => ErrorKind::NotFound,
            runtime::ErrorKind::AlreadyExists | runtime::ErrorKind::WrongStatus => {
                ErrorKind::Conflict
            }
            runtime::ErrorKind::InvalidSpec | runtime::ErrorKind::Limit => ErrorKind::Invalid,
            runtime::ErrorKind::CommandNotFound => ErrorKind::CommandNotFound,
            runtime::ErrorKind::CommandNotExecutable => ErrorKind::CommandNotExecutable,
            _ => ErrorKind::Environment,
        }
    }
}
