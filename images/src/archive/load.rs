//! Loads the images of an archive into the store.
//!
//! The archive is copied to a staging directory first, and its documents are checked. Then each
//! image is unpacked and committed like one that was pulled. So a crash leaves each image complete
//! or absent.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use super::contents::{self, ArchivedImage, ArchivedLayer, invalid};
use super::format::patch_file;
use crate::digest::Digest;
use crate::error::{Error, Result};
use crate::layer::{self, Compression, GzipWriter, Limits, SpooledArchive, SpooledFile, Unpacked};
use crate::manifest::{self, Blob};
use crate::media_type::{OCI_CONFIG, OCI_LAYER, OCI_LAYER_GZIP, OCI_LAYER_ZSTD};
use crate::platform::Platform;
use crate::reference::Reference;
use crate::store::{ImageCommit, Lease, StagingDir, Store, StoreError, unique_name};

/// How many layers are unpacked at once.
const PARALLEL: usize = 3;

/// Options of [`load`].
#[derive(Debug, Clone, Default)]
pub struct LoadOptions {
    /// Load only images for this platform. Without it, a name that has several platforms gets this
    /// host's.
    pub platform: Option<Platform>,
    /// Limits for the archive, and for the content of each layer.
    pub limits: Limits,
    /// Ignore the names in the archive, so that it can't replace any image of the store.
    pub without_names: bool,
    /// The chain IDs of the layers of the store to which patches in the archive may refer.
    pub patch_bases: Vec<Digest>,
}

/// An image that was loaded, by one of its names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loaded {
    /// The name, if the archive has one for it.
    pub reference: Option<Reference>,
    /// The ID of the image.
    pub id: Digest,
    /// The digest of its manifest.
    pub manifest: Digest,
    /// The ID of another image that had the name before.
    pub replaced: Option<Digest>,
}

/// Loads the images of an OCI archive or a Docker archive, which may be compressed with gzip or
/// zstd. `report` is called for each name.
///
/// # Errors
/// [`Error::Invalid`] if the archive is damaged or is not one of images; [`Error::Layer`];
/// [`Error::NoPlatform`]; I/O errors. Images that were reported before the error stay.
pub fn load(
    store: &Store,
    input: impl Read + Send,
    options: &LoadOptions,
    report: &mut dyn FnMut(Loaded),
) -> Result<()> {
    let load_all = || {
        let archive = SpooledArchive::read(input, store.staging()?, options.limits.expanded)
            .map_err(of_archive)?;
        let loader = Loader {
            store,
            lease: store.lease("load of images")?,
            limits: &options.limits,
            archive: &archive,
            patch_bases: &options.patch_bases,
        };
        let may_lack = |layer: &Digest| store.has_layer(layer) || loader.patch_for(layer).is_some();
        let mut images = contents::images(&archive, &may_lack, options.platform.as_ref())?;
        if options.without_names {
            for image in &mut images {
                image.names.clear();
            }
        }
        images
            .iter()
            .try_for_each(|image| loader.load(image, report))
    };
    load_all().map_err(|error: Error| error.explain_no_space("load images", store.root()))
}

/// The tar reader speaks of layers, but here it has read the archive around them.
fn of_archive(error: StoreError) -> Error {
    match error {
        StoreError::Stream { reason } => invalid(format!(
            "{reason}; it must be a complete tar file, plain or compressed with gzip or zstd"
        )),
        StoreError::Entry { entry, reason } => invalid(format!("entry {entry:?}: {reason}")),
        other => other.into(),
    }
}

struct Loader<'a> {
    store: &'a Store,
    lease: Lease,
    limits: &'a Limits,
    archive: &'a SpooledArchive,
    patch_bases: &'a [Digest],
}

/// A layer that is ready to be committed.
struct PreparedLayer {
    blob: Blob,
    /// The file of the blob and the unpacked files, unless the store has the layer.
    new: Option<(SpooledFile, StagingDir, Unpacked)>,
}

