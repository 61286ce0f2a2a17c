//! What a build hands out: an image, or an index of images for several platforms.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufReader};

use flate2::bufread::MultiGzDecoder;
use oci_spec::image::Descriptor;
use serde::Serialize;
use serde_json::{Value, json};

use crate::digest::Digest;
use crate::error::Result;
use crate::manifest::{Blob, oci_index, oci_manifest, to_bytes};
use crate::media_type::{OCI_CONFIG, OCI_INDEX, OCI_LAYER_ZSTD, OCI_MANIFEST};
use crate::platform::Platform;
use crate::reference::Reference;
use crate::store::{
    Image, ImageCommit, ImageContent, Layer, Lease, Store, StoreError, StoreResult, hash_file,
};

/// Documents and layers that the store keeps as long as the lease that they were made with. No
/// command lists or removes them.
#[derive(Debug)]
pub struct Artifact {
    /// The index, or else the only manifest.
    pub root: Blob,
    pub(crate) images: Vec<ImageContent>,
}

/// One image of a new [`Artifact`].
#[derive(Debug)]
pub struct ImageDraft {
    /// The platform of its entry in an index.
    pub platform: Platform,
    /// Its configuration (image-spec, config.md), without `rootfs`.
    pub config: Value,
    /// The layers of the image, the lowest first.
    pub layers: Vec<Layer>,
}

/// An annotation (image-spec, annotations.md).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Annotation {
    /// Where it is written.
    pub level: AnnotationLevel,
    /// The only image that gets it; `None` is all.
    pub platform: Option<Platform>,
    /// The key of the annotation, such as `org.opencontainers.image.source`.
    pub key: String,
    /// The value of the annotation, which may be any text.
    pub value: String,
}

/// The places for an [`Annotation`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AnnotationLevel {
    /// The manifest of an image.
    Manifest,
    /// Its entry in the index.
    ManifestDescriptor,
    /// The index.
    Index,
}

impl Artifact {
    /// Writes the documents. There is an index if there are several images, or annotations for it.
    ///
    /// # Errors
    /// An invalid configuration, or I/O errors.
    pub fn new(
        drafts: Vec<ImageDraft>,
        annotations: &[Annotation],
        lease: &Lease,
    ) -> StoreResult<Artifact> {
        let mut images = Vec::new();
        let mut entries = Vec::new();
        for ImageDraft {
            platform,
            config,
            layers,
        } in drafts
        {
            lease.keep(&layers)?;
            let config = put(lease, OCI_CONFIG, &with_rootfs(config, &layers)?)?;
            let layers: Vec<_> = layers.iter().map(Layer::descriptor).collect();
            let mut manifest = oci_manifest(&config, &layers);
            manifest.set_annotations(select(
                annotations,
                AnnotationLevel::Manifest,
                Some(&platform),
            ));

            let mut entry = Descriptor::from(&put(lease, OCI_MANIFEST, &manifest)?);
            entry.set_platform(Some(platform.to_oci()));
            entry.set_annotations(select(
                annotations,
                AnnotationLevel::ManifestDescriptor,
                Some(&platform),
            ));
            entries.push(entry);

            images.push(ImageContent {
                manifest: to_bytes(&manifest),
                media_type: OCI_MANIFEST,
                config,
                layers,
            });
        }
        let root = match &images[..] {
            [only]
                if annotations
                    .iter()
                    .all(|annotation| annotation.level == AnnotationLevel::Manifest) =>
            {
                only.descriptor()
            }
            _ => {
                let mut index = oci_index(entries);
                index.set_annotations(select(annotations, AnnotationLevel::Index, None));
                put(lease, OCI_INDEX, &index)?
            }
        };
        Ok(Artifact { root, images })
    }

    /// The ID of its image, unless it has several.
    pub fn id(&self) -> Option<&Digest> {
        match &self.images[..] {
            [only] => Some(&only.config.digest),
            _ => None,
        }
    }

