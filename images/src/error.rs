//! Errors of this crate, and their kinds.

use std::path::Path;

use crate::config_file;
use crate::digest::{Digest, DigestError};
use crate::platform::{Platform, PlatformError};
use crate::reference::ReferenceError;
use crate::store::StoreError;

/// An error of this crate. It names the operation and the object, and what to do if possible.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An invalid image name.
    #[error(transparent)]
    Reference(#[from] ReferenceError),
    /// An invalid platform.
    #[error(transparent)]
    Platform(#[from] PlatformError),
    /// An invalid digest.
    #[error(transparent)]
    Digest(#[from] DigestError),
    /// An error of the store, or of unpacking a layer.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A layer that came from a registry or an archive can't be unpacked.
    #[error("unpack layer {digest}")]
    Layer {
        /// The digest of the compressed layer.
        digest: Digest,
        /// What is wrong with the layer or the disk.
        source: StoreError,
    },
    /// The caller no longer needs the image.
    #[error("the pull was cancelled")]
    Cancelled,
    /// The store's file system is full.
    #[error(
        "{operation}: the file system of {store} is full; make room there, or remove unused images"
    )]
    NoSpace {
        /// The operation that failed, such as `pull redis:7`.
        operation: String,
        /// The store's directory.
        store: String,
        /// The operation that failed.
        source: Box<Error>,
    },
    /// The image is not in the store, and the policy is never to pull.
    #[error("image {reference} not found on this host, and the pull policy is never")]
    NotPulled {
        /// The image.
        reference: String,
    },
    /// The image can run, but it can't be pushed or saved.
    #[error(
        "image {image}: the compressed copy of layer {layer} is missing on this host; pull, load or build the image again"
    )]
    LayerBlobMissing {
        /// The image.
        image: String,
        /// The digest of the compressed layer.
        layer: Digest,
    },
    /// The registry does not have the image.
    #[error(
        "{object} not found: {registry} has no such {noun} ({detail}); check the name and the tag"
    )]
    NotFound {
        /// The object that was not found, such as `image localhost:5000/web:9`.
        object: String,
        /// The host that was asked.
        registry: String,
        /// `repository or tag`, `blob`.
        noun: &'static str,
        /// The registry's message, or its status.
        detail: String,
    },
    /// The registry needs credentials, or refuses these.
    #[error("access to {object} denied by {registry}: {detail}; {advice}")]
    Unauthorized {
        /// The image.
        object: String,
        /// The host that refused.
        registry: String,
        /// The registry's message, or its status.
        detail: String,
        /// What the user can do.
        advice: String,
    },
    /// The registry refuses a user name and password at login.
    #[error("log in to {registry}: wrong user name or password ({detail})")]
    Login {
        /// The host that refused.
        registry: String,
        /// The registry's message, or its status.
        detail: String,
    },
    /// The registry limits the rate of requests, and the wait would be too long.
    #[error("too many requests to {registry} ({detail}); {advice}")]
    RateLimited {
        /// The host that refused.
        registry: String,
        /// The registry's message, or its status.
        detail: String,
        /// What the user can do.
        advice: String,
    },
    /// The registry can't be reached, or the connection broke too often.
    #[error("{operation} {preposition} {registry}: {detail}; {advice}")]
    Unreachable {
        /// `get manifest of localhost:5000/web:9`.
        operation: String,
        /// `from`, `to` or `at`.
        preposition: &'static str,
        /// The host.
        registry: String,
        /// The innermost cause.
        detail: String,
        /// What the user can do.
        advice: String,
    },
    /// The response is not that of a registry.
    #[error("{operation}: unexpected response from {registry}: {detail}")]
    UnexpectedAnswer {
        /// `get manifest of localhost:5000/web:9`.
        operation: String,
        /// The host.
        registry: String,
        /// What is wrong with the response.
        detail: String,
    },
    /// A document that is malformed, too large, or of an unsupported type.
    #[error("{object}: {reason}")]
    Invalid {
        /// The invalid object, such as `manifest sha256:...`.
        object: String,
        /// The reason why the object is invalid.
        reason: String,
    },
    /// Content that does not match its digest.
    #[error(
        "{object}: expected digest {expected}, got {actual}; the registry or a proxy in between is faulty"
    )]
    DigestMismatch {
        /// The object that was checked, such as `manifest of redis:7`.
        object: String,
        /// The expected digest.
        expected: String,
        /// The digest of the content.
        actual: String,
    },
    /// The image is not available for the platform.
    #[error("image {reference} is not available for {wanted}; available: {}", list(.available))]
    NoPlatform {
        /// The image.
        reference: String,
        /// The requested platform.
        wanted: Platform,
        /// The available platforms.
        available: Vec<Platform>,
    },
    /// An error in the configuration: a certificate, a credentials file, a mirror.
    #[error("{object}: {reason}")]
    Configuration {
        /// The file or setting.
        object: String,
        /// The reason why the file or setting can't be used.
        reason: String,
    },
}

