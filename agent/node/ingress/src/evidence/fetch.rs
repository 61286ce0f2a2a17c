//! Fetches the front page from one task as a browser would: with redirects and cookies.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use http::header::{ACCEPT, CONTENT_TYPE, COOKIE, HOST, LOCATION, USER_AGENT};
use http::{Request, Response, Uri};
use hyper::body::{Body, Incoming};
use model::http::{Page, is_installer_word};
use tokio::time::timeout;

use super::cookies::Cookies;
use crate::backend::{Backend, Target};
use crate::config::Route;
use crate::proxy::upstream;
use crate::upload::Upload;

/// How long the body of an HTML page is read.
const PAGE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long another body is read. It may be an endless stream, but many servers log an error if
/// their client leaves before the end.
const BODY_TIMEOUT: Duration = Duration::from_millis(200);
const MAX_BODY_BYTES: usize = 2 << 20;
const MAX_REDIRECTS: usize = 10;

/// Where the front page of a site is, for its visitors.
#[derive(Debug)]
pub(super) struct Location {
    host: String,
    /// The host with its port, if that is not the usual one. WordPress redirects until it gets
    /// that.
    authority: String,
    pub(super) path: String,
    /// Whether visitors reach it by HTTPS.
    is_secure: bool,
    /// Whether the tasks get requests without the site's path.
    strips_path: bool,
}

impl Location {
    pub(super) fn of(route: &Route, has_tls: bool) -> Location {
        let host = route.hosts.first().map_or("localhost", String::as_str);
        let host = host.replace('*', "www");
        let of_site = route.site.split('/').next().unwrap_or_default();
        let port = of_site
            .rsplit_once(':')
            .and_then(|(_, port)| port.parse::<u16>().ok());

        Location {
            authority: port.map_or_else(|| host.clone(), |port| format!("{host}:{port}")),
            host,
            path: route.path_prefix.clone(),
            is_secure: has_tls || route.tls_port.is_some(),
            strips_path: route.options.strip_prefix,
        }
    }

    /// Returns the page at which a visitor of `path` would end; `None` if the task doesn't answer.
    /// It has the time `limit` for the head of each answer.
    pub(super) async fn fetch(
        &self,
        path: &str,
        limit: Duration,
        backend: &Backend,
        target: &Target,
        cookies: &mut Cookies,
    ) -> Option<Page> {
        let mut path = path.to_owned();
        let mut redirects = 0;
        loop {
            let sent = self.send(backend, target, &path, cookies);
            let mut response = timeout(limit, sent).await.ok()??;
            cookies.remember(response.headers());
            let page = read(&mut response).await;

            let location = response.headers().get(LOCATION);
            let location = location
                .filter(|_| response.status().is_redirection())
                .map(|location| percent_encoded(location.as_bytes()));
            // A visitor who is sent to an invalid address gets no page either.
            if location.as_deref().is_some_and(is_invalid_url) {
                return None;
            }

            let next = location.and_then(|location| self.follow(&path, &location));
            match next {
                Some(next) if redirects < MAX_REDIRECTS => path = next,
                _ => {
                    let is_loop = next.is_some();
                    let is_installer =
                        page.is_installer || (redirects > 0 && is_of_installer(&path));
                    return Some(Page {
                        is_loop,
                        is_installer,
                        ..page
                    });
                }
            }
            redirects += 1;
        }
    }

    /// Returns the path to which a redirect leads; `None` if it leaves the site.
    fn follow(&self, from: &str, location: &str) -> Option<String> {
        let location = location.split('#').next()?;
        let path = if scheme_of(location).is_some() {
            let uri: Uri = location.parse().ok()?;
            // The tasks may be behind another proxy that has TLS, so another scheme is no loop.
            let is_own = uri.host()?.eq_ignore_ascii_case(&self.host)
                && uri.scheme_str()? == scheme(self.is_secure);
            is_own.then(|| uri.path_and_query())??.to_string()
        } else if location.starts_with("//") {
            return None;
        } else if location.starts_with('/') {
            location.to_owned()
        } else {
            let from = from.split('?').next()?;
            if location.starts_with('?') {
                format!("{from}{location}")
            } else {
                let (directory, _) = from.rsplit_once('/')?;
                format!("{directory}/{}", location.trim_start_matches("./"))
            }
        };

        self.below_site(&path).is_some().then_some(path)
    }

