//! The credentials for a download among the secrets of a build. Their IDs are BuildKit's: see "HTTP
//! authentication for ADD" in Docker's manual.

use reqwest::Url;
use reqwest::header::HeaderValue;

use crate::error::{Error, Result};
use crate::request::Request;

/// Returns the header `Authorization` for a URL, if the build has a secret for its host. As in
/// BuildKit, a token wins over a whole header.
pub(crate) fn find(url: &Url, request: &Request) -> Result<Option<HeaderValue>> {
    let whole_header = format!("HTTP_AUTH_HEADER_{}", host(url));
    for (id, scheme) in [(token_id(url), "Bearer "), (whole_header, "")] {
        if let Some(line) = request.secret_line(&id)? {
            let mut header = HeaderValue::from_str(&format!("{scheme}{line}"))
                .map_err(|_| Error::Invalid(format!("the secret {id} can't be a header")))?;
            header.set_sensitive(true);
            return Ok(Some(header));
        }
    }
    Ok(None)
}

/// Returns the ID of the secret with the token for the host of a URL.
pub(crate) fn token_id(url: &Url) -> String {
    format!("HTTP_AUTH_TOKEN_{}", host(url))
}

/// Whether the credentials for `first` may follow a redirect to `next`: within one server, or from
/// HTTP to HTTPS on the usual ports.
pub(crate) fn may_follow(first: &Url, next: &Url) -> bool {
    let is_upgrade = next.scheme() == "https"
        && first.host() == next.host()
        && first.port().is_none()
        && next.port().is_none();
    is_upgrade || first.origin() == next.origin()
}

fn host(url: &Url) -> &str {
    url.host_str().unwrap_or_default().trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::Secret;

    #[test]
    fn a_host_gets_only_its_own_secret() {
        let mut request = Request::default();
        for (id, value) in [
            ("HTTP_AUTH_TOKEN_a.org", "token\n"),
            ("HTTP_AUTH_HEADER_a.org", "Basic loses"),
            ("HTTP_AUTH_HEADER_::1", "Basic Yjpi"),
        ] {
            let secret = Secret::Value(value.to_owned());
            request.secrets.insert(id.to_owned(), secret);
        }

        for (url, expected) in [
            ("https://a.org/file", Some("Bearer token")),
            ("http://a.org:8000/file", Some("Bearer token")),
            ("http://[::1]/file", Some("Basic Yjpi")),
            ("https://www.a.org/file", None),
            ("https://a.org@b.org/file", None),
        ] {
            let header = find(&url.parse().unwrap(), &request).unwrap();
            assert_eq!(header, expected.map(HeaderValue::from_static), "{url}");
        }
    }

    #[test]
    fn credentials_follow_no_redirect_to_another_server() {
        for (first, next, expected) in [
            ("https://a.org/1", "https://a.org/2", true),
            ("http://a.org/1", "https://a.org/2", true),
            ("https://a.org/1", "http://a.org/2", false),
            ("https://a.org/1", "https://a.org:8443/2", false),
            ("https://a.org/1", "https://files.a.org/2", false),
        ] {
            let follows = may_follow(&first.parse().unwrap(), &next.parse().unwrap());
            assert_eq!(follows, expected, "{first} to {next}");
        }
    }
}
