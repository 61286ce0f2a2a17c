//! The streams of a container's first process.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use engine::attach_packet::{RESIZE, STDERR, STDIN, STDOUT};
use engine::{AttachClient, Container, LogOptions, LogProgress, LogStream, Record, Status};
use http::StatusCode;
use http::header::{CONNECTION, HeaderValue};
use spec::detach::DetachKeys;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::net::UnixDatagram;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::logs::{Format, Log};
use crate::client_input::{self, ClientInput};
use crate::error::{ApiError, Result};
use crate::event_feed::Subscription;
use crate::http::frame::{Framing, RAW_STREAM};
use crate::http::hijack::{self, Hijacked};
use crate::http::{Call, Response, response};
use crate::pending_attach::{self, Attached};
use crate::state::State;

/// More than the largest packet, in bytes.
const PACKET_SIZE: usize = 33 << 10;
/// How long the monitor gets to read what it was sent last.
const DELIVERY_TIME: Duration = Duration::from_millis(250);

/// Unlike all others, this operation reports errors as plain text.
pub(super) async fn attach(call: Call) -> Result<Response> {
    Ok(accept(call).await.unwrap_or_else(|error| {
        let text = format!("{}\r\n", error.message);
        let mut response = response::with_body(error.status, RAW_STREAM, text);
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
        response
    }))
}

async fn accept(call: Call) -> Result<Response> {
    let keys = client_input::detach_keys(call.query.text("detachKeys"))?;
    let with_stream = call.query.flag("stream");
    let with_logs = call.query.flag("logs");
    let events = call.state.events.subscribe(&call.state.engine)?;
    let state = Arc::clone(&call.state);
    let opened = call.blocking(move |engine, name| {
        let container = engine.containers().get(name)?;
        check_state(&container)?;
        let streams = with_stream.then(|| state.pending_attaches.add(container.id()));
        // It may have been started since it was looked up.
        if with_stream && engine.containers().process(container.id())?.is_some() {
            let clients = state.pending_attaches.take(container.id());
            pending_attach::connect(engine, container.id(), clients);
        }
        let record = container.record;
        let has_log = with_logs && !record.spec.container.discard_logs;
        let cursor = has_log.then(|| engine.logs().open(&record, &LogOptions::default()));
        Ok((record, streams, cursor.transpose()?))
    });
    let (record, streams, cursor) = opened.await?;
    let framing = Framing {
        tty: record.process.tty,
        stdout: call.query.flag("stdout"),
        stderr: call.query.flag("stderr"),
    };
    let format = Format {
        framing,
        timestamps: false,
    };
    let session = Session {
        stdin: call.query.flag("stdin") && record.process.stdin,
        state: call.state,
        record,
        framing,
        keys,
    };
    let content_type = framing.content_type(call.version);
    Ok(hijack::response(
        &call.headers,
        content_type,
        move |mut client| async move {
            if let Some(cursor) = cursor {
                // If the client has gone, what follows notices it.
                let _ = send_log(Log { cursor, format }, &mut client.output).await;
            }
            let Some(streams) = streams else { return };
            let streams = tokio::select! {
                biased;
                streams = session.started(streams, events) => streams,
                () = client.hangup.wait() => None,
            };
            if let Some(Attached { streams, is_first }) = streams
                && let Ok(socket) = register(streams)
            {
                session.relay(&socket, is_first, client).await;
            }
        },
    ))
}

fn check_state(container: &Container) -> Result<()> {
    let advice = match container.state.status {
        Status::Paused => "unpause it first",
        Status::Restarting => "wait until it runs",
        _ => return Ok(()),
    };
    let name = container.name();
    let status = container.state.status;
    Err(ApiError::conflict(format!(
        "container {name} is {status}; {advice}"
    )))
}

async fn send_log(mut log: Log, output: &mut (impl AsyncWrite + Unpin)) -> Result<()> {
    loop {
        let (batch, progress) = log.next_batch()?;
        output.write_all(&batch).await?;
        if progress != LogProgress::Interrupted {
            output.write_all(&log.finish()).await?;
            return Ok(output.flush().await?);
        }
    }
}

/// One attached client.
struct Session {
    state: Arc<State>,
    record: Record,
    framing: Framing,
    /// The client has input, and the container takes it.
    stdin: bool,
    keys: DetachKeys,
}

