//! The blobs of an image as it leaves the store, in a push or an archive.

use super::records::parse_digest;
use super::{Image, Lease, Store, StoreError, StoreResult, names_in};
use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::manifest::{self, Blob, Document};
use crate::media_type::OCI_MANIFEST;
use crate::reference::Reference;

/// A manifest, and the blobs that it lists. The store has all of them.
#[derive(Debug)]
pub(crate) struct ImageContent {
    pub(crate) manifest: Vec<u8>,
    pub(crate) media_type: &'static str,
    pub(crate) config: Blob,
    /// The layers of the image, the lowest first.
    pub(crate) layers: Vec<Blob>,
}

impl ImageContent {
    /// Returns the descriptor of the manifest.
    pub(crate) fn descriptor(&self) -> Blob {
        Blob::of(self.media_type, &self.manifest)
    }

    /// Returns the content with a new OCI manifest.
    pub(crate) fn with_oci_manifest(self) -> ImageContent {
        ImageContent {
            manifest: manifest::write_oci(&self.config, &self.layers),
            media_type: OCI_MANIFEST,
            ..self
        }
    }
}

impl Store {
    /// The content of an image, which is added to `lease`.
    ///
    /// The manifest is the original one, unless a layer was never downloaded because the store had
    /// it in another compression.
    pub(crate) fn content(&self, image: &Image, lease: &Lease) -> Result<ImageContent> {
        lease.add(
            [&image.manifest, &image.id]
                .into_iter()
                .chain(&image.layers),
        )?;
        let bytes = self.read_blob(&image.manifest)?;
        let malformed =
            |reason| StoreError::malformed(format!("manifest {}", image.manifest), reason);
        let listed =
            match manifest::parse(&bytes, None).map_err(|why| malformed(why.to_string()))? {
                Document::Manifest(listed) => listed,
                Document::Index(_) => return Err(malformed("it is an index".to_owned()).into()),
            };
        lease.add(listed.layers.iter().map(|layer| &layer.digest))?;
        let mut layers = Vec::new();
        for (blob, chain) in listed.layers.iter().zip(&image.layers) {
            let stored = self.blob_of_layer(chain, Some(blob))?;
            layers.push(stored.ok_or_else(|| Error::LayerBlobMissing {
                image: image.name(),
                layer: blob.digest.clone(),
            })?);
        }
        let content = ImageContent {
            manifest: bytes,
            media_type: listed.media_type(),
            config: listed.config,
            layers,
        };
        Ok(if content.layers == listed.layers {
            content
        } else {
            content.with_oci_manifest()
        })
    }

    /// A blob in the store with the content of an unpacked layer: `preferred` if it is there, or
    /// else the one that the layer was unpacked from. They differ if a pull has skipped the layer,
    /// because the store had it in another compression.
    pub(crate) fn blob_of_layer(
        &self,
        chain: &Digest,
        preferred: Option<&Blob>,
    ) -> StoreResult<Option<Blob>> {
        if let Some(blob) = preferred
            && self.blob_size(&blob.digest)? == Some(blob.size)
        {
            return Ok(Some(blob.clone()));
        }
        let Some(meta) = self.layer_meta(chain)? else {
            return Ok(None);
        };
        let digest = parse_digest("layer record", &meta.blob)?;
        Ok(self.blob_size(&digest)?.map(|size| Blob {
            digest,
            size,
            media_type: meta.media_type,
        }))
    }

    /// The chain IDs of the layers that are both unpacked and have their blob.
    ///
    /// # Errors
    /// I/O errors.
    pub fn complete_layer_ids(&self) -> StoreResult<Vec<Digest>> {
        let names = names_in(&self.root.join("layers"))?;
        let ids = names
            .iter()
            .filter_map(|name| format!("sha256:{name}").parse().ok());
        Ok(ids
            .filter(|id| matches!(self.blob_of_layer(id, None), Ok(Some(_))))
            .collect())
    }

    /// The names of all images, the oldest name first, each with the digests of the layers that its
    /// manifest lists.
    pub(crate) fn layers_by_name(&self) -> StoreResult<Vec<(Reference, Vec<String>)>> {
        let mut records = self.ref_records()?;
        records.sort_by_key(|(_, record)| record.tagged);
        let readable = records.into_iter().filter_map(|(_, record)| {
            let manifest = self.manifest(&record.manifest.parse().ok()?).ok()?;
            let layers = manifest.layers.into_iter().map(|layer| layer.digest);
            Some((record.reference?.parse().ok()?, layers.collect()))
        });
        Ok(readable.collect())
    }

    /// Records that `reference` now refers to `manifest` at its registry, unless the name was given
    /// to another image meanwhile.
    pub(crate) fn record_push(
        &self,
        image: &Image,
        reference: &Reference,
        manifest: &[u8],
        lease: &Lease,
    ) -> StoreResult<()> {
        let digest = Digest::of(manifest);
        lease.add([&digest])?;
        self.put_blob(&digest, manifest)?;
        let locked = self.lock()?;
        match self.ref_record(&reference.canonical())? {
            Some(mut record)
                if record.manifest == image.manifest.to_string()
                    && record.target != digest.to_string() =>
            {
                record.target = digest.to_string();
                self.write_ref(&locked, &record)
            }
            _ => Ok(()),
        }
    }
}
