//! The messages between a new process of a container and its parent: packets on a socket pair.

use std::ffi::OsStr;
use std::io::{IoSlice, IoSliceMut};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use nix::cmsg_space;
use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, ControlMessage, ControlMessageOwned, MsgFlags, SockFlag, SockType, recvmsg,
    sendmsg, socketpair,
};

use crate::error::{Error, ErrorKind, Result};

/// One end of the channel between a new process of a container and its parent.
#[derive(Debug)]
pub(crate) struct Channel(OwnedFd);

/// The progress of a new process.
#[derive(Debug)]
pub(crate) enum Report {
    /// It has forked this process as a child of its own parent, and exits.
    Forked(i32),
    /// It is in a user namespace, and waits for the ID mappings and for what only its parent may
    /// set.
    Unmapped,
    /// It lacks permission for this path of the host, and waits for a descriptor.
    Denied(PathBuf),
    /// Everything is mounted, and it waits for network devices and hooks.
    Prepared,
    /// The master of its terminal.
    Terminal(OwnedFd),
    /// It is ready to execute the program, and waits for the start.
    Created,
    /// It executes the program now. If the channel is closed, that has succeeded.
    Executing,
    /// The descriptor for the notifications of its seccomp filter. It waits until the agent has it.
    Listener(OwnedFd),
    /// It has failed and exits.
    Failed(Error),
}

/// The longest packet. Longer error messages are cut.
const LONGEST: usize = 4096;

impl Channel {
    /// Creates two connected ends of a channel.
    pub(crate) fn pair() -> Result<(Channel, Channel)> {
        let (one, other) = socketpair(
            AddressFamily::Unix,
            SockType::SeqPacket,
            None,
            SockFlag::SOCK_CLOEXEC,
        )
        .map_err(Error::sys("make", "a socket pair"))?;
        Ok((Channel(one), Channel(other)))
    }

    /// A connected SOCK_SEQPACKET socket.
    pub(crate) fn new(socket: OwnedFd) -> Channel {
        Channel(socket)
    }

    /// Sends a report to the parent.
    pub(crate) fn report(&self, report: &Report) -> Result<()> {
        let mut packet = vec![report.tag()];
        let mut descriptor = None;
        match report {
            Report::Terminal(fd) | Report::Listener(fd) => descriptor = Some(fd.as_raw_fd()),
            Report::Denied(path) => packet.extend(path.as_os_str().as_bytes()),
            Report::Forked(pid) => packet.extend(pid.to_ne_bytes()),
            Report::Failed(error) => {
                packet.extend(error.kind().as_str().as_bytes());
                packet.push(b' ');
                packet.extend(error.chain().as_bytes());
                packet.truncate(LONGEST);
            }
            _ => {}
        }
        self.send(&packet, descriptor)
    }

    /// Waits for the next report; `None` if the process has ended or has executed its program.
    pub(crate) fn next(&self) -> Result<Option<Report>> {
        let mut packet = vec![0; LONGEST];
        let (length, descriptor) = self.receive(&mut packet)?;
        let Some((tag, rest)) = packet[..length].split_first() else {
            return Ok(None);
        };
        let report = match (tag, descriptor) {
            (b'k', _) if let Ok(pid) = rest.try_into() => Report::Forked(i32::from_ne_bytes(pid)),
            (b'u', _) => Report::Unmapped,
            (b'p', _) => Report::Prepared,
            (b't', Some(master)) => Report::Terminal(master),
            (b'l', Some(listener)) => Report::Listener(listener),
            (b'd', _) => Report::Denied(OsStr::from_bytes(rest).into()),
            (b'c', _) => Report::Created,
            (b'e', _) => Report::Executing,
            (b'f', _) => Report::Failed(parse_failure(rest)),
            _ => {
                return Err(Error::new(
                    ErrorKind::Io,
                    "the container's process sent an unexpected message",
                ));
            }
        };
        Ok(Some(report))
    }

    /// Lets the new process continue.
    pub(crate) fn resume(&self) -> Result<()> {
        self.send(b"g", None)
    }

    /// Lets the parent open a path in the mount namespace of this process.
    pub(crate) fn ask_to_open(&self, path: &Path) -> Result<OwnedFd> {
        self.report(&Report::Denied(path.to_owned()))?;
        let (_, file) = self.receive(&mut [0; 1])?;
        file.ok_or_else(|| Error::new(ErrorKind::Io, "the parent has ended"))
    }

    /// Answers [`Report::Denied`].
    pub(crate) fn resume_with(&self, file: &OwnedFd) -> Result<()> {
        self.send(b"g", Some(file.as_raw_fd()))
    }

