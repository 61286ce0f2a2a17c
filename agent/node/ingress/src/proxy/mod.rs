//! Handles a request: finds its route, forwards it, and responds.

mod download;
mod exchange;
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
mod headers;
mod record;
mod tunnel;
pub(crate) mod upstream;

use std::borrow::Cow;
use std::sync::Arc;

use http::header::{CONNECTION, CONTENT_TYPE, HOST, UPGRADE};
use http::request::Parts;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri, Version};
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;

use crate::backend::Target;
use crate::config::Protocol;
use crate::server::client_connection::ClientConnection;
use crate::table::host_name;
use crate::upload::Upload;
use download::{Connection, Download};
use exchange::{Answer, Failure, exchange};
use headers::{Origin, is_idempotent, to_backend, to_client};
use record::Record;

/// A response of the ingress itself, in place of a task's.
struct ErrorResponse {
    status: StatusCode,
    text: String,
    /// Close the connection: further bytes on it may not be a valid request.
    close: bool,
}

fn error(status: StatusCode, text: impl Into<String>) -> ErrorResponse {
    ErrorResponse {
        status,
        text: text.into(),
        close: false,
    }
}

/// The outcome of a request.
enum Outcome {
    Answered(Response<Download>),
    /// After the response, both connections switch to another protocol.
    Switched(Response<Download>, OnUpgrade, OnUpgrade),
}

/// Answers a request. Its connection counts as busy from this call on, not only when the future is
/// polled.
pub(crate) fn serve(
    client: Arc<ClientConnection>,
    request: Request<Incoming>,
) -> impl Future<Output = Response<Download>> {
    let is_additional = request.version() == Version::HTTP_2 && client.activity().requests() > 0;
    let record = Box::new(Record::new(client, &request));
    respond(request, record, is_additional)
}

/// `is_additional`: the connection has another request in progress.
async fn respond(
    request: Request<Incoming>,
    mut record: Box<Record>,
    is_additional: bool,
) -> Response<Download> {
    let version = request.version();
    let mut response = match forward(request, &mut record, is_additional).await {
        Ok(Outcome::Answered(response)) => response,
        Ok(Outcome::Switched(response, client, task)) => {
            record.answered(response.status().as_u16());
            let connection = record.client.clone();
            let tunnel = tokio::spawn(tunnel::run(client, task, record));
            connection.activity().served_by(tunnel.abort_handle());
            return response;
        }
        Err(error) => error.response(),
    };
    if version == Version::HTTP_2 {
        response.headers_mut().remove(CONNECTION);
    } else if record.client.is_closing() {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
    }
    record.answered(response.status().as_u16());
    response.body_mut().record(record);
    response
}

