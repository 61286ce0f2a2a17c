//! The answers to HTTP requests: the files of the page, and the handshake of its WebSocket. Pure.

use bytes::Bytes;
use http::header::{self, HeaderName};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

const TEXT: &str = "text/plain; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Path, media type, content.
const FILES: [(&str, &str, &str); 17] = [
    (
        "/",
        "text/html; charset=utf-8",
        include_str!("../../page/index.html"),
    ),
    (
        "/icon.svg",
        "image/svg+xml",
        include_str!("../../page/icon.svg"),
    ),
    ("/style.css", STYLE, include_str!("../../page/style.css")),
    ("/main.js", SCRIPT, include_str!("../../page/main.js")),
    ("/actions.js", SCRIPT, include_str!("../../page/actions.js")),
    ("/board.js", SCRIPT, include_str!("../../page/board.js")),
    (
        "/connection.js",
        SCRIPT,
        include_str!("../../page/connection.js"),
    ),
    (
        "/deployments.js",
        SCRIPT,
        include_str!("../../page/deployments.js"),
    ),
    ("/dom.js", SCRIPT, include_str!("../../page/dom.js")),
    ("/lists.js", SCRIPT, include_str!("../../page/lists.js")),
    ("/panel.js", SCRIPT, include_str!("../../page/panel.js")),
    ("/plots.js", SCRIPT, include_str!("../../page/plots.js")),
    (
        "/recorded.js",
        SCRIPT,
        include_str!("../../page/recorded.js"),
    ),
    ("/sites.js", SCRIPT, include_str!("../../page/sites.js")),
    (
        "/uplot.js",
        SCRIPT,
        include_str!("../../page/uplot/uPlot.iife.min.js"),
    ),
    (
        "/uplot.css",
        STYLE,
        include_str!("../../page/uplot/uPlot.min.css"),
    ),
    ("/shell.js", SCRIPT, include_str!("../../page/shell.js")),
];

/// The page may load only its own files, can't be framed, and can't turn text into markup.
const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    ("cache-control", "no-cache"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
];

pub(super) fn answer<B>(request: &Request<B>) -> Response<Full<Bytes>> {
    let path = request.uri().path();
    match FILES.iter().find(|(name, ..)| *name == path) {
        _ if ![Method::GET, Method::HEAD].contains(request.method()) => {
            let mut refusal = response(
                StatusCode::METHOD_NOT_ALLOWED,
                TEXT,
                "only GET is supported\n",
            );
            refusal
                .headers_mut()
                .insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
            refusal
        }
        Some((_, media_type, content)) => response(StatusCode::OK, media_type, content),
        None if path == "/socket" => upgrade(request),
        None => response(StatusCode::NOT_FOUND, TEXT, "not found\n"),
    }
}

/// RFC 6455, section 4.2.
fn upgrade<B>(request: &Request<B>) -> Response<Full<Bytes>> {
    let value = |name: HeaderName| {
        request
            .headers()
            .get(name)
            .map(|value| value.to_str().unwrap_or_default())
    };
    let is_own = |origin: &str| {
        url::Url::parse(origin).is_ok_and(|url| Some(url.authority()) == value(header::HOST))
    };
    if !value(header::ORIGIN).is_none_or(is_own) {
        return response(
            StatusCode::FORBIDDEN,
            TEXT,
            "the origin is another site; a proxy must pass the Host header on\n",
        );
    }
    let accept = value(header::SEC_WEBSOCKET_KEY)
        .filter(|_| value(header::SEC_WEBSOCKET_VERSION) == Some("13"))
        .and_then(|key| HeaderValue::try_from(derive_accept_key(key.as_bytes())).ok());
    let Some(accept) = accept else {
        return response(StatusCode::BAD_REQUEST, TEXT, "this is a WebSocket\n");
    };
    let mut response = Response::default();
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    response.headers_mut().extend([
        (header::CONNECTION, HeaderValue::from_static("upgrade")),
        (header::UPGRADE, HeaderValue::from_static("websocket")),
        (header::SEC_WEBSOCKET_ACCEPT, accept),
    ]);
    response
}

fn response(
    status: StatusCode,
    media_type: &'static str,
    content: &'static str,
) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(content));
    *response.status_mut() = status;
    let headers = HEADERS.into_iter().chain([("content-type", media_type)]);
    response.headers_mut().extend(headers.map(|(name, value)| {
        (
            HeaderName::from_static(name),
            HeaderValue::from_static(value),
        )
    }));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_page_itself_opens_its_socket() {
        for (origin, expected) in [
            ("https://host:81", 101),
            ("http://host:8080", 403),
            ("http://evil.example", 403),
            ("null", 403),
        ] {
            let request = Request::get("/socket")
                .header("host", "host:81")
                .header("origin", origin)
                .header("sec-websocket-version", "13")
                .header("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==");
            assert_eq!(
                answer(&request.body(()).unwrap()).status(),
                expected,
                "{origin}"
            );
        }
    }
}
