//! epoll(7), edge-triggered.

use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;

use super::owned;

/// A set of watched descriptors. It polls readable when one of them has an event. A descriptor leaves the set when it is closed.
#[derive(Debug)]
pub(crate) struct Epoll(OwnedFd);

impl Epoll {
    pub(crate) fn new() -> Result<Epoll, Errno> {
        // SAFETY: no memory is involved.
        owned(unsafe { libc::epoll_create1(libc::EPOLL_CLOEXEC) }.into()).map(Epoll)
    }

    /// Reports `token` whenever `fd` becomes readable or writable, and once now if it is. For a descriptor that is watched already, this
    /// repeats the report.
    pub(crate) fn watch(&self, fd: impl AsFd, token: u64) -> Result<(), Errno> {
        let control = |operation| {
            let mut event = libc::epoll_event {
                events: (libc::EPOLLIN | libc::EPOLLOUT | libc::EPOLLET).cast_unsigned(),
                u64: token,
            };
            let (set, fd) = (self.0.as_raw_fd(), fd.as_fd().as_raw_fd());
            // SAFETY: the kernel reads one event, which outlives the call.
            Errno::result(unsafe { libc::epoll_ctl(set, operation, fd, &raw mut event) }).map(drop)
        };
        match control(libc::EPOLL_CTL_ADD) {
            Err(Errno::EEXIST) => control(libc::EPOLL_CTL_MOD),
            other => other,
        }
    }

    /// Takes the tokens of some events, without waiting.
    pub(crate) fn ready(&self) -> Vec<u64> {
        const MAX_EVENTS: i32 = 64;
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; MAX_EVENTS as usize];
        // SAFETY: the kernel writes at most `MAX_EVENTS` events, which is the length of the array.
        let count =
            unsafe { libc::epoll_wait(self.0.as_raw_fd(), events.as_mut_ptr(), MAX_EVENTS, 0) };
        let events = events.iter().take(usize::try_from(count).unwrap_or(0));
        events.map(|event| event.u64).collect()
    }
}

impl AsFd for Epoll {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