impl Session {
    /// Waits until the container runs. Returns `None` if its start has failed, or if it was
    /// removed.
    async fn started(
        &self,
        mut streams: oneshot::Receiver<Attached>,
        mut events: Subscription,
    ) -> Option<Attached> {
        let id = &self.record.id;
        loop {
            let event = tokio::select! {
                biased;
                streams = &mut streams => return streams.ok(),
                event = events.recv() => event.ok()?,
            };
            if event.id == *id && matches!(event.action.as_str(), "start" | "destroy") {
                // Nothing is pending any more if the start was ours.
                let state = Arc::clone(&self.state);
                let id = id.clone();
                let connected = self.state.blocking(move |engine| {
                    pending_attach::connect(engine, &id, state.pending_attaches.take(&id));
                    Ok(())
                });
                connected.await.ok()?;
            }
        }
    }

    /// Relays the streams until the container exits or the client leaves.
    async fn relay(self, socket: &UnixDatagram, is_first: bool, mut client: Hijacked) {
        let tty = self.record.process.tty;
        let options = self.record.spec.docker.as_ref();
        let closes_stdin = self.stdin && !tty && options.is_some_and(|options| options.stdin_once);
        let mut input = ClientInput::new(client.input, tty.then_some(self.keys));
        let send_input = async {
            if self.stdin {
                while let Some(bytes) = input.next().await {
                    // The container may have exited. Its last output is still to be sent.
                    let _ = socket.send(&[&[STDIN], &bytes[..]].concat()).await;
                }
                // As in Docker: unless the container is told, the end of the input ends the whole
                // session.
                if !closes_stdin {
                    return;
                }
                let _ = socket.send(&[STDIN]).await;
            }
            input.discard().await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            () = send_input => {}
            _ = send_output(socket, self.framing, &mut client.output) => {}
            () = async { client.hangup.wait().await; sleep(DELIVERY_TIME).await } => {}
        }
        let _ = client.output.shutdown().await;
        drop((input, client.output, client.hangup));
        let keeps_stdin_open = is_first && self.record.process.stdin && !tty && !closes_stdin;
        if keeps_stdin_open {
            discard_output(socket).await
        } else {
            drop(timeout(DELIVERY_TIME, discard_output(socket)).await)
        }
    }
}

/// Returns at the end of the container.
async fn send_output(
    socket: &UnixDatagram,
    framing: Framing,
    output: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let mut packet = Vec::with_capacity(PACKET_SIZE);
    let mut frame = Vec::new();
    loop {
        packet.clear();
        frame.clear();
        match socket.recv_buf(&mut packet).await {
            // The monitor has ended without reading all input. This is reported once, before its
            // last packets.
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => continue,
            received => received?,
        };
        match packet.as_slice() {
            [STDOUT, bytes @ ..] => framing.append(&mut frame, LogStream::Stdout, &[bytes]),
            [STDERR, bytes @ ..] => framing.append(&mut frame, LogStream::Stderr, &[bytes]),
            _ => return Ok(()),
        }
        output.write_all(&frame).await?;
        output.flush().await?;
    }
}

/// The container would wait for a client that doesn't read.
async fn discard_output(socket: &UnixDatagram) {
    while let Ok(1..) = socket.recv(&mut [0]).await {}
}

/// tokio has no type for SOCK_SEQPACKET. Its datagram socket also sends and receives whole packets.
fn register(streams: AttachClient) -> io::Result<UnixDatagram> {
    let socket = std::os::unix::net::UnixDatagram::from(streams.into_socket());
    socket.set_nonblocking(true)?;
    UnixDatagram::from_std(socket)
}

pub(super) async fn resize(call: Call) -> Result<Response> {
    let (rows, columns) = call.query.terminal_size()?;
    let streams = call.blocking(move |engine, name| {
        Ok(engine.containers().attach_to_resize(name, rows, columns)?)
    });
    let socket = register(streams.await?)?;
    let [a, b] = rows.to_le_bytes();
    let [c, d] = columns.to_le_bytes();
    socket.send(&[RESIZE, a, b, c, d]).await?;
    // The monitor forgets a client to which it can't send, with all that it has not read from it.
    tokio::spawn(async move { timeout(DELIVERY_TIME, discard_output(&socket)).await });
    Ok(response::empty(StatusCode::OK))
}
