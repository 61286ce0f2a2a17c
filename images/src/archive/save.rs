//! Writes images to an archive that is both an OCI archive and a Docker archive.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, Read, Write};

use oci_spec::image::Descriptor;
use serde_json::json;
use tar::{Builder, EntryType, Header};

use super::format::{
    CONTAINERD_NAME, DOCKER_INDEX_FILE, DockerImage, OCI_INDEX_FILE, OCI_NAME, blob_file,
    patch_file,
};
use crate::artifact::Artifact;
use crate::digest::Digest;
use crate::error::Result;
use crate::manifest::{Blob, oci_index};
use crate::media_type::OCI_MANIFEST;
use crate::patches::LayerPatch;
use crate::reference::Reference;
use crate::store::{Image, ImageContent, Store, StoreError};

const BUFFER: usize = 256 << 10;

/// Writes `images` to `output` as a tar archive, each with the name in [`Image::reference`]. An
/// image may be listed with several names.
///
/// Layers stay compressed as they are, and each is written once. The same images always give the
/// same bytes.
///
/// # Errors
/// An image was removed meanwhile or is damaged: then nothing was written. I/O errors, also of
/// `output`.
pub fn save(store: &Store, images: &[Image], output: impl Write) -> Result<()> {
    save_without(store, images, &[], &[], output)
}

/// Saves images like [`save`], for a store that has some of their layers. It leaves out those whose
/// chain IDs are `known`, and writes `patches` in place of others.
///
/// # Errors
/// As [`save`].
pub fn save_without(
    store: &Store,
    images: &[Image],
    known: &[Digest],
    patches: &[LayerPatch],
    output: impl Write,
) -> Result<()> {
    let lease = store.lease("save of images")?;
    let patched = patches.iter().map(|patch| &patch.layer);
    let omitted: Vec<Digest> = known.iter().chain(patched).cloned().collect();

    let mut listing = Listing {
        patches,
        ..Listing::default()
    };
    for image in images {
        let content = store.content(image, &lease)?;
        // Readers of OCI archives ignore Docker's manifests.
        let content = match content.media_type {
            OCI_MANIFEST => content,
            _ => content.with_oci_manifest(),
        };
        listing.add(image, content, &omitted);
    }
    listing.save(store, output)
}

impl Artifact {
    /// Writes it as [`save`] does. Docker's format has no room for several platforms, so only
    /// readers of OCI archives find those.
    ///
    /// # Errors
    /// I/O errors, also of `output`.
    pub fn save(&self, store: &Store, names: &[Reference], output: impl Write) -> Result<()> {
        let mut listing = Listing::default();
        for name in names
            .iter()
            .map(Some)
            .chain(names.is_empty().then_some(None))
        {
            listing.oci.push(entry(&self.root, name));
            if let [only] = &self.images[..] {
                listing.add_for_docker(only, name);
            }
        }
        listing
            .blobs
            .extend(self.blobs().into_iter().map(|blob| blob.digest));
        listing.save(store, output)
    }
}

/// An entry of `index.json`.
fn entry(root: &Blob, name: Option<&Reference>) -> Descriptor {
    let mut entry = Descriptor::from(root);
    if let Some(name) = name {
        let names = [CONTAINERD_NAME, OCI_NAME].map(|key| (key.to_owned(), name.canonical()));
        entry.set_annotations(Some(names.into()));
    }
    entry
}

/// What goes into an archive.
#[derive(Default)]
struct Listing<'a> {
    /// The entries of `index.json`: one for each name.
    oci: Vec<Descriptor>,
    /// The entries of `manifest.json`: one for each image.
    docker: Vec<DockerImage>,
    manifests: BTreeMap<Digest, Vec<u8>>,
    /// The digests of the configurations and layers.
    blobs: BTreeSet<Digest>,
    patches: &'a [LayerPatch],
}

impl Listing<'_> {
    fn add(&mut self, image: &Image, content: ImageContent, omitted: &[Digest]) {
        // A name with a digest is true only of the registry that it was pulled from.
        let name = image
            .reference
            .as_ref()
            .filter(|name| name.digest().is_none());
        let manifest = content.descriptor();
        let entry = entry(&manifest, name);
        if self.oci.contains(&entry) {
            return;
        }
        self.oci.push(entry);
        self.add_for_docker(&content, name);
        self.manifests.insert(manifest.digest, content.manifest);
        self.blobs.insert(content.config.digest);
        for (blob, chain) in content.layers.into_iter().zip(&image.layers) {
            if !omitted.contains(chain) {
                self.blobs.insert(blob.digest);
            }
        }
    }

    fn add_for_docker(&mut self, content: &ImageContent, name: Option<&Reference>) {
        let config = blob_file(&content.config.digest);
        let tags = name.map(ToString::to_string).into_iter();
        match self.docker.iter_mut().find(|known| known.config == config) {
            Some(known) => known.repo_tags.get_or_insert_default().extend(tags),
            None => self.docker.push(DockerImage {
                config,
                repo_tags: Some(tags.collect()),
                layers: Some(
                    content
                        .layers
                        .iter()
                        .map(|layer| blob_file(&layer.digest))
                        .collect(),
                ),
            }),
        }
    }

    fn save(&self, store: &Store, output: impl Write) -> Result<()> {
        let written = self.write(store, BufWriter::with_capacity(BUFFER, output));
        Ok(written.map_err(|source| StoreError::Io {
            operation: "write",
            object: "the archive".to_owned(),
            source,
        })?)
    }

    fn write(&self, store: &Store, output: impl Write) -> io::Result<()> {
        let mut archive = Builder::new(output);
        let index = json!(oci_index(self.oci.clone()));
        for (name, document) in [
            ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
            (OCI_INDEX_FILE, index),
            (DOCKER_INDEX_FILE, json!(self.docker)),
        ] {
            let text = document.to_string();
            append_file(&mut archive, name, text.len() as u64, text.as_bytes())?;
        }
        for name in ["blobs/", "blobs/sha256/"] {
            archive.append_data(
                &mut header(EntryType::Directory, 0o755, 0),
                name,
                io::empty(),
            )?;
        }
        for (digest, bytes) in &self.manifests {
            append_file(
                &mut archive,
                &blob_file(digest),
                bytes.len() as u64,
                &bytes[..],
            )?;
        }
        for digest in &self.blobs {
            let file = store.existing_blob(digest).map_err(io::Error::other)?;
            append_file(
                &mut archive,
                &blob_file(digest),
                file.metadata()?.len(),
                file,
            )?;
        }
        for patch in self.patches {
            let name = patch_file(&patch.base, &patch.layer);
            append_file(&mut archive, &name, patch.size, &patch.file)?;
        }
        archive.into_inner()?.flush()
    }
}

fn append_file(
    archive: &mut Builder<impl Write>,
    name: &str,
    size: u64,
    content: impl Read,
) -> io::Result<()> {
    archive.append_data(&mut header(EntryType::Regular, 0o644, size), name, content)
}

fn header(kind: EntryType, mode: u32, size: u64) -> Header {
    let mut header = Header::new_ustar();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(size);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header
}
