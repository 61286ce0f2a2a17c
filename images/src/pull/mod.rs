//! Pulls an image into the store.
//!
//! One thread downloads all layers. It hashes the bytes of a layer as they arrive, writes them to
//! the store, and passes them to a thread that unpacks them. What the store has already, even of a
//! partial download, is not requested again.

mod chunks;
#[cfg(any(test, feature = "fuzz"))]
pub(crate) mod fuzz;
mod layer;
mod layer_progress;
mod look_up;
mod resolve;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::fs::{File, TryLockError};
use std::thread;
use std::time::Instant;

use futures_util::stream::{self, StreamExt, TryStreamExt};

use layer::{LayerDownloads, POLL, StagedLayer};
use layer_progress::LayerProgress;
pub use look_up::{RemoteDescriptor, RemoteImage, current_digest, describe, look_up};
use resolve::{Resolved, Resolver};

use crate::auth::Credentials;
use crate::config_file;
use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::manifest::Blob;
use crate::options::{CredentialSource, Policy, PullOptions};
use crate::platform::Platform;
use crate::progress::{LayerState, Progress, PullEvent};
use crate::reference::Reference;
use crate::registry::{Client, async_runtime};
use crate::store::{Image, ImageCommit, Store, StoreError, patience};

/// Pulls of fewer compressed bytes are synced only at their end.
const WRITEBACK_FROM: u64 = 8 << 20;

/// Downloads what the store lacks of an image, and tags it.
///
/// Blocks until it is done, so don't call it from async code. Several pulls may run at once, in one
/// process or in many; each layer is downloaded only once. If a pull is killed, the next one
/// resumes its downloads.
///
/// # Errors
/// The images in the store stay as they were, and partial downloads are kept for the next pull. See
/// [`Error::kind`].
pub fn pull(
    store: &Store,
    reference: &Reference,
    options: &PullOptions,
    progress: &dyn Progress,
) -> Result<Image> {
    if options.policy != Policy::Always
        && let Some(image) = store.find(reference)?
        && (options.policy == Policy::Never || runs_on(&image, &options.platform))
    {
        return Ok(image);
    }
    if options.policy == Policy::Never {
        return Err(Error::NotPulled {
            reference: reference.to_string(),
        });
    }
    progress.event(&PullEvent::Resolving {
        reference: reference.to_string(),
    });
    let client = Client::new(
        reference,
        options,
        &credentials(reference, &options.credentials)?,
    )?;
    let lease = store.lease(&format!("pull of {reference}"))?;
    let fetched = Cell::new(false);
    let runtime = async_runtime()?;
    let resolver = Resolver {
        store,
        client: &client,
        known: &store.documents_of_repository(reference)?,
        lease: &lease,
        notify: &|attempt, wait, why| {
            let why = why.to_owned();
            progress.event(&PullEvent::Retrying { attempt, wait, why });
        },
        fetched: &fetched,
    };
    let result = runtime
        .block_on(unless_cancelled(
            &|| progress.is_cancelled(),
            resolver.resolve(reference, &options.platform),
        ))
        .and_then(|resolved| {
            lease.add(
                resolved
                    .chain
                    .iter()
                    .chain(resolved.document.layers.iter().map(|layer| &layer.digest)),
            )?;
            progress.event(&PullEvent::Resolved {
                manifest: resolved.manifest.clone(),
                platform: resolved.platform.clone(),
                layers: resolved
                    .document
                    .layers
                    .iter()
                    .map(|layer| (layer.digest.clone(), layer.size))
                    .collect(),
            });
            let _lock = lock_manifest(store, &resolved, progress)?;
            let wanted = (&resolved.document.layers[..], &resolved.chain[..]);
            let layers = layers(&runtime, store, &client, wanted, options, progress)?;
            commit(store, reference, &resolved, layers, &fetched, progress)
        });
    // Does not wait for a DNS lookup that is still running.
    runtime.shutdown_background();
    let image = result
        .map_err(|error| error.explain_no_space(&format!("pull {reference}"), store.root()))?;
    progress.event(&PullEvent::Done {
        manifest: image.manifest.clone(),
        fetched: fetched.get(),
    });
    Ok(image)
}