    /// Waits until it may continue; `false` if the other end was closed.
    pub(crate) fn wait(&self) -> Result<bool> {
        let mut packet = [0; 1];
        Ok(self.receive(&mut packet)?.0 > 0)
    }

    /// Whether the other end was closed.
    pub(crate) fn is_orphaned(&self) -> bool {
        use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
        let mut wanted = [PollFd::new(self.0.as_fd(), PollFlags::empty())];
        poll(&mut wanted, PollTimeout::ZERO).is_ok_and(|_| wanted[0].any() == Some(true))
    }

    /// Sends a packet, and a descriptor with it.
    pub(crate) fn send(&self, packet: &[u8], descriptor: Option<i32>) -> Result<()> {
        let descriptors: Vec<i32> = descriptor.into_iter().collect();
        let rights = [ControlMessage::ScmRights(&descriptors)];
        let control = if descriptors.is_empty() {
            &rights[..0]
        } else {
            &rights[..]
        };
        loop {
            let sent = sendmsg::<()>(
                self.0.as_raw_fd(),
                &[IoSlice::new(packet)],
                control,
                MsgFlags::MSG_NOSIGNAL,
                None,
            );
            match sent {
                Ok(_) => return Ok(()),
                Err(Errno::EINTR) => {}
                Err(errno) => {
                    return Err(Error::sys(
                        "tell",
                        "the other side of the container's start",
                    )(errno));
                }
            }
        }
    }

    /// Waits for a packet. Returns its length, and the descriptor that came with it.
    pub(crate) fn receive(&self, packet: &mut [u8]) -> Result<(usize, Option<OwnedFd>)> {
        let mut control = cmsg_space!([i32; 1]);
        let mut buffers = [IoSliceMut::new(packet)];
        loop {
            let flags = MsgFlags::MSG_CMSG_CLOEXEC;
            let message =
                match recvmsg::<()>(self.0.as_raw_fd(), &mut buffers, Some(&mut control), flags) {
                    Ok(message) => message,
                    Err(Errno::EINTR) => continue,
                    // It has closed the socket without reading everything.
                    Err(Errno::ECONNRESET) => return Ok((0, None)),
                    Err(errno) => {
                        return Err(Error::sys(
                            "hear from",
                            "the other side of the container's start",
                        )(errno));
                    }
                };
            let mut descriptor = None;
            for control in message.cmsgs().into_iter().flatten() {
                if let ControlMessageOwned::ScmRights(descriptors) = control {
                    for fd in descriptors {
                        // SAFETY: the kernel has just created this descriptor, and nobody else owns
                        // it.
                        descriptor = Some(unsafe { OwnedFd::from_raw_fd(fd) });
                    }
                }
            }
            return Ok((message.bytes, descriptor));
        }
    }
}

impl Report {
    fn tag(&self) -> u8 {
        match self {
            Report::Forked(_) => b'k',
            Report::Unmapped => b'u',
            Report::Prepared => b'p',
            Report::Terminal(_) => b't',
            Report::Listener(_) => b'l',
            Report::Denied(_) => b'd',
            Report::Created => b'c',
            Report::Executing => b'e',
            Report::Failed(_) => b'f',
        }
    }
}

impl AsFd for Channel {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

fn parse_failure(packet: &[u8]) -> Error {
    let text = String::from_utf8_lossy(packet);
    let (kind, message) = text.split_once(' ').unwrap_or(("", &text));
    Error::new(ErrorKind::from_name(kind).unwrap_or(ErrorKind::Io), message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_received_as_sent() {
        let (parent, child) = Channel::pair().unwrap();
        let check = |sent: Report, expected: &str| {
            child.report(&sent).unwrap();
            let heard = format!("{:?}", parent.next().unwrap().unwrap());
            assert!(heard.starts_with(expected), "{heard}");
        };
        check(Report::Forked(4711), "Forked(4711)");
        check(Report::Unmapped, "Unmapped");
        check(Report::Prepared, "Prepared");
        check(Report::Created, "Created");
        check(Report::Executing, "Executing");
        check(
            Report::Terminal(std::fs::File::open("/dev/null").unwrap().into()),
            "Terminal(",
        );
        check(
            Report::Failed(Error::new(ErrorKind::CommandNotFound, "x: no y")),
            "Failed(Error { kind: CommandNotFound, message: \"x: no y\"",
        );
        check(
            Report::Failed(Error::invalid("x".repeat(2 * LONGEST))),
            "Failed(",
        );
        parent.resume().unwrap();
        assert!(child.wait().unwrap());
        assert!(!child.is_orphaned());
        drop(parent);
        assert!(child.is_orphaned());
        assert!(!child.wait().unwrap());
    }
}
