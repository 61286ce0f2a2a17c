//! Waiting for what tokio has no type for: descriptors, processes, and times of the calendar.

use std::future::pending;
use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use jiff::Timestamp;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Registers a descriptor for readiness events.
pub(crate) fn register(descriptor: OwnedFd, interest: Interest) -> io::Result<AsyncFd<OwnedFd>> {
    // The replacement is unsafe only for types that may close their descriptor early, which
    // `OwnedFd` can't.
    #[expect(deprecated)]
    AsyncFd::with_interest(descriptor, interest)
}

/// The first process of a container, if it runs.
#[derive(Debug, Default)]
pub(crate) struct Process(Option<AsyncFd<OwnedFd>>);

impl Process {
    pub(crate) fn of(engine: &engine::Engine, id: &str) -> io::Result<Process> {
        // The container may have been removed.
        let pidfd = engine.containers().process(id).ok().flatten();
        let registered = pidfd.map(|pidfd| register(pidfd, Interest::READABLE));
        Ok(Process(registered.transpose()?))
    }

    pub(crate) fn exists(&self) -> bool {
        self.0.is_some()
    }

    /// Waits for its end; for ever if there is none.
    pub(crate) async fn ended(&self) {
        match &self.0 {
            Some(pidfd) => drop(pidfd.readable().await),
            None => pending().await,
        }
    }
}

/// Waits until this time; for ever if there is none.
pub(crate) async fn sleep_until(time: Option<Timestamp>) {
    let Some(time) = time else {
        return pending().await;
    };
    let left = Duration::try_from(time.duration_since(Timestamp::now()));
    tokio::time::sleep(left.unwrap_or_default()).await;
}
