//! Responses: complete ones, and streams.

use std::io::{self, BufWriter, Write};

use axum::body::Body;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, StatusCode};
use serde::Serialize;
use serde_json::json;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::error::{ApiError, Result};

/// The answer of a handler.
pub(crate) type Response = http::Response<Body>;

/// The content type of JSON, and of streams with one JSON object on each line.
pub(crate) const JSON: &str = "application/json";
/// The content type of tar archives.
pub(crate) const TAR: &str = "application/x-tar";
/// The content type of plain text.
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";

/// The size in bytes of the chunks that [`Sender::writer`] sends.
const CHUNK_SIZE: usize = 64 << 10;

/// Returns a response with status 200 and a JSON body.
pub(crate) fn json(value: &impl Serialize) -> Response {
    with_body(StatusCode::OK, JSON, json_line(value))
}

/// Returns a response with status 201 and a JSON body.
pub(crate) fn created(value: &impl Serialize) -> Response {
    with_body(StatusCode::CREATED, JSON, json_line(value))
}

/// Returns an empty response with status 204.
pub(crate) fn no_content() -> Response {
    empty(StatusCode::NO_CONTENT)
}

/// A status without a body.
pub(crate) fn empty(status: StatusCode) -> Response {
    let mut response = Response::default();
    *response.status_mut() = status;
    response
}

/// The status and the message of an error.
pub(crate) fn error(error: &ApiError) -> Response {
    let body = json_line(&json!({ "message": error.message }));
    with_body(error.status, JSON, body)
}

/// Returns a response with the given status, content type and body.
pub(crate) fn with_body(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Body>,
) -> Response {
    let mut response = empty(status);
    *response.body_mut() = body.into();
    let content_type = HeaderValue::from_static(content_type);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

/// A list that is `null` if it is empty, as many of Docker's are.
pub(crate) fn null_if_empty<T>(items: Vec<T>) -> Option<Vec<T>> {
    (!items.is_empty()).then_some(items)
}

/// A value as one line of JSON.
pub(crate) fn json_line(value: &impl Serialize) -> Vec<u8> {
    // Only maps whose keys are not strings can fail, and the API has none.
    let mut line = serde_json::to_vec(value).unwrap_or_default();
    line.push(b'\n');
    line
}

/// 200 with a body that `produce` sends. The headers are sent at once. The future is dropped when
/// the client goes away. If it fails, the connection is broken off, so that the client doesn't take
/// the body for complete.
pub(crate) fn stream<Produce>(
    content_type: &'static str,
    produce: impl FnOnce(Sender) -> Produce,
) -> Response
where
    Produce: Future<Output = Result<()>> + Send + 'static,
{
    let (sender, receiver) = mpsc::channel(2);
    spawn_producer(Box::pin(produce(Sender(sender.clone()))), Sender(sender));
    let body = Body::from_stream(ReceiverStream::new(receiver));
    with_body(StatusCode::OK, content_type, body)
}

fn spawn_producer(produce: BoxFuture<'static, Result<()>>, Sender(sender): Sender) {
    tokio::spawn(async move {
        let produced = tokio::select! {
            biased;
            () = sender.closed() => return,
            produced = produce => produced,
        };
        if let Err(error) = produced {
            tracing::warn!("a response was broken off: {error}");
            let _ = sender.send(Err(io::Error::other(error))).await;
        }
    });
}

/// Sends the body of a [`stream`]. Sending waits while the client is slow, and fails when it has
/// gone.
#[derive(Debug, Clone)]
pub(crate) struct Sender(mpsc::Sender<io::Result<Bytes>>);

impl Sender {
    pub(crate) async fn send(&self, bytes: Vec<u8>) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        let sent = self.0.send(Ok(bytes.into())).await;
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    /// Sends one line of JSON.
    pub(crate) async fn json(&self, value: &(impl Serialize + Sync)) -> io::Result<()> {
        self.send(json_line(value)).await
    }

    /// A writer for a thread that may block. Flush it at the end. The sender itself is an
    /// unbuffered one.
    pub(crate) fn writer(self) -> BufWriter<Sender> {
        BufWriter::with_capacity(CHUNK_SIZE, self)
    }
}

impl Write for Sender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        sent.map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
