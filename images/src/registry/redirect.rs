//! Checks redirects (RFC 9110, 15.4). Pure.

use reqwest::Url;

use super::endpoint::{authority, leads_inside};

/// A redirect that is not followed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum RedirectError {
    #[error("more than {MAX_REDIRECTS} redirects")]
    TooMany,
    #[error("a redirect without a target")]
    NoTarget,
    #[error("a redirect to {0:?}, which is not a valid address")]
    Invalid(String),
    #[error("a redirect to {0}, which is not an http or https address")]
    Scheme(String),
    #[error("a redirect from https to plain http at {0}, which is not allowed")]
    Downgrade(String),
    #[error("a redirect to {0}, which is an address of this machine or its link")]
    Inside(String),
}

/// Redirects followed for one request.
pub(super) const MAX_REDIRECTS: u32 = 10;

/// A redirect that may be followed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Redirect {
    pub(super) url: Url,
    /// It stays on the same server, which may get the credentials.
    pub(super) same_server: bool,
}

/// Checks a redirect from `from` to `location`, after `followed` others.
pub(super) fn follow(
    from: &Url,
    location: Option<&str>,
    followed: u32,
) -> Result<Redirect, RedirectError> {
    if followed >= MAX_REDIRECTS {
        return Err(RedirectError::TooMany);
    }
    let location = location.ok_or(RedirectError::NoTarget)?;
    let mut url = from
        .join(location)
        .map_err(|_| RedirectError::Invalid(location.to_owned()))?;
    if !matches!(url.scheme(), "https" | "http") {
        return Err(RedirectError::Scheme(url.scheme().to_owned()));
    }
    if from.scheme() == "https" && url.scheme() == "http" {
        return Err(RedirectError::Downgrade(
            url.host_str().unwrap_or_default().to_owned(),
        ));
    }
    if leads_inside(&authority(from), &url) {
        return Err(RedirectError::Inside(authority(&url)));
    }
    let same_server = url.origin() == from.origin();
    // Credentials in a redirect are not sent.
    let _ = url.set_username("");
    let _ = url.set_password(None);
    Ok(Redirect { url, same_server })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_unsafe_redirects() {
        let from = "https://r.example:5000/v2/a/blobs/x";
        for (location, followed, expected) in [
            (
                Some("/other"),
                0,
                Ok(("https://r.example:5000/other", true)),
            ),
            (
                Some("https://r.example:5000/y?z=1"),
                9,
                Ok(("https://r.example:5000/y?z=1", true)),
            ),
            (
                Some("//cdn.example/y"),
                0,
                Ok(("https://cdn.example/y", false)),
            ),
            (
                Some("https://r.example/y"),
                0,
                Ok(("https://r.example/y", false)),
            ),
            (
                Some("https://sub.r.example:5000/y"),
                0,
                Ok(("https://sub.r.example:5000/y", false)),
            ),
            (
                Some("https://u:p@cdn.example/y"),
                0,
                Ok(("https://cdn.example/y", false)),
            ),
            (Some("https://127.1:2375/y"), 0, Err("of this machine")),
            (Some("https://localhost/y"), 0, Err("of this machine")),
            (Some("https://169.254.169.254/y"), 0, Err("of this machine")),
            (Some("/other"), 10, Err("more than 10")),
            (Some("http://r.example:5000/y"), 0, Err("plain http")),
            (
                Some("file:///etc/passwd"),
                0,
                Err("not an http or https address"),
            ),
            (Some("https://"), 0, Err("not a valid address")),
            (None, 0, Err("without a target")),
        ] {
            let found = follow(&Url::parse(from).unwrap(), location, followed);
            match (found, expected) {
                (Ok(next), Ok((url, same))) => {
                    assert_eq!(
                        (next.url.as_str(), next.same_server),
                        (url, same),
                        "{location:?}"
                    );
                }
                (Err(error), Err(reason)) => {
                    assert!(error.to_string().contains(reason), "{location:?}: {error}")
                }
                (found, _) => panic!("{location:?}: {found:?}"),
            }
        }
        let plain = Url::parse("http://127.0.0.1:5000/v2/").unwrap();
        let next = follow(&plain, Some("https://cdn.example/"), 0).unwrap();
        assert!(!next.same_server, "from http to https is an improvement");
    }
}