    /// Returns the rest of a path after that of the site; `None` if it belongs to another site.
    fn below_site<'a>(&self, path: &'a str) -> Option<&'a str> {
        let rest = path.strip_prefix(self.path.trim_end_matches('/'))?;
        (rest.is_empty() || rest.starts_with(['/', '?'])).then_some(rest)
    }

    async fn send(
        &self,
        backend: &Backend,
        target: &Target,
        path: &str,
        cookies: &Cookies,
    ) -> Option<Response<Incoming>> {
        let path = match self.below_site(path) {
            Some(rest) if self.strips_path => format!("/{}", rest.trim_start_matches('/')),
            _ => path.to_owned(),
        };
        let protocol = target.protocol;
        let mut request = if protocol.is_http2() {
            let scheme = scheme(protocol.has_tls());
            Request::get(format!("{scheme}://{}{path}", self.authority))
        } else {
            Request::get(path).header(HOST, &self.authority)
        };
        if let Some(cookies) = cookies.header() {
            request = request.header(COOKIE, cookies);
        }
        let request = request
            .header(USER_AGENT, "mini-probe")
            .header(ACCEPT, "*/*")
            .header("x-forwarded-host", &self.authority)
            .header("x-forwarded-proto", scheme(self.is_secure))
            .body(Upload::Empty);

        let mut sender = upstream::open_new(backend, target).await.ok()?;
        sender.send(request.ok()?).await.ok()
    }
}

/// Whether a path is like `/wp-admin/install.php` or `/setup`. Unlike a title, it is the same in
/// all languages.
fn is_of_installer(path: &str) -> bool {
    let path = path.split('?').next().unwrap_or_default();
    match path.strip_suffix(".php") {
        Some(script) => script.rsplit('/').next().is_some_and(is_installer_word),
        // A deeper one, such as `/docs/install`, is often the first page of a manual.
        None => is_installer_word(path.trim_matches('/')),
    }
}

fn scheme(is_secure: bool) -> &'static str {
    if is_secure { "https" } else { "http" }
}

async fn read(response: &mut Response<Incoming>) -> Page {
    let content_type = response.headers().get(CONTENT_TYPE);
    let is_html = content_type.is_some_and(|value| value.as_bytes().starts_with(b"text/html"));
    let limit = if is_html { PAGE_TIMEOUT } else { BODY_TIMEOUT };

    let mut bytes = Vec::new();
    let mut body = Pin::new(response.body_mut());
    let is_whole = timeout(limit, async {
        // A body that breaks off has ended too, and is judged by what it has.
        while let Some(Ok(frame)) = poll_fn(|context| body.as_mut().poll_frame(context)).await {
            bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
            if bytes.len() > MAX_BODY_BYTES {
                return false;
            }
        }
        true
    })
    .await;

    Page::of(response.status().as_u16(), &bytes, is_whole == Ok(true))
}

/// Encodes the bytes of a `Location` that a URI can't have, as browsers do.
fn percent_encoded(location: &[u8]) -> String {
    let mut encoded = String::new();
    for &byte in location {
        if byte.is_ascii_graphic() && !b"\"<>`".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push_str(&format!("%{byte:02X}"));
        }
    }
    encoded
}

/// Returns the scheme of an absolute reference (RFC 3986, 4.2).
fn scheme_of(location: &str) -> Option<&str> {
    let (scheme, _) = location.split_once(':')?;
    (!scheme.contains(['/', '?', '#'])).then_some(scheme)
}

/// Whether an HTTP URL has no valid host, as when the variable for it is unset.
fn is_invalid_url(location: &str) -> bool {
    let Some(("http" | "https", rest)) = location.split_once("://") else {
        return false;
    };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = authority.split(':').next().unwrap_or_default();
    host.is_empty() || host.contains(['{', '}', '|', '^'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_is_followed_only_within_the_site() {
        let site = Location {
            host: "shop.test".to_owned(),
            authority: "shop.test".to_owned(),
            path: "/wiki".to_owned(),
            is_secure: true,
            strips_path: false,
        };
        for (location, expected) in [
            ("/wiki/Main?a=1#top", Some("/wiki/Main?a=1")),
            ("https://Shop.test:8443/wiki/", Some("/wiki/")),
            ("/wiki/in?to=https://a/", Some("/wiki/in?to=https://a/")),
            ("login", Some("/wiki/old/login")),
            ("in?to=https://a/", Some("/wiki/old/in?to=https://a/")),
            ("/wiki/Über uns", Some("/wiki/%C3%9Cber%20uns")),
            ("?page=2", Some("/wiki/old/page?page=2")),
            ("/wikipedia", None),
            ("/", None),
            ("http://shop.test/wiki/", None),
            ("https://login.test/wiki/", None),
            ("//login.test/wiki/", None),
        ] {
            let next = site.follow("/wiki/old/page?x", &percent_encoded(location.as_bytes()));
            assert_eq!(next.as_deref(), expected, "{location}");
        }
    }

    #[test]
    fn an_installer_is_known_by_its_path() {
        for installer in ["/wp-admin/install.php?step=1", "/setup/", "/install"] {
            assert!(is_of_installer(installer), "{installer}");
        }
        for other in ["/docs/install", "/login?next=/setup", "/installed.php"] {
            assert!(!is_of_installer(other), "{other}");
        }
    }

    #[test]
    fn a_redirect_needs_a_host() {
        for invalid in ["https:///login", "http://:8080/", "https://${HOST}/"] {
            assert!(is_invalid_url(invalid), "{invalid}");
        }
        for valid in ["/login", "https://[::1]:80/", "app://", "http://shop.test"] {
            assert!(!is_invalid_url(valid), "{valid}");
        }
    }
}
