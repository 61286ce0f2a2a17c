//! slirp4netns(1): a network stack in user space. It turns the packets that leave the private
//! namespace into ordinary sockets of the host.

use std::fs::File;
use std::io::{self, PipeWriter, Read};
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use sys::debug_log::Logged;

use crate::error::{Error, Result};

const PROGRAM: &str = "slirp4netns";
const TUN: &str = "/dev/net/tun";
/// Link-local, so that it overlaps no subnet that a user may choose.
const SUBNET: &str = "169.254.2.0/24";
/// The address at which slirp4netns passes queries on to the host's name server.
pub(crate) const NAME_SERVER: Ipv4Addr = Ipv4Addr::new(169, 254, 2, 3);

/// A running slirp4netns. It is killed when this is dropped.
#[derive(Debug)]
pub(super) struct Slirp {
    child: Child,
    pidfd: OwnedFd,
    /// slirp4netns exits when this is closed, so also if this process is killed.
    _exit: PipeWriter,
}

impl Slirp {
    /// Starts it, and waits until the namespace has its link and a default route.
    pub(super) fn start(netns: &Path) -> Result<Slirp> {
        if let Some(problem) = uplink_problem() {
            return Err(Error::Rootless(problem));
        }
        Slirp::spawn(netns).map_err(Error::system("start", PROGRAM))
    }

    fn spawn(netns: &Path) -> io::Result<Slirp> {
        let (mut ready, ready_writer) = io::pipe()?;
        let (exit_reader, exit) = io::pipe()?;
        let mut command = Command::new(PROGRAM);
        command
            .args(["--configure", "--cidr", SUBNET])
            // Services on the host's loopback expect local clients only.
            .arg("--disable-host-loopback")
            .args(["--enable-sandbox", "--enable-seccomp"])
            .arg(format!("--ready-fd={}", ready_writer.as_raw_fd()))
            .arg(format!("--exit-fd={}", exit_reader.as_raw_fd()))
            .arg("--netns-type=path")
            .arg(netns)
            .arg("tap0")
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        sys::process::inherit(&mut command, vec![ready_writer.into(), exit_reader.into()]);
        let mut child = command.logged().spawn()?;
        drop(command);
        if ready.read(&mut [0])? == 0 {
            let output = child.wait_with_output()?;
            let said = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(said.trim().replace('\n', "; ")));
        }
        // It ignores SIGPIPE. An unread pipe would block it once it is full.
        drop(child.stderr.take());
        Ok(Slirp {
            pidfd: sys::process::pidfd(child.id().cast_signed())?,
            child,
            _exit: exit,
        })
    }

    /// A descriptor that is readable once it has exited.
    pub(super) fn pidfd(&self) -> BorrowedFd<'_> {
        self.pidfd.as_fd()
    }
}

impl Drop for Slirp {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Why the containers of an ordinary user can't have networks on this host, and what to do.
pub fn uplink_problem() -> Option<String> {
    let problem = if sys::program::find(PROGRAM).is_none() {
        format!("{PROGRAM} is not installed: install the package {PROGRAM}")
    } else {
        let error = File::options().read(true).write(true).open(TUN).err()?;
        let cause = error.kind();
        format!("{TUN} can't be opened ({cause}): ask root to run `modprobe tun; chmod 666 {TUN}`")
    };
    Some(format!(
        "containers without root can't have a network, because {problem}, or use --network host or --network none"
    ))
}
