//! Relays a connection from a manager to this node's Docker Engine API, or to another socket.

use std::path::PathBuf;

use api::v1::{ExecInput, ExecOutput};
use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::sync::mpsc;

use crate::failure::Failure;

/// The most bytes in one message.
const CHUNK_BYTES: usize = 32 << 10;

/// Connects to the socket of the API, and [relays](relay_stream) that connection.
pub(crate) async fn relay(
    socket: Option<PathBuf>,
    input: mpsc::Receiver<ExecInput>,
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    let connected = match socket {
        Some(socket) => UnixStream::connect(socket).await.ok(),
        None => None,
    };
    let Some(stream) = connected else {
        let why = "it does not serve the Docker Engine API; start its `minid` with --docker-socket";
        return Err(Failure::Invalid(why.to_owned()));
    };
    relay_stream(stream, input, output).await
}

/// Copies both directions until the server closes the connection. The first output is empty, and
/// says that the socket is connected. The last one has an exit code, by which the manager knows
/// that nothing was lost.
pub(crate) async fn relay_stream(
    stream: impl AsyncRead + AsyncWrite,
    mut input: mpsc::Receiver<ExecInput>,
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let requests = async {
        while let Some(message) = input.recv().await {
            if writer.write_all(&message.stdin).await.is_err() || message.stdin_closed {
                break;
            }
        }
        // The server may still answer, and has closed the connection already if this fails.
        let _ = writer.shutdown().await;
        std::future::pending().await
    };
    let responses = async {
        let mut buffer = BytesMut::new();
        loop {
            let message = ExecOutput {
                stdout: buffer.split().freeze(),
                ..ExecOutput::default()
            };
            buffer.reserve(CHUNK_BYTES);
            let is_sent = output.send(message).await.is_ok();
            if !is_sent || !matches!(reader.read_buf(&mut buffer).await, Ok(1..)) {
                break;
            }
        }
        let last = ExecOutput {
            exit_code: Some(0),
            ..ExecOutput::default()
        };
        // The caller may have gone.
        let _ = output.send(last).await;
        Ok(())
    };
    tokio::select! {
        done = requests => done,
        done = responses => done,
    }
}