impl ErrorResponse {
    fn response(self) -> Response<Download> {
        let mut response = Response::new(Download::text(self.text + "\n"));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        let plain = HeaderValue::from_static("text/plain; charset=utf-8");
        headers.insert(CONTENT_TYPE, plain);
        if self.close {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }
}

async fn forward(
    mut request: Request<Incoming>,
    record: &mut Record,
    is_additional: bool,
) -> Result<Outcome, ErrorResponse> {
    let upgrade = headers::upgrade(request.version(), request.headers());
    let client_upgrade = upgrade.is_some().then(|| hyper::upgrade::on(&mut request));
    let (mut parts, body) = request.into_parts();
    let (host, path) = requested(&parts)?;
    record.host = Some(host.clone());
    if headers::is_coded(&parts.headers) {
        return Err(ErrorResponse {
            close: true,
            ..error(
                StatusCode::NOT_IMPLEMENTED,
                "Transfer-Encoding: only chunked is supported",
            )
        });
    }
    let target = find(&record.client, &host, path.path())?;
    let requested_path = path.clone();
    record.target = Some(target.clone());
    if is_additional {
        let refused = || error(StatusCode::TOO_MANY_REQUESTS, "too many open requests");
        record.permit = Some(record.client.permit.for_stream().ok_or_else(refused)?);
    }

    let origin = Origin {
        client: &record.client.address,
        secure: record.client.secure,
        host: &host,
    };
    to_backend(
        &mut parts.headers,
        &origin,
        target.protocol == Protocol::H2c,
    );
    if let Some(upgrade) = &upgrade {
        let connection = HeaderValue::from_static("upgrade");
        parts.headers.insert(CONNECTION, connection);
        parts.headers.insert(UPGRADE, upgrade.clone());
    }
    parts.uri = uri(target.protocol, &host, path)?;
    if target.protocol == Protocol::H2c {
        parts.headers.remove(HOST);
    }
    parts.version = Version::HTTP_11;
    parts.extensions.clear();

    let next_target = |record: &mut Record| {
        // The request was built for the tasks' earlier protocol.
        let found = find(&record.client, &host, requested_path.path())
            .ok()
            .filter(|found| found.protocol == target.protocol)
            .unwrap_or_else(|| target.clone());
        record.target = Some(found.clone());
        found
    };
    let body = Upload::new(body).await;
    let body = body.map_err(|_| failed(&target, &Failure::BadBody))?;
    let client = record.client.clone();
    let mut ticket = None;
    // gRPC streams may be silent for long, and they share one connection to their task.
    if let Some((progress, held)) = body.incomplete()
        && target.protocol != Protocol::H2c
    {
        let refused = || failed(&target, &Failure::TooManyUploads);
        let queued = client
            .permit
            .for_upload(progress, held + size_of_head(&parts));
        let admitted = ticket.insert(queued.ok_or_else(refused)?).admitted();
        let admitted = tokio::time::timeout(target.timeout, admitted).await;
        admitted.map_err(|_| refused())?;
    }
    let answer = async {
        let body = body.buffered(is_idempotent(&parts.method));
        let body = tokio::time::timeout(target.timeout, body)
            .await
            .map_err(|_| Failure::Stalled)?
            .map_err(|_| Failure::BadBody)?;
        exchange(
            &target,
            next_target,
            Request::from_parts(parts, body),
            record,
        )
        .await
    };
    let evicted = async move {
        match ticket {
            Some(ticket) => ticket.evicted().await,
            None => std::future::pending().await,
        }
    };
    let answer = tokio::select! {
        biased;
        answer = answer => answer,
        () = evicted => Err(Failure::Stalled),
    };
    let answer = answer.map_err(|failure| failed(&target, &failure))?;
    if answer.response.status() == StatusCode::SWITCHING_PROTOCOLS {
        return switch(answer, client_upgrade, &target);
    }
    Ok(Outcome::Answered(pass_on(answer)))
}

/// The bytes of a request's path and headers.
fn size_of_head(parts: &Parts) -> usize {
    let headers = parts.headers.iter();
    let headers = headers.map(|(name, value)| name.as_str().len() + value.len());
    let path = parts.uri.path_and_query().map(PathAndQuery::as_str);
    path.map_or(0, str::len) + headers.sum::<usize>()
}

/// The host and the path that a request asks for.
fn requested(parts: &Parts) -> Result<(HeaderValue, PathAndQuery), ErrorResponse> {
    let bad = |text: &str| ErrorResponse {
        close: true,
        ..error(StatusCode::BAD_REQUEST, text)
    };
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

/// The host name to look up in the routes; empty if the request has none.
fn name_of(host: &HeaderValue) -> Result<Cow<'_, str>, ErrorResponse> {
    let name = match host.to_str() {
        Ok("") => Some(Cow::Borrowed("")),
        Ok(host) => host_name(host),
        Err(_) => None,
    };
    name.ok_or_else(|| ErrorResponse {
        close: true,
        ..error(StatusCode::BAD_REQUEST, "the Host header is not valid")
    })
}

/// Finds the route. A request without a host gets the catch-all route.
fn find(
    client: &ClientConnection,
    host: &HeaderValue,
    path: &str,
) -> Result<Arc<Target>, ErrorResponse> {
    let name = name_of(host)?;
    client.table().find(&name, path).cloned().ok_or_else(|| {
        error(
            StatusCode::NOT_FOUND,
            format!("no service for {name} and this path"),
        )
    })
}

/// The URI for the task: only the path, or the full URI if there is no `Host`.
fn uri(protocol: Protocol, host: &HeaderValue, path: PathAndQuery) -> Result<Uri, ErrorResponse> {
    let mut parts = http::uri::Parts::default();
    if protocol == Protocol::H2c {
        parts.scheme = Some(Scheme::HTTP);
        parts.authority = Authority::try_from(host.as_bytes()).ok();
    }
    parts.path_and_query = Some(path);
    Uri::from_parts(parts).map_err(|_| error(StatusCode::BAD_REQUEST, "the path is not valid"))
}

fn pass_on(answer: Answer) -> Response<Download> {
    let (mut parts, body) = answer.response.into_parts();
    let keep_ms = to_client(&mut parts.headers);
    parts.version = Version::HTTP_11;
    parts.extensions.clear();
    let connection = answer.sender.map(|sender| Connection {
        sender,
        keep_ms,
        upload: answer.upload,
    });
    Response::from_parts(parts, Download::from_backend(body, connection))
}

/// Turns the connection into a tunnel for raw bytes.
fn switch(
    answer: Answer,
    client: Option<OnUpgrade>,
    target: &Target,
) -> Result<Outcome, ErrorResponse> {
    let Some(client) = client else {
        return Err(failed(target, &Failure::Broken));
    };
    let mut response = answer.response;
    let task = hyper::upgrade::on(&mut response);
    let (mut parts, _) = response.into_parts();
    let upgrade = parts.headers.get(UPGRADE).cloned();
    to_client(&mut parts.headers);
    parts.extensions.clear();
    let connection = HeaderValue::from_static("upgrade");
    parts.headers.insert(CONNECTION, connection);
    if let Some(upgrade) = upgrade {
        parts.headers.insert(UPGRADE, upgrade);
    }
    let response = Response::from_parts(parts, Download::nothing());
    Ok(Outcome::Switched(response, client, task))
}

fn failed(target: &Target, failure: &Failure) -> ErrorResponse {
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
        Failure::Late => error(
            StatusCode::GATEWAY_TIMEOUT,
            format!("{service}: no response within {:?}", target.timeout),
        ),
        Failure::Stalled => ErrorResponse {
            close: true,
            ..error(
                StatusCode::REQUEST_TIMEOUT,
                format!("{service}: timed out waiting for the rest of the request"),
            )
        },
        Failure::TooManyUploads => ErrorResponse {
            close: true,
            ..error(
                StatusCode::TOO_MANY_REQUESTS,
                "too many uploads in progress from this address",
            )
        },
        Failure::BadBody => ErrorResponse {
            close: true,
            ..error(
                StatusCode::BAD_REQUEST,
                format!("{service}: the body of the request is incomplete or malformed"),
            )
        },
        Failure::Coded => error(
            StatusCode::BAD_GATEWAY,
            format!("{service}: the task's response has an unsupported transfer encoding"),
        ),
    }
}
