//! Watches the host's nftables and the DNS resolver. When somebody flushes the tables or reloads a
//! firewall, or when the resolver ends, the kernel notifies all monitors, and one of them runs the
//! repair command.

use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, socket,
};

use super::options::Options;
use crate::sys::pidfd;

/// `NFNLGRP_NFTABLES` of linux/netfilter/nfnetlink.h, as a bit of `sockaddr_nl`.
const TABLES: u32 = 1 << (7 - 1);
/// The delay before a repair. A reload of a firewall causes many notifications.
const DELAY: Duration = Duration::from_millis(50);
/// The shortest time between two repairs, for hosts whose tables change all the time.
const MIN_INTERVAL: Duration = Duration::from_millis(300);

/// Watches for changes and runs the repair command.
#[derive(Debug)]
pub(super) struct HostWatcher {
    /// `None` if the kernel has no nftables, or this process may not watch them.
    netlink: Option<OwnedFd>,
    command: Vec<OsString>,
    /// Locked while the command runs. Contains the boot ID and the time of the last repair since
    /// that boot.
    lock_file: PathBuf,
    resolver: Resolver,
    pending: Option<Pending>,
}

/// The resolver process, whose ID is in a file.
#[derive(Debug, Default)]
struct Resolver {
    file: Option<PathBuf>,
    /// Its ID and its pidfd, which is readable once it has ended.
    process: Option<(i32, OwnedFd)>,
    /// The last resolver that has ended. Its ID stays in the file until another one starts.
    last_ended: Option<i32>,
}

impl Resolver {
    /// Reads the process ID from the file.
    fn update(&mut self) {
        let text = self.file.as_ref().map(fs::read_to_string);
        let pid: Option<i32> = text.and_then(|text| text.ok()?.trim().parse().ok());
        let pid = pid.filter(|pid| Some(*pid) != self.last_ended);
        self.process = pid.and_then(|pid| Some((pid, pidfd::open(pid).ok()?)));
    }

    /// Whether it has ended. Returns true only once for each process.
    fn has_ended(&mut self) -> bool {
        let is_over = |(_, process): &mut (i32, OwnedFd)| {
            pidfd::wait_end(process.as_fd(), Duration::ZERO).unwrap_or(true)
        };
        let Some((pid, _)) = self.process.take_if(is_over) else {
            return false;
        };
        self.last_ended = Some(pid);
        true
    }
}

/// A change that needs a repair, or whose repair is running. Times count from the boot, so that all
/// monitors can compare them.
#[derive(Debug, Clone, Copy)]
struct Pending {
    changed: Duration,
    /// The time when the repair is due.
    due: Duration,
}

/// What to do after a change.
#[derive(Debug, PartialEq, Eq)]
enum Action {
    /// Another monitor has made the repair already.
    Done,
    Repair,
    WaitUntil(Duration),
}

fn next_action(changed: Duration, last_repair: Option<Duration>, now: Duration) -> Action {
    match last_repair {
        Some(last) if last > changed => Action::Done,
        Some(last) if last + MIN_INTERVAL > now => Action::WaitUntil(last + MIN_INTERVAL),
        _ => Action::Repair,
    }
}

/// The time in the lock file, unless it is from an earlier boot.
fn last_repair_time(text: &str, boot: &str) -> Option<Duration> {
    let time = text.strip_prefix(boot)?.trim().parse().ok()?;
    Some(Duration::from_millis(time))
}

impl HostWatcher {
    /// `None` without a repair command.
    pub(super) fn watch(options: &Options) -> Option<HostWatcher> {
        let lock_file = options.firewall_lock.clone()?;
        if options.firewall_command.is_empty() {
            return None;
        }
        let mut resolver = Resolver {
            file: options.resolver_file.clone(),
            ..Resolver::default()
        };
        resolver.update();
        Some(HostWatcher {
            netlink: open_netlink().ok(),
            command: options.firewall_command.clone(),
            lock_file,
            resolver,
            pending: None,
        })
    }

    /// Descriptors that become readable after a change.
    pub(super) fn event_fds(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        let resolver = self.resolver.process.iter();
        let netlink = self.netlink.iter().map(AsFd::as_fd);
        netlink.chain(resolver.map(|(_, process)| process.as_fd()))
    }

    /// The time until the next repair, if one is pending.
    pub(super) fn next_timeout(&self) -> Option<Duration> {
        let pending = self.pending?;
        Some(pending.due.saturating_sub(now()))
    }

    /// Reads events if a descriptor is `ready`, and runs a repair that is due.
    pub(super) fn serve(&mut self, ready: bool) {
        let now = now();
        // Reads both sources, so that neither stays readable.
        if ready && (self.read_events() | self.resolver.has_ended()) {
            let due = self.pending.map_or(now + DELAY, |pending| pending.due);
            self.pending = Some(Pending { changed: now, due });
        }
        if let Some(pending) = self.pending
            && pending.due <= now
        {
            // If the directory of the lock file is gone, no container needs a repair.
            self.pending = self.repair_once(pending, now).unwrap_or_default();
            if self.pending.is_none() {
                // The command may have started another resolver.
                self.resolver.update();
            }
        }
    }

    /// Discards all messages. Returns whether there were any.
    fn read_events(&self) -> bool {
        let Some(netlink) = &self.netlink else {
            return false;
        };
        let mut any = false;
        // Messages are longer. The kernel discards the rest.
        let mut message = [0; 32];
        loop {
            match recv(netlink.as_raw_fd(), &mut message, MsgFlags::empty()) {
                // The buffer was full, so some messages were lost.
                Ok(_) | Err(Errno::ENOBUFS) => any = true,
                Err(Errno::EINTR) => {}
                Err(_) => return any,
            }
        }
    }

