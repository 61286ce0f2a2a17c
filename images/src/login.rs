//! Login to registries, and logout.

use std::path::PathBuf;

use crate::auth::Credentials;
use crate::config_file::{self, CredentialLocation};
use crate::error::{Error, Result};
use crate::options::{CredentialSource, PullOptions};
use crate::reference::{DEFAULT_REGISTRY, Reference};
use crate::registry;

/// Parses the registry argument of `login`: `docker.io` if it is empty or another name of Docker
/// Hub, else a host with or without a port. `https://` and paths are ignored, because older tools
/// need them.
///
/// # Errors
/// [`Error::Configuration`] if it can't be the registry of an image name.
pub fn registry_of(text: &str) -> Result<String> {
    let host = config_file::host(text);
    if text.is_empty() || config_file::is_default(host) {
        return Ok(DEFAULT_REGISTRY.to_owned());
    }
    let image: Option<Reference> = format!("{host}/image").parse().ok();
    match image {
        Some(image) if image.registry() == host => Ok(host.to_owned()),
        _ => Err(Error::Configuration {
            object: format!("{text:?}"),
            reason: "not a valid registry address; use one such as registry.example.com or localhost:5000"
                .to_owned(),
        }),
    }
}

/// Checks a user name and a password at the registry, then stores them where
/// [`credentials`](crate::credentials) finds them. Returns where they are stored.
///
/// Blocks until there is an answer, so don't call it from async code.
///
/// # Errors
/// [`Error::Login`] if the registry refuses them. Then they are not stored.
pub fn log_in(
    registry: &str,
    username: &str,
    password: &str,
    options: &PullOptions,
) -> Result<CredentialLocation> {
    let path = file(&options.credentials)?;
    let credentials = Credentials::Basic {
        username: username.to_owned(),
        password: password.to_owned(),
    };
    check_credentials(registry, &credentials, options)?;
    config_file::store(&path, registry, username, password)
}

/// Checks credentials at a registry, and stores nothing. Blocks until there is an answer.
///
/// # Errors
/// [`Error::Login`] if the registry refuses them.
pub fn check_credentials(
    registry: &str,
    credentials: &Credentials,
    options: &PullOptions,
) -> Result<()> {
    registry::block_on(registry::check(registry, options, credentials))?
}

/// Removes the stored credentials for a registry. Returns whether there were any.
///
/// # Errors
/// [`Error::Configuration`] if the file can't be changed, or its helper program fails.
pub fn log_out(registry: &str, source: &CredentialSource) -> Result<bool> {
    config_file::erase(&file(source)?, registry)
}

fn file(source: &CredentialSource) -> Result<PathBuf> {
    let path = match source {
        CredentialSource::File(path) => Some(path.clone()),
        _ => config_file::default_path(),
    };
    path.ok_or_else(|| Error::Configuration {
        object: "the credentials file".to_owned(),
        reason: "can't be located: neither HOME nor DOCKER_CONFIG is set".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::registry::tests::{FakeRegistry, Request, Response, respond};

    /// `me:it`.
    const BASIC: &str = "Basic bWU6aXQ=";

    /// A registry that accepts the user `me`, with or without a token server.
    fn registry_with_login(request: &Request, tokens: bool) -> Response {
        let authorization = request.headers.get("authorization").map(String::as_str);
        let host = &request.headers["host"];
        match (request.path.as_str(), tokens) {
            ("/v2/", false) if authorization == Some(BASIC) => respond(200, "{}"),
            ("/v2/", false) => respond(401, "{}").header("WWW-Authenticate", "Basic realm=\"x\""),
            ("/v2/", true) if authorization == Some("Bearer t") => respond(200, "{}"),
            ("/v2/", true) => respond(401, "{}").header(
                "WWW-Authenticate",
                format!("Bearer realm=\"http://{host}/token\",service=\"here\""),
            ),
            (path, true) if path.starts_with("/token") && authorization == Some(BASIC) => {
                respond(200, r#"{"token":"t"}"#)
            }
            _ => respond(401, "{}"),
        }
    }

    #[test]
    fn credentials_are_stored_until_logout() {
        for tokens in [false, true] {
            let registry = FakeRegistry::start(move |request| registry_with_login(request, tokens));
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("new/config.json");
            let options = PullOptions {
                credentials: CredentialSource::File(path.clone()),
                ..PullOptions::default()
            };
            let refused = log_in(&registry.address, "me", "wrong", &options).unwrap_err();
            assert!(matches!(refused, Error::Login { .. }), "{refused}");
            assert!(!path.exists(), "nothing is kept of a wrong password");
            let kept = log_in(&registry.address, "me", "it", &options).unwrap();
            assert_eq!(kept, CredentialLocation::File(path.clone()));
            let mode = fs::metadata(&path).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600);
            let found = config_file::load(&path, &registry.address).unwrap();
            assert!(matches!(found, Credentials::Basic { password, .. } if password == "it"));
            assert!(log_out(&registry.address, &options.credentials).unwrap());
            assert!(!log_out(&registry.address, &options.credentials).unwrap());
            let token_requests = registry.requests_for("/token");
            assert!(
                token_requests
                    .iter()
                    .all(|request| !request.path.contains("scope")),
                "a login asks for no repository: {token_requests:?}"
            );
        }
    }

    #[test]
    fn registries_are_written_as_in_image_names() {
        for (text, expected) in [
            ("", Some("docker.io")),
            ("https://index.docker.io/v1/", Some("docker.io")),
            ("registry-1.docker.io", Some("docker.io")),
            ("localhost:5000", Some("localhost:5000")),
            (
                "https://registry.example.com/v2/",
                Some("registry.example.com"),
            ),
            ("registry", None),
            ("a b", None),
            // They begin like an address that was left out.
            ("/", None),
            ("/x", None),
            ("https://", None),
        ] {
            assert_eq!(registry_of(text).ok().as_deref(), expected, "{text}");
        }
    }
}
