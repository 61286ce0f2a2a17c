//! Creates layers and images on this host, for `build`, `commit` and `import`.
//!
//! A new layer gets its final names after everything was synced, like a pulled one. Until an image
//! refers to it, the caller's lease protects it from garbage collection.

use std::fs::{self, File};
use std::io::Read;
use std::os::fd::OwnedFd;
use std::path::Path;

use serde_json::Value;

use crate::artifact::{Artifact, ImageDraft};
use crate::digest::Digest;
use crate::layer::{self, GzipWriter, LayerOptions, Limits, Lower, Upper, UpperCleanup};
use crate::manifest::Blob;
use crate::media_type;
use crate::platform::Platform;
use crate::reference::Reference;
use crate::snapshot::{Access, Snapshot};
use crate::store::{
    Image, Layer, LayerMeta, Lease, StagingDir, Store, StoreError, StoreResult, chain_id,
    parse_digest, to_json,
};

/// A writable layer that is to become a [`Layer`]. It is deleted on drop, or by the next process if
/// this one is killed.
#[derive(Debug)]
pub struct LayerDraft {
    store: Store,
    staging: StagingDir,
    snapshot: Snapshot,
    parent: Option<Digest>,
}

impl Store {
    /// The layers of an image, bottom first.
    ///
    /// # Errors
    /// [`StoreError::Missing`] if a layer is missing, a damaged store, or I/O errors.
    pub fn layers_of(&self, image: &Image) -> StoreResult<Vec<Layer>> {
        let descriptors = self.manifest(&image.manifest)?.layers;
        let mut layers = Vec::new();
        for (id, descriptor) in image.layers.iter().zip(descriptors) {
            let listed = Blob {
                digest: parse_digest("manifest", &descriptor.digest)?,
                size: descriptor.size,
                media_type: descriptor.media_type,
            };
            layers.push(self.layer(id, listed)?);
        }
        Ok(layers)
    }

    /// An unpacked layer, with the blob `listed` unless the store only has another one for it.
    pub(crate) fn layer(&self, id: &Digest, listed: Blob) -> StoreResult<Layer> {
        let meta = self.layer_meta(id)?.ok_or_else(|| missing_layer(id))?;
        let blob = self.blob_of_layer(id, Some(&listed))?.unwrap_or(listed);
        Ok(Layer {
            chain_id: id.clone(),
            diff_id: parse_digest("layer record", &meta.diff_id)?,
            blob: blob.digest,
            blob_size: blob.size,
            media_type: blob.media_type,
            size: meta.size,
        })
    }

    /// Creates an empty writable layer on top of `parents`, bottom first, and adds them to the
    /// lease.
    ///
    /// # Errors
    /// [`StoreError::Missing`] if a layer is missing, [`StoreError::TooManyLayers`], or I/O errors.
    pub fn draft_layer(&self, parents: &[Layer], lease: &Lease) -> StoreResult<LayerDraft> {
        lease.keep(parents)?;
        let chain: Vec<String> = parents
            .iter()
            .map(|layer| layer.chain_id.to_string())
            .collect();
        let (staging, snapshot) = self.stage_snapshot(&chain)?;
        Ok(LayerDraft {
            store: self.clone(),
            staging,
            snapshot,
            parent: parents.last().map(|layer| layer.chain_id.clone()),
        })
    }

    /// Takes the writable layer away from a container that has ended. `parents` are the layers of
    /// its snapshot.
    ///
    /// # Errors
    /// As [`Store::draft_layer`], or the container has no snapshot.
    pub fn draft_from_snapshot(
        &self,
        container: &str,
        parents: &[Layer],
        lease: &Lease,
    ) -> StoreResult<LayerDraft> {
        let snapshot = self
            .snapshot(container)?
            .ok_or_else(|| StoreError::Missing {
                object: format!("snapshot of container {container}"),
            })?;
        let draft = self.draft_layer(parents, lease)?;
        rename(&snapshot.upper, &draft.snapshot.upper)?;
        Ok(draft)
    }

