//! The control socket. Any client of it can configure the ingress.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use sys::lock::Lock;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::protocol::{Reply, Request, receive, send};

/// The socket, held by one process at a time.
pub(crate) struct Control {
    path: PathBuf,
    inode: u64,
    lock: Option<Lock>,
    accepting: JoinHandle<()>,
    events: mpsc::Receiver<Event>,
    sender: mpsc::Sender<Event>,
}

/// A control request.
pub(crate) enum Event {
    /// A request that needs a reply.
    Ask(Request, oneshot::Sender<Reply>),
    /// A new process takes over. The handover continues on this stream.
    TakeOver(UnixStream),
}

/// How long the old process may take to release the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

impl Control {
    /// Opens the socket if no other process has it.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let Some(lock) = lock(path)? else {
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
        let (sender, events) = mpsc::channel(16);
        let (inode, accepting) = bind(path, &sender)?;
        Ok(Self {
            path: path.to_owned(),
            inode,
            lock: None,
            accepting,
            events,
            sender,
        })
    }

    /// Waits for the lock.
    pub(crate) async fn locked(mut self) -> io::Result<Self> {
        let deadline = tokio::time::Instant::now() + LOCK_TIMEOUT;
        loop {
            self.lock = lock(&self.path)?;
            if self.lock.is_some() {
                return Ok(self);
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
            // A sender is kept here.
            None => std::future::pending().await,
        }
    }

    /// Recreates the socket if it was removed. Call it every second.
    pub(crate) fn repair(&mut self) {
        if inode(&self.path) != Some(self.inode)
            && let Ok((inode, accepting)) = bind(&self.path, &self.sender)
        {
            self.accepting.abort();
            self.inode = inode;
            self.accepting = accepting;
        }
    }

    /// Closes the socket, and removes it unless another process owns it now.
    pub(crate) fn close(self) {
        self.accepting.abort();
        if inode(&self.path) == Some(self.inode) {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

/// The lock beside a socket; `None` while another process has it.
fn lock(socket: &Path) -> io::Result<Option<Lock>> {
    let mut path = socket.as_os_str().to_owned();
    path.push(".lock");
    Lock::attempt(sys::lock::open(Path::new(&path))?)
}

fn inode(path: &Path) -> Option<u64> {
    Some(std::fs::symlink_metadata(path).ok()?.ino())
}

/// Listens at a path. The socket is renamed into place when ready, so only root can ever open it.
fn bind(path: &Path, events: &mpsc::Sender<Event>) -> io::Result<(u64, JoinHandle<()>)> {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    let mut nameless = path.as_os_str().to_owned();
    nameless.push(format!(".{}", std::process::id()));
    let nameless = PathBuf::from(nameless);
    let _ = std::fs::remove_file(&nameless);
    let listener = UnixListener::bind(&nameless)?;
    std::fs::set_permissions(&nameless, Permissions::from_mode(0o600))?;
    let inode = inode(&nameless).unwrap_or_default();
    std::fs::rename(&nameless, path)?;
    let events = events.clone();
    let accepting = tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => {
                    tokio::spawn(serve_client(stream, events.clone()));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    });
    Ok((inode, accepting))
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
                if events.send(Event::Ask(request, answer)).await.is_err() {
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
