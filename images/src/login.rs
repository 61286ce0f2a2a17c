//! Checks a login at its registry.

use crate::auth::Credentials;
use crate::error::Result;
use crate::options::PullOptions;
use crate::registry;

/// Checks credentials at a registry, and stores nothing. Blocks until there is an answer.
///
/// # Errors
/// [`crate::Error::Login`] if the registry refuses them.
pub fn check_credentials(
    registry: &str,
    credentials: &Credentials,
    options: &PullOptions,
) -> Result<()> {
    registry::block_on(registry::check(registry, options, credentials))?
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::config_file::{self, CredentialLocation, log_out};
    use crate::registry::tests::{FakeRegistry, Request, Response, respond};
    use crate::{CredentialSource, Error};

    /// The `Authorization` header for the credentials `me:it`.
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
            let check = |password: &str| {
                let username = "me".to_owned();
                let password = password.to_owned();
                check_credentials(
                    &registry.address,
                    &Credentials::Basic { username, password },
                    &options,
                )
            };
            let refused = check("wrong").unwrap_err();
            assert!(matches!(refused, Error::Login { .. }), "{refused}");
            check("it").unwrap();
            let kept = config_file::store(&path, &registry.address, "me", "it").unwrap();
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
}
