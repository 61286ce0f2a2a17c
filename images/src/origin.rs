//! Images in a registry or a layout whose layers are fetched one by one, as a build needs them.

use std::fs::File;
use std::io::{self, Read};
use std::slice;
use std::sync::Arc;

use serde_json::Value;

use crate::archive::Layout;
use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::layer::{self, Limits};
use crate::manifest::{self, Blob, Document};
use crate::options::PullOptions;
use crate::progress::Progress;
use crate::pull;
use crate::reference::Reference;
use crate::registry::{CONFIG_LIMIT, Client, async_runtime};
use crate::store::{Descriptor, Layer, Lease, StoreError, chain_id, hash_file};

/// How many manifests and indexes are read at most.
const MAX_DOCUMENTS: usize = 64;

/// Where an image, or an index of images, is. Its methods block, so don't call them from async
/// code.
#[derive(Debug)]
pub enum Origin {
    /// The image is in a registry.
    Registry(Reference, Box<PullOptions>),
    /// The image is in an OCI layout.
    Layout(Arc<dyn Layout>),
}

/// An image of an [`Origin`].
#[derive(Debug)]
pub struct OfferedImage {
    /// The configuration of the image.
    pub config: Value,
    /// The layers of the image, the lowest first.
    pub layers: Vec<OfferedLayer>,
}

/// A layer of an [`OfferedImage`].
#[derive(Debug, Clone)]
pub struct OfferedLayer {
    /// The digest of its uncompressed archive.
    pub diff_id: Digest,
    blob: Blob,
}

impl Origin {
    /// Returns the origin's images, of all platforms. Stores nothing.
    ///
    /// # Errors
    /// It can't be read, or a document is invalid.
    pub fn images(&self) -> Result<Vec<OfferedImage>> {
        match self {
            Origin::Registry(name, options) => {
                let client = Client::new(
                    name,
                    options,
                    &pull::credentials(name, &options.credentials)?,
                )?;
                let manifest = async |digest: &Digest| {
                    Ok(client
                        .manifest(&digest.to_string(), Some(digest), &|_, _, _| {})
                        .await?
                        .bytes)
                };
                let config = async |blob: &Blob| {
                    client
                        .small_blob(&blob.digest, blob.size, CONFIG_LIMIT, &|_, _, _| {})
                        .await
                };
                let runtime = async_runtime()?;
                let root = runtime.block_on(client.manifest_of(name));
                let images = root.and_then(|root| {
                    self.below(
                        root.bytes,
                        |digest| runtime.block_on(manifest(digest)),
                        |digest| runtime.block_on(config(digest)),
                    )
                });
                runtime.shutdown_background();
                images
            }
            Origin::Layout(layout) => {
                let read = |digest: &Digest| {
                    let mut bytes = Vec::new();
                    let read = layout
                        .open(digest)
                        .and_then(|file| file.take(CONFIG_LIMIT).read_to_end(&mut bytes));
                    read.map_err(|error| self.unreadable(error))?;
                    self.verify(digest, &Digest::of(&bytes)).map(|()| bytes)
                };
                let root = layout.root().map_err(|error| self.unreadable(error))?;
                self.below(read(&root)?, read, |blob| read(&blob.digest))
            }
        }
    }

    fn below(
        &self,
        root: Vec<u8>,
        manifest: impl Fn(&Digest) -> Result<Vec<u8>>,
        config: impl Fn(&Blob) -> Result<Vec<u8>>,
    ) -> Result<Vec<OfferedImage>> {
        let mut documents = vec![root];
        let mut count = 1;
        let mut images = Vec::new();
        while let Some(bytes) = documents.pop() {
            match manifest::parse(&bytes, None).map_err(|why| self.invalid(why))? {
                Document::Index(entries) => {
                    count += entries.len();
                    if count > MAX_DOCUMENTS {
                        return Err(self.invalid("its index has too many entries"));
                    }
                    for entry in entries {
                        documents.push(manifest(&entry.digest)?);
                    }
                }
                Document::Manifest(listed) => {
                    let config: Value = serde_json::from_slice(&config(&listed.config)?)
                        .map_err(|why| self.invalid(why))?;
                    let diff_ids: Vec<Digest> =
                        serde_json::from_value(config["rootfs"]["diff_ids"].clone())
                            .unwrap_or_default();
                    if diff_ids.len() != listed.layers.len() {
                        return Err(self
                            .invalid("its configuration and its manifest list different layers"));
                    }
                    let layers = diff_ids
                        .into_iter()
                        .zip(listed.layers)
                        .map(|(diff_id, blob)| OfferedLayer { diff_id, blob });
                    images.push(OfferedImage {
                        config,
                        layers: layers.collect(),
                    });
                }
            }
        }
        Ok(images)
    }

