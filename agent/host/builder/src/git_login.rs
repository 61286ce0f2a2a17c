//! The credentials for a Git server among the secrets of a build. Their IDs are BuildKit's: see
//! "Git authentication for remote contexts" in Docker's manual. A URL can have a login too.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use dockerfile::without_password;
use percent_encoding::percent_decode_str;

use crate::error::{Error, Result};
use crate::request::Request;

/// The secret with the whole value of the header `Authorization`.
const HEADER: &str = "GIT_AUTH_HEADER";
/// The secret with a token, which is sent as the password of [`TOKEN_USER`].
const TOKEN: &str = "GIT_AUTH_TOKEN";
const TOKEN_USER: &str = "x-access-token";

/// A header for the requests to one server.
pub(crate) struct GitLogin {
    /// The name of Git's setting for it, which limits it to that server: see git-config(1).
    pub(crate) setting: String,
    /// The header, with its name.
    pub(crate) header: String,
}

impl GitLogin {
    /// Finds the login for a repository. A secret whose ID ends with `.HOST` comes first. Returns
    /// `None` if there is none, or if the address is not one of HTTP.
    pub(crate) fn find(address: &str, request: &Request) -> Result<Option<GitLogin>> {
        let url = reqwest::Url::parse(address).ok();
        let Some(url) = url.filter(|url| matches!(url.scheme(), "http" | "https")) else {
            return Ok(None);
        };
        let origin = url.origin().ascii_serialization();
        let host = origin.rsplit('/').next().unwrap_or_default();
        for suffix in [format!(".{host}"), String::new()] {
            let credentials = match request.secret_line(&format!("{HEADER}{suffix}"))? {
                Some(header) => Some(header),
                None => request
                    .secret_line(&format!("{TOKEN}{suffix}"))?
                    .map(|token| {
                        format!("Basic {}", STANDARD.encode(format!("{TOKEN_USER}:{token}")))
                    }),
            };
            if let Some(credentials) = credentials {
                return Ok(Some(GitLogin {
                    setting: format!("http.{origin}/.extraHeader"),
                    header: format!("Authorization: {credentials}"),
                }));
            }
        }
        Ok(None)
    }
}

/// The user and the password in the URL of a repository.
///
/// Git gets them from a credential helper (gitcredentials(7)). It would store them if they stayed
/// in the URL, and pass them to its own programs as an argument, also after `insteadOf`.
pub(crate) struct UrlLogin {
    /// The scheme, host and port of the only server that gets them.
    pub(crate) origin: String,
    /// The lines that the helper prints.
    pub(crate) answer: String,
}

impl UrlLogin {
    /// Splits an address into the one that Git may see, and its login.
    pub(crate) fn split(address: &str) -> Result<(String, Option<UrlLogin>)> {
        let public = without_password(address);
        if public == address {
            return Ok((public, None));
        }
        let invalid = |why: &str| Error::Invalid(format!("invalid Git URL {public}: {why}"));
        let url = reqwest::Url::parse(address).map_err(|error| invalid(&error.to_string()))?;
        if !matches!(url.scheme(), "http" | "https") {
            return match url.password() {
                Some(_) => Err(invalid("only HTTP takes a password; remove it")),
                None => Ok((address.to_owned(), None)),
            };
        }

        let user = percent_decode_str(url.username()).decode_utf8_lossy();
        let password = percent_decode_str(url.password().unwrap_or_default()).decode_utf8_lossy();
        if user.contains(char::is_control) || password.contains(char::is_control) {
            return Err(invalid("its user and password must be one line of text"));
        }
        let login = UrlLogin {
            origin: public.split('/').take(3).collect::<Vec<_>>().join("/"),
            answer: format!("username={user}\npassword={password}\n"),
        };
        Ok((public, Some(login)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::Secret;

    fn login(address: &str, secrets: &[(&str, &str)]) -> Result<Option<String>> {
        let mut request = Request::default();
        for (id, value) in secrets {
            let secret = Secret::Value((*value).to_owned());
            request.secrets.insert((*id).to_owned(), secret);
        }
        let login = GitLogin::find(address, &request)?;
        Ok(login.map(|login| format!("{}={}", login.setting, login.header)))
    }

    #[test]
    fn git_gets_no_address_with_a_password() {
        let (address, login) =
            UrlLogin::split("https://ci:a%40b@example.org:8443/web.git").unwrap();
        assert_eq!(address, "https://example.org:8443/web.git");
        let login = login.unwrap();
        assert_eq!(login.origin, "https://example.org:8443");
        assert_eq!(login.answer, "username=ci\npassword=a@b\n");

        for address in ["ssh://git@example.org/web.git", "git@example.org:web.git"] {
            assert_eq!(UrlLogin::split(address).unwrap().0, address);
        }
        for address in [
            "ssh://git:word@example.org/web.git",
            "https://ci:a%0Ahost=b@example.org/web.git",
        ] {
            assert!(UrlLogin::split(address).is_err(), "{address}");
        }
    }

    #[test]
    fn the_most_specific_secret_is_sent_to_its_server_only() {
        let secrets = [
            ("GIT_AUTH_HEADER", "Bearer any"),
            ("GIT_AUTH_TOKEN.example.org:8443", "t\n"),
        ];
        let found = |address| login(address, &secrets).unwrap();
        assert_eq!(
            found("https://example.org:8443/web.git").unwrap(),
            "http.https://example.org:8443/.extraHeader=Authorization: Basic eC1hY2Nlc3MtdG9rZW46dA=="
        );
        assert_eq!(
            found("https://example.org/web.git").unwrap(),
            "http.https://example.org/.extraHeader=Authorization: Bearer any"
        );
        assert_eq!(found("git@example.org:web.git"), None);
        assert!(login("https://example.org/web.git", &[(TOKEN, "a\nb")]).is_err());
    }
}
