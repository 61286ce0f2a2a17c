//! Commits blobs and unpacked layers as an image.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use oci_spec::image::ImageConfiguration;
use sha2::{Digest as _, Sha256};

use super::records::{Descriptor, parse_digest, to_json};
use super::{
    Image, LayerMeta, Manifest, RefRecord, SEALED, StagingDir, Store, StoreError, StoreLock,
    StoreResult, sync_directory, unix_now,
};
use crate::digest::Digest;
use crate::layer::{Lower, Unpacked, finalise};
use crate::reference::Reference;

/// An image to commit. The store must have the blobs of its manifest and configuration.
#[derive(Debug)]
pub struct ImageCommit<'a> {
    /// The name of the image. Without one, it becomes an untagged image.
    pub reference: Option<&'a Reference>,
    /// The digest that the name refers to at the registry: of an index, or of the manifest itself.
    pub target: &'a Digest,
    /// The manifest of the chosen platform.
    pub manifest: &'a Digest,
    /// The unpacked layers, one for each layer of the manifest, bottom first; `None` for layers
    /// that the store has already.
    pub layers: Vec<Option<(StagingDir, Unpacked)>>,
}

/// Computes the chain ID of a layer on top of `parent` (image-spec, config.md, "Layer ChainID").
pub fn chain_id(parent: Option<&Digest>, diff_id: &Digest) -> Digest {
    match parent {
        None => diff_id.clone(),
        Some(parent) => {
            Digest::from_sha256(Sha256::digest(format!("{parent} {diff_id}").as_bytes()).into())
        }
    }
}

/// The chain ID and the diff ID of each layer, bottom first.
pub(crate) fn chain_ids(config: &ImageConfiguration) -> StoreResult<Vec<(Digest, Digest)>> {
    let mut chain: Vec<(Digest, Digest)> = Vec::new();
    for diff_id in config.rootfs().diff_ids() {
        let diff_id = parse_digest("image configuration", diff_id)?;
        chain.push((chain_id(chain.last().map(|(id, _)| id), &diff_id), diff_id));
    }
    Ok(chain)
}

/// A complete layer that is still in its staging directory.
struct StagedLayer {
    staging: StagingDir,
    target: PathBuf,
}

impl Store {
    /// Completes the layers, syncs everything to the disk, moves it to its final names, and writes
    /// the image's name last.
    ///
    /// # Errors
    /// [`StoreError::Mismatch`] if a layer does not match the configuration;
    /// [`StoreError::Missing`] if a layer is neither given nor in the store; invalid layers; I/O
    /// errors, such as a full disk. Then the given layers are deleted.
    pub fn commit_image(&self, commit: ImageCommit<'_>) -> StoreResult<Image> {
        let manifest = self.manifest(commit.manifest)?;
        let config_digest = parse_digest("manifest", &manifest.config.digest)?;
        let config = self.config(&config_digest)?;
        let chain = chain_ids(&config)?;
        if chain.len() != manifest.layers.len() || chain.len() != commit.layers.len() {
            return Err(StoreError::Mismatch {
                object: format!("layers of image {config_digest}"),
                expected: format!("{} in the configuration", chain.len()),
                actual: format!("{} in the manifest", manifest.layers.len()),
            });
        }
        let staged = self.complete_layers(&chain, &manifest, commit.layers)?;
        let unsealed = self.unsealed_blobs(&manifest, [commit.target, commit.manifest])?;
        if !staged.is_empty() || !unsealed.is_empty() {
            self.sync()?;
        }
        let locked = self.lock()?;
        let trash = self.publish_layers(&locked, staged)?;
        self.seal(&unsealed)?;
        for (id, _) in &chain {
            if !self.has_layer(id) {
                return Err(StoreError::Missing {
                    object: format!("layer {id}"),
                });
            }
        }
        let record = RefRecord {
            reference: commit.reference.map(Reference::canonical),
            target: commit.target.to_string(),
            manifest: commit.manifest.to_string(),
            tagged: unix_now(),
        };
        self.write_name(&locked, &record)?;
        drop(locked);
        for path in trash {
            self.delete(&path)?;
        }
        self.image(&record)
    }

