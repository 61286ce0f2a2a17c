//! A connection to a task that fails when the task's host is gone, but not when the task is busy.
//!
//! `TCP_USER_TIMEOUT` can't tell the two apart: it also ends a connection whose receiver
//! acknowledges every probe, and only has no room for more data.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep};

/// A host that acknowledges nothing for this long counts as down, even if it is still configured.
const SILENT: Duration = Duration::from_secs(15);
/// How often that is checked, and when keep-alive probes begin on an idle connection.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct TaskStream {
    stream: TcpStream,
    next_check: Pin<Box<Sleep>>,
}

impl TaskStream {
    pub(super) fn new(stream: TcpStream) -> io::Result<TaskStream> {
        stream.set_nodelay(true)?;
        // The kernel probes while there is nothing to acknowledge, once a second.
        let probes = (SILENT - CHECK_INTERVAL).as_secs() as u32;
        sockopt::set_tcp_keepidle(&stream, CHECK_INTERVAL)?;
        sockopt::set_tcp_keepintvl(&stream, Duration::from_secs(1))?;
        sockopt::set_tcp_keepcnt(&stream, probes)?;
        sockopt::set_socket_keepalive(&stream, true)?;
        Ok(TaskStream {
            stream,
            next_check: Box::pin(sleep(CHECK_INTERVAL)),
        })
    }

    /// Turns a wait into an error if the host is gone.
    fn watch<T>(
        &mut self,
        context: &mut Context<'_>,
        polled: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        while polled.is_pending() && self.next_check.as_mut().poll(context).is_ready() {
            if sys::tcp::silence(&self.stream)?.is_some_and(|silence| silence >= SILENT) {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            self.next_check
                .as_mut()
                .reset(Instant::now() + CHECK_INTERVAL);
        }
        polled
    }
}

impl AsyncRead for TaskStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.watch(context, polled)
    }
}

impl AsyncWrite for TaskStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.watch(context, polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.watch(context, polled)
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
