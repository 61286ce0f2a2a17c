//! Writes dirty pages to the disk during a large pull, so that the sync at its end is short.

use std::fs::File;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::Scope;
use std::time::Duration;

use crate::store::Store;

/// Between two syncs.
const INTERVAL: Duration = Duration::from_millis(100);
/// Smaller pulls (in compressed bytes) don't need it.
const MIN_SIZE: u64 = 8 << 20;

/// Runs until it is dropped.
pub(super) struct Writeback {
    _stop: Option<Sender<()>>,
}

impl Writeback {
    /// Starts for a pull of `size` compressed bytes. It only saves time, so errors are ignored.
    pub(super) fn start<'scope>(
        scope: &'scope Scope<'scope, '_>,
        store: &Store,
        size: u64,
    ) -> Writeback {
        let root = File::open(store.root()).ok().filter(|_| size >= MIN_SIZE);
        let Some(root) = root else {
            return Writeback { _stop: None };
        };
        let (stop, stopped) = channel::<()>();
        let started = std::thread::Builder::new()
            .name("writeback".to_owned())
            .spawn_scoped(scope, move || {
                while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    // The final sync reports errors of the disk.
                    let _ = nix::unistd::syncfs(&root);
                }
            });
        Writeback {
            _stop: started.ok().map(|_| stop),
        }
    }
}
