//! Notices changes in directories, with inotify(7).

use std::ffi::{OsStr, OsString};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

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

/// Keeps what was read from a directory and from the directories in it, until one of them changes.
/// Deeper directories are not watched.
#[derive(Debug)]
pub struct DirectoryCache<T> {
    directory: PathBuf,
    /// `None` if the user may have no more watchers. Nothing is kept then.
    watcher: Option<Watcher>,
    kept: Option<Kept<T>>,
}

#[derive(Debug)]
struct Kept<T> {
    value: T,
    /// The device and the inode of the directory, which another one may be mounted over.
    identity: (u64, u64),
    read_at: Instant,
}

impl<T: Clone> DirectoryCache<T> {
    /// The longest time for which a value is kept. A disk that fails causes no event.
    const MAX_AGE: Duration = Duration::from_secs(30);

    /// Creates a cache for a directory, which need not exist yet.
    pub fn new(directory: PathBuf) -> Self {
        DirectoryCache {
            directory,
            watcher: Watcher::new().ok(),
            kept: None,
        }
    }

    /// Returns the value that is kept, or calls `read` if anything may have changed since.
    pub fn get_or_read<E>(&mut self, read: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let kept = self.kept.take();
        let is_quiet = self.take_events().is_ok_and(|events| events.is_empty());
        if let Some(kept) = kept
            && is_quiet
            && kept.read_at.elapsed() < Self::MAX_AGE
            && self.identity().is_ok_and(|now| now == kept.identity)
        {
            return Ok(self.kept.insert(kept).value.clone());
        }

        // The watches come first, so that a change during the reading causes another one.
        let identity = self.watch();
        let value = read()?;
        self.kept = identity.ok().map(|identity| Kept {
            value: value.clone(),
            identity,
            read_at: Instant::now(),
        });
        Ok(value)
    }

    fn watcher(&self) -> io::Result<&Watcher> {
        Ok(self.watcher.as_ref().ok_or(io::ErrorKind::Unsupported)?)
    }

    fn take_events(&self) -> io::Result<Vec<Event>> {
        self.watcher()?.take_events()
    }

    /// Opens the directory, which fails on a file system that has shut down.
    fn identity(&self) -> io::Result<(u64, u64)> {
        self.directory.read_dir()?.next().transpose()?;
        let metadata = self.directory.metadata()?;
        Ok((metadata.dev(), metadata.ino()))
    }

    /// Watches the directory and those in it. Returns its identity.
    fn watch(&self) -> io::Result<(u64, u64)> {
        let changes =
            WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE | WatchFlags::MODIFY;
        let watcher = self.watcher()?;
        let identity = self.identity()?;
        watcher.add(&self.directory, changes)?;

        for entry in self.directory.read_dir()? {
            let entry = entry?;
            if !entry.file_type()?.is_file() {
                watcher.add(&entry.path(), changes)?;
            }
        }
        Ok(identity)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_directory_is_read_again_only_after_a_change() {
        let home = tempfile::tempdir().unwrap();
        let path = |name: &str| home.path().join("all").join(name);
        let mut cache = DirectoryCache::new(path(""));
        let mut is_read = || {
            let mut is_read = false;
            let read = || {
                is_read = true;
                io::Result::Ok(())
            };
            cache.get_or_read(read).unwrap();
            is_read
        };
        assert!(
            is_read() && is_read(),
            "a missing directory can't be watched"
        );

        let changes: [&dyn Fn() -> io::Result<()>; 7] = [
            &|| fs::create_dir(path("")),
            &|| fs::create_dir_all(path("one/data")),
            &|| fs::write(path("one/draft"), "1"),
            &|| fs::rename(path("one/draft"), path("one/record")),
            &|| fs::rename(path("one"), path("two")),
            &|| fs::write(path("two/record"), "2"),
            &|| fs::remove_file(path("two/record")),
        ];
        for (number, change) in changes.iter().enumerate() {
            change().unwrap();
            assert!(is_read(), "change {number}");
            assert!(!is_read(), "change {number}");
        }

        fs::write(path("two/data/file"), "3").unwrap();
        assert!(!is_read());
    }
}