    /// Runs the command, unless another monitor does or did. Returns the change if it has to be
    /// checked again.
    fn repair_once(&self, pending: Pending, now: Duration) -> io::Result<Option<Pending>> {
        let retry_at = |due| Ok(Some(Pending { due, ..pending }));
        let mut lock_file = File::options()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .mode(0o600)
            .open(&self.lock_file)?;
        match lock_file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return retry_at(now + DELAY),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        let mut last = String::new();
        lock_file.read_to_string(&mut last)?;
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
        match next_action(pending.changed, last_repair_time(&last, &boot), now) {
            Action::Done => return Ok(None),
            Action::WaitUntil(due) => return retry_at(due),
            Action::Repair => {}
        }
        lock_file.rewind()?;
        lock_file.set_len(0)?;
        writeln!(lock_file, "{boot}{}", now.as_millis())?;
        if let Some((program, arguments)) = self.command.split_first() {
            // The command holds the lock while it runs. It is reaped like any other child.
            fcntl(&lock_file, FcntlArg::F_SETFD(FdFlag::empty()))?;
            Command::new(program).args(arguments).spawn()?;
        }
        // This covers all changes until now.
        Ok(Some(Pending {
            changed: Duration::ZERO,
            due: now + DELAY,
        }))
    }
}

/// Opens a socket that receives the changes of nftables in this network namespace.
fn open_netlink() -> nix::Result<OwnedFd> {
    let netlink = socket(
        AddressFamily::Netlink,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK,
        SockProtocol::NetlinkNetFilter,
    )?;
    ignore_frequent_messages(&netlink)?;
    bind(netlink.as_raw_fd(), &NetlinkAddr::new(0, TABLES))?;
    Ok(netlink)
}

/// Filters out changes that the start or the end of any container causes: elements of sets, and
/// generations. Otherwise each start would wake all monitors.
fn ignore_frequent_messages(netlink: &OwnedFd) -> nix::Result<()> {
    // `NFT_MSG_NEWSETELEM`, `NFT_MSG_DELSETELEM` and `NFT_MSG_NEWGEN` of
    // linux/netfilter/nf_tables.h, the low byte of `nlmsg_type`.
    const FREQUENT: [u32; 3] = [12, 14, 15];
    const LOW_BYTE_OF_TYPE: u32 = if cfg!(target_endian = "little") { 4 } else { 5 };
    let step = |code: u32, jt: u8, k: u32| libc::sock_filter {
        code: code as u16,
        jt,
        jf: 0,
        k,
    };
    let is = |kind: u32, skip: u8| step(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, skip, kind);
    let mut program = [
        step(
            libc::BPF_LD | libc::BPF_B | libc::BPF_ABS,
            0,
            LOW_BYTE_OF_TYPE,
        ),
        is(FREQUENT[0], 3),
        is(FREQUENT[1], 2),
        is(FREQUENT[2], 1),
        step(libc::BPF_RET | libc::BPF_K, 0, u32::MAX),
        step(libc::BPF_RET | libc::BPF_K, 0, 0),
    ];
    let filter = libc::sock_fprog {
        len: program.len() as u16,
        filter: program.as_mut_ptr(),
    };
    // SAFETY: the kernel copies the program, which lives through the call, and checks it.
    let attached = unsafe {
        libc::setsockopt(
            netlink.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_ATTACH_FILTER,
            (&raw const filter).cast(),
            size_of::<libc::sock_fprog>() as libc::socklen_t,
        )
    };
    Errno::result(attached).map(drop)
}

/// The time since the boot.
fn now() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_repair_serves_all_monitors() {
        let ms = Duration::from_millis;
        let check = |changed: u64, last: Option<u64>, at: u64, expected: Action| {
            let found = next_action(ms(changed), last.map(ms), ms(at));
            assert_eq!(found, expected, "{changed} {last:?} {at}");
        };
        check(1000, None, 1050, Action::Repair);
        check(1000, Some(500), 1050, Action::Repair);
        check(1000, Some(1050), 1051, Action::Done);
        // A change after the last look, and soon after it.
        check(1100, Some(1050), 1150, Action::WaitUntil(ms(1350)));
        check(1100, Some(1050), 1350, Action::Repair);
        // In the very millisecond of the look: nobody knows which was first.
        check(1050, Some(1050), 1400, Action::Repair);
    }

    #[test]
    fn the_end_of_the_resolver_is_reported_once() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("resolver.lock");
        let mut resolver = Resolver {
            file: Some(file.clone()),
            ..Resolver::default()
        };
        resolver.update();
        assert!(!resolver.has_ended());
        let mut child = Command::new("sleep").arg("60").spawn().unwrap();
        fs::write(&file, format!("{}\n", child.id())).unwrap();
        resolver.update();
        assert!(!resolver.has_ended());
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(resolver.has_ended());
        resolver.update();
        assert!(!resolver.has_ended());
    }

    #[test]
    fn a_repair_before_the_last_boot_does_not_count() {
        let last = |text: &str| last_repair_time(text, "boot-2\n");
        assert_eq!(last("boot-2\n1050\n"), Some(Duration::from_millis(1050)));
        assert_eq!(last("boot-1\n1050\n"), None);
        assert_eq!(last("1050\n"), None);
        assert_eq!(last(""), None);
    }
}
