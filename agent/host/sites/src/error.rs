//! Why a site can't be served.

/// A failure of this crate.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A site asks for something that this host can't give.
    #[error("{0}")]
    Refused(String),
    /// A setting or a secret is invalid.
    #[error(transparent)]
    Invalid(#[from] acme::Error),
    /// The engine has failed.
    #[error(transparent)]
    Engine(#[from] engine::Error),
    /// The proxy has failed.
    #[error(transparent)]
    Ingress(#[from] ingress::Error),
    /// A file or a socket has failed.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}