    /// Syncs a complete layer and the file with its blob to the disk, and moves both to their final
    /// names.
    pub(crate) fn commit_layer(
        &self,
        staging: StagingDir,
        id: &Digest,
        blob: &Path,
        digest: &Digest,
    ) -> StoreResult<()> {
        self.sync()?;
        let locked = self.lock()?;
        let target = self.blob_path(digest);
        fs::rename(blob, &target).map_err(StoreError::io("rename to", &target))?;
        self.seal(&[target])?;
        let target = self.layer_path(id);
        // If the store has the layer, the new copy is deleted, and that must not happen under the
        // lock.
        if self.has_layer(id) {
            drop(locked);
            return Ok(());
        }
        let trash = self.publish_layers(&locked, vec![StagedLayer { staging, target }])?;
        drop(locked);
        trash.iter().try_for_each(|path| self.delete(path))
    }

    /// Reads an image's configuration.
    pub(crate) fn config(&self, digest: &Digest) -> StoreResult<ImageConfiguration> {
        let bytes = self.read_blob(digest)?;
        crate::configuration::parse(&bytes)
            .map_err(|error| StoreError::malformed(format!("image configuration {digest}"), error))
    }

    /// Finalises each new layer, bottom first, and writes its record.
    fn complete_layers(
        &self,
        chain: &[(Digest, Digest)],
        manifest: &Manifest,
        layers: Vec<Option<(StagingDir, Unpacked)>>,
    ) -> StoreResult<Vec<StagedLayer>> {
        let mut staged: Vec<StagedLayer> = Vec::new();
        // Topmost first, ending with the first that hides all layers below it.
        let mut below: Vec<PathBuf> = Vec::new();
        for (index, (layer, blob)) in layers.into_iter().zip(&manifest.layers).enumerate() {
            let (id, diff_id) = &chain[index];
            let parent = index.checked_sub(1).map(|parent| &chain[parent].0);
            let (path, opaque) = match (self.layer_meta(id), layer) {
                // Another process may have unpacked it: the same chain ID means the same content.
                (Ok(Some(meta)), _) => (self.layer_path(id).join("fs"), meta.opaque_root),
                (Err(error), None) => return Err(error),
                (Ok(None), None) => {
                    return Err(StoreError::Missing {
                        object: format!("layer {id}"),
                    });
                }
                (_, Some((staging, mut unpacked))) => {
                    if unpacked.diff_id != *diff_id {
                        return Err(StoreError::Mismatch {
                            object: format!("content of layer {}", blob.digest),
                            expected: diff_id.to_string(),
                            actual: unpacked.diff_id.to_string(),
                        });
                    }
                    let opaque =
                        self.complete_layer(&staging, &mut unpacked, (id, parent), blob, &below)?;
                    let path = staging.path().join("fs");
                    staged.push(StagedLayer {
                        staging,
                        target: self.layer_path(id),
                    });
                    (path, opaque)
                }
            };
            if opaque {
                below.clear();
            }
            below.insert(0, path);
        }
        Ok(staged)
    }

    /// Finalises a layer and writes its record. Returns whether it hides all layers below it.
    pub(crate) fn complete_layer(
        &self,
        staging: &StagingDir,
        unpacked: &mut Unpacked,
        (id, parent): (&Digest, Option<&Digest>),
        blob: &Descriptor,
        below: &[PathBuf],
    ) -> StoreResult<bool> {
        let finalised = finalise(staging.root(), &mut unpacked.pending, &Lower::open(below)?)?;
        let meta = LayerMeta {
            chain_id: id.to_string(),
            diff_id: unpacked.diff_id.to_string(),
            parent: parent.map(ToString::to_string),
            blob: blob.digest.clone(),
            media_type: blob.media_type.clone(),
            size: unpacked.size + finalised.copied,
            entries: unpacked.entries,
            opaque_root: finalised.opaque_root,
        };
        let path = staging.path().join("meta");
        fs::write(&path, to_json(&meta)?).map_err(StoreError::io("write", &path))?;
        Ok(finalised.opaque_root)
    }

