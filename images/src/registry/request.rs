//! A request to a registry, and the headers of responses that several kinds of requests read.

use reqwest::header::{ACCEPT_ENCODING, AsHeaderName, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, Response, Url};

use super::failure::ErrorContext;
use super::transport::Body;

/// One request to a registry.
pub(super) struct Request<'a> {
    pub(super) method: Method,
    pub(super) target: Target,
    pub(super) headers: HeaderMap,
    pub(super) body: Body<'a>,
    /// The statuses that are not a failure.
    pub(super) expected: &'static [u16],
    pub(super) context: &'a ErrorContext,
}

/// Where a request goes.
pub(super) enum Target {
    /// A path and a query at the session's host: `/v2/`.
    Path(String),
    /// An address that the registry has named. It may be on another server.
    Url(Url),
}

impl From<String> for Target {
    fn from(path: String) -> Target {
        Target::Path(path)
    }
}

impl From<Url> for Target {
    fn from(url: Url) -> Target {
        Target::Url(url)
    }
}

impl<'a> Request<'a> {
    /// A request without a body that expects the status 200.
    pub(super) fn new(
        method: Method,
        target: impl Into<Target>,
        context: &'a ErrorContext,
    ) -> Request<'a> {
        let request = Request {
            method,
            target: target.into(),
            headers: HeaderMap::new(),
            body: Body::Empty,
            expected: &[200],
            context,
        };
        request.header(ACCEPT_ENCODING, "identity")
    }

    /// Sets a header. `value` is a number or a media type, so it has no characters that a header
    /// can't contain.
    pub(super) fn header(mut self, name: HeaderName, value: &str) -> Request<'a> {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.headers.insert(name, value);
        }
        self
    }

    pub(super) fn body(self, body: Body<'a>) -> Request<'a> {
        Request { body, ..self }
    }

    pub(super) fn expect(self, expected: &'static [u16]) -> Request<'a> {
        Request { expected, ..self }
    }
}

/// A header of a response, if it is text.
pub(super) fn header(response: &Response, name: impl AsHeaderName) -> Option<&str> {
    response.headers().get(name)?.to_str().ok()
}

/// The digest that the registry has computed for a manifest.
pub(super) fn content_digest(response: &Response) -> Option<&str> {
    header(response, "docker-content-digest")
}
