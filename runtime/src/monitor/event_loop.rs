//! The monitor's event loop.

use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::time::{Duration, Instant};

use nix::poll::PollFlags;
use proxy::Proxy;
use rustix::io::Errno;
use rustix::process::WaitOptions;

use super::firewall::HostWatcher;
use super::health::{Prober, Wait};
use super::lease::Lease;
use super::oom_score::OomScore;
use super::relay::{Relay, Source};
use super::signals;

/// Handles streams, forwarded ports, health checks and changes of the host until the container's
/// init has ended. Returns its status from waitpid(2), or `None` if there is no such child.
pub(super) fn run_until_exit(
    relay: &mut Relay,
    mut prober: Option<&mut Prober>,
    mut firewall: Option<&mut HostWatcher>,
    mut proxy: Option<&mut Proxy>,
    lease: &mut Lease<'_>,
    mut oom_score: OomScore<'_>,
    pid: i32,
) -> Option<i32> {
    signals::wake_on_child_exit();
    loop {
        match reap(pid) {
            Reaped::Init(status) => return Some(status),
            Reaped::NoChild => return None,
            Reaped::Others => {}
        }
        let now = Instant::now();
        let (mut interests, mut timeout) = relay.poll_fds(now);
        timeout = earlier(timeout, lease.enforce(now));
        timeout = earlier(timeout, oom_score.update(now));
        match prober.as_ref().map(|prober| prober.next_wait(now)) {
            Some(Wait::Result(fd)) => interests.push((Source::Probe, fd, PollFlags::POLLIN)),
            Some(Wait::Time(left)) => timeout = earlier(timeout, Some(left)),
            None => {}
        }
        if let Some(firewall) = &firewall {
            let fds = firewall.event_fds();
            interests.extend(fds.map(|fd| (Source::HostWatcher, fd, PollFlags::POLLIN)));
            timeout = earlier(timeout, firewall.next_timeout());
        }
        if let Some(proxy) = &proxy {
            interests.push((Source::Proxy, proxy.as_fd(), PollFlags::POLLIN));
            timeout = earlier(timeout, proxy.next_timeout(now));
        }
        let ready = wait(&interests, timeout);
        relay.serve(&ready);
        let is_ready = |by: Source| ready.iter().any(|(source, _)| *source == by);
        if let Some(prober) = &mut prober {
            prober.serve(is_ready(Source::Probe), Instant::now());
        }
        if let Some(firewall) = &mut firewall {
            firewall.serve(is_ready(Source::HostWatcher));
        }
        if let Some(proxy) = &mut proxy {
            proxy.serve(is_ready(Source::Proxy), Instant::now());
        }
    }
}

/// The shorter of two timeouts; `None` is endless.
fn earlier(one: Option<Duration>, other: Option<Duration>) -> Option<Duration> {
    one.into_iter().chain(other).min()
}

enum Reaped {
    /// The container's init, with its status.
    Init(i32),
    /// Only orphans of the container were reaped, or no process at all.
    Others,
    /// There are no children.
    NoChild,
}

/// Reaps all processes that have ended.
fn reap(init_pid: i32) -> Reaped {
    let options = WaitOptions::NOHANG | WaitOptions::from_bits_retain(libc::__WALL.cast_unsigned());
    loop {
        match rustix::process::wait(options) {
            Ok(None) => return Reaped::Others,
            Ok(Some((pid, status))) if pid.as_raw_pid() == init_pid => {
                return Reaped::Init(status.as_raw());
            }
            Ok(Some(_)) | Err(Errno::INTR) => {}
            Err(_) => return Reaped::NoChild,
        }
    }
}

/// Polls with SIGCHLD unblocked, so that the end of a child interrupts it.
fn wait(
    interests: &[(Source, BorrowedFd<'_>, PollFlags)],
    timeout: Option<Duration>,
) -> Vec<(Source, PollFlags)> {
    let mut fds: Vec<libc::pollfd> = interests
        .iter()
        .map(|(_, fd, flags)| libc::pollfd {
            fd: fd.as_raw_fd(),
            events: flags.bits(),
            revents: 0,
        })
        .collect();
    let timeout = timeout.map(|timeout| libc::timespec {
        tv_sec: timeout.as_secs() as libc::time_t,
        tv_nsec: timeout.subsec_nanos().into(),
    });
    let timeout = timeout
        .as_ref()
        .map_or(std::ptr::null(), std::ptr::from_ref);
    let none = nix::sys::signal::SigSet::empty();
    // SAFETY: `fds` has the length given, and timeout and mask live through the call.
    let count = unsafe {
        libc::ppoll(
            fds.as_mut_ptr(),
            fds.len() as libc::nfds_t,
            timeout,
            none.as_ref(),
        )
    };
    if count <= 0 {
        // Time is up, or a child has ended.
        return Vec::new();
    }
    let flags = |fd: &libc::pollfd| PollFlags::from_bits_truncate(fd.revents);
    let all = interests
        .iter()
        .zip(&fds)
        .map(|((source, ..), fd)| (*source, flags(fd)));
    all.filter(|(_, flags)| !flags.is_empty()).collect()
}
