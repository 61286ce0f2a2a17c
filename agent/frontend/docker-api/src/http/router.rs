//! From a method and a path to a handler. General routers can't match `/images/NAME/json`, whose
//! name may contain slashes.

use std::sync::Arc;

use axum::body::Body;
use futures_util::future::BoxFuture;
use http::{HeaderValue, Method, Request, StatusCode};

use super::api_version::ApiVersion;
use super::call::{Call, Caller};
use super::parameters;
use super::query::Query;
use super::response::{self, Response};
use crate::error::{ApiError, Result};
use crate::state::State;

const SERVER: &str = concat!("mini/", env!("CARGO_PKG_VERSION"), " (linux)");

/// The paths that a read-only client may get. It gets no files of containers or images, and none of
/// the cluster's keys and tokens.
const READ_ONLY: &[&str] = &[
    "/_ping",
    "/version",
    "/info",
    "/events",
    "/system/df",
    "/containers/json",
    "/containers/{}/json",
    "/containers/{}/logs",
    "/containers/{}/stats",
    "/containers/{}/top",
    "/images/json",
    "/images/{*}/json",
    "/images/{*}/history",
    "/networks",
    "/networks/{}",
    "/volumes",
    "/volumes/{}",
    "/nodes",
    "/nodes/{}",
    "/services",
    "/services/{}",
    "/services/{}/logs",
    "/tasks",
    "/tasks/{}",
    "/tasks/{}/logs",
];

/// One operation of the API.
pub(crate) struct Route {
    pub(crate) method: Method,
    pub(crate) path: &'static str,
    handler: Box<dyn Fn(Call) -> BoxFuture<'static, Result<Response>> + Send + Sync>,
}

impl Route {
    /// Creates a route. In `path`, `{}` stands for one segment and `{*}` for one or more. A path
    /// has at most one of them.
    pub(crate) fn new<Answer>(
        method: Method,
        path: &'static str,
        handler: impl Fn(Call) -> Answer + Send + Sync + 'static,
    ) -> Route
    where
        Answer: Future<Output = Result<Response>> + Send + 'static,
    {
        Route {
            method,
            path,
            handler: Box::new(move |call| Box::pin(handler(call))),
        }
    }

    /// Whether a read-only client may call it.
    fn only_looks(&self) -> bool {
        matches!(self.method, Method::GET | Method::HEAD) && READ_ONLY.contains(&self.path)
    }
}

/// Sees each permitted request before the handler of its route, and may answer it. It also gets the
/// query as it was sent.
pub(crate) type Interceptor =
    for<'a> fn(&'a mut Call, &'a Route, &'a str) -> BoxFuture<'a, Result<Option<Response>>>;

/// All operations, and the state that they share.
pub(crate) struct Router {
    state: Arc<State>,
    interceptor: Interceptor,
    routes: Vec<Route>,
}

impl Router {
    /// The first route that matches a request gets it.
    pub(crate) fn new(state: Arc<State>, interceptor: Interceptor, routes: Vec<Route>) -> Router {
        Router {
            state,
            interceptor,
            routes,
        }
    }

    pub(crate) async fn answer(&self, caller: &Caller, request: Request<Body>) -> Response {
        let method = request.method().clone();
        let uri = request.uri().clone();
        let answered = self.dispatch(caller, request).await;
        let mut response = answered.unwrap_or_else(|error| response::error(&error));
        if !method.is_safe() || response.status() == StatusCode::FORBIDDEN {
            let status = response.status().as_u16();
            let names = names(&Query::parse(uri.query().unwrap_or_default()));
            tracing::info!("{}: {method} {}{names}: {status}", caller.name, uri.path());
        }
        let headers = response.headers_mut();
        if let Ok(version) = ApiVersion::NEWEST.to_string().parse() {
            headers.insert("api-version", version);
        }
        headers.insert("docker-experimental", HeaderValue::from_static("false"));
        headers.insert("ostype", HeaderValue::from_static("linux"));
        headers.insert("server", HeaderValue::from_static(SERVER));
        response
    }

    async fn dispatch(&self, caller: &Caller, request: Request<Body>) -> Result<Response> {
        let (head, body) = request.into_parts();
        let (version, path) = ApiVersion::split(head.uri.path())?;
        let path = decode(path);
        let candidates = self.routes.iter();
        let found = candidates
            .filter(|route| route.method == head.method)
            .find_map(|route| Some((route, capture(route.path, &path)?)));
        let Some((route, name)) = found else {
            let message = format!("page not found: {} {path} is not supported", head.method);
            return Err(ApiError::new(StatusCode::NOT_FOUND, message));
        };
        if caller.read_only && !route.only_looks() {
            let message = format!(
                "this socket is read-only, and does not allow {} {path}",
                head.method
            );
            return Err(ApiError::new(StatusCode::FORBIDDEN, message));
        }
        let query = head.uri.query().unwrap_or_default();
        let mut call = Call {
            state: Arc::clone(&self.state),
            version,
            name: name.to_owned(),
            query: parameters::admit(&route.method, route.path, Query::parse(query))?,
            headers: head.headers,
            body,
            read_only: caller.read_only,
        };
        let answer = match (self.interceptor)(&mut call, route, query).await? {
            Some(answer) => answer,
            None => (route.handler)(call).await?,
        };
        if caller.read_only {
            return super::redact::for_readers(route.path, answer).await;
        }
        Ok(answer)
    }
}

/// The parameters that name the object of a request, for the log. Others may contain secrets.
fn names(query: &Query) -> String {
    let names = ["name", "container", "fromImage", "repo", "tag", "t"].into_iter();
    names
        .filter_map(|name| Some(format!(" {name}={:?}", query.text(name)?)))
        .collect()
}

/// Decodes `%2F` and the like. Unlike in a query, `+`, `&` and `=` stand for themselves.
fn decode(path: &str) -> String {
    let escaped = path.replace('+', "%2B").replace('&', "%26");
    let query = Query::parse(&format!("path={escaped}"));
    query.text("path").unwrap_or_default().to_owned()
}

/// The name in `path`, if it matches `pattern`. A name may start with a slash, as `inspect` shows
/// those of containers.
fn capture<'a>(pattern: &str, path: &'a str) -> Option<&'a str> {
    let Some((before, rest)) = pattern.split_once('{') else {
        return (pattern == path.strip_suffix('/').unwrap_or(path)).then_some("");
    };
    let (wildcard, after) = rest.split_once('}')?;
    let name = path.strip_prefix(before)?.strip_suffix(after)?;
    let name = name.strip_prefix('/').unwrap_or(name);
    // In the cluster view, a container is named `NODE/NAME`.
    let allowed_slashes = usize::from(before == "/containers/");
    (!name.is_empty() && (wildcard == "*" || name.matches('/').count() <= allowed_slashes))
        .then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_match_patterns() {
        assert_eq!(capture("/networks", "/networks/"), Some(""));
        assert_eq!(capture("/networks/{}", "/networks/"), None);
        assert_eq!(capture("/exec/{}/json", "/exec/a/json"), Some("a"));
        assert_eq!(capture("/exec/{}/json", "/exec//a/json"), Some("a"));
        assert_eq!(capture("/exec/{}/json", "/exec/a/b/json"), None);
        assert_eq!(capture("/images/{*}/json", "/images/a/b/json"), Some("a/b"));
        assert_eq!(capture("/images/{*}/json", "/images/json"), None);
        assert_eq!(decode("/a%2Fb+c&d=e"), "/a/b+c&d=e");
    }
}
