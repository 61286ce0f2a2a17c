//! Credentials for registries.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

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
    /// Prints the kind of the credentials, without any secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Credentials::Anonymous => "Anonymous",
            Credentials::Basic { .. } => "Basic",
            Credentials::IdentityToken(_) => "IdentityToken",
            Credentials::RegistryToken(_) => "RegistryToken",
        })
    }
}

/// Where credentials come from.
#[derive(Debug, Clone, Default)]
pub enum CredentialSource {
    /// No credentials.
    Anonymous,
    /// The given credentials, for the registry of the image.
    Given(Credentials),
    /// Credentials by the image's registry, such as `docker.io` or `localhost:5000`; none for other
    /// registries.
    ByRegistry(BTreeMap<String, Credentials>),
    /// Docker's configuration: `$DOCKER_CONFIG/config.json`, or else `~/.docker/config.json`. The
    /// file may be missing.
    #[default]
    DockerConfig,
    /// Asked for each registry when it is needed.
    Provider(Arc<dyn CredentialProvider>),
    /// The given file, in the format of Docker's configuration.
    File(PathBuf),
}

/// Keeps credentials elsewhere, such as in the client of a build.
pub trait CredentialProvider: fmt::Debug + Send + Sync {
    /// Returns the credentials of a registry, such as `docker.io`. It may block.
    fn credentials(&self, registry: &str) -> std::io::Result<Credentials>;
}
