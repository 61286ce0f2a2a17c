//! Notices changes in directories, with inotify(7).

use std::ffi::{OsStr, OsString};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

pub use rustix::fs::inotify::WatchFlags;
use rustix::fs::inotify::{self, CreateFlags, ReadFlags};
use rustix::io::Errno;

/// Watches directories. Its descriptor polls readable when there are events.
#[derive(Debug)]
pub struct Watcher(OwnedFd);

/// Identifies a watched directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatchId(i32);

/// A change that the kernel has reported.
#[derive(Debug)]
pub struct Event {
    /// The directory; `None` if the queue has overflowed, so that anything may have changed.
    pub directory: Option<WatchId>,
    /// The name of the file; `None` if the event is not about one file.
    pub name: Option<OsString>,
}

impl Watcher {
    /// Creates a watcher without directories. By default, a user may have only 128 watchers.
    pub fn new() -> io::Result<Watcher> {
        let flags = CreateFlags::CLOEXEC | CreateFlags::NONBLOCK;
        Ok(Watcher(inotify::init(flags)?))
    }

    /// Watches a directory for these changes, in addition to any that it is watched for already.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] means that the user watches too many directories.
    pub fn add(&self, directory: &Path, changes: WatchFlags) -> io::Result<WatchId> {
        let flags = changes | WatchFlags::MASK_ADD;
        Ok(WatchId(inotify::add_watch(&self.0, directory, flags)?))
    }

    /// Stops watching a directory.
    pub fn remove(&self, directory: WatchId) {
        // The kernel has removed the watch already if the directory is gone.
        let _ = inotify::remove_watch(&self.0, directory.0);
    }

    /// Returns the events since the last call. It never waits.
    pub fn take_events(&self) -> io::Result<Vec<Event>> {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut reader = inotify::Reader::new(&self.0, &mut buffer);
        let mut events = Vec::new();
        loop {
            let event = match reader.next() {
                Err(Errno::AGAIN) => return Ok(events),
                event => event?,
            };

            let is_overflow = event.events().contains(ReadFlags::QUEUE_OVERFLOW);
            events.push(Event {
                directory: (!is_overflow).then_some(WatchId(event.wd())),
                name: event
                    .file_name()
                    .map(|name| OsStr::from_bytes(name.to_bytes()).to_owned()),
            });
        }
    }
}

impl AsFd for Watcher {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl AsRawFd for Watcher {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}
