//! The streams of one-off commands. They are attached from the start, and kept until the caller
//! asks for them, so that no output is lost.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api::v1::{ExecInput, ExecOutput};
use bytes::Bytes;
use engine::attach_packet::{EXIT, MAX_PAYLOAD, RESIZE, STDERR, STDIN, STDOUT};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, recv, send};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::mpsc;

use super::EngineExecutor;
use super::watch::registered;
use crate::failure::Failure;

/// How long streams wait for their caller.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(60);
/// Ctrl-D, which ends the input of a terminal.
const END_OF_INPUT: u8 = 4;

impl EngineExecutor {
    /// Keeps the streams of a one-off command for a while, so that its caller can ask for them.
    pub(super) fn keep_streams(&self, container: &str, streams: Streams) {
        self.0.streams.add(container, streams);
        let inner = Arc::downgrade(&self.0);
        let container = container.to_owned();
        tokio::spawn(async move {
            tokio::time::sleep(ATTACH_TIMEOUT).await;
            if let Some(inner) = inner.upgrade() {
                drop(inner.streams.take(&container));
            }
        });
    }
}

/// The streams that wait for their callers, by container.
#[derive(Debug, Default)]
pub(super) struct WaitingStreams(Mutex<BTreeMap<String, Streams>>);

impl WaitingStreams {
    pub(super) fn add(&self, container: &str, streams: Streams) {
        self.all().insert(container.to_owned(), streams);
    }

    pub(super) fn take(&self, container: &str) -> Option<Streams> {
        self.all().remove(container)
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Streams>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The streams of a container. Dropping them ends its input, so that a shell exits and any other
/// command goes on.
#[derive(Debug)]
pub(super) struct Streams {
    socket: AsyncFd<OwnedFd>,
    has_terminal: bool,
}

impl Streams {
    pub(super) fn new(client: engine::AttachClient, has_terminal: bool) -> io::Result<Streams> {
        Ok(Streams {
            socket: registered(client.into_socket())?,
            has_terminal,
        })
    }

    /// Passes on input and output until the container has exited. `signal` sends it a signal.
    pub(super) async fn relay(
        self,
        mut input: mpsc::Receiver<ExecInput>,
        output: mpsc::Sender<ExecOutput>,
        signal: impl Fn(String),
    ) -> Result<(), Failure> {
        let typing = async {
            while let Some(message) = input.recv().await {
                // An error means that the container reads no more.
                let _ = self.forward(&message).await;
                if !message.signal.is_empty() {
                    signal(message.signal);
                }
            }
            std::future::pending().await
        };
        tokio::select! {
            shown = self.show(&output) => shown.map_err(Failure::io("read", "the command's output")),
            never = typing => never,
        }
    }

    async fn forward(&self, message: &ExecInput) -> io::Result<()> {
        for piece in message.stdin.chunks(MAX_PAYLOAD) {
            self.send(&[&[STDIN], piece].concat()).await?;
        }
        if message.stdin_closed {
            self.send(self.end_of_input()).await?;
        }
        if let Some(size) = message.size {
            let bytes = |number: u32| u16::try_from(number).unwrap_or(u16::MAX).to_le_bytes();
            let packet = [&[RESIZE][..], &bytes(size.rows), &bytes(size.columns)].concat();
            self.send(&packet).await?;
        }
        Ok(())
    }

    async fn show(&self, output: &mpsc::Sender<ExecOutput>) -> io::Result<()> {
        let mut buffer = vec![0; 1 + MAX_PAYLOAD];
        loop {
            let length = self.receive(&mut buffer).await?;
            let Some((kind, payload)) = buffer[..length].split_first() else {
                return Err(io::ErrorKind::UnexpectedEof.into());
            };
            let mut message = ExecOutput::default();
            match *kind {
                STDOUT => message.stdout = Bytes::copy_from_slice(payload),
                STDERR => message.stderr = Bytes::copy_from_slice(payload),
                EXIT => message.exit_code = payload.try_into().ok().map(i32::from_le_bytes),
                _ => continue,
            }
            if output.send(message).await.is_err() || *kind == EXIT {
                return Ok(());
            }
        }
    }

    async fn send(&self, packet: &[u8]) -> io::Result<usize> {
        let attempt = |socket: &OwnedFd| send_now(socket, packet);
        self.socket.async_io(Interest::WRITABLE, attempt).await
    }

    async fn receive(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let attempt = |socket: &OwnedFd| loop {
            match recv(socket, &mut *buffer, RecvFlags::DONTWAIT) {
                // Unread input is reported once, before the remaining packets.
                Err(Errno::CONNRESET | Errno::INTR) => {}
                received => return Ok(received?.0),
            }
        };
        self.socket.async_io(Interest::READABLE, attempt).await
    }

    fn end_of_input(&self) -> &'static [u8] {
        if self.has_terminal {
            &[STDIN, END_OF_INPUT]
        } else {
            &[STDIN]
        }
    }
}

impl Drop for Streams {
    fn drop(&mut self) {
        // The container may have exited.
        let _ = send_now(self.socket.get_ref(), self.end_of_input());
    }
}

fn send_now(socket: &OwnedFd, packet: &[u8]) -> io::Result<usize> {
    Ok(send(
        socket,
        packet,
        SendFlags::DONTWAIT | SendFlags::NOSIGNAL,
    )?)
}
