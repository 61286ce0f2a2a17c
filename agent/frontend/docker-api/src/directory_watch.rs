//! Notices writes to the files of directories. All watches share one inotify(7) instance, because a
//! user may have only 128 of those.

use std::collections::HashMap;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::watch;

use crate::{descriptor, lock};

/// The instance is created for the first watch.
#[derive(Debug, Default)]
pub(crate) struct DirectoryWatcher(OnceLock<Arc<Inotify>>);

#[derive(Debug)]
struct Inotify {
    descriptor: AsyncFd<OwnedFd>,
    /// The watched directories, by watch descriptor, which is the same for all watches of a
    /// directory.
    directories: Mutex<HashMap<i32, watch::Sender<()>>>,
}

/// Watches one directory until it is dropped.
#[derive(Debug)]
pub(crate) struct DirectoryWatch {
    inotify: Arc<Inotify>,
    number: i32,
    changes: watch::Receiver<()>,
}

impl DirectoryWatcher {
    pub(crate) fn watch(&self, directory: &Path) -> io::Result<DirectoryWatch> {
        let inotify = match self.0.get() {
            Some(inotify) => inotify,
            None => {
                let started = Inotify::start()?;
                self.0.get_or_init(|| started)
            }
        };
        let mut directories = lock(&inotify.directories);
        let flags = WatchFlags::MODIFY | WatchFlags::CREATE;
        let number = inotify::add_watch(&inotify.descriptor, directory, flags)?;
        Ok(DirectoryWatch {
            inotify: Arc::clone(inotify),
            number,
            changes: directories.entry(number).or_default().subscribe(),
        })
    }
}

impl Inotify {
    fn start() -> io::Result<Arc<Inotify>> {
        let instance = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        let inotify = Arc::new(Inotify {
            descriptor: descriptor::register(instance, Interest::READABLE)?,
            directories: Mutex::default(),
        });
        let followed = Arc::clone(&inotify);
        tokio::spawn(async move {
            while let Ok(mut ready) = followed.descriptor.readable().await {
                ready.clear_ready();
                followed.notify();
            }
        });
        Ok(inotify)
    }

    fn notify(&self) {
        let directories = lock(&self.directories);
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut reader = inotify::Reader::new(&self.descriptor, &mut buffer);
        while let Ok(event) = reader.next() {
            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                directories.values().for_each(|all| all.send_replace(()));
            } else if let Some(directory) = directories.get(&event.wd()) {
                directory.send_replace(());
            }
        }
    }
}

impl DirectoryWatch {
    /// Waits until a file was written to since the last call.
    pub(crate) async fn changed(&mut self) {
        // The sender stays as long as this receiver.
        let _ = self.changes.changed().await;
    }
}

impl Drop for DirectoryWatch {
    fn drop(&mut self) {
        let mut directories = lock(&self.inotify.directories);
        let watches = directories.get(&self.number);
        if watches.is_some_and(|watches| watches.receiver_count() == 1) {
            directories.remove(&self.number);
            // The kernel has removed it already if the directory is gone.
            let _ = inotify::remove_watch(&self.inotify.descriptor, self.number);
        }
    }
}
