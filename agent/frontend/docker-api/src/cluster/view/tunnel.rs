//! HTTP requests to the Docker Engine API of a node, through the managers.

use api::v1::{ExecInput, ExecOutput};
use axum::body::Body;
use bytes::BytesMut;
use http::header::{CONNECTION, CONTENT_TYPE, HOST, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderValue, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::cluster::managers::Managers;
use crate::error::{ApiError, Result};
use crate::http::frame::RAW_STREAM;
use crate::http::{Response, hijack};

/// Marks a request that a node answers for itself, whatever its view is.
pub(super) const FORWARDED: &str = "mini-forwarded";
/// The most bytes in one message to the node.
const CHUNK_SIZE: usize = 32 << 10;
/// The most bytes of JSON that are read from a node.
const MAX_JSON_SIZE: usize = 8 << 20;
/// The most bytes that this JSON may take when it is parsed: enough for about 2,000 containers.
const MAX_PARSED_SIZE: usize = 32 << 20;

/// The response of a node. Dropping it closes the connection.
pub(super) struct NodeResponse {
    response: http::Response<Incoming>,
    /// The async tasks that carry the connection.
    tasks: JoinSet<()>,
}

/// Sends one request to a node.
pub(super) async fn send(
    managers: &Managers,
    node: &str,
    mut request: Request<Body>,
) -> Result<NodeResponse> {
    let (to_node, input) = mpsc::channel(4);
    let first = ExecInput {
        node: node.to_owned(),
        ..ExecInput::default()
    };
    to_node.send(first).await.map_err(ApiError::internal)?;
    let dialling = api::retry::open(ReceiverStream::new(input), |input| {
        let mut control = api::control(managers.channel.clone());
        async move { control.dial_docker(input).await }
    });
    let mut from_node = dialling.await?.into_inner();
    // The first message says that the node has connected to its socket.
    if let Err(status) = from_node.message().await {
        return Err(bad_gateway(format!("node {node}: {}", status.message())));
    }

    let (near, far) = tokio::io::duplex(CHUNK_SIZE);
    let mut tasks = JoinSet::new();
    tasks.spawn(relay(far, to_node, from_node));
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(near)).await;
    let (mut client, connection) = handshake.map_err(bad_gateway)?;
    tasks.spawn(async { drop(connection.with_upgrades().await) });
    let headers = request.headers_mut();
    headers.insert(HOST, HeaderValue::from_static("docker"));
    headers.insert(FORWARDED, HeaderValue::from_static("1"));
    let response = client.send_request(request).await;
    let response = response.map_err(|error| bad_gateway(format!("node {node}: {error}")))?;
    Ok(NodeResponse { response, tasks })
}

/// Copies both directions until the node closes the connection.
async fn relay(
    stream: DuplexStream,
    to_node: mpsc::Sender<ExecInput>,
    mut from_node: Streaming<ExecOutput>,
) {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let requests = async move {
        let mut buffer = BytesMut::with_capacity(CHUNK_SIZE);
        while let Ok(1..) = reader.read_buf(&mut buffer).await {
            let message = ExecInput {
                stdin: buffer.split().freeze(),
                ..ExecInput::default()
            };
            buffer.reserve(CHUNK_SIZE);
            if to_node.send(message).await.is_err() {
                break;
            }
        }
        // The end of the messages closes the node's connection for writing.
        drop(to_node);
        std::future::pending().await
    };
    let responses = async {
        while let Ok(Some(message)) = from_node.message().await {
            if writer.write_all(&message.stdout).await.is_err() {
                break;
            }
        }
    };
    tokio::select! {
        () = requests => {}
        () = responses => {}
    }
}

impl NodeResponse {
    pub(super) fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// Reads the body as JSON. An error of the node becomes ours.
    pub(super) async fn json(mut self) -> Result<Value> {
        let status = self.status();
        let body = Limited::new(self.response.into_body(), MAX_JSON_SIZE)
            .collect()
            .await;
        self.tasks.abort_all();
        let body = body.map_err(bad_gateway)?.to_bytes();
        let body = parse(&body)?;
        if status.is_success() {
            Ok(body)
        } else {
            Err(ApiError::new(
                status,
                body["message"].as_str().unwrap_or_default(),
            ))
        }
    }

    /// Reads the next line of a stream of JSON; `None` at its end. `unread` keeps what has arrived
    /// of the following lines.
    pub(super) async fn next_json(&mut self, unread: &mut Vec<u8>) -> Option<Value> {
        loop {
            if let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
                return parse(unread.drain(..=end).as_slice()).ok();
            }
            if unread.len() > MAX_JSON_SIZE {
                return None;
            }
            let frame = self.response.body_mut().frame().await?.ok()?;
            unread.extend(frame.into_data().unwrap_or_default());
        }
    }

    /// Passes the response on to the client who has sent `request`, also if the node has taken over
    /// the connection.
    pub(super) async fn pass_on(self, request: &HeaderMap) -> Result<Response> {
        let NodeResponse {
            mut response,
            tasks,
        } = self;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            response.headers_mut().remove(CONNECTION);
            response.headers_mut().remove(TRANSFER_ENCODING);
            let keep_connected = move |frame| {
                let _ = &tasks;
                frame
            };
            return Ok(response.map(|body| Body::new(body.map_frame(keep_connected))));
        }
        let node = hyper::upgrade::on(&mut response)
            .await
            .map_err(bad_gateway)?;
        let content_type = response.headers().get(CONTENT_TYPE);
        let content_type = content_type
            .and_then(|value| value.to_str().ok())
            .unwrap_or(RAW_STREAM);
        Ok(hijack::response(
            request,
            content_type,
            |mut client| async move {
                let (mut output, mut input) = tokio::io::split(TokioIo::new(node));
                let typing = async {
                    // Whether the client has finished or has gone, the node's input ends.
                    let _ = tokio::io::copy(&mut client.input, &mut input).await;
                    let _ = input.shutdown().await;
                    std::future::pending().await
                };
                tokio::select! {
                    () = typing => {}
                    _ = tokio::io::copy(&mut output, &mut client.output) => {}
                    () = client.hangup.wait() => {}
                }
                drop(tasks);
            },
        ))
    }
}

/// Parses the JSON of a node. Its length is not enough of a limit, because a small object takes a
/// hundred times its length in memory.
fn parse(json: &[u8]) -> Result<Value> {
    let parsed_size = json.iter().map(|byte| match byte {
        b'{' => 640,
        b'[' | b',' => 128,
        _ => 1,
    });
    if parsed_size.sum::<usize>() > MAX_PARSED_SIZE {
        return Err(bad_gateway("its answer is too large"));
    }
    serde_json::from_slice(json).map_err(bad_gateway)
}

fn bad_gateway(message: impl std::fmt::Display) -> ApiError {
    ApiError::new(StatusCode::BAD_GATEWAY, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_limited_by_its_size_in_memory() {
        let list = |length| format!("[{}0]", r#"{"a":0},"#.repeat(length));
        assert!(parse(list(10_000).as_bytes()).is_ok());
        assert!(parse(list(100_000).as_bytes()).is_err());
    }
}
