//! Connects to a daemon on another host through ssh and `minictl internal dial-stdio`.

use std::io;
use std::pin::Pin;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tonic::transport::Channel;

pub(crate) fn channel(host: &str) -> Channel {
    let host = host.to_owned();
    let is_unanswered = Arc::new(AtomicBool::new(false));

    api::connect::through(move || {
        let host = host.clone();
        let is_unanswered = is_unanswered.clone();
        async move {
            // A refused login looks like a connection that was lost, so its request is repeated.
            // That must not log in again: servers ban clients for it.
            if is_unanswered.fetch_not(Ordering::Relaxed) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            Pipe::open(&host, is_unanswered)
        }
    })
}

/// The two ends of an ssh that runs.
struct Pipe {
    _ssh: Child,
    to: ChildStdin,
    from: ChildStdout,
    /// Is cleared by the first byte from the other host.
    is_unanswered: Arc<AtomicBool>,
}

impl Pipe {
    fn open(host: &str, is_unanswered: Arc<AtomicBool>) -> io::Result<Self> {
        let ssh = crate::ssh::command(host, &["minictl", "internal", "dial-stdio"]);
        let mut child = Command::from(ssh)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let missing = || io::Error::other("ssh was started without pipes");
        Ok(Pipe {
            to: child.stdin.take().ok_or_else(missing)?,
            from: child.stdout.take().ok_or_else(missing)?,
            _ssh: child,
            is_unanswered,
        })
    }
}

impl AsyncRead for Pipe {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.from).poll_read(context, buffer);
        if buffer.filled().len() > before {
            self.is_unanswered.store(false, Ordering::Relaxed);
        }
        polled
    }
}

impl AsyncWrite for Pipe {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.to).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.to).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.to).poll_shutdown(context)
    }
}
