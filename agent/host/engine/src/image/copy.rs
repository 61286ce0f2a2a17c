//! Images that are pushed to a cluster: the archive that takes one to a manager, and the copies
//! that nodes keep.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use images::layer::{Extractor, Owner};
use images::store::BlobStatus;
use images::{Digest, Image, LayerPatch, LoadOptions, Reference};

use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::image::{Images, parse};

/// How many earlier versions of an image can be the base of a patch.
const PATCHED_VERSIONS: usize = 5;

/// Whether this is the name under which a node keeps an image of its cluster:
/// `cluster.local/web:2@ID`.
pub fn is_cluster_copy(name: &Reference) -> bool {
    name.is_in_cluster() && name.tag().is_some() && name.digest().is_some()
}

impl Images<'_> {
    /// The chain IDs of the layers that this host does not need to be sent.
    pub fn layers(&self) -> Result<Vec<String>> {
        let ids = self.base.store()?.complete_layer_ids()?;
        Ok(ids.iter().map(ToString::to_string).collect())
    }

    /// The images that this host keeps for its cluster: their names with IDs, and the digests of
    /// their manifests.
    pub fn of_cluster(&self) -> Result<BTreeMap<String, String>> {
        let names = self.list()?.into_iter().flat_map(|image| image.digests);
        Ok(names
            .filter(|(name, _)| is_cluster_copy(name))
            .map(|(name, manifest)| (name.to_string(), manifest.to_string()))
            .collect())
    }

    /// Returns the chain IDs of the layers against which an image that is pushed with this name
    /// may be patched, the newest first. They belong to earlier versions in its own repository,
    /// which its sender is allowed to read.
    pub fn patch_bases(&self, name: &Reference) -> Result<Vec<Digest>> {
        let mut images = self.list()?;
        images.sort_by_key(|image| Reverse(image.stored));
        let versions = images.iter().filter_map(|image| {
            let mut names = image.references.iter();
            names.find(|known| is_cluster_copy(known) && known.is_in_repository_of(name))
        });

        let mut layers = Vec::new();
        for version in versions.take(PATCHED_VERSIONS) {
            let image = self.base.store()?.find(version)?;
            layers.extend(image.into_iter().flat_map(|image| image.layers));
        }
        Ok(layers)
    }

    /// Writes an archive of an image without a name, for a host that has `known` of its
    /// [`Images::layers`], and the bases of the `patches`.
    pub fn send(
        &self,
        image: Image,
        known: &[Digest],
        patches: &[LayerPatch],
        output: impl Write,
    ) -> Result<()> {
        let image = Image {
            reference: None,
            ..image
        };
        let store = self.base.store()?;
        Ok(images::save_without(
            store,
            &[image],
            known,
            patches,
            output,
        )?)
    }

    /// Loads what [`Images::send`] has written for the image `name`. Returns the image's ID and the
    /// digest of its manifest.
    pub fn receive(&self, name: &Reference, input: impl Read + Send) -> Result<(Digest, Digest)> {
        let mut received = None;
        // The sender may have a deploy key, which must not replace this host's images.
        let options = LoadOptions {
            without_names: true,
            patch_bases: self.patch_bases(name)?,
            ..LoadOptions::default()
        };
        images::load(self.base.store()?, input, &options, &mut |loaded| {
            let id = loaded.id.to_string();
            events::record(self.base, Event::image("load", &id, &id));
            received = Some((loaded.id, loaded.manifest));
        })?;
        received.ok_or_else(|| Error::Invalid("the archive contains no image".to_owned()))
    }

    /// Adds the blobs in a directory, whose names are the digits of their digests, to the store,
    /// and then does the same as [`Images::assemble_from_blobs`].
    pub fn assemble_from_files(
        &self,
        directory: &Path,
        blobs: &[Digest],
        manifest: &Digest,
        name: &str,
    ) -> Result<Image> {
        let store = self.base.store()?;
        let lease = store.lease(&format!("restore of {name}"))?;
        lease.add(blobs)?;
        for digest in blobs {
            let path = directory.join(digest.hex());
            let failed = |error| Error::io("read", &path)(error);
            let mut file = BufReader::with_capacity(1 << 20, File::open(&path).map_err(failed)?);
            let size = path.metadata().map_err(failed)?.len();
            // If another process is writing it, unpacking finds out whether that has succeeded.
            let BlobStatus::Writable(mut ingest) = store.ingest(digest, size)? else {
                continue;
            };
            ingest.restart()?;
            while let bytes @ [_, ..] = file.fill_buf().map_err(failed)? {
                let length = bytes.len();
                ingest.write(bytes)?;
                file.consume(length);
            }
            ingest.commit()?;
        }
        self.assemble_from_blobs(manifest, name)
    }

    /// Copies the files of a project out of the image that carries them, into an empty directory,
    /// and syncs them. The image is not trusted.
    pub fn copy_project_files(&self, name: &str, directory: &Path) -> Result<()> {
        self.with_project_files(name, |path| {
            let files = File::options()
                .read(true)
                .custom_flags(libc::O_DIRECTORY | libc::O_NOFOLLOW)
                .open(path)
                .map_err(Error::io("open", path))?;
            let root = File::open(directory).map_err(Error::io("open", directory))?;
            let extractor = Extractor::new(root.as_fd(), Path::new("/"), Owner::Original);
            Ok(extractor
                .without_devices()
                .durable()
                .mirror(files.as_fd())?)
        })
    }

    /// Lets `read` use the directory in which an image has the files of a project.
    pub(crate) fn with_project_files<T>(
        &self,
        name: &str,
        read: impl FnOnce(&Path) -> Result<T>,
    ) -> Result<T> {
        let store = self.base.store()?;
        let lease = store.lease(&format!("files of {name}"))?;
        let image = self.get(name)?;
        lease.add(&image.layers)?;
        if let [layer] = image.layers.as_slice() {
            let path = store.layer_files(layer).join(spec::PROJECT_FILES_DIRECTORY);
            let status = path.symlink_metadata().map_err(Error::io("open", &path))?;
            if status.is_dir() {
                return read(&path);
            }
        }
        let why = format!("image {name} does not carry the files of a project");
        Err(Error::Invalid(why))
    }

    /// Unpacks an image whose blobs this host has, and gives it a name.
    pub fn assemble_from_blobs(&self, manifest: &Digest, name: &str) -> Result<Image> {
        Ok(self
            .base
            .store()?
            .image_from_blobs(manifest, &parse(name)?)?)
    }
}
