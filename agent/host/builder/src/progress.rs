//! What a build reports while it runs.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use images::{Digest, LayerState, PullEvent};

use crate::error::{Error, Result};

/// Receives the events of a build. They come from several threads, in order for each step.
pub trait Progress: Sync {
    /// Called for each event. A slow call holds its step up.
    fn event(&self, event: Event<'_>);

    /// Whether the build is to stop. It is asked several times a second.
    fn is_cancelled(&self) -> bool;
}

/// Something that happened in a build. Steps are numbered from 1, in the order in which they start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event<'a> {
    /// A step has started, with this title.
    Started(usize, &'a str),
    /// The command of a step has written this to its standard output or error.
    Output(usize, &'a [u8]),
    /// A step has downloaded this many bytes.
    Downloaded(usize, u64),
    /// A step has ended.
    Finished(usize, Outcome),
    /// Something is probably a mistake.
    Warning(&'a str),
}

/// How a step has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// It has done its work.
    Done,
    /// Its result was there already.
    Cached,
    /// The step has failed.
    Failed,
    /// It was stopped.
    Cancelled,
}

/// Numbers the steps of a build, and knows whether they must stop.
pub(crate) struct Tracker<'a> {
    progress: &'a dyn Progress,
    started: AtomicUsize,
    has_failed: AtomicBool,
}

/// A step that is running.
pub(crate) struct Running<'a> {
    tracker: &'a Tracker<'a>,
    number: usize,
    is_cached: AtomicBool,
}

impl<'a> Tracker<'a> {
    /// Goes on after `started` steps.
    pub(crate) fn new(progress: &'a dyn Progress, started: usize) -> Tracker<'a> {
        Tracker {
            progress,
            started: started.into(),
            has_failed: AtomicBool::new(false),
        }
    }

    /// Does `work` as a step. If it fails, all other steps are cancelled.
    pub(crate) fn step<T>(
        &self,
        title: &str,
        work: impl FnOnce(&Running<'_>) -> Result<T>,
    ) -> Result<T> {
        self.check()?;
        let step = Running {
            tracker: self,
            number: self.started.fetch_add(1, Ordering::Relaxed) + 1,
            is_cached: AtomicBool::new(false),
        };
        self.progress.event(Event::Started(step.number, title));
        let result = work(&step);
        let outcome = match &result {
            Ok(_) if step.is_cached.load(Ordering::Relaxed) => Outcome::Cached,
            Ok(_) => Outcome::Done,
            Err(Error::Cancelled) => Outcome::Cancelled,
            Err(_) => Outcome::Failed,
        };
        self.has_failed.fetch_or(result.is_err(), Ordering::Relaxed);
        self.progress.event(Event::Finished(step.number, outcome));
        result
    }

    pub(crate) fn started(&self) -> usize {
        self.started.load(Ordering::Relaxed)
    }

    pub(crate) fn warn(&self, warning: &str) {
        self.progress.event(Event::Warning(warning));
    }

    fn check(&self) -> Result<()> {
        if self.has_failed.load(Ordering::Relaxed) || self.progress.is_cancelled() {
            Err(Error::Cancelled)
        } else {
            Ok(())
        }
    }
}

impl Running<'_> {
    /// Fails if the build is to stop.
    pub(crate) fn check(&self) -> Result<()> {
        self.tracker.check()
    }

    pub(crate) fn output(&self, bytes: &[u8]) {
        let event = Event::Output(self.number, bytes);
        self.tracker.progress.event(event);
    }

    pub(crate) fn downloaded(&self, bytes: u64) {
        let event = Event::Downloaded(self.number, bytes);
        self.tracker.progress.event(event);
    }

    pub(crate) fn warn(&self, warning: &str) {
        self.tracker.warn(warning);
    }

    pub(crate) fn pull_progress(&self) -> impl images::Progress {
        PullProgress {
            step: self,
            layers: Mutex::default(),
        }
    }

    pub(crate) fn mark_cached(&self) {
        self.is_cached.store(true, Ordering::Relaxed);
    }
}

/// Reports the sum of all downloads of a pull.
struct PullProgress<'a> {
    step: &'a Running<'a>,
    layers: Mutex<BTreeMap<Digest, u64>>,
}

impl images::Progress for PullProgress<'_> {
    fn is_cancelled(&self) -> bool {
        self.step.check().is_err()
    }

    fn event(&self, event: &PullEvent) {
        if let PullEvent::Layer { digest, state } = event
            && let LayerState::Downloading { done, .. } = state
        {
            let mut layers = self.layers.lock().unwrap_or_else(PoisonError::into_inner);
            layers.insert(digest.clone(), *done);
            self.step.downloaded(layers.values().sum());
        }
    }
}