impl From<config_file::Error> for Error {
    fn from(config_file::Error { object, reason }: config_file::Error) -> Error {
        Error::Configuration { object, reason }
    }
}

/// A result of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Kinds of errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The image is missing at the registry or in the store.
    NotFound,
    /// Credentials are missing or refused.
    Unauthorized,
    /// The registry can't be reached.
    Unreachable,
    /// The registry limits the rate of requests.
    RateLimited,
    /// A malformed name, or invalid content.
    Invalid,
    /// Content that does not match its digest.
    DigestMismatch,
    /// The image is not available for the platform.
    NoPlatform,
    /// The disk or a quota is full.
    NoSpace,
    /// A container uses the image.
    InUse,
    /// A short ID that matches several images.
    Ambiguous,
    /// An error in the configuration.
    Configuration,
    /// An I/O error.
    Io,
}

impl Error {
    /// Adds advice if the cause is that the file system of `store` is full. `operation` is such as
    /// `pull redis:7`.
    pub(crate) fn explain_no_space(self, operation: &str, store: &Path) -> Error {
        match self.kind() {
            ErrorKind::NoSpace => Error::NoSpace {
                operation: operation.to_owned(),
                store: store.display().to_string(),
                source: Box::new(self),
            },
            _ => self,
        }
    }

    /// The kind of the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Reference(_) | Error::Platform(_) | Error::Digest(_) => ErrorKind::Invalid,
            Error::Store(error) | Error::Layer { source: error, .. } => store_kind(error),
            Error::NoSpace { .. } => ErrorKind::NoSpace,
            Error::NotPulled { .. } | Error::LayerBlobMissing { .. } | Error::NotFound { .. } => {
                ErrorKind::NotFound
            }
            Error::Unauthorized { .. } | Error::Login { .. } => ErrorKind::Unauthorized,
            Error::RateLimited { .. } => ErrorKind::RateLimited,
            Error::Unreachable { .. } | Error::Cancelled => ErrorKind::Unreachable,
            Error::UnexpectedAnswer { .. } | Error::Invalid { .. } => ErrorKind::Invalid,
            Error::DigestMismatch { .. } => ErrorKind::DigestMismatch,
            Error::NoPlatform { .. } => ErrorKind::NoPlatform,
            Error::Configuration { .. } => ErrorKind::Configuration,
        }
    }
}

fn store_kind(error: &StoreError) -> ErrorKind {
    match error {
        error if error.is_no_space() => ErrorKind::NoSpace,
        StoreError::Io { .. } => ErrorKind::Io,
        StoreError::Mismatch { .. } => ErrorKind::DigestMismatch,
        StoreError::Missing { .. } => ErrorKind::NotFound,
        StoreError::InUse { .. } | StoreError::DamagedSnapshot { .. } => ErrorKind::InUse,
        StoreError::Ambiguous { .. } => ErrorKind::Ambiguous,
        _ => ErrorKind::Invalid,
    }
}

fn list(platforms: &[Platform]) -> String {
    if platforms.is_empty() {
        return "none".to_owned();
    }
    let names: Vec<String> = platforms.iter().map(ToString::to_string).collect();
    names.join(", ")
}
