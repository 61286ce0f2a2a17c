//! Writes dirty pages to the disk while layers are unpacked or compressed, so that the sync at the
//! end is short.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use super::{Store, StoreResult};

/// The time between two syncs.
const INTERVAL: Duration = Duration::from_millis(100);

impl Store {
    /// Syncs again and again while `work` runs. It fails if a sync fails, because the kernel
    /// reports a lost write only once (syncfs(2)).
    pub(crate) fn with_writeback<T>(&self, work: impl FnOnce() -> T) -> StoreResult<T> {
        thread::scope(|scope| {
            let (stop, stopped) = channel::<()>();
            let sync = move || -> StoreResult<()> {
                while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    self.sync()?;
                }
                Ok(())
            };
            let thread = thread::Builder::new().name("writeback".to_owned());
            let started = thread.spawn_scoped(scope, sync);
            let result = work();
            drop(stop);
            // It only saves time, so the work is also done if the thread can't start.
            let synced = started.ok().and_then(|thread| thread.join().ok());
            synced.unwrap_or(Ok(())).map(|()| result)
        })
    }
}