    /// Makes the draft at `position` an image of the store. Without a name, it is untagged.
    ///
    /// # Errors
    /// I/O errors.
    pub fn commit(
        &self,
        store: &Store,
        position: usize,
        names: &[Reference],
    ) -> StoreResult<Image> {
        let content = &self.images[position];
        let image = store.commit_image(ImageCommit {
            reference: names.first(),
            target: &self.root.digest,
            manifest: &content.descriptor().digest,
            layers: content.layers.iter().map(|_| None).collect(),
        })?;
        names
            .iter()
            .skip(1)
            .try_for_each(|name| store.tag(&image, name))?;
        Ok(image)
    }

    /// Returns all blobs of the artifact, each after those that it refers to.
    pub(crate) fn blobs(&self) -> Vec<Blob> {
        let of_images = self.images.iter().flat_map(|image| {
            image
                .layers
                .iter()
                .cloned()
                .chain([image.config.clone(), image.descriptor()])
        });
        let mut blobs = Vec::new();
        for blob in of_images.chain([self.root.clone()]) {
            if !blobs.contains(&blob) {
                blobs.push(blob);
            }
        }
        blobs
    }
}

/// Returns the annotations for one place; `None` if there are none.
fn select(
    annotations: &[Annotation],
    level: AnnotationLevel,
    platform: Option<&Platform>,
) -> Option<HashMap<String, String>> {
    let mut selected = HashMap::new();
    for annotation in annotations {
        let only = annotation.platform.as_ref();
        if annotation.level == level && (only.is_none() || only == platform) {
            selected.insert(annotation.key.clone(), annotation.value.clone());
        }
    }
    (!selected.is_empty()).then_some(selected)
}

/// Stores a document under the lease.
fn put(lease: &Lease, media_type: &str, document: &impl Serialize) -> StoreResult<Blob> {
    let bytes = to_bytes(document);
    let blob = Blob::of(media_type, &bytes);

    lease.add([&blob.digest])?;
    lease.store().put_blob(&blob.digest, &bytes)?;
    Ok(blob)
}

fn with_rootfs(mut config: Value, layers: &[Layer]) -> StoreResult<Value> {
    if !config.is_object() {
        return Err(StoreError::malformed(
            "image configuration",
            "not an object",
        ));
    }
    let diff_ids: Vec<_> = layers.iter().map(|layer| &layer.diff_id).collect();
    config["rootfs"] = json!({"type": "layers", "diff_ids": diff_ids});
    Ok(config)
}

impl Layer {
    fn descriptor(&self) -> Blob {
        Blob {
            digest: self.blob.clone(),
            size: self.blob_size,
            media_type: self.media_type.clone(),
        }
    }

    /// Returns the layer with a blob that zstd has compressed at `level`; 0 is its default. The
    /// blob is added to the lease.
    ///
    /// # Errors
    /// I/O errors.
    pub fn with_zstd(&self, level: i32, lease: &Lease) -> Result<Layer> {
        if self.media_type.ends_with("zstd") {
            return Ok(self.clone());
        }
        let store = lease.store();
        let staging = store.staging()?;
        let source = BufReader::new(store.existing_blob(&self.blob)?);
        let path = staging.path().join("blob");
        let compress = || -> io::Result<u64> {
            let file = File::create_new(&path)?;
            if self.media_type.ends_with("gzip") {
                zstd::stream::copy_encode(MultiGzDecoder::new(source), &file, level)?
            } else {
                zstd::stream::copy_encode(source, &file, level)?
            }
            Ok(file.metadata()?.len())
        };
        let blob_size = compress().map_err(StoreError::io("write", &path))?;
        let blob = hash_file(&path)?.parse()?;
        lease.add([&blob])?;
        store.adopt_blob(&blob, &path)?;
        Ok(Layer {
            blob,
            blob_size,
            media_type: OCI_LAYER_ZSTD.to_owned(),
            ..self.clone()
        })
    }
}
