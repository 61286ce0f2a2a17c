//! Decides which headers are forwarded.

use std::net::{Ipv4Addr, SocketAddr};

use http::header::{
    CONNECTION, CONTENT_LENGTH, COOKIE, EXPECT, HOST, TE, TRANSFER_ENCODING, UPGRADE,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, Version};

use crate::server::client_connection::{ClientConnection, Visitor};
use crate::site::Site;

/// The most headers that a request or a response with HTTP/1 can have. hyper prepares room for all
/// of them each time, so more would slow every request down.
pub(crate) const MOST_HEADERS: usize = 200;
/// The head of a request has no more bytes than this.
pub(crate) const LONGEST_HEAD: usize = 64 << 10;

/// Whether the path and the headers of a request exceed [`LONGEST_HEAD`]. The parser only limits
/// its buffer, and accepts a longer head whose end comes with the read that passes the limit.
pub(super) fn is_too_long(uri: &Uri, headers: &HeaderMap) -> bool {
    let path = uri.path_and_query().map_or(0, |path| path.as_str().len());
    let lines = headers
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len() + ": \r\n".len());
    path + lines.sum::<usize>() > LONGEST_HEAD
}

const KEEP_ALIVE: HeaderName = HeaderName::from_static("keep-alive");

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// Whether sending it twice does no more than sending it once.
pub(crate) fn is_idempotent(method: &Method) -> bool {
    matches!(
        *method,
        Method::GET | Method::HEAD | Method::OPTIONS | Method::PUT | Method::DELETE | Method::TRACE
    )
}

/// The protocol that a request upgrades to, if any. Never HTTP/2: later requests would bypass the
/// route's rules.
pub(crate) fn upgrade(version: Version, headers: &HeaderMap) -> Option<HeaderValue> {
    if version != Version::HTTP_11 || !lists(headers, "upgrade") {
        return None;
    }
    let wanted = headers.get(UPGRADE)?;
    let text = wanted.to_str().ok()?;
    let plain = |name: &str| {
        let name = name.trim();
        !name.is_empty() && !name.to_ascii_lowercase().starts_with("h2")
    };
    text.split(',').all(plain).then(|| wanted.clone())
}

/// Returns whether the client waits for `100 Continue` before it sends the body.
pub(crate) fn expects_continue(version: Version, headers: &HeaderMap) -> bool {
    let expected = headers.get(EXPECT).map(HeaderValue::as_bytes);
    version == Version::HTTP_11
        && expected.is_some_and(|value| value.eq_ignore_ascii_case(b"100-continue"))
}

/// Whether `Connection` lists this.
fn lists(headers: &HeaderMap, wanted: &str) -> bool {
    headers.get_all(CONNECTION).iter().any(|value| {
        value.to_str().is_ok_and(|value| {
            value
                .split(',')
                .any(|name| name.trim().eq_ignore_ascii_case(wanted))
        })
    })
}

/// Whether a body has a transfer coding besides `chunked`, or that one twice (RFC 9112, 6.1).
/// `Transfer-Encoding` is not passed on, so the receiver couldn't decode such a body.
pub(crate) fn is_coded(headers: &HeaderMap) -> bool {
    let mut codings = headers.get_all(TRANSFER_ENCODING).iter();
    codings
        .next()
        .is_some_and(|coding| !coding.as_bytes().eq_ignore_ascii_case(b"chunked"))
        || codings.next().is_some()
}

/// Removes hop-by-hop headers and those that `Connection` lists, except a few that a client must
/// not be able to hide from a task.
fn strip_hop(headers: &mut HeaderMap) {
    if let Some(listed) = headers.get(CONNECTION) {
        // Nearly all messages have just `close` or `keep-alive`.
        let usual = matches!(
            listed.as_bytes(),
            b"close" | b"keep-alive" | b"Keep-Alive" | b"Close"
        );
        if !usual || headers.get_all(CONNECTION).iter().nth(1).is_some() {
            let names: Vec<HeaderName> = headers
                .get_all(CONNECTION)
                .iter()
                .filter_map(|value| value.to_str().ok())
                .flat_map(|value| value.split(','))
                .filter_map(|name| name.trim().parse().ok())
                .filter(|name: &HeaderName| *name != HOST && *name != CONTENT_LENGTH && *name != TE)
                .collect();
            for name in names {
                headers.remove(name);
            }
        }
        headers.remove(CONNECTION);
    }
    let is_hop = |name: &&HeaderName| {
        matches!(
            name.as_str(),
            "keep-alive" | "proxy-connection" | "transfer-encoding" | "upgrade"
        )
    };
    while let Some(name) = headers.keys().find(is_hop).cloned() {
        headers.remove(name);
    }
}

