//! Forwards the IPv6 clients of published ports to their IPv4 side, with a [`Proxy`] in the
//! monitor's event loop.

use std::net::SocketAddrV4;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::time::Instant;

use nix::unistd::{ForkResult, fork};
use proxy::Proxy;

use crate::sys::descriptors;
use crate::{Error, Result, detach};

/// A proxy for these sockets, each with the address to forward to; `None` if there are none.
pub(super) fn start(sockets: Vec<(OwnedFd, SocketAddrV4)>) -> Result<Option<Proxy>> {
    if sockets.is_empty() {
        return Ok(None);
    }
    let failed = || Error::sys("forward", "a published port");
    let mut proxy = Proxy::new().map_err(failed())?;
    for (socket, target) in sockets {
        proxy.add(socket, target).map_err(failed())?;
    }
    Ok(Some(proxy))
}

/// Closes the ports after the container's end. If connections are open, forks a process that serves
/// them until they end: they may have data to deliver. It holds `lock` until it has closed all
/// other descriptors of the monitor.
pub(super) fn finish(mut proxy: Proxy, lock: &OwnedFd, cgroup_parent: &str) {
    // Clients that wait to be accepted are still served, by whoever has the port now.
    proxy.serve(true, Instant::now());
    proxy.remove_all();
    let is_idle = proxy.connection_sockets().next().is_none();
    // SAFETY: the monitor has one thread, so that the child may use the heap and all else.
    if is_idle || !matches!(unsafe { fork() }, Ok(ForkResult::Child)) {
        return;
    }
    let sockets = proxy.connection_sockets();
    let kept = sockets.chain([proxy.as_fd(), lock.as_fd()]);
    // SAFETY: this process never returns to those who own the others.
    unsafe { descriptors::close_all_but(kept.map(|fd| fd.as_raw_fd()).collect()) };
    // SAFETY: it is open, and its owner is never returned to either.
    unsafe { rustix::io::close(lock.as_raw_fd()) };
    super::signals::end_at_shutdown();
    proxy.drain();
    drop(proxy);
    detach::end(cgroup_parent);
    std::process::exit(0)
}
