//! The progress events of one layer: in order, never backwards, and not too often.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::digest::Digest;
use crate::progress::{LayerState, Progress, PullEvent};

/// The shortest time between two events that only count bytes.
const INTERVAL: Duration = Duration::from_millis(50);

/// Reports the progress of one layer. Shared by the thread that downloads it and the one that
/// unpacks it.
pub(super) struct LayerProgress<'a> {
    progress: &'a dyn Progress,
    digest: &'a Digest,
    total: u64,
    counters: Mutex<Counters>,
}

#[derive(Default)]
struct Counters {
    downloaded: u64,
    unpacked: u64,
    /// The download is complete.
    complete: bool,
    last_event: Option<Instant>,
}

impl<'a> LayerProgress<'a> {
    pub(super) fn new(
        progress: &'a dyn Progress,
        digest: &'a Digest,
        total: u64,
    ) -> LayerProgress<'a> {
        LayerProgress {
            progress,
            digest,
            total,
            counters: Mutex::default(),
        }
    }

    /// `done` bytes were downloaded.
    pub(super) fn downloaded(&self, done: u64) {
        let mut counters = self.lock();
        if done > counters.downloaded || counters.last_event.is_none() {
            counters.downloaded = counters.downloaded.max(done);
            if is_due(&mut counters) || done == self.total {
                self.emit(LayerState::Downloading {
                    done: counters.downloaded,
                    total: self.total,
                });
            }
        }
    }

    /// The download is complete, and unpacking continues.
    pub(super) fn complete(&self) {
        let mut counters = self.lock();
        counters.complete = true;
        self.emit(LayerState::Extracting {
            done: counters.unpacked,
            total: self.total,
        });
    }

    /// `done` of the compressed bytes were unpacked.
    pub(super) fn unpacked(&self, done: u64) {
        let mut counters = self.lock();
        counters.unpacked = counters.unpacked.max(done);
        if counters.complete && is_due(&mut counters) {
            self.emit(LayerState::Extracting {
                done: counters.unpacked,
                total: self.total,
            });
        }
    }

    /// The download starts again.
    pub(super) fn restart(&self) {
        let mut counters = self.lock();
        counters.complete = false;
    }

    /// Reports a state that has no byte counts.
    pub(super) fn state(&self, state: LayerState) {
        let _seen = self.lock();
        self.emit(state);
    }

    fn emit(&self, state: LayerState) {
        self.progress.event(&PullEvent::Layer {
            digest: self.digest.clone(),
            state,
        });
    }

    fn lock(&self) -> MutexGuard<'_, Counters> {
        self.counters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_due(counters: &mut Counters) -> bool {
    let now = Instant::now();
    let is_due = counters
        .last_event
        .is_none_or(|last_event| now.duration_since(last_event) >= INTERVAL);
    if is_due {
        counters.last_event = Some(now);
    }
    is_due
}
