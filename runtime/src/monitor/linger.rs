//! Keeps the network after the container's end. The kernel still sends what the program has written
//! to its connections, as long as the network exists. So a small process keeps the network
//! namespace until everything is delivered, or until a timeout.

use std::fs::{self, File};
use std::io::{Read, Seek};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg, OFlag};
use nix::sched::{CloneFlags, setns};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use nix::unistd::{ForkResult, fork, pipe2};

use super::exit::exec_command;
use super::options::Linger;
use crate::sys::descriptors;

/// The first interval between two checks of the connections. Each is twice as long as the one
/// before.
const FIRST_INTERVAL: Duration = Duration::from_millis(2);
const MAX_INTERVAL: Duration = Duration::from_millis(250);

/// The network of a running container.
#[derive(Debug)]
pub(super) struct Network {
    namespace: OwnedFd,
    /// `sockstat` and `sockstat6`, which have the number of sockets.
    sockets: Vec<File>,
    linger: Linger,
}

impl Network {
    /// The network of a process; `None` if it has ended already.
    pub(super) fn of(pid: i32, linger: &Linger) -> Option<Network> {
        let open = |path: &str| File::open(format!("/proc/{pid}/{path}")).ok();
        let sockets = ["net/sockstat", "net/sockstat6"];
        Some(Network {
            namespace: open("ns/net")?.into(),
            sockets: sockets.into_iter().filter_map(open).collect(),
            linger: linger.clone(),
        })
    }

    /// Forks a process that keeps the network, if there are connections. It holds `lock` until it
    /// has closed all other descriptors of the monitor. It checks the connections only after the
    /// returned descriptor is closed.
    pub(super) fn linger(mut self, lock: &OwnedFd) -> Option<OwnedFd> {
        if self.linger.timeout.is_zero() || !self.has_connections() {
            return None;
        }
        let linger_lock = lock_file(&self.linger).ok()?;
        let (reader, writer) = pipe2(OFlag::O_CLOEXEC).ok()?;
        // SAFETY: the monitor has one thread, so that the child may use the heap and all else.
        match unsafe { fork() } {
            Ok(ForkResult::Child) => {
                let keep = [&self.namespace, &reader, lock].map(AsRawFd::as_raw_fd);
                let sockets = self.sockets.iter().map(AsRawFd::as_raw_fd);
                let keep = keep
                    .into_iter()
                    .chain([linger_lock.as_raw_fd()])
                    .chain(sockets);
                // SAFETY: this process never returns to those who own the others.
                unsafe { descriptors::close_all_but(keep.collect()) };
                // The published ports are closed now, so the next owner of the lock can use them.
                // SAFETY: it is open, and its owner is never returned to either.
                unsafe { rustix::io::close(lock.as_raw_fd()) };
                // Nothing is ever written. The read ends when the monitor has executed another
                // program or has died.
                let _ = File::from(reader).read(&mut [0]);
                super::signals::end_at_shutdown();
                self.keep_until_delivered(linger_lock)
            }
            Ok(ForkResult::Parent { .. }) => {
                // Dropping the `Flock` would unlock it, but the child holds the lock now.
                std::mem::forget(linger_lock);
                Some(writer)
            }
            Err(_) => None,
        }
    }

    /// Keeps the network until all data is delivered, the timeout is over, or the lock file was
    /// removed because the address is needed.
    fn keep_until_delivered(mut self, linger_lock: Flock<File>) -> ! {
        let deadline = Instant::now() + self.linger.timeout;
        let sock_diag = open_sock_diag_in(&self.namespace);
        let mut pause = FIRST_INTERVAL;
        while self.has_connections()
            && sock_diag.as_ref().is_none_or(has_unsent_data)
            && is_linked(&linger_lock)
        {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            sleep(pause.min(left));
            pause = (pause * 2).min(MAX_INTERVAL);
        }
        if is_linked(&linger_lock) {
            // If this fails, the next command removes it.
            let _ = fs::remove_file(&self.linger.file);
        }
        let Linger {
            command,
            cgroup_parent,
            ..
        } = self.linger.clone();
        drop((self, sock_diag, linger_lock));
        exec_command(&command, &cgroup_parent, ())
    }

    /// Whether there are TCP sockets. Cheap, but also counts sockets without unsent data.
    fn has_connections(&mut self) -> bool {
        self.sockets.iter_mut().any(|file| {
            let mut text = String::new();
            let read = file.rewind().and_then(|()| file.read_to_string(&mut text));
            read.is_ok() && tcp_sockets(&text) > 0
        })
    }
}

/// The number of TCP sockets in `/proc/net/sockstat` or `sockstat6`.
fn tcp_sockets(sockstat: &str) -> u64 {
    let tcp = sockstat.lines().find_map(|line| {
        ["TCP: ", "TCP6: "]
            .iter()
            .find_map(|k| line.strip_prefix(k))
    });
    let count = tcp.and_then(|rest| rest.strip_prefix("inuse ")?.split(' ').next()?.parse().ok());
    count.unwrap_or(0)
}

/// Creates and locks the file. Tries again if another process has removed it in between.
fn lock_file(linger: &Linger) -> std::io::Result<Flock<File>> {
    loop {
        let file = File::create(&linger.file)?;
        // Other processes hold the lock for a moment to check it.
        let lock = Flock::lock(file, FlockArg::LockExclusive).map_err(|(_, errno)| errno)?;
        if is_linked(&lock) {
            return Ok(lock);
        }
    }
}

fn is_linked(file: &File) -> bool {
    file.metadata().is_ok_and(|meta| meta.nlink() > 0)
}

