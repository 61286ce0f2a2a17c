//! epoll(7), edge-triggered.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::io::Errno;

/// How many events are taken at once.
const MAX_EVENTS: usize = 64;

/// A set of watched descriptors. It polls readable when one of them has an event. A descriptor
/// leaves the set when it is closed.
#[derive(Debug)]
pub(crate) struct Epoll(OwnedFd);

impl Epoll {
    pub(crate) fn new() -> io::Result<Epoll> {
        Ok(Epoll(epoll::create(CreateFlags::CLOEXEC)?))
    }

    /// Reports `token` whenever `fd` becomes readable or writable, and once now if it is. For a
    /// descriptor that is watched already, this repeats the report.
    pub(crate) fn watch(&self, fd: impl AsFd, token: u64) -> io::Result<()> {
        let data = EventData::new_u64(token);
        let flags = EventFlags::IN | EventFlags::OUT | EventFlags::ET;
        match epoll::add(&self.0, &fd, data, flags) {
            Err(Errno::EXIST) => Ok(epoll::modify(&self.0, &fd, data, flags)?),
            other => Ok(other?),
        }
    }

    /// Takes the tokens of some events, without waiting.
    pub(crate) fn ready(&self) -> Vec<u64> {
        let mut events: Vec<Event> = Vec::with_capacity(MAX_EVENTS);
        let no_time = Timespec::default();
        // After an error, the events stay for the next call.
        let _ = epoll::wait(&self.0, spare_capacity(&mut events), Some(&no_time));
        events.into_iter().map(|event| event.data.u64()).collect()
    }
}

impl AsFd for Epoll {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
