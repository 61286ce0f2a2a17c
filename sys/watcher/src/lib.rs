#![forbid(unsafe_code)]
//! Lets async tasks wait for changes of files, such as the logs and the health of containers.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use sys::watch::{Event, WatchFlags, WatchId, Watcher};
use tokio::io::unix::AsyncFd;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// Shares one [`Watcher`] between many tasks. The first subscription starts it, and all
/// notifications end when it is dropped.
#[derive(Debug, Default)]
pub struct SharedWatcher(OnceLock<(Arc<Shared>, JoinSet<()>)>);

/// Watches a file or a directory until it is dropped.
#[derive(Debug)]
pub struct Subscription {
    shared: Arc<Shared>,
    directory: WatchId,
    subscriber: Arc<Subscriber>,
}

#[derive(Debug)]
struct Shared {
    watcher: AsyncFd<Watcher>,
    subscribers: Mutex<Subscribers>,
}

type Subscribers = BTreeMap<WatchId, Vec<Arc<Subscriber>>>;

#[derive(Debug)]
struct Subscriber {
    /// The name of its file; `None` for all files of the directory.
    name: Option<OsString>,
    changed: Notify,
}

impl SharedWatcher {
    /// Watches for writes to the files of a directory.
    pub fn writes_in(&self, directory: &Path) -> io::Result<Subscription> {
        self.subscribe(directory, None, WatchFlags::MODIFY | WatchFlags::CREATE)
    }

    /// Watches a file that is replaced by renaming. Only its directory has to exist.
    pub fn replacements_of(&self, path: &Path) -> io::Result<Subscription> {
        let directory = path.parent().unwrap_or(path);
        self.subscribe(directory, path.file_name(), WatchFlags::MOVED_TO)
    }

    fn subscribe(
        &self,
        directory: &Path,
        name: Option<&OsStr>,
        changes: WatchFlags,
    ) -> io::Result<Subscription> {
        let (shared, _) = match self.0.get() {
            Some(running) => running,
            None => {
                let started = Shared::start()?;
                self.0.get_or_init(|| started)
            }
        };
        let subscriber = Arc::new(Subscriber {
            name: name.map(OsStr::to_owned),
            changed: Notify::new(),
        });

        // The lock comes first, so that no other subscriber removes the watch meanwhile.
        let mut subscribers = shared.subscribers();
        let directory = shared.watcher.get_ref().add(directory, changes)?;
        subscribers
            .entry(directory)
            .or_default()
            .push(Arc::clone(&subscriber));

        Ok(Subscription {
            shared: Arc::clone(shared),
            directory,
            subscriber,
        })
    }
}

impl Subscription {
    /// Waits for a change since the last call, or since the subscription began.
    pub async fn changed(&self) {
        self.subscriber.changed.notified().await;
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut subscribers = self.shared.subscribers();
        let remaining = subscribers.entry(self.directory).or_default();
        remaining.retain(|other| !Arc::ptr_eq(other, &self.subscriber));

        if remaining.is_empty() {
            subscribers.remove(&self.directory);
            self.shared.watcher.get_ref().remove(self.directory);
        }
    }
}

impl Shared {
    fn start() -> io::Result<(Arc<Shared>, JoinSet<()>)> {
        // The replacement is unsafe only for types that may close their descriptor early.
        #[expect(deprecated)]
        let watcher = AsyncFd::new(Watcher::new()?)?;
        let shared = Arc::new(Shared {
            watcher,
            subscribers: Mutex::default(),
        });

        let followed = Arc::clone(&shared);
        let mut task = JoinSet::new();
        task.spawn(async move {
            if let Err(error) = followed.follow().await {
                tracing::warn!(%error, "files can't be watched");
            }
        });
        Ok((shared, task))
    }

    async fn follow(&self) -> io::Result<()> {
        // Waiting only fails when the runtime shuts down.
        while let Ok(mut ready) = self.watcher.readable().await {
            ready.clear_ready();
            for event in self.watcher.get_ref().take_events()? {
                self.notify(&event);
            }
        }
        Ok(())
    }

    fn notify(&self, event: &Event) {
        let subscribers = self.subscribers();
        let affected = match event.directory {
            Some(directory) => subscribers.range(directory..=directory),
            None => subscribers.range(..),
        };

        for subscriber in affected.flat_map(|(_, subscribers)| subscribers) {
            if event.name.is_none() || subscriber.name.is_none() || subscriber.name == event.name {
                subscriber.changed.notify_one();
            }
        }
    }

    fn subscribers(&self) -> MutexGuard<'_, Subscribers> {
        self.subscribers
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    fn replace(path: &Path) {
        let draft = path.with_file_name("draft");
        fs::write(&draft, "x").unwrap();
        fs::rename(draft, path).unwrap();
    }

    fn has_changed(subscription: &Subscription) -> bool {
        let mut context = Context::from_waker(Waker::noop());
        pin!(subscription.changed()).poll(&mut context).is_ready()
    }

    #[tokio::test]
    async fn a_change_wakes_only_the_subscribers_of_its_file_or_directory() {
        let directory = tempfile::tempdir().unwrap();
        let paths = ["first", "second"].map(|name| directory.path().join(name));
        let watcher = SharedWatcher::default();
        let first = watcher.replacements_of(&paths[0]).unwrap();
        let second = watcher.replacements_of(&paths[1]).unwrap();
        let all = watcher.writes_in(directory.path()).unwrap();
        assert!(!has_changed(&first));

        replace(&paths[0]);
        first.changed().await;
        assert!(has_changed(&all) && !has_changed(&second));

        drop((first, all));
        replace(&paths[1]);
        second.changed().await;
    }
}
