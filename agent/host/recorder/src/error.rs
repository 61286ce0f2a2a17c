//! The failures of this crate.

/// The reason why the history can't be recorded or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The containers can't be listed.
    #[error(transparent)]
    Engine(#[from] engine::Error),
    /// The ingress doesn't answer.
    #[error(transparent)]
    Ingress(#[from] ingress::Error),
    /// A file has failed. The message names it.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}
