//! The target of a request.

use std::borrow::Cow;

use http::header::HOST;
use http::request::Parts;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderValue, Method, StatusCode, Uri, Version};
use model::http::path;

use super::reply::{Reply, error};
use crate::config::Protocol;
use crate::table::host_name;

/// The host and the path that a request asks for, without dot segments.
pub(super) fn requested(parts: &Parts) -> Result<(HeaderValue, PathAndQuery), Reply> {
    let bad = |text: &str| error(StatusCode::BAD_REQUEST, text).closing();
    if parts.method == Method::CONNECT {
        return Err(error(
            StatusCode::METHOD_NOT_ALLOWED,
            "CONNECT is not supported",
        ));
    }
    let mut named = parts.headers.get_all(HOST).iter();
    let header = named.next();
    if named.next().is_some() {
        return Err(bad("more than one Host header"));
    }
    let host = match (parts.uri.authority(), header) {
        (Some(authority), _) => HeaderValue::from_str(authority.as_str())
            .map_err(|_| bad("the Host header is not valid"))?,
        (None, Some(host)) => host.clone(),
        // HTTP/1.0 needs no `Host`.
        (None, None) if parts.version == Version::HTTP_10 => HeaderValue::from_static(""),
        (None, None) => return Err(bad("no Host header")),
    };
    let path = match parts.uri.path_and_query() {
        // An empty path compares equal to `/`, but would be sent as nothing (RFC 9112, section
        // 3.2.1).
        Some(path) if path != "/" => path.clone(),
        _ => PathAndQuery::from_static("/"),
    };
    match path::resolve(path.path()) {
        Cow::Owned(resolved) => Ok((host, with_path(&path, &resolved)?)),
        Cow::Borrowed(_) => Ok((host, path)),
    }
}

/// The host name to look up in the routes; empty if the request has none.
pub(super) fn name_of(host: &HeaderValue) -> Result<Cow<'_, str>, Reply> {
    let name = match host.to_str() {
        Ok("") => Some(Cow::Borrowed("")),
        Ok(host) => host_name(host),
        Err(_) => None,
    };
    name.ok_or_else(|| error(StatusCode::BAD_REQUEST, "the Host header is not valid").closing())
}

/// The URI for the task: only the path, or the full URI if there is no `Host`.
pub(super) fn uri(
    protocol: Protocol,
    host: &HeaderValue,
    path: PathAndQuery,
) -> Result<Uri, Reply> {
    let mut parts = http::uri::Parts::default();
    if protocol == Protocol::H2c {
        parts.scheme = Some(Scheme::HTTP);
        parts.authority = Authority::try_from(host.as_bytes()).ok();
    }
    parts.path_and_query = Some(path);
    Uri::from_parts(parts).map_err(|_| bad_path())
}

/// The bytes of a request's path and headers.
pub(super) fn size_of_head(parts: &Parts) -> usize {
    let headers = parts.headers.iter();
    let headers = headers.map(|(name, value)| name.as_str().len() + value.len());
    let path = parts.uri.path_and_query().map(PathAndQuery::as_str);
    path.map_or(0, str::len) + headers.sum::<usize>()
}

/// The same query on another path.
pub(super) fn with_path(old: &PathAndQuery, path: &str) -> Result<PathAndQuery, Reply> {
    let query = old.query().map(|it| format!("?{it}")).unwrap_or_default();
    format!("{path}{query}").try_into().map_err(|_| bad_path())
}

pub(super) fn bad_path() -> Reply {
    error(StatusCode::BAD_REQUEST, "the path is not valid")
}