/// Where a request comes from.
pub(crate) struct Origin<'a> {
    /// The address of the client.
    pub(crate) client: &'a HeaderValue,
    pub(crate) secure: bool,
    /// The host it asked for.
    pub(crate) host: &'a HeaderValue,
}

/// Rewrites a client's headers for the request to a task. `trailers`: whether the task may send
/// some.
pub(crate) fn to_backend(headers: &mut HeaderMap, origin: &Origin<'_>, trailers: bool) {
    strip_hop(headers);
    let wants_trailers = headers.remove(TE).is_some_and(|te| {
        te.to_str().is_ok_and(|te| {
            te.split(',')
                .any(|coding| coding.trim().eq_ignore_ascii_case("trailers"))
        })
    });
    if trailers && wants_trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    let kept_back: Vec<HeaderName> = headers
        .keys()
        .filter(|name| !may_pass(name.as_str()))
        .cloned()
        .collect();
    for name in kept_back {
        headers.remove(name);
    }
    join_cookies(headers);
    headers.insert(FORWARDED_FOR, origin.client.clone());
    headers.insert(
        FORWARDED_PROTO,
        HeaderValue::from_static(if origin.secure { "https" } else { "http" }),
    );
    headers.insert(FORWARDED_HOST, origin.host.clone());
    headers.insert(HOST, origin.host.clone());
}

/// Whether a client's header may be forwarded. CGI, WSGI, Rack and PHP map `x-real-ip`, `x_real_ip`
/// and `x.real.ip` to one variable, so all spellings are blocked together.
fn may_pass(name: &str) -> bool {
    let is_odd = |letter: char| !letter.is_ascii_alphanumeric() && letter != '-';
    if name.contains(is_odd) {
        let name = name.replace(is_odd, "-");
        let is_ours = matches!(
            name.as_str(),
            "content-length" | "content-type" | "transfer-encoding"
        );
        return !is_ours && may_pass(&name);
    }
    match name {
        // Meant for the ingress. It sets `expect` again if it can wait for the task, and trailers
        // are not passed on.
        "expect" | "http2-settings" | "proxy-authorization" | "trailer" => false,
        // Headers that proxies set. Many applications trust them from any sender.
        "client-ip"
        | "forwarded"
        | "forwarded-for"
        | "front-end-https"
        | "remote-addr"
        | "script-name"
        | "x-accel-mapping"
        | "x-client-ip"
        | "x-cluster-client-ip"
        | "x-host"
        | "x-original-forwarded-for"
        | "x-original-host"
        | "x-original-uri"
        | "x-original-url"
        | "x-real-ip"
        | "x-rewrite-url"
        | "x-scheme"
        | "x-script-name"
        | "x-sendfile-type"
        | "x-url-scheme" => false,
        // It would become HTTP_PROXY, which sets a CGI program's outgoing proxy
        // (https://httpoxy.org).
        "proxy" => false,
        _ => !name.starts_with("x-forwarded"),
    }
}

/// The real client, if the peer is a proxy that the site trusts. It is the last address in
/// `X-Forwarded-For` that is not trusted: those before it are the client's own words.
pub(crate) fn visitor(
    site: &Site,
    connection: &ClientConnection,
    headers: &HeaderMap,
) -> Option<Visitor> {
    let Visitor {
        mut ip, mut secure, ..
    } = connection.peer;
    if !site.trusts(ip) {
        return None;
    }
    ip = connection
        .announced
        .filter(|_| site.options.proxy_protocol)
        .unwrap_or(ip);
    let from_the_end = |name| {
        headers
            .get_all(name)
            .into_iter()
            .rev()
            .flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','))
            .map(<[u8]>::trim_ascii)
    };
    if site.trusts(ip)
        && let Some(scheme) = from_the_end(FORWARDED_PROTO).next()
    {
        secure = scheme.eq_ignore_ascii_case(b"https");
    }
    let mut hops = from_the_end(FORWARDED_FOR).map(String::from_utf8_lossy);
    while site.trusts(ip)
        && let Some(hop) = hops.next()
    {
        let parsed = hop
            .parse()
            .or_else(|_| hop.parse().map(|address: SocketAddr| address.ip()));
        // An unknown client must not pass for its proxy.
        ip = parsed
            .unwrap_or(Ipv4Addr::UNSPECIFIED.into())
            .to_canonical();
    }
    Some(Visitor::new(ip, secure))
}