/// Waits while another process pulls the same image; then there is nothing left to do. The lock is
/// on the manifest's file. If the other pull is too slow, this one goes on without the lock.
fn lock_manifest(store: &Store, resolved: &Resolved, progress: &dyn Progress) -> Result<File> {
    let object = format!("manifest {}", resolved.manifest);
    let Some(file) = store.blob(&resolved.manifest)? else {
        return Err(StoreError::Missing { object }.into());
    };
    let refused = |source| StoreError::Io {
        operation: "lock",
        object,
        source,
    };
    let sizes = resolved.document.layers.iter().map(|blob| blob.size);
    let max_wait = patience(sizes.fold(0, u64::saturating_add));
    let began = Instant::now();
    let mut unreported = resolved.document.layers.iter();
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::Error(error)) => return Err(refused(error).into()),
            Err(TryLockError::WouldBlock) if progress.is_cancelled() => {
                return Err(Error::Cancelled);
            }
            Err(TryLockError::WouldBlock) if began.elapsed() >= max_wait => return Ok(file),
            Err(TryLockError::WouldBlock) => {}
        }
        for blob in &mut unreported {
            progress.event(&PullEvent::Layer {
                digest: blob.digest.clone(),
                state: LayerState::Shared,
            });
        }
        thread::sleep(POLL);
    }
}

pub(crate) async fn unless_cancelled<T>(
    is_cancelled: &dyn Fn() -> bool,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let mut work = std::pin::pin!(work);
    while !is_cancelled() {
        if let Ok(result) = tokio::time::timeout(POLL, &mut work).await {
            return result;
        }
    }
    Err(Error::Cancelled)
}

/// Downloads and unpacks all layers, several at once; `None` stands for layers that the store has
/// already.
pub(crate) fn layers(
    runtime: &tokio::runtime::Runtime,
    store: &Store,
    client: &Client,
    (blobs, chain): (&[Blob], &[Digest]),
    options: &PullOptions,
    progress: &dyn Progress,
) -> Result<Vec<Option<StagedLayer>>> {
    let layer_progress: Vec<LayerProgress<'_>> = blobs
        .iter()
        .map(|blob| LayerProgress::new(progress, &blob.digest, blob.size))
        .collect();
    if blobs.len() > options.parallel {
        for progress in &layer_progress[options.parallel.max(1)..] {
            progress.state(LayerState::Waiting);
        }
    }
    let size = blobs
        .iter()
        .zip(chain)
        .filter(|(_, chain)| !store.has_layer(chain))
        .map(|(blob, _)| blob.size);
    let size = size.fold(0, u64::saturating_add);
    let fetch = || {
        thread::scope(|scope| {
            let downloads = LayerDownloads {
                scope,
                store,
                client,
                options,
            };
            let work = blobs.iter().zip(chain).zip(&layer_progress).enumerate();
            let work = work.map(|(index, ((blob, chain), progress))| {
                let layer = downloads.fetch(blob, chain, progress);
                async move { layer.await.map(|layer| (index, layer)) }
            });
            let work: Vec<_> = work.collect();
            runtime.block_on(unless_cancelled(
                &|| progress.is_cancelled(),
                stream::iter(work)
                    .buffer_unordered(options.parallel.max(1))
                    .try_collect::<Vec<_>>(),
            ))
        })
    };
    let mut layers = if size >= WRITEBACK_FROM {
        store.with_writeback(fetch)??
    } else {
        fetch()?
    };
    layers.sort_by_key(|(index, _)| *index);
    Ok(layers.into_iter().map(|(_, ready)| ready).collect())
}

/// Tags the image, unless it has the name already.
fn commit(
    store: &Store,
    reference: &Reference,
    resolved: &Resolved,
    layers: Vec<Option<StagedLayer>>,
    fetched: &Cell<bool>,
    progress: &dyn Progress,
) -> Result<Image> {
    if layers.iter().any(Option::is_some) {
        fetched.set(true);
    } else if let Some(image) = store.find(reference)?
        && image.reference.as_ref() == Some(reference)
        && (&image.digest, &image.manifest) == (&resolved.target, &resolved.manifest)
    {
        return Ok(image);
    }
    progress.event(&PullEvent::Committing);
    Ok(store.commit_image(ImageCommit {
        reference: Some(reference),
        target: &resolved.target,
        manifest: &resolved.manifest,
        layers,
    })?)
}

fn runs_on(image: &Image, wanted: &Platform) -> bool {
    wanted.rank(&Platform::of_config(&image.config)).is_some()
}

/// The credentials for the registry of an image.
///
/// # Errors
/// [`Error::Configuration`] if the credentials file can't be read or parsed, or its helper program
/// fails.
pub fn credentials(reference: &Reference, source: &CredentialSource) -> Result<Credentials> {
    Ok(config_file::find(reference.registry(), source)?)
}