    /// Finalises a layer that was unpacked again, using its old record.
    pub(crate) fn complete_again(
        &self,
        staging: &StagingDir,
        unpacked: &mut Unpacked,
        meta: &LayerMeta,
        below: &[PathBuf],
    ) -> StoreResult<()> {
        let id = parse_digest("layer record", &meta.chain_id)?;
        let parent = meta
            .parent
            .as_deref()
            .map(|parent| parse_digest("layer record", parent))
            .transpose()?;
        let blob = Descriptor {
            media_type: meta.media_type.clone(),
            digest: meta.blob.clone(),
            size: 0,
        };
        self.complete_layer(staging, unpacked, (&id, parent.as_ref()), &blob, below)
            .map(drop)
    }

    /// Syncs the store's file system.
    pub(crate) fn sync(&self) -> StoreResult<()> {
        let root = File::open(self.root()).map_err(StoreError::io("open", self.root()))?;
        nix::unistd::syncfs(&root).map_err(StoreError::io("sync", self.root()))
    }

    /// The blobs of an image that may not have been synced to the disk.
    fn unsealed_blobs(
        &self,
        manifest: &Manifest,
        further: [&Digest; 2],
    ) -> StoreResult<Vec<PathBuf>> {
        let mut digests: Vec<Digest> = further.into_iter().cloned().collect();
        for descriptor in std::iter::once(&manifest.config).chain(&manifest.layers) {
            digests.push(parse_digest("manifest", &descriptor.digest)?);
        }
        let mut unsealed = Vec::new();
        for digest in digests {
            let path = self.blob_path(&digest);
            match fs::metadata(&path) {
                Ok(metadata) if metadata.permissions().mode() & 0o777 == SEALED => {}
                Ok(_) => unsealed.push(path),
                // The blob of an unpacked layer may have been deleted.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(StoreError::io("stat", &path)(error)),
            }
        }
        Ok(unsealed)
    }

    fn publish_layers(
        &self,
        locked: &StoreLock,
        staged: Vec<StagedLayer>,
    ) -> StoreResult<Vec<PathBuf>> {
        let mut trash = Vec::new();
        if staged.is_empty() {
            return Ok(trash);
        }
        for StagedLayer { staging, target } in staged {
            if target.join("meta").exists() {
                continue;
            }
            // A directory without a record was never committed.
            trash.extend(self.to_trash(locked, &target)?);
            staging.publish(&target)?;
        }
        sync_directory(&self.root().join("layers"))?;
        Ok(trash)
    }

    /// Marks blobs as synced, by their mode. Call it only after syncing the file system.
    fn seal(&self, blobs: &[PathBuf]) -> StoreResult<()> {
        for path in blobs {
            match fs::set_permissions(path, Permissions::from_mode(SEALED)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(StoreError::io("set mode of", path)(error));
                }
                _ => {}
            }
        }
        if blobs.is_empty() {
            Ok(())
        } else {
            sync_directory(&self.root().join("blobs/sha256"))
        }
    }

    /// Writes an image's name. If another image loses its last name, it is kept as an untagged one.
    pub(super) fn write_name(&self, locked: &StoreLock, record: &RefRecord) -> StoreResult<()> {
        let records = self.ref_records()?;
        let previous = records
            .iter()
            .map(|(_, known)| known)
            .find(|known| known.reference.is_some() && known.reference == record.reference);
        if let Some(previous) = previous.filter(|previous| previous.manifest != record.manifest) {
            let names = records
                .iter()
                .filter(|(_, known)| known.manifest == previous.manifest)
                .count();
            if names == 1 {
                self.write_ref(
                    locked,
                    &RefRecord {
                        reference: None,
                        ..previous.clone()
                    },
                )?;
            }
        }
        self.write_ref(locked, record)?;
        if record.reference.is_some() {
            // It has a name now.
            self.remove_ref(
                locked,
                &super::records::untagged_file_name(&record.manifest),
            )?;
        }
        self.write_index(locked)
    }
}