/// The value of a cookie, once [`to_backend`] has joined them.
pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a [u8]> {
    let mut cookies = headers.get(COOKIE)?.as_bytes().split(|byte| *byte == b';');
    cookies.find_map(|cookie| {
        cookie
            .trim_ascii()
            .strip_prefix(name.as_bytes())?
            .strip_prefix(b"=")
    })
}

/// Removes a header in all spellings that applications take for the same.
pub(crate) fn remove_spellings(headers: &mut HeaderMap, name: &str) {
    let plain =
        |name: &str| name.replace(|character: char| !character.is_ascii_alphanumeric(), "-");
    for found in headers
        .keys()
        .filter(|key| plain(key.as_str()) == plain(name))
        .cloned()
        .collect::<Vec<_>>()
    {
        headers.remove(found);
    }
}

/// HTTP/2 may send cookies one by one, HTTP/1 has one line for all.
fn join_cookies(headers: &mut HeaderMap) {
    if headers.get_all(COOKIE).iter().nth(1).is_none() {
        return;
    }
    let all: Vec<&[u8]> = headers
        .get_all(COOKIE)
        .iter()
        .map(HeaderValue::as_bytes)
        .collect();
    if let Ok(joined) = HeaderValue::from_bytes(&all.join(&b"; "[..])) {
        headers.insert(COOKIE, joined);
    }
}

