//! A client's socket that charges for long heads. The buffer that holds a head stays as long as its
//! connection, so a connection with a long head counts as several.

use std::io::{self, IoSlice, Write};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::client_connection::ClientConnection;

/// Up to this size, a copy and send(2) are faster than writev(2).
const SMALL_WRITE: usize = 1024;

/// A client that reads nothing for this long is gone, unless its site has a longer timeout.
pub(super) const SILENT: Duration = Duration::from_secs(60);

/// Lets the kernel close the connection when the client has taken nothing for so long.
pub(super) fn set_timeout(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    let milliseconds = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
    sockopt::set_tcp_user_timeout(stream, milliseconds)?;
    sockopt::set_tcp_keepidle(stream, SILENT / 3)?;
    sockopt::set_tcp_keepintvl(stream, SILENT / 12)?;
    Ok(sockopt::set_socket_keepalive(stream, true)?)
}

/// A socket that counts the bytes that arrive between requests.
pub(crate) struct Metered {
    stream: TcpStream,
    client: Arc<ClientConnection>,
    /// Bytes received since the last request began.
    received: usize,
    /// The number of requests that had begun at the last read.
    requests: u64,
    /// The timeout that the socket has.
    timeout: Duration,
}

impl Metered {
    pub(crate) fn new(stream: TcpStream, client: Arc<ClientConnection>) -> Self {
        Self {
            stream,
            client,
            received: 0,
            requests: 0,
            timeout: SILENT,
        }
    }

    /// Gives the socket the longest timeout of the sites that it has asked for.
    fn follow_timeout(&mut self) -> io::Result<()> {
        let wanted = self.client.longest_timeout();
        if wanted > self.timeout {
            set_timeout(&self.stream, wanted)?;
            self.timeout = wanted;
        }
        Ok(())
    }

    /// Reserves memory for what was received, if it is all part of a head: no request has begun
    /// with it, and more is read.
    fn charge(&mut self) -> io::Result<()> {
        let requests = self.client.requests_begun();
        if std::mem::replace(&mut self.requests, requests) != requests {
            self.received = 0;
        }
        if self.client.reserve(self.received) {
            Ok(())
        } else {
            Err(io::ErrorKind::OutOfMemory.into())
        }
    }
}

impl AsyncRead for Metered {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.charge()?;
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.client.has_input.store(true, Relaxed);
        if self.client.activity().requests() == 0 {
            self.received += buffer.filled().len() - before;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Metered {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.follow_timeout()?;
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.client.has_output.store(written.is_pending(), Relaxed);
        written
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if slices.iter().map(|slice| slice.len()).sum::<usize>() <= SMALL_WRITE {
            let mut joined = [0; SMALL_WRITE];
            let length = (&mut joined[..]).write_vectored(slices)?;
            return self.poll_write(context, &joined[..length]);
        }
        self.follow_timeout()?;
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.client.has_output.store(written.is_pending(), Relaxed);
        written
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
