//! Credentials for registries.

use std::fmt;

/// Credentials for a registry.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// No credentials.
    Anonymous,
    /// User name and password.
    Basic {
        /// The user.
        username: String,
        /// The password, or an access token used as one.
        password: String,
    },
    /// An OAuth 2 refresh token, which the registry's token server exchanges (Docker's
    /// `identitytoken`).
    IdentityToken(String),
    /// A bearer token for the registry itself (Docker's `registrytoken`).
    RegistryToken(String),
}

impl fmt::Debug for Credentials {
    /// Prints no secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Credentials::Anonymous => "Anonymous",
            Credentials::Basic { .. } => "Basic",
            Credentials::IdentityToken(_) => "IdentityToken",
            Credentials::RegistryToken(_) => "RegistryToken",
        })
    }
}
