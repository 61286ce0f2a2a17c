//! Progress events of pulls and pushes.

use std::time::Duration;

use crate::digest::Digest;
use crate::platform::Platform;

/// Receives the events of a pull. They come from several threads, in order for each layer.
pub trait Progress: Sync {
    /// Called for each event. Must return quickly.
    fn event(&self, event: &PullEvent);

    /// Whether the image is no longer needed. The pull then ends with
    /// [`Error::Cancelled`](crate::Error::Cancelled).
    fn is_cancelled(&self) -> bool {
        false
    }
}

/// Ignores all events.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoProgress;

impl Progress for NoProgress {
    fn event(&self, _: &PullEvent) {}
}

/// A step of a pull.
#[derive(Debug, Clone, PartialEq)]
pub enum PullEvent {
    /// The registry is asked for the manifest of the name.
    Resolving {
        /// The image.
        reference: String,
    },
    /// A request for the manifest or the configuration is retried.
    Retrying {
        /// The number of the next attempt; the first retry is 2.
        attempt: u32,
        /// The delay before it.
        wait: Duration,
        /// The reason why the request failed.
        why: String,
    },
    /// The image for the platform was selected.
    Resolved {
        /// The digest of the image's manifest.
        manifest: Digest,
        /// The platform of the image.
        platform: Platform,
        /// Its layers, the lowest first, with their compressed sizes.
        layers: Vec<(Digest, u64)>,
    },
    /// A layer changed its state.
    Layer {
        /// The compressed layer.
        digest: Digest,
        /// What it is doing.
        state: LayerState,
    },
    /// All layers are complete, and are being synced to the disk.
    Committing,
    /// The image is in the store.
    Done {
        /// The digest of the image's manifest.
        manifest: Digest,
        /// False if the store had everything already.
        fetched: bool,
    },
}

/// The state of a layer. Byte counts never decrease, even if a download has to start again.
#[derive(Debug, Clone, PartialEq)]
pub enum LayerState {
    /// It waits for other layers.
    Waiting,
    /// Another pull is downloading the layer. If that one fails, this one takes over.
    Shared,
    /// It was in the store already.
    Exists,
    /// It is being downloaded, and unpacked at the same time.
    Downloading {
        /// Compressed bytes so far, including those of earlier attempts.
        done: u64,
        /// Total of compressed bytes.
        total: u64,
    },
    /// The download is complete, and unpacking continues.
    Extracting {
        /// The number of compressed bytes that are unpacked.
        done: u64,
        /// Total of compressed bytes.
        total: u64,
    },
    /// The connection failed, and the download is retried.
    Retrying {
        /// The number of the next attempt; the first retry is 2.
        attempt: u32,
        /// The delay before it.
        wait: Duration,
        /// The reason why the download failed.
        why: String,
    },
    /// Downloaded, checked and unpacked.
    Done,
}

/// A step of a push.
#[derive(Debug, Clone, PartialEq)]
pub enum PushEvent {
    /// A layer changed its state.
    Layer {
        /// The compressed layer.
        digest: Digest,
        /// What it is doing.
        state: UploadState,
    },
    /// A request for a manifest or a configuration is retried.
    Retrying {
        /// The number of the next attempt; the first retry is 2.
        attempt: u32,
        /// The delay before it.
        wait: Duration,
        /// The reason why the request failed.
        why: String,
    },
}

/// The state of a layer that is pushed.
#[derive(Debug, Clone, PartialEq)]
pub enum UploadState {
    /// It waits for other layers.
    Waiting,
    /// The repository had it already.
    Exists,
    /// The registry took it from another repository, so nothing was uploaded.
    Mounted {
        /// The repository that the layer was taken from.
        from: String,
    },
    /// It is being uploaded.
    Uploading {
        /// Compressed bytes so far. It decreases if the upload has to start again.
        done: u64,
        /// Total of compressed bytes.
        total: u64,
    },
    /// The upload failed, and is retried.
    Retrying {
        /// The number of the next attempt; the first retry is 2.
        attempt: u32,
        /// The delay before it.
        wait: Duration,
        /// The reason why the upload failed.
        why: String,
    },
    /// It was uploaded, and the registry has checked its digest.
    Pushed,
}
