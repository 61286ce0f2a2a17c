//! The control socket. Any client of it can configure the ingress.

use std::fs::File;
use std::io;
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Mode, OFlags};
use sys::lock::Lock;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::control_socket;
use crate::protocol::{Reply, Request, receive, receive_sockets, send};

/// The socket, held by one process at a time.
pub(crate) struct Control {
    path: PathBuf,
    /// The socket's file, to see whether it still has a name.
    file: OwnedFd,
    lock_file: File,
    lock: Option<Lock>,
    accepting: JoinHandle<()>,
    events: mpsc::Receiver<Event>,
}

/// A control request.
pub(crate) enum Event {
    /// A request that needs a reply.
    Ask(Request, oneshot::Sender<Reply>),
    /// A listening socket for a port.
    Listen(u16, TcpListener, oneshot::Sender<Reply>),
    /// A new process takes over. The handover continues on this stream.
    TakeOver(UnixStream),
}

/// How long the old process may take to release the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

impl Control {
    /// Opens the socket if no other process has it.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        if let Some(directory) = path.parent() {
            std::fs::create_dir_all(directory)?;
        }
        let Some(lock) = Lock::attempt(lock_file(path)?)? else {
            return Err(io::Error::other(format!(
                "another process is already running at {}: stop it, or replace it with --take-over",
                path.display()
            )));
        };
        let mut control = Self::replace(path)?;
        control.lock = Some(lock);
        Ok(control)
    }

    /// Takes the socket from the running process, which still holds the lock.
    pub(crate) fn replace(path: &Path) -> io::Result<Self> {
        let lock_file = lock_file(path)?;
        let (listener, own_name) = control_socket::listen(path)?;
        let (sender, events) = mpsc::channel(16);
        Ok(Self {
            path: path.to_owned(),
            file: rustix::fs::open(own_name, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?,
            lock_file,
            lock: None,
            accepting: tokio::spawn(accept(listener, sender)),
            events,
        })
    }

    /// Waits for the lock.
    pub(crate) async fn lock(&mut self) -> io::Result<()> {
        let deadline = tokio::time::Instant::now() + LOCK_TIMEOUT;
        loop {
            self.lock = Lock::attempt(self.lock_file.try_clone()?)?;
            if self.lock.is_some() {
                return Ok(());
            }
            if tokio::time::Instant::now() >= deadline {
                return Err(io::Error::other(format!(
                    "the old process did not release {}",
                    self.path.display()
                )));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Waits for the next event.
    pub(crate) async fn next(&mut self) -> Event {
        match self.events.recv().await {
            Some(event) => event,
            // The task that accepts keeps a sender.
            None => std::future::pending().await,
        }
    }

    /// Returns whether nobody can configure this process any more: it has no client, and its
    /// directory was removed. It must then free its ports for a new one.
    pub(crate) fn is_orphaned(&self) -> bool {
        self.events.sender_strong_count() == 1
            && rustix::fs::fstat(&self.file).is_ok_and(|status| status.st_nlink == 0)
    }

    /// Closes the socket, and releases the lock.
    pub(crate) fn close(self) {
        self.accepting.abort();
    }
}

fn lock_file(socket: &Path) -> io::Result<File> {
    sys::lock::open(&control_socket::with_suffix(socket, "lock"))
}

async fn accept(listener: UnixListener, events: mpsc::Sender<Event>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve_client(stream, events.clone()))),
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

/// Serves one client until it disconnects or sends an invalid message.
async fn serve_client(mut stream: UnixStream, events: mpsc::Sender<Event>) {
    loop {
        let reply = match receive(&mut stream).await {
            Ok(Some(Request::TakeOver)) => {
                let _ = events.send(Event::TakeOver(stream)).await;
                return;
            }
            Ok(Some(request)) => {
                let (answer, answered) = oneshot::channel();
                let event = match request {
                    Request::Listen(port) => {
                        let Ok(Some(socket)) =
                            receive_sockets(&stream).await.map(|mut all| all.pop())
                        else {
                            return;
                        };
                        Event::Listen(port, socket.into(), answer)
                    }
                    other => Event::Ask(other, answer),
                };
                if events.send(event).await.is_err() {
                    return;
                }
                match answered.await {
                    Ok(reply) => reply,
                    Err(_) => return,
                }
            }
            Ok(None) => return,
            Err(error) => {
                let _ = send(&mut stream, &Reply::Refused(error.to_string())).await;
                return;
            }
        };
        if send(&mut stream, &reply).await.is_err() {
            return;
        }
    }
}
