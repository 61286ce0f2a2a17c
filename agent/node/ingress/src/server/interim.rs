//! Passes interim responses, such as `103 Early Hints`, on to clients with HTTP/1.1 (RFC 9110,
//! section 15.2). hyper's server can't send them, so they are written to the stream below it.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use http::{HeaderMap, StatusCode};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;

use super::client_connection::ClientConnection;
use crate::mutex::lock;

/// Further interim responses are dropped while so many bytes of them wait.
const MOST_BYTES: usize = 16 << 10;

/// The interim responses that wait to be written to a connection.
#[derive(Debug, Default)]
pub(crate) struct Interim {
    /// The number of the last request that has its final response.
    answered: AtomicU64,
    bytes: Mutex<Vec<u8>>,
    has_bytes: AtomicBool,
    /// Tells the task of the connection to flush it.
    pub(super) added: Notify,
}

impl Interim {
    /// Adds a response to the request with this number, unless that is answered.
    pub(crate) fn add(&self, request: u64, status: StatusCode, headers: &HeaderMap) {
        let mut bytes = lock(&self.bytes);
        if request <= self.answered.load(Relaxed) || bytes.len() > MOST_BYTES {
            return;
        }
        let reason = status.canonical_reason().unwrap_or("Early Hints");
        bytes.extend(format!("HTTP/1.1 {} {reason}\r\n", status.as_str()).bytes());
        for (name, value) in headers {
            bytes.extend([name.as_ref(), &b": "[..], value.as_bytes(), b"\r\n"].concat());
        }
        bytes.extend(b"\r\n");
        self.has_bytes.store(true, Relaxed);
        self.added.notify_one();
    }

    /// Notes that the request with this number has its final response.
    pub(crate) fn close(&self, request: u64) {
        self.answered.store(request, Relaxed);
    }
}

/// A client's stream that writes interim responses between hyper's own messages.
pub(crate) struct WithInterim<S> {
    pub(super) stream: S,
    client: Arc<ClientConnection>,
    /// Whether hyper has written all that it had. It flushes only then.
    is_between_messages: bool,
}

impl<S: AsyncWrite + Unpin> WithInterim<S> {
    pub(super) fn new(stream: S, client: Arc<ClientConnection>) -> Self {
        WithInterim {
            stream,
            client,
            is_between_messages: true,
        }
    }

    /// Writes the responses that wait, or drops them if an earlier message is still being written.
    fn poll_interim(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let interim = &self.client.interim;
        if interim.has_bytes.load(Relaxed) {
            let mut bytes = lock(&interim.bytes);
            while self.is_between_messages && !bytes.is_empty() {
                match ready!(Pin::new(&mut self.stream).poll_write(context, &bytes))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    written => drop(bytes.drain(..written)),
                }
            }
            *bytes = Vec::new();
            interim.has_bytes.store(false, Relaxed);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WithInterim<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WithInterim<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_interim(context))?;
        self.is_between_messages = false;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_interim(context))?;
        self.is_between_messages = false;
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_between_messages = true;
        ready!(self.poll_interim(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
