//! The responses that clients get.

use http::header::{CONNECTION, CONTENT_TYPE};
use http::{HeaderName, HeaderValue, Response, StatusCode, Version};

use super::download::{Connection, Download};
use super::exchange::{BackendResponse, Failure};
use super::framing::repair_length;
use super::headers::to_client;
use crate::backend::Target;
use crate::upload::BodyError;

/// A response in place of that of the route's task.
pub(super) struct Reply(pub(super) Box<Response<Download>>);

impl Reply {
    pub(super) fn new(status: StatusCode, text: String) -> Reply {
        let mut response = Response::new(Download::text(text));
        *response.status_mut() = status;
        Reply(response.into()).with(CONTENT_TYPE, "text/plain; charset=utf-8")
    }

    /// Sets a header, unless the value has control characters.
    pub(super) fn with(mut self, name: HeaderName, value: &str) -> Reply {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.0.headers_mut().insert(name, value);
        }
        self
    }

    /// Closes the connection: further bytes on it may not be a valid request.
    pub(super) fn closing(self) -> Reply {
        self.with(CONNECTION, "close")
    }
}

pub(super) fn error(status: StatusCode, text: impl Into<String>) -> Reply {
    Reply::new(status, text.into() + "\n")
}

pub(super) fn pass_on(answer: BackendResponse) -> Response<Download> {
    let (mut parts, body) = answer.response.into_parts();
    repair_length(parts.status, &mut parts.headers);
    let keep_ms = to_client(&mut parts.headers);
    parts.version = Version::HTTP_11;
    parts.extensions.clear();
    if answer
        .upload
        .as_ref()
        .is_some_and(|upload| upload.is_withheld())
    {
        // It is unknown whether the client's next bytes are the body or another request.
        parts
            .headers
            .insert(CONNECTION, HeaderValue::from_static("close"));
    }
    let connection = answer.sender.map(|sender| Connection {
        sender,
        keep_ms,
        upload: answer.upload,
    });
    Response::from_parts(parts, Download::from_backend(body, connection))
}

pub(super) fn failed(target: &Target, failure: &Failure) -> Reply {
    let service = &target.service;
    match failure {
        Failure::NoTask => error(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("{service}: no task is ready"),
        ),
        Failure::Unreachable => error(
            StatusCode::BAD_GATEWAY,
            format!("{service}: no task can be reached"),
        ),
        Failure::Broken => error(
            StatusCode::BAD_GATEWAY,
            format!("{service}: the task closed the connection without a response"),
        ),
        Failure::Malformed => error(
            StatusCode::BAD_GATEWAY,
            format!("{service}: the task's response is not valid HTTP, or its head is too large"),
        ),
        Failure::Late => error(
            StatusCode::GATEWAY_TIMEOUT,
            format!("{service}: no response within {:?}", target.timeout),
        ),
        Failure::Stalled => error(
            StatusCode::REQUEST_TIMEOUT,
            format!("{service}: timed out waiting for the rest of the request"),
        )
        .closing(),
        Failure::TooManyUploads => error(
            StatusCode::TOO_MANY_REQUESTS,
            "too many uploads in progress from this address",
        )
        .closing(),
        Failure::BadBody(why) => {
            let status = match why {
                BodyError::Broken => StatusCode::BAD_REQUEST,
                BodyError::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            };
            error(status, format!("{service}: {why}")).closing()
        }
        Failure::Coded => error(
            StatusCode::BAD_GATEWAY,
            format!("{service}: the task's response has an unsupported transfer encoding"),
        ),
    }
}
