//! Images whose blobs are copied one by one from another store.

use super::{Image, ImageCommit, Store, StoreResult, chain_ids, parse_digest};
use crate::digest::Digest;
use crate::layer::{self, Limits};
use crate::reference::Reference;

impl Store {
    /// The digests and sizes of a manifest and of the blobs that it lists: itself first, then the
    /// configuration and the layers.
    ///
    /// # Errors
    /// The manifest is missing or damaged; I/O errors.
    pub fn blobs_of(&self, manifest: &Digest) -> StoreResult<Vec<(Digest, u64)>> {
        let listed = self.manifest(manifest)?;
        let size = self.blob_size(manifest)?.unwrap_or_default();
        let mut blobs = vec![(manifest.clone(), size)];
        for blob in std::iter::once(&listed.config).chain(&listed.layers) {
            blobs.push((parse_digest("manifest", &blob.digest)?, blob.size));
        }
        Ok(blobs)
    }

    /// Unpacks the image of a manifest whose blobs are all in the store, and names it. The image
    /// may be for any platform.
    ///
    /// # Errors
    /// A blob is missing; invalid documents or layers; I/O errors.
    pub fn image_from_blobs(&self, manifest: &Digest, name: &Reference) -> StoreResult<Image> {
        let listed = self.manifest(manifest)?;
        let config = self.config(&parse_digest("manifest", &listed.config.digest)?)?;
        let chain = chain_ids(&config)?;
        let lease = self.lease(&format!("unpacking of {name}"))?;
        lease.add(chain.iter().map(|(id, _)| id))?;
        let mut layers = Vec::new();
        for (blob, (id, _)) in listed.layers.iter().zip(&chain) {
            if self.has_layer(id) {
                layers.push(None);
                continue;
            }
            let file = self.existing_blob(&parse_digest("manifest", &blob.digest)?)?;
            let staging = self.staging()?;
            let limits = Limits::default();
            let unpacked = layer::unpack(file, &blob.media_type, &staging, &limits, &mut |_| {})?;
            layers.push(Some((staging, unpacked)));
        }
        self.commit_image(ImageCommit {
            reference: Some(name),
            target: manifest,
            manifest,
            layers,
        })
    }
}