    /// Creates a layer from a copy of a snapshot's writable layer. `parents` are the layers of the
    /// snapshot. A container may be using it.
    ///
    /// # Errors
    /// As [`LayerDraft::commit`].
    pub fn layer_from_snapshot(
        &self,
        snapshot: &Snapshot,
        parents: &[Layer],
        options: &LayerOptions,
        lease: &Lease,
    ) -> StoreResult<Layer> {
        lease.keep(parents)?;
        let staging = self.staging()?;
        let parent = parents.last().map(|layer| &layer.chain_id);
        let upper = snapshot.open_upper(&options.exclude)?;
        let (layer, entries) =
            write_blob(&staging, &upper, parent, options, UpperCleanup::Unchanged)?;
        let blob = staging.path().join(BLOB);
        let blob = File::open(&blob).map_err(StoreError::io("open", &blob))?;
        unpack(blob, &staging, &Lower::open(&snapshot.lower)?)?;
        self.publish_layer(staging, &layer, parent, entries, lease)?;
        Ok(layer)
    }

    /// Puts the blob of `layer` on top of other `parents`, bottom first: `COPY --link`. The result
    /// is added to the lease.
    ///
    /// # Errors
    /// [`StoreError::Missing`] if the blob or a parent is missing, or I/O errors.
    pub fn stack_layer(
        &self,
        layer: &Layer,
        parents: &[Layer],
        lease: &Lease,
    ) -> StoreResult<Layer> {
        let parent = parents.last().map(|layer| &layer.chain_id);
        let stacked = Layer {
            chain_id: chain_id(parent, &layer.diff_id),
            ..layer.clone()
        };
        if lease.keep(std::slice::from_ref(&stacked))? {
            return Ok(stacked);
        }
        let missing = || missing_layer(&layer.chain_id);
        let entries = self
            .layer_meta(&layer.chain_id)?
            .ok_or_else(missing)?
            .entries;
        let blob = self.blob(&layer.blob)?.ok_or_else(missing)?;
        let below = self.draft_layer(parents, lease)?;
        let staging = self.staging()?;
        unpack(blob, &staging, &Lower::open(&below.snapshot.lower)?)?;
        let copy = staging.path().join(BLOB);
        fs::copy(self.blob_path(&layer.blob), &copy).map_err(StoreError::io("create", &copy))?;
        self.publish_layer(staging, &stacked, parent, entries, lease)?;
        Ok(stacked)
    }

    /// Creates a bottom layer from a tar archive, which may be compressed with gzip or zstd.
    ///
    /// The archive is written anew, because many tools refuse layers with sparse files or repeated
    /// names. So its digest changes.
    ///
    /// # Errors
    /// A damaged or malicious archive, or I/O errors.
    pub fn import_layer(&self, archive: impl Read + Send, lease: &Lease) -> StoreResult<Layer> {
        let staging = self.staging()?;
        unpack(archive, &staging, &Lower::default())?;
        let root = staging.root().try_clone_to_owned();
        let root = root.map_err(StoreError::io("open", staging.path()))?;
        let upper = Upper::new(root, Lower::default(), &[])?;
        let options = LayerOptions::default();
        let (layer, entries) =
            write_blob(&staging, &upper, None, &options, UpperCleanup::Unpacked)?;
        self.publish_layer(staging, &layer, None, entries, lease)?;
        Ok(layer)
    }

    /// Creates an image from its configuration (image-spec, config.md) and its layers, bottom
    /// first. `rootfs` of the configuration is set here. Without a name, it is an untagged image.
    ///
    /// # Errors
    /// An invalid configuration, [`StoreError::Missing`] if a layer is missing, or I/O errors.
    pub fn create_image(
        &self,
        config: Value,
        layers: &[Layer],
        names: &[Reference],
    ) -> StoreResult<Image> {
        let lease = self.lease("new image")?;
        // The platform only matters in an index.
        let draft = ImageDraft {
            platform: Platform::host(),
            config,
            layers: layers.to_vec(),
        };
        Artifact::new(vec![draft], &[], &lease)?.commit(self, 0, names)
    }

    /// Moves the blob and the files in `staging` to their final names.
    fn publish_layer(
        &self,
        staging: StagingDir,
        layer: &Layer,
        parent: Option<&Digest>,
        entries: u64,
        lease: &Lease,
    ) -> StoreResult<()> {
        let meta = LayerMeta {
            chain_id: layer.chain_id.to_string(),
            diff_id: layer.diff_id.to_string(),
            parent: parent.map(ToString::to_string),
            blob: layer.blob.to_string(),
            media_type: layer.media_type.clone(),
            size: layer.size,
            entries,
            opaque_root: false,
        };
        let path = staging.path().join("meta");
        fs::write(&path, to_json(&meta)?).map_err(StoreError::io("write", &path))?;
        lease.add([&layer.chain_id, &layer.blob])?;
        let blob = staging.path().join(BLOB);
        self.commit_layer(staging, &layer.chain_id, &blob, &layer.blob)
    }
}

