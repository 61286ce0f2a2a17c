//! Opens the sockets that clients connect to, or takes them over from systemd.

use std::env;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use engine::socket::SocketFile;

/// The first descriptor that systemd passes; see sd_listen_fds(3).
const FIRST_DESCRIPTOR: i32 = 3;
/// The `FileDescriptorName=` of a read-only socket.
const READ_ONLY: &str = "read-only";

/// A Unix socket that listens.
#[derive(Debug)]
pub(crate) struct Listener {
    pub(crate) socket: UnixListener,
    pub(crate) read_only: bool,
    /// `None` if the socket is systemd's, which listens on after this process has ended.
    pub(crate) _file: Option<SocketFile>,
}

impl Listener {
    pub(crate) fn open(
        path: &Path,
        group: Option<&str>,
        read_only: bool,
    ) -> engine::Result<Listener> {
        let (socket, file) = engine::socket::listen(path, group)?;
        Ok(Listener {
            socket,
            read_only,
            _file: Some(file),
        })
    }
}

/// The sockets that systemd has passed to this process. Call it once.
pub(crate) fn from_systemd() -> io::Result<Vec<Listener>> {
    let number = |name| env::var(name).ok()?.parse::<u32>().ok();
    if number("LISTEN_PID") != Some(std::process::id()) {
        return Ok(Vec::new());
    }
    let names = env::var("LISTEN_FDNAMES").unwrap_or_default();
    let mut listeners = Vec::new();
    for inherited in sys::process::inherited()? {
        let index = (inherited.as_raw_fd() - FIRST_DESCRIPTOR) as u32;
        if index >= number("LISTEN_FDS").unwrap_or(0) {
            continue;
        }
        // Unlike the original, the copy is closed when a child executes a program.
        let socket = UnixListener::from(inherited.try_clone()?);
        socket.local_addr().map_err(|_| {
            io::Error::other(
                "systemd has passed a socket that is not a Unix socket; for TCP, use --tcp",
            )
        })?;
        socket.set_nonblocking(true)?;
        let read_only = names.split(':').nth(index as usize) == Some(READ_ONLY);
        listeners.push(Listener {
            socket,
            read_only,
            _file: None,
        });
    }
    Ok(listeners)
}

/// The path at which Docker's clients look: for an ordinary user, that of Docker without root.
pub(crate) fn usual_path() -> PathBuf {
    let directory = match sys::user_namespace::ordinary_user() {
        Some(uid) => {
            env::var_os("XDG_RUNTIME_DIR").unwrap_or_else(|| format!("/run/user/{uid}").into())
        }
        None => "/run".into(),
    };
    Path::new(&directory).join("docker.sock")
}
