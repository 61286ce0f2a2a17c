//! The target of a request.

use std::borrow::Cow;
use std::sync::Arc;

use http::header::HOST;
use http::request::Parts;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderValue, Method, StatusCode, Uri, Version};
use model::http::path;

use super::reply::{Reply, error};
use crate::backend::Target;
use crate::config::Protocol;
use crate::table::{Table, host_name};

/// The host and the path that a request asks for.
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
    Ok((host, path))
}

/// Returns the path that tasks get, and the form in which rules compare it, if that may differ.
///
/// If anything depends on the path, all applications must read it as the rules do. Other sites get
/// every path as it was sent.
pub(super) fn judged(
    table: &Table<Arc<Target>>,
    name: &str,
    path: PathAndQuery,
) -> Result<(PathAndQuery, Option<String>), Reply> {
    if path::is_plain(path.path()) {
        return Ok((path, None));
    }
    let has_rules = table.any_of_host(name, |target| target.site.has_path_rules());
    let is_asked = || table.any_of_host(name, |target| target.site.options.forward_auth.is_some());
    if !has_rules && !is_asked() {
        return Ok((path, None));
    }
    let resolved = with_path(&path, &path::resolve(path.path()))?;
    let decoded = match path::decode(resolved.path()) {
        Some(decoded) => decoded.into_owned(),
        None if has_rules => return Err(bad_path()),
        None => "/".to_owned(),
    };
    Ok((resolved, Some(decoded)))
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
    if protocol.is_http2() {
        parts.scheme = Some(if protocol.has_tls() {
            Scheme::HTTPS
        } else {
            Scheme::HTTP
        });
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

/// Returns `path` with the query of `old`.
pub(super) fn with_path(old: &PathAndQuery, path: &str) -> Result<PathAndQuery, Reply> {
    let query = old
        .query()
        .map(|query| format!("?{query}"))
        .unwrap_or_default();
    format!("{path}{query}").try_into().map_err(|_| bad_path())
}

pub(super) fn bad_path() -> Reply {
    error(
        StatusCode::BAD_REQUEST,
        "the path is not valid, or applications read it in different ways",
    )
}