impl LayerDraft {
    /// The directories to mount, with the options [`Snapshot::OPTIONS`].
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// Mounts it for writing, like [`Snapshot::mount_detached`]. This works only once, and nothing
    /// is synced before [`LayerDraft::commit`].
    ///
    /// # Errors
    /// I/O errors. Needs CAP_SYS_ADMIN.
    pub fn mount(&self) -> StoreResult<OwnedFd> {
        self.snapshot.mount_for(Access::Volatile)
    }

    /// Compresses the changes to a blob, and moves the writable layer itself into the store. It
    /// must not be mounted any more. The new layer is added to the lease.
    ///
    /// # Errors
    /// [`StoreError::Entry`] for a file that a layer can't have, or I/O errors such as a full disk.
    pub fn commit(self, options: &LayerOptions, lease: &Lease) -> StoreResult<Layer> {
        let LayerDraft {
            store,
            staging,
            snapshot,
            parent,
        } = self;
        let parent = parent.as_ref();
        let upper = snapshot.open_upper(&options.exclude)?;
        let write = || write_blob(&staging, &upper, parent, options, UpperCleanup::Unpacked);
        let (layer, entries) = store.with_writeback(write)??;
        rename(&snapshot.upper, &staging.path().join("fs"))?;
        staging.remove("work")?;
        store.publish_layer(staging, &layer, parent, entries, lease)?;
        Ok(layer)
    }
}

impl Lease {
    /// Ends the lease, and deletes what nothing else keeps.
    ///
    /// # Errors
    /// I/O errors.
    pub fn release(self) -> StoreResult<()> {
        let store = self.store().clone();
        let locked = store.lock()?;
        let before = store.reachable(&locked)?;
        drop(self);
        store.finish_removal(locked, &before, Vec::new()).map(drop)
    }

    /// Adds the blobs and files of layers, and returns whether the store still has all of them.
    ///
    /// # Errors
    /// I/O errors.
    pub fn keep(&self, layers: &[Layer]) -> StoreResult<bool> {
        self.add(
            layers
                .iter()
                .flat_map(|layer| [&layer.chain_id, &layer.blob]),
        )?;
        let store = self.store();
        for layer in layers {
            if !store.has_layer(&layer.chain_id) || store.blob_size(&layer.blob)?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The name of a new blob in its staging directory.
const BLOB: &str = "blob";

/// Writes the blob of a layer to `staging`. Also returns the number of its entries.
fn write_blob(
    staging: &StagingDir,
    upper: &Upper,
    parent: Option<&Digest>,
    options: &LayerOptions,
    cleanup: UpperCleanup,
) -> StoreResult<(Layer, u64)> {
    let path = staging.path().join(BLOB);
    let mut gzip = File::create_new(&path)
        .and_then(GzipWriter::new)
        .map_err(StoreError::io("create", &path))?;
    let totals = upper.write_archive(&mut gzip, options.latest_time, cleanup)?;
    let compressed = gzip.finish().map_err(StoreError::io("write", &path))?;
    let layer = Layer {
        chain_id: chain_id(parent, &compressed.diff_id),
        diff_id: compressed.diff_id,
        blob: compressed.digest,
        blob_size: compressed.size,
        media_type: media_type::OCI_LAYER_GZIP.to_owned(),
        size: totals.size,
    };
    Ok((layer, totals.entries))
}

fn unpack(archive: impl Read + Send, staging: &StagingDir, lower: &Lower) -> StoreResult<()> {
    let media_type = media_type::OCI_LAYER_GZIP;
    let mut unpacked = layer::unpack(
        archive,
        media_type,
        staging,
        &Limits::default(),
        &mut |_| {},
    )?;
    layer::finalise(staging.root(), &mut unpacked.pending, lower).map(drop)
}

fn rename(from: &Path, to: &Path) -> StoreResult<()> {
    fs::rename(from, to).map_err(StoreError::io("rename", from))
}

fn missing_layer(id: &Digest) -> StoreError {
    StoreError::Missing {
        object: format!("layer {id}"),
    }
}