/// Rewrites a task's headers for the response to a client. Returns the task's keep-alive timeout in
/// milliseconds, if it sent one.
pub(crate) fn to_client(headers: &mut HeaderMap) -> Option<u64> {
    let keep = headers
        .get(KEEP_ALIVE)
        .and_then(|value| value.to_str().ok())
        .and_then(|value| {
            value
                .split(',')
                .find_map(|part| part.trim().strip_prefix("timeout="))
        })
        .and_then(|seconds| seconds.trim().parse::<u64>().ok())
        .map(|seconds| seconds.saturating_mul(1000));
    strip_hop(headers);
    keep
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(lines: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(*name, value.parse().expect("a value"));
        }
        headers
    }

    fn sorted(headers: &HeaderMap) -> Vec<(String, String)> {
        let mut lines: Vec<_> = headers
            .iter()
            .map(|(name, value)| {
                (
                    name.to_string(),
                    String::from_utf8_lossy(value.as_bytes()).into_owned(),
                )
            })
            .collect();
        lines.sort();
        lines
    }

    #[test]
    fn request_headers() {
        fn check(given: &[(&'static str, &str)], expected: &[(&'static str, &str)]) {
            let mut told = headers(given);
            let origin = Origin {
                client: &HeaderValue::from_static("192.0.2.7"),
                secure: true,
                host: &HeaderValue::from_static("a.org:8443"),
            };
            to_backend(&mut told, &origin, false);
            let mut wanted = headers(expected);
            for (name, value) in [
                ("host", "a.org:8443"),
                ("x-forwarded-host", "a.org:8443"),
                ("x-forwarded-proto", "https"),
            ] {
                wanted.append(name, value.parse().expect("a value"));
            }
            wanted
                .entry("x-forwarded-for")
                .or_insert(HeaderValue::from_static("192.0.2.7"));
            assert_eq!(sorted(&told), sorted(&wanted), "{given:?}");
        }
        check(
            &[("host", "a.org:8443"), ("accept", "*/*")],
            &[("accept", "*/*")],
        );
        check(
            &[
                ("x-forwarded-for", "10.1.1.1"),
                ("x-forwarded-proto", "http"),
                ("x-forwarded-host", "b.org"),
            ],
            &[("x-forwarded-for", "192.0.2.7")],
        );
        check(
            &[
                ("x-forwarded-for", "a"),
                ("x-forwarded-for", "b, c"),
                ("forwarded", "for=x"),
            ],
            &[("x-forwarded-for", "192.0.2.7")],
        );
        check(
            &[
                ("connection", "keep-alive, X-Secret"),
                ("x-secret", "1"),
                ("keep-alive", "timeout=5"),
                ("x-kept", "2"),
            ],
            &[("x-kept", "2")],
        );
        check(
            &[("connection", "close"), ("connection", "x-a"), ("x-a", "1")],
            &[],
        );
        check(
            &[
                ("connection", "content-length, x-forwarded-for, host"),
                ("content-length", "3"),
                ("x-forwarded-for", "a"),
            ],
            &[("content-length", "3"), ("x-forwarded-for", "192.0.2.7")],
        );
        check(
            &[
                ("transfer-encoding", "chunked"),
                ("te", "trailers, gzip"),
                ("upgrade", "h2c"),
                ("http2-settings", "x"),
                ("expect", "100-continue"),
                ("proxy-authorization", "x"),
                ("proxy-connection", "close"),
            ],
            &[],
        );
        check(
            &[("cookie", "a=1"), ("cookie", "b=2")],
            &[("cookie", "a=1; b=2")],
        );
        check(
            &[("api_key", "1"), ("user.id", "2"), ("x-original-name", "3")],
            &[("api_key", "1"), ("user.id", "2"), ("x-original-name", "3")],
        );
    }

    #[test]
    fn clients_cannot_set_proxy_headers() {
        for name in [
            "client-ip",
            "forwarded",
            "front-end-https",
            "proxy",
            "x-forwarded",
            "x-forwarded-host",
            "x-forwarded-port",
            "x-forwarded-prefix",
            "x-forwarded-proto",
            "x-forwarded-server",
            "x-forwarded-ssl",
            "x-original-url",
            "x-real-ip",
            "x-rewrite-url",
        ] {
            // All servers treat `_` like `-`; PHP also `.`, and lighttpd any non-alphanumeric
            // character.
            for hyphen in ["-", "_", ".", "~"] {
                let name = name.replace('-', hyphen);
                assert!(!may_pass(&name), "{name}");
            }
        }
        for name in ["x_forwarded_for", "x-forwarded_for", "content_length"] {
            assert!(!may_pass(name), "{name}");
        }
    }

    #[test]
    fn trailers_are_asked_for_where_they_can_come() {
        let mut told = headers(&[("te", "gzip, Trailers")]);
        let origin = Origin {
            client: &HeaderValue::from_static("::1"),
            secure: false,
            host: &HeaderValue::from_static("a"),
        };
        to_backend(&mut told, &origin, true);
        assert_eq!(told.get("te"), Some(&HeaderValue::from_static("trailers")));
        assert_eq!(
            told.get("x-forwarded-proto"),
            Some(&HeaderValue::from_static("http"))
        );
    }

    #[test]
    fn response_headers() {
        fn check(
            given: &[(&'static str, &str)],
            keep: Option<u64>,
            expected: &[(&'static str, &str)],
        ) {
            let mut told = headers(given);
            assert_eq!(to_client(&mut told), keep, "{given:?}");
            assert_eq!(sorted(&told), sorted(&headers(expected)), "{given:?}");
        }
        check(
            &[
                ("server", "x"),
                ("connection", "keep-alive"),
                ("keep-alive", "timeout=5, max=100"),
            ],
            Some(5000),
            &[("server", "x")],
        );
        check(
            &[("transfer-encoding", "chunked"), ("connection", "close")],
            None,
            &[],
        );
        check(&[("keep-alive", "max=3")], None, &[]);
        check(
            &[("set-cookie", "a"), ("set-cookie", "b")],
            None,
            &[("set-cookie", "a"), ("set-cookie", "b")],
        );
    }

    #[test]
    fn chunks_are_no_other_coding() {
        fn check(codings: &[&str], expected: bool) {
            let mut told = HeaderMap::new();
            for coding in codings {
                told.append(TRANSFER_ENCODING, coding.parse().expect("a value"));
            }
            assert_eq!(is_coded(&told), expected, "{codings:?}");
        }
        check(&[], false);
        check(&["Chunked"], false);
        check(&["gzip, chunked"], true);
        check(&["gzip", "chunked"], true);
        check(&["chunked", "chunked"], true);
        check(&["identity"], true);
    }

    #[test]
    fn upgrades_are_recognized() {
        fn check(version: Version, lines: &[(&'static str, &str)], expected: Option<&str>) {
            let found = upgrade(version, &headers(lines));
            assert_eq!(
                found.as_ref().and_then(|value| value.to_str().ok()),
                expected,
                "{lines:?}"
            );
        }
        let websocket = [
            ("connection", "keep-alive, Upgrade"),
            ("upgrade", "websocket"),
        ];
        check(Version::HTTP_11, &websocket, Some("websocket"));
        check(Version::HTTP_10, &websocket, None);
        check(Version::HTTP_11, &[("upgrade", "websocket")], None);
        check(Version::HTTP_11, &[("connection", "upgrade")], None);
        check(
            Version::HTTP_11,
            &[
                ("connection", "upgrade, http2-settings"),
                ("upgrade", "h2c"),
            ],
            None,
        );
        check(
            Version::HTTP_11,
            &[("connection", "upgrade"), ("upgrade", "websocket, H2C")],
            None,
        );
    }
}