    /// Unpacks one of its layers on top of `parents`, bottom first, unless the store has that. The
    /// layer is added to the lease.
    ///
    /// # Errors
    /// It can't be read, it doesn't match its digests, or I/O errors.
    pub fn fetch(
        &self,
        offered: &OfferedLayer,
        parents: &[Layer],
        lease: &Lease,
        progress: &dyn Progress,
    ) -> Result<Layer> {
        let store = lease.store();
        let OfferedLayer { diff_id, blob } = offered;
        let parent = parents.last().map(|layer| &layer.chain_id);
        let id = chain_id(parent, diff_id);
        lease.add([&id, &blob.digest])?;
        let staged = match self {
            _ if store.has_layer(&id) && store.blob_of_layer(&id, Some(blob))?.is_some() => None,
            Origin::Registry(name, options) => {
                let client = Client::new(
                    name,
                    options,
                    &pull::credentials(name, &options.credentials)?,
                )?;
                let runtime = async_runtime()?;
                let staged = pull::layers(
                    &runtime,
                    store,
                    &client,
                    (slice::from_ref(blob), slice::from_ref(&id)),
                    options,
                    progress,
                );
                runtime.shutdown_background();
                staged?.pop().flatten()
            }
            Origin::Layout(layout) => {
                let download = store.staging()?;
                let staging = store.staging()?;
                let path = download.path().join("blob");
                let content = layout
                    .open(&blob.digest)
                    .map_err(|error| self.unreadable(error))?;
                let copied = File::create_new(&path)
                    .and_then(|mut file| io::copy(&mut content.take(blob.size), &mut file));
                copied.map_err(StoreError::io("copy a layer to", &path))?;
                self.verify(&blob.digest, &hash_file(&path)?.parse()?)?;
                store.adopt_blob(&blob.digest, &path)?;
                let unpacked = layer::unpack(
                    store.existing_blob(&blob.digest)?,
                    &blob.media_type,
                    &staging,
                    &Limits::default(),
                    &mut |_| {},
                )?;
                Some((staging, unpacked))
            }
        };
        if let Some((staging, mut unpacked)) = staged {
            self.verify(diff_id, &unpacked.diff_id)?;
            let below = store.draft_layer(parents, lease)?;
            let listed = Descriptor {
                media_type: blob.media_type.clone(),
                digest: blob.digest.to_string(),
                size: blob.size,
            };
            store.complete_layer(
                &staging,
                &mut unpacked,
                (&id, parent),
                &listed,
                &below.snapshot().lower,
            )?;
            store.commit_layer(staging, &id, &store.blob_path(&blob.digest), &blob.digest)?;
        }
        let layer = store.layer(&id, blob.clone())?;
        lease.add([&layer.blob])?;
        Ok(layer)
    }

    fn verify(&self, expected: &Digest, actual: &Digest) -> Result<()> {
        if expected == actual {
            Ok(())
        } else {
            Err(self.invalid(format!(
                "{expected} is damaged: its content has the digest {actual}"
            )))
        }
    }

    fn name(&self) -> String {
        match self {
            Origin::Registry(name, _) => name.to_string(),
            Origin::Layout(layout) => layout.to_string(),
        }
    }

    fn invalid(&self, reason: impl ToString) -> Error {
        Error::Invalid {
            object: self.name(),
            reason: reason.to_string(),
        }
    }

    fn unreadable(&self, source: io::Error) -> Error {
        StoreError::Io {
            operation: "read",
            object: self.name(),
            source,
        }
        .into()
    }
}
