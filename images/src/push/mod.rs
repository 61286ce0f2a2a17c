//! Pushes an image, or a list of images for several platforms, to a registry.
//!
//! Blobs are sent as the store has them, several at once on one thread. The manifest comes last, so
//! a tag changes only when the registry has everything. After a failure or a crash, the next push
//! skips the blobs that are complete.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt, TryStreamExt};

use crate::artifact::Artifact;
use crate::config_file;
use crate::digest::Digest;
use crate::error::{Error, ErrorKind, Result};
use crate::manifest::Blob;
use crate::manifest_list::{ManifestList, fetch_member};
use crate::media_type;
use crate::options::PullOptions;
use crate::progress::{PushEvent, UploadState};
use crate::pull::unless_cancelled;
use crate::reference::Reference;
use crate::registry::{BlobUpload, Client, Uploader, block_on};
use crate::store::{Image, ImageContent, Store, StoreError};

/// The most repositories from which the registry is asked to mount a layer.
const MAX_SOURCES: usize = 3;

/// The manifest or index that a tag refers to after a push.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pushed {
    /// The digest of the manifest or index.
    pub digest: Digest,
    /// Its size in bytes.
    pub size: usize,
}

/// Pushes the image that has the name `reference` in the store. Of `options`, only those about
/// connections and credentials are used.
///
/// Blocks until it is done, so don't call it from async code.
///
/// # Errors
/// The store lacks the image, or the registry can't be reached or refuses it. See [`Error::kind`].
pub fn push(
    store: &Store,
    reference: &Reference,
    options: &PullOptions,
    progress: &dyn Fn(PushEvent),
) -> Result<Pushed> {
    let tag = tag_of(reference)?;
    let image = store.find(reference)?.ok_or_else(|| StoreError::Missing {
        object: format!("image {reference}"),
    })?;
    let lease = store.lease(&format!("push of {reference}"))?;
    let content = store.content(&image, &lease)?;
    let push = Push::new(reference, options, progress)?;
    if let Some(pushed) = block_on(push.within_index(store, &image, &content, options))?? {
        return Ok(pushed);
    }
    let pushed = block_on(push.image(store, &content, tag))??;
    store.record_push(&image, reference, &content.manifest, &lease)?;
    Ok(pushed)
}

/// Pushes an artifact to the repository of `reference`. It gets that tag, unless it is to be found
/// only `by_digest`.
///
/// Blocks until it is done, so don't call it from async code.
///
/// # Errors
/// As [`push`].
pub fn push_artifact(
    store: &Store,
    artifact: &Artifact,
    reference: &Reference,
    by_digest: bool,
    options: &PullOptions,
    progress: &dyn Fn(PushEvent),
    is_cancelled: &dyn Fn() -> bool,
) -> Result<Pushed> {
    let root = &artifact.root;
    let target = if by_digest {
        root.digest.to_string()
    } else {
        tag_of(reference)?.to_owned()
    };
    let push = Push::new(reference, options, progress)?;
    block_on(unless_cancelled(is_cancelled, async {
        for content in &artifact.images {
            let manifest = content.descriptor();
            if manifest == *root {
                return push.image(store, content, &target).await;
            }
            push.image(store, content, &manifest.digest.to_string())
                .await?;
        }
        push.manifest(&target, &root.media_type, &store.read_blob(&root.digest)?)
            .await
    }))?
}

/// Pushes a manifest list. Images from other repositories are first added to the list's repository,
/// without downloading their layers.
///
/// Blocks until it is done, so don't call it from async code.
///
/// # Errors
/// The registry can't be reached, no longer has one of the images, or refuses the list. See
/// [`Error::kind`].
pub fn push_list(
    store: &Store,
    list: &ManifestList,
    options: &PullOptions,
    progress: &dyn Fn(PushEvent),
) -> Result<Pushed> {
    let name = list.name();
    let tag = tag_of(name)?;
    let push = Push::new(name, options, progress)?;
    let credentials = config_file::find(name.registry(), &options.credentials)?;
    block_on(async {
        for entry in list.entries() {
            let source = entry.source()?;
            if source.is_in_repository_of(name) {
                continue;
            }
            let client = Client::new(&source, options, &credentials)?;
            let (bytes, manifest) = fetch_member(&client, entry.digest()).await?;
            let upload = |blob: &Blob| {
                Ok(BlobUpload {
                    blob: blob.clone(),
                    file: store.blob(&blob.digest)?.map(Arc::new),
                    sources: vec![source.repository().to_owned()],
                })
            };
            push.blobs(&manifest.config, &manifest.layers, upload)
                .await?;
            push.manifest(&entry.digest().to_string(), manifest.media_type(), &bytes)
                .await?;
        }
        push.list(tag, list).await
    })?
}

/// A push to one repository.
struct Push<'a> {
    reference: &'a Reference,
    uploader: Uploader,
    parallel: usize,
    progress: &'a dyn Fn(PushEvent),
}

