//! Passes the notifications of a container's program on to systemd (sd_notify(3)), if `minirun`
//! runs in a unit that waits for them.
//!
//! The container gets a socket of its own in its state directory. Systemd would not accept its
//! messages, and some must not be trusted.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::os::fd::{AsFd, OwnedFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::console;
use crate::error::{Error, Result};
use crate::mounts::{MountPlan, options};
use crate::spec::plan::Plan;
use crate::state::fd_path;
use crate::sys::pidfd;

const DIRECTORY: &str = "notify";
const SOCKET: &str = "notify.sock";
const MOUNT_POINT: &str = "/run/notify";
/// How long systemd may take to read the last message, in milliseconds.
const BARRIER_TIMEOUT: u16 = 5000;
/// The messages that are passed on. Others could make systemd watch or kill any process of the
/// host.
const HARMLESS: [&str; 8] = [
    "READY",
    "RELOADING",
    "STOPPING",
    "STATUS",
    "ERRNO",
    "WATCHDOG",
    "MONOTONIC_USEC",
    "EXTEND_TIMEOUT_USEC",
];

/// The socket of systemd, if it expects notifications from this process.
pub(crate) fn manager_socket() -> Option<OsString> {
    std::env::var_os("NOTIFY_SOCKET").filter(|path| !path.is_empty())
}

/// Creates the directory for the socket in the state directory of a container, and adds it to its
/// plan.
pub(crate) fn prepare(state_directory: &Path, plan: &mut Plan) -> Result<()> {
    let source = state_directory.join(DIRECTORY);
    fs::create_dir(&source)
        .and_then(|()| fs::set_permissions(&source, Permissions::from_mode(0o755)))
        .map_err(Error::sys("make", source.display()))?;
    plan.root.mounts.push(MountPlan {
        destination: PathBuf::from(MOUNT_POINT),
        kind: "bind".to_owned(),
        source,
        options: options::parse(["bind", "ro", "nosuid", "nodev", "noexec"]),
        id_map: None,
    });
    let variable = format!("NOTIFY_SOCKET={MOUNT_POINT}/{SOCKET}");
    plan.process.set_variable(&variable)
}

/// Receives the notifications of a container.
#[derive(Debug)]
pub(crate) struct Proxy {
    container: UnixDatagram,
    manager: UnixDatagram,
    init: OwnedFd,
    pid: i32,
}

impl Proxy {
    /// Listens for a created container whose init is `pid`; `None` if it has no socket, or nobody
    /// waits for notifications.
    pub(crate) fn listen(state_directory: &Path, pid: i32) -> Result<Option<Proxy>> {
        let Some(manager) = manager_socket() else {
            return Ok(None);
        };
        let Ok(directory) = File::open(state_directory.join(DIRECTORY)) else {
            return Ok(None);
        };
        let open = || -> std::io::Result<Proxy> {
            let address = match manager.as_bytes().strip_prefix(b"@") {
                Some(name) => SocketAddr::from_abstract_name(name)?,
                None => SocketAddr::from_pathname(&manager)?,
            };
            let manager = UnixDatagram::unbound()?;
            manager.connect_addr(&address)?;
            let path = fd_path(&directory, SOCKET);
            let container = UnixDatagram::bind(&path)?;
            fs::set_permissions(&path, Permissions::from_mode(0o666))?;
            let init = pidfd::open(pid)?;
            Ok(Proxy {
                container,
                manager,
                init,
                pid,
            })
        };
        open()
            .map(Some)
            .map_err(Error::sys("forward notifications to", manager.display()))
    }

    /// Forwards notifications in the background, while this process stays the main one of the unit.
    pub(crate) fn forward_in_background(self) {
        std::thread::spawn(move || while let Ok(Some(_)) = self.forward_next() {});
    }

    /// Makes init the main process of the unit, and forwards notifications until it is ready or has
    /// ended.
    pub(crate) fn forward_until_ready(self) -> Result<()> {
        let failed = || Error::sys("forward", "a notification to systemd");
        let main = format!("MAINPID={}\n", self.pid);
        while let Some(message) = self.receive().map_err(failed())? {
            if !message.lines().any(|line| line == "READY=1") {
                self.send(&message).map_err(failed())?;
                continue;
            }
            self.send(&(main + &message)).map_err(failed())?;
            return self.wait_until_read();
        }
        Ok(())
    }

    fn forward_next(&self) -> std::io::Result<Option<()>> {
        self.receive()?
            .map(|message| self.send(&message))
            .transpose()
    }

    /// The harmless lines of the next message; `None` after the end of init.
    fn receive(&self) -> std::io::Result<Option<String>> {
        let mut wanted = [self.container.as_fd(), self.init.as_fd()]
            .map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        while poll(&mut wanted, PollTimeout::NONE) == Err(Errno::EINTR) {}
        if wanted[0].any() != Some(true) {
            return Ok(None);
        }
        let mut message = [0; 4096];
        let length = self.container.recv(&mut message)?;
        Ok(Some(harmless(&String::from_utf8_lossy(&message[..length]))))
    }

    fn send(&self, message: &str) -> std::io::Result<()> {
        if !message.is_empty() {
            self.manager.send(message.as_bytes())?;
        }
        Ok(())
    }

    /// Systemd can't tell the unit of a sender that has exited. It closes the pipe of a barrier
    /// when it has read all before it.
    fn wait_until_read(&self) -> Result<()> {
        let (ours, theirs) =
            nix::unistd::pipe2(OFlag::O_CLOEXEC).map_err(Error::sys("make", "a pipe"))?;
        // The receiver may have stopped listening after the last message.
        if console::send_with(&self.manager, b"BARRIER=1", &theirs).is_ok() {
            drop(theirs);
            let _ = poll(
                &mut [PollFd::new(ours.as_fd(), PollFlags::empty())],
                BARRIER_TIMEOUT,
            );
        }
        Ok(())
    }
}

fn harmless(message: &str) -> String {
    let allowed = |line: &&str| {
        line.split_once('=')
            .is_some_and(|(name, _)| HARMLESS.contains(&name))
    };
    // Systemd ends a line at each of these.
    let lines = message.split(['\n', '\r', '\0']).filter(allowed);
    lines.flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_container_can_not_name_the_main_process() {
        let message = "MAINPID=1\nSTATUS=a\rMAINPID=2\nREADY=1";
        assert_eq!(super::harmless(message), "STATUS=a\nREADY=1\n");
    }
}