/// Opens a sock_diag(7) socket in a network namespace; `None` if the kernel does not support it.
fn open_sock_diag_in(namespace: &OwnedFd) -> Option<OwnedFd> {
    // In a thread, because a process in a user namespace could not return to the host's network
    // namespace.
    let open = || setns(namespace, CloneFlags::CLONE_NEWNET).and_then(|()| open_sock_diag());
    thread::scope(|scope| {
        let thread = thread::Builder::new().spawn_scoped(scope, open).ok()?;
        thread.join().ok()?.ok()
    })
}

fn open_sock_diag() -> Result<OwnedFd, Errno> {
    socket(
        AddressFamily::Netlink,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::NetlinkSockDiag,
    )
}

// linux/netlink.h, linux/sock_diag.h and linux/inet_diag.h
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST_DUMP: u16 = 0x301;
const HEADER: usize = 16;
const REQUEST: usize = 56;

/// States in which a closed socket still has to send data or its FIN (linux/tcp_states.h).
const SENDING: u32 = 1 << 4 | 1 << 9 | 1 << 11;

/// Whether a closed connection still has unsent data. Returns true if the kernel does not answer.
fn has_unsent_data(sock_diag: &OwnedFd) -> bool {
    [libc::AF_INET, libc::AF_INET6]
        .into_iter()
        .any(|family| has_sockets(sock_diag, family as u8).unwrap_or(true))
}

fn has_sockets(sock_diag: &OwnedFd, family: u8) -> Result<bool, Errno> {
    let fd = sock_diag.as_fd().as_raw_fd();
    send(fd, &dump_request(family), MsgFlags::empty())?;
    let mut found = false;
    let mut buffer = vec![0; 32 << 10];
    loop {
        let length = recv(fd, &mut buffer, MsgFlags::empty())?;
        match parse_dump(&buffer[..length])? {
            DumpPart::Last(any) => return Ok(found | any),
            DumpPart::More(any) => found |= any,
        }
    }
}

/// A request for all TCP sockets in one of these states.
fn dump_request(family: u8) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER + REQUEST);
    bytes.extend(((HEADER + REQUEST) as u32).to_ne_bytes());
    bytes.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    bytes.extend(NLM_F_REQUEST_DUMP.to_ne_bytes());
    bytes.extend([0; 8]);
    bytes.extend([family, libc::IPPROTO_TCP as u8, 0, 0]);
    bytes.extend(SENDING.to_ne_bytes());
    // Any address and port.
    bytes.resize(HEADER + REQUEST, 0);
    bytes
}

/// A part of a dump, and whether it contains a socket.
#[derive(Debug, PartialEq, Eq)]
enum DumpPart {
    More(bool),
    Last(bool),
}

fn parse_dump(mut bytes: &[u8]) -> Result<DumpPart, Errno> {
    let mut found = false;
    while let Some((head, _)) = bytes.split_at_checked(HEADER) {
        let length = u32::from_ne_bytes([head[0], head[1], head[2], head[3]]) as usize;
        match u16::from_ne_bytes([head[4], head[5]]) {
            NLMSG_DONE => return Ok(DumpPart::Last(found)),
            NLMSG_ERROR => return Err(Errno::EOPNOTSUPP),
            kind => found |= kind == SOCK_DIAG_BY_FAMILY,
        }
        let next = length.next_multiple_of(4).max(HEADER);
        bytes = bytes.get(next..).unwrap_or_default();
    }
    Ok(DumpPart::More(found))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_are_counted() {
        let check = |text: &str, expected: u64| assert_eq!(tcp_sockets(text), expected, "{text}");
        check(
            "sockets: used 24\nTCP: inuse 5 orphan 0 tw 4 alloc 5 mem 67\nUDP: inuse 9 mem 0\n",
            5,
        );
        check("TCP6: inuse 2\nUDP6: inuse 1\n", 2);
        check("TCP: inuse 0 orphan 7 tw 4\n", 0);
        check("", 0);
    }

    #[test]
    fn dumps_are_parsed() {
        let message = |kind: u16, body: usize| {
            let mut bytes = ((HEADER + body) as u32).to_ne_bytes().to_vec();
            bytes.extend(kind.to_ne_bytes());
            bytes.resize((HEADER + body).next_multiple_of(4), 0);
            bytes
        };
        let check = |kinds: &[u16], expected: Result<DumpPart, Errno>| {
            let bytes: Vec<u8> = kinds.iter().flat_map(|kind| message(*kind, 5)).collect();
            assert_eq!(parse_dump(&bytes), expected, "{kinds:?}");
        };
        check(&[], Ok(DumpPart::More(false)));
        check(&[SOCK_DIAG_BY_FAMILY], Ok(DumpPart::More(true)));
        check(&[SOCK_DIAG_BY_FAMILY, NLMSG_DONE], Ok(DumpPart::Last(true)));
        check(&[NLMSG_DONE], Ok(DumpPart::Last(false)));
        check(&[NLMSG_ERROR], Err(Errno::EOPNOTSUPP));
        assert_eq!(parse_dump(&[0; 40]), Ok(DumpPart::More(false)));
    }

    #[test]
    fn a_closed_connection_may_have_unsent_data() {
        use std::io::Write;
        use std::net::{TcpListener, TcpStream};
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut reader = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut writer, _) = listener.accept().unwrap();
        writer.set_nonblocking(true).unwrap();
        while writer.write(&[0; 4096]).is_ok() {}
        drop((writer, listener));
        let sock_diag = open_sock_diag().unwrap();
        // Not by `has_unsent_data`, which takes a refused question for a yes.
        assert_eq!(has_sockets(&sock_diag, libc::AF_INET as u8), Ok(true));
        std::io::copy(&mut reader, &mut std::io::sink()).unwrap();
    }
}