impl<'a> Push<'a> {
    fn new(
        reference: &'a Reference,
        options: &PullOptions,
        progress: &'a dyn Fn(PushEvent),
    ) -> Result<Push<'a>> {
        let credentials = config_file::find(reference.registry(), &options.credentials)?;
        Ok(Push {
            reference,
            uploader: Uploader::new(reference, options, credentials),
            parallel: options.parallel.max(1),
            progress,
        })
    }

    /// Sends an image of the store. `target` is a tag, or the digest of its manifest.
    async fn image(&self, store: &Store, content: &ImageContent, target: &str) -> Result<Pushed> {
        let known = store.layers_by_name()?;
        let upload = |blob: &Blob| {
            Ok(BlobUpload {
                blob: blob.clone(),
                file: Some(Arc::new(store.existing_blob(&blob.digest)?)),
                sources: mount_sources(&known, self.reference, &blob.digest),
            })
        };
        self.blobs(&content.config, &content.layers, upload).await?;
        self.manifest(target, content.media_type, &content.manifest)
            .await
    }

    /// Sends an image together with its index, if the tag refers to that index at the registry. The
    /// image alone would take the other platforms away from the tag.
    async fn within_index(
        &self,
        store: &Store,
        image: &Image,
        content: &ImageContent,
        options: &PullOptions,
    ) -> Result<Option<Pushed>> {
        if image.digest == image.manifest {
            return Ok(None);
        }
        let credentials = config_file::find(self.reference.registry(), &options.credentials)?;
        let client = Client::new(self.reference, options, &credentials)?;
        while client.skip_mirror() {}
        let index = match client.manifest_of(self.reference).await {
            Ok(index) if index.digest == image.digest => index,
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => return Ok(None),
        };
        self.image(store, content, &image.manifest.to_string())
            .await?;
        let media_type = index
            .content_type
            .as_deref()
            .unwrap_or(media_type::OCI_INDEX);
        self.manifest(tag_of(self.reference)?, media_type, &index.bytes)
            .await
            .map(Some)
    }

    /// Sends an index whose images the repository has.
    async fn list(&self, tag: &str, list: &ManifestList) -> Result<Pushed> {
        let document = list.document().to_string();
        self.manifest(tag, list.media_type(), document.as_bytes())
            .await
    }

    /// Sends the blobs of one image, each once. `upload` says where the content of a blob is.
    async fn blobs(
        &self,
        config: &Blob,
        layers: &[Blob],
        upload: impl Fn(&Blob) -> Result<BlobUpload>,
    ) -> Result<()> {
        let mut seen = BTreeSet::new();
        let layers: Vec<&Blob> = layers
            .iter()
            .filter(|layer| seen.insert(&layer.digest))
            .collect();
        let report = |blob: &Blob, state| match state {
            UploadState::Retrying { attempt, wait, why } if blob == config => {
                (self.progress)(PushEvent::Retrying { attempt, wait, why });
            }
            _ if blob == config => {}
            state => (self.progress)(PushEvent::Layer {
                digest: blob.digest.clone(),
                state,
            }),
        };
        for layer in &layers {
            report(layer, UploadState::Waiting);
        }
        let send = async |blob: &Blob| {
            let outcome = self
                .uploader
                .blob(&upload(blob)?, &|state| report(blob, state))
                .await?;
            report(blob, outcome);
            Ok(())
        };
        stream::iter(layers.into_iter().chain([config]))
            .map(|blob| send(blob))
            .buffer_unordered(self.parallel)
            .try_collect()
            .await
    }

    async fn manifest(&self, target: &str, media_type: &str, bytes: &[u8]) -> Result<Pushed> {
        let notify = |attempt, wait, why: &str| {
            let why = why.to_owned();
            (self.progress)(PushEvent::Retrying { attempt, wait, why });
        };
        self.uploader
            .manifest(target, media_type, bytes, &notify)
            .await?;
        Ok(Pushed {
            digest: Digest::of(bytes),
            size: bytes.len(),
        })
    }
}

fn tag_of(reference: &Reference) -> Result<&str> {
    match (reference.tag(), reference.digest()) {
        (Some(tag), None) => Ok(tag),
        _ => Err(Error::Invalid {
            object: format!("push {reference}"),
            reason: "a name with a digest can't be pushed; use one with a tag".to_owned(),
        }),
    }
}

/// Returns the other repositories of the registry of `target` in which an image of this host has
/// the layer. Old names come first: a base image was pulled before anything was built on it.
fn mount_sources(
    known: &[(Reference, Vec<String>)],
    target: &Reference,
    layer: &Digest,
) -> Vec<String> {
    let layer = layer.to_string();
    let mut seen = BTreeSet::from([target.repository()]);
    known
        .iter()
        .filter(|(name, layers)| name.registry() == target.registry() && layers.contains(&layer))
        .map(|(name, _)| name.repository())
        .filter(|repository| seen.insert(repository))
        .take(MAX_SOURCES)
        .map(str::to_owned)
        .collect()
}
