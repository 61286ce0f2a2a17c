//! The progress of pulls and pushes in Docker's words, which clients such as Compose recognise.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use engine::{LayerState, Progress, PullEvent, PushEvent, Reference, UploadState};
use images::Digest;
use serde_json::{Value, json};

use crate::messages::Messages;

/// The shortest time between two counts of bytes.
const INTERVAL: Duration = Duration::from_millis(100);

/// Passes messages on, except counts of bytes that follow each other closely.
pub(super) struct Throttle<'a> {
    messages: &'a Messages,
    last_count: Mutex<Option<Instant>>,
}

impl Throttle<'_> {
    pub(super) fn new(messages: &Messages) -> Throttle<'_> {
        Throttle {
            messages,
            last_count: Mutex::default(),
        }
    }

    pub(super) fn offer(&self, message: Value) {
        if message["progressDetail"]["current"].is_number() {
            let mut last = self
                .last_count
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            if last.is_some_and(|last| last.elapsed() < INTERVAL) {
                return;
            }
            *last = Some(Instant::now());
        }
        self.messages.offer(message);
    }
}

/// Reports a pull. It is silent until the image is found, so that a missing image is a 404.
pub(super) struct PullProgress<'a> {
    reference: &'a Reference,
    throttle: Throttle<'a>,
}

impl<'a> PullProgress<'a> {
    pub(super) fn new(reference: &'a Reference, messages: &'a Messages) -> PullProgress<'a> {
        let throttle = Throttle::new(messages);
        PullProgress {
            reference,
            throttle,
        }
    }
}

impl Progress for PullProgress<'_> {
    fn event(&self, event: &PullEvent) {
        match event {
            PullEvent::Resolved { manifest, .. } => {
                let status = format!("Pulling from {}", self.reference.repository());
                let id = self
                    .reference
                    .tag()
                    .map_or_else(|| manifest.to_string(), str::to_owned);
                self.throttle.offer(json!({ "status": status, "id": id }));
            }
            PullEvent::Layer { digest, state } => self.throttle.offer(pull_message(digest, state)),
            _ => {}
        }
    }
}

fn pull_message(layer: &Digest, state: &LayerState) -> Value {
    match state {
        LayerState::Waiting => status(layer, "Waiting"),
        LayerState::Shared => status(layer, "Waiting for another pull of this layer"),
        LayerState::Exists => status(layer, "Already exists"),
        LayerState::Downloading { done, total } => count(layer, "Downloading", *done, *total),
        LayerState::Extracting { done, total } => count(layer, "Extracting", *done, *total),
        LayerState::Retrying { wait, .. } => status(layer, &retrying(*wait)),
        LayerState::Done => status(layer, "Pull complete"),
    }
}

pub(super) fn push_message(event: &PushEvent) -> Value {
    let (layer, state) = match event {
        PushEvent::Retrying { wait, .. } => return json!({ "status": retrying(*wait) }),
        PushEvent::Layer { digest, state } => (digest, state),
    };
    match state {
        UploadState::Waiting => status(layer, "Waiting"),
        UploadState::Exists => status(layer, "Layer already exists"),
        UploadState::Mounted { from } => status(layer, &format!("Mounted from {from}")),
        UploadState::Uploading { done, total } => count(layer, "Pushing", *done, *total),
        UploadState::Retrying { wait, .. } => status(layer, &retrying(*wait)),
        UploadState::Pushed => status(layer, "Pushed"),
    }
}

fn retrying(wait: Duration) -> String {
    format!("Retrying in {} seconds", wait.as_secs())
}

fn status(layer: &Digest, status: &str) -> Value {
    json!({ "status": status, "progressDetail": {}, "id": layer.hex()[..12] })
}

fn count(layer: &Digest, activity: &str, done: u64, total: u64) -> Value {
    let mut message = status(layer, activity);
    message["progressDetail"] = json!({ "current": done, "total": total });
    message
}
