//! Errors of keys, certificates and tokens.

/// An error of a key, a certificate or a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// A certificate, key or request that cannot be read.
    #[error("{what} can't be read: {reason}")]
    Unreadable {
        /// The expected object.
        what: &'static str,
        /// The cause.
        reason: String,
    },
    /// A certificate that is not that of a node.
    #[error("the certificate is not one of a node: {0}")]
    NotANode(String),
    /// A certificate request that was refused.
    #[error("the certificate request is refused: {0}")]
    Refused(String),
    /// An invalid join token.
    #[error(
        "{0}; print it again with `minictl cluster join-token worker` (or manager) on a manager"
    )]
    Token(String),
    /// An invalid unlock key.
    #[error(
        "{0}; an unlock key looks like MINIKEY-1-... and is printed by `minictl cluster unlock-key` on a manager"
    )]
    UnlockKey(String),
    /// The TLS library has refused a key or a certificate.
    #[error("TLS can't be set up: {0}")]
    Tls(String),
}

impl IdentityError {
    pub(crate) fn unreadable(
        what: &'static str,
    ) -> impl Fn(&dyn std::fmt::Display) -> IdentityError {
        move |reason| IdentityError::Unreadable {
            what,
            reason: reason.to_string(),
        }
    }
}