impl Loader<'_> {
    fn load(&self, image: &ArchivedImage<'_>, report: &mut dyn FnMut(Loaded)) -> Result<()> {
        self.lease
            .add(image.layers.iter().map(|layer| &layer.chain_id))?;
        let mut blobs = Vec::new();
        let mut layers = Vec::new();
        for PreparedLayer { blob, new } in self.prepare_all(&image.layers)? {
            blobs.push(blob);
            layers.push(match new {
                Some((file, staging, unpacked)) => {
                    self.adopt(&file).map(|()| Some((staging, unpacked)))?
                }
                None => None,
            });
        }
        let manifest = self.store_documents(image, &blobs)?;
        let id = &image.config.digest;
        // All are looked up before the first one changes.
        let replaced: Vec<_> = image
            .names
            .iter()
            .map(|name| self.other_image(name, id))
            .collect();
        let stored = self.store.commit_image(ImageCommit {
            reference: image.names.first(),
            target: &manifest,
            manifest: &manifest,
            layers,
        })?;
        for name in image.names.iter().skip(1) {
            self.store.tag(&stored, name)?;
        }
        let mut names: Vec<_> = image
            .names
            .iter()
            .cloned()
            .map(Some)
            .zip(replaced)
            .collect();
        if names.is_empty() {
            names.push((None, None));
        }
        for (reference, replaced) in names {
            report(Loaded {
                reference,
                id: id.clone(),
                manifest: manifest.clone(),
                replaced,
            });
        }
        Ok(())
    }

    /// The ID of the image that has `name` now, unless it is `id`.
    fn other_image(&self, name: &Reference, id: &Digest) -> Option<Digest> {
        let known = self.store.find(name).ok().flatten()?;
        (known.id != *id).then_some(known.id)
    }

    /// Stores the configuration and a manifest, and returns the manifest's digest. The archive's
    /// own manifest is kept if it is still true.
    fn store_documents(&self, image: &ArchivedImage<'_>, layers: &[Blob]) -> Result<Digest> {
        self.adopt(image.config)?;
        let config = descriptor(image.config, OCI_CONFIG);
        let content = |blob: &Blob| (blob.digest.clone(), blob.size);
        if let Some((file, listed)) = &image.manifest
            && listed.config.size == config.size
            && listed
                .layers
                .iter()
                .map(content)
                .eq(layers.iter().map(content))
        {
            self.adopt(file)?;
            return Ok(file.digest.clone());
        }
        let bytes = manifest::write_oci(&config, layers);
        let digest = Digest::of(&bytes);
        self.lease.add([&digest])?;
        self.store.put_blob(&digest, &bytes)?;
        Ok(digest)
    }

    fn adopt(&self, file: &SpooledFile) -> Result<()> {
        self.lease.add([&file.digest])?;
        Ok(self.store.adopt_blob(&file.digest, &file.path)?)
    }

    /// Prepares the layers, several at once.
    fn prepare_all(&self, layers: &[ArchivedLayer<'_>]) -> Result<Vec<PreparedLayer>> {
        let next = AtomicUsize::new(0);
        let work = || {
            let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            let prepared =
                indexes.map_while(|index| Some((index, self.prepare(layers.get(index)?))));
            prepared.collect::<Vec<_>>()
        };
        let mut prepared: Vec<_> = thread::scope(|scope| {
            let threads: Vec<_> = (0..PARALLEL.min(layers.len()))
                .map(|_| scope.spawn(work))
                .collect();
            threads.into_iter().flat_map(join).collect()
        });
        prepared.sort_by_key(|(index, _)| *index);
        prepared.into_iter().map(|(_, layer)| layer).collect()
    }

    /// Unpacks and checks a layer, unless the store has it. A plain one is compressed at the same
    /// time, so that it takes less space, and less time to push.
    fn prepare(&self, layer: &ArchivedLayer<'_>) -> Result<PreparedLayer> {
        if self.store.has_layer(&layer.chain_id)
            && let Some(blob) = self.store.blob_of_layer(&layer.chain_id, None)?
        {
            return Ok(PreparedLayer { blob, new: None });
        }
        let source = &match layer.file {
            Some(file) => file.clone(),
            None => self.apply_patch(layer)?,
        };
        let staging = self.store.staging()?;
        let (unpacked, file) = thread::scope(|scope| {
            let compressed = scope.spawn(|| compressed(source));
            (
                self.unpack(source, &layer.diff_id, &staging),
                join(compressed),
            )
        });
        let unpacked = unpacked.map_err(|error| Error::Layer {
            digest: source.digest.clone(),
            source: error,
        })?;
        let file = file?;
        let media_type = match file.compression {
            Compression::Zstd => OCI_LAYER_ZSTD,
            _ => OCI_LAYER_GZIP,
        };
        Ok(PreparedLayer {
            blob: descriptor(&file, media_type),
            new: Some((file, staging, unpacked)),
        })
    }

    /// Returns the chain ID of the base, and the file, of the archive's patch for a layer.
    fn patch_for(&self, layer: &Digest) -> Option<(&Digest, &SpooledFile)> {
        let mut bases = self.patch_bases.iter();
        bases.find_map(|base| Some((base, self.archive.file(&patch_file(base, layer))?)))
    }

    /// Writes the plain archive of a layer beside its patch. Unpacking it checks its digest.
    fn apply_patch(&self, layer: &ArchivedLayer<'_>) -> Result<SpooledFile> {
        let missing = || {
            invalid(format!(
                "it lacks layer {}, and so does this host",
                layer.diff_id
            ))
        };
        let (base, patch) = self.patch_for(&layer.chain_id).ok_or_else(missing)?;
        let base = self.store.blob_of_layer(base, None)?.ok_or_else(missing)?;

        let path = patch.path.with_extension(unique_name());
        let write = || {
            let mut file = File::create_new(&path)?;
            let patch = File::open(&patch.path)?;
            self.store
                .apply_patch(&base.digest, &patch, self.limits.expanded, &mut file)?;
            Ok(file.metadata()?.len())
        };
        let written: io::Result<u64> = write();
        let size = written.map_err(StoreError::io("apply a patch to", &path))?;

        Ok(SpooledFile {
            path,
            digest: layer.diff_id.clone(),
            size,
            compression: Compression::None,
        })
    }

    fn unpack(
        &self,
        source: &SpooledFile,
        diff_id: &Digest,
        staging: &StagingDir,
    ) -> Result<Unpacked, StoreError> {
        let path = &source.path;
        let file = File::open(path).map_err(StoreError::io("open", path))?;
        let unpacked = layer::unpack(file, OCI_LAYER, staging, self.limits, &mut |_| {})?;
        if unpacked.diff_id != *diff_id {
            return Err(StoreError::Mismatch {
                object: "its content does not match the image's configuration".to_owned(),
                expected: diff_id.to_string(),
                actual: unpacked.diff_id.to_string(),
            });
        }
        Ok(unpacked)
    }
}

/// A layer's file if it is compressed, or else a compressed copy beside it.
fn compressed(file: &SpooledFile) -> Result<SpooledFile> {
    if file.compression != Compression::None {
        return Ok(file.clone());
    }
    // Several layers may have the same file.
    let path = file.path.with_extension(unique_name());
    let copy = || {
        let mut plain = BufReader::with_capacity(256 << 10, File::open(&file.path)?);
        let mut gzip = GzipWriter::new(File::create(&path)?)?;
        io::copy(&mut plain, &mut gzip)?;
        gzip.finish()
    };
    let written = copy().map_err(StoreError::io("write", &path))?;
    Ok(SpooledFile {
        digest: written.digest,
        path,
        size: written.size,
        compression: Compression::Gzip,
    })
}

fn descriptor(file: &SpooledFile, media_type: &str) -> Blob {
    Blob {
        digest: file.digest.clone(),
        size: file.size,
        media_type: media_type.to_owned(),
    }
}

fn join<T>(thread: thread::ScopedJoinHandle<'_, T>) -> T {
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
