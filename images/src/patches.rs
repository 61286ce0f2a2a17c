//! Layers that travel as patches against an earlier version that the receiver has.
//!
//! A patch is made of the uncompressed archives, because a small change alters all compressed
//! bytes after it. So the receiver compresses the result again.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

use crate::digest::Digest;
use crate::layer::{self, Limits, ParallelGzip};
use crate::store::{Image, Ingest, Store, StoreError, StoreResult};

/// Smaller blobs are sent whole: a patch would save less time than it takes.
const MIN_PATCHED_BYTES: u64 = 1 << 20;

/// A patch for an archive of an image, which then lacks that layer.
#[derive(Debug)]
pub struct LayerPatch {
    /// The chain ID of the layer that the receiver has.
    pub(crate) base: Digest,
    /// The chain ID of the layer that results.
    pub(crate) layer: Digest,
    pub(crate) file: File,
    /// The size of the patch in bytes.
    pub size: u64,
}

/// Returns the candidate that is most likely an earlier version of a blob of `size` bytes. That is
/// the one whose size is closest, and the first of those that are about equally close.
pub fn choose_base(size: u64, candidates: &[(Digest, u64)]) -> Option<&Digest> {
    // The ratio of the sizes, in tenths.
    let ratio = |other: u64| size.max(other).saturating_mul(10) / size.min(other).max(1);

    let (digest, _) = candidates
        .iter()
        .filter(|(_, other)| size >= MIN_PATCHED_BYTES && ratio(*other) < 40)
        .min_by_key(|(_, other)| ratio(*other))?;
    Some(digest)
}

impl Store {
    /// Makes patches for the layers of an image that another store lacks. That one has the layers
    /// `known` of this image, and offers the layers `bases`, the best first. All are chain IDs.
    pub fn patches_for(
        &self,
        image: &Image,
        known: &[Digest],
        bases: &[Digest],
    ) -> StoreResult<Vec<LayerPatch>> {
        let mut candidates = Vec::new();
        for base in bases.iter().filter(|base| !image.layers.contains(base)) {
            let blob = self.blob_of_layer(base, None)?;
            candidates.extend(blob.map(|blob| (base.clone(), blob.size)));
        }

        let mut patches = Vec::new();
        for layer in image.layers.iter().filter(|layer| !known.contains(layer)) {
            if let Some(blob) = self.blob_of_layer(layer, None)?
                && let Some(base) = choose_base(blob.size, &candidates)
                && let Some(base_blob) = self.blob_of_layer(base, None)?
                && let Some(file) = self.create_patch(&base_blob.digest, &blob.digest)?
            {
                let size = file.metadata().map_err(failed("measure", layer))?.len();
                patches.push(LayerPatch {
                    base: base.clone(),
                    layer: layer.clone(),
                    file,
                    size,
                });
            }
        }
        Ok(patches)
    }

    /// Makes a patch from one blob to another; `None` if it would save less than half of the bytes.
    pub fn create_patch(&self, base: &Digest, blob: &Digest) -> StoreResult<Option<File>> {
        let max_bytes = self.blob_size(blob)?.unwrap_or(0) / 2;
        let mut file = self.temporary_file()?;

        let write = |file: &mut File| {
            let mut output = BufWriter::new(&mut *file);
            let open_base = || self.uncompressed(base);
            let open_blob = || self.uncompressed(blob);
            let is_complete = patch::create(&open_base, &open_blob, max_bytes, &mut output)?;
            output.into_inner()?.rewind()?;
            Ok(is_complete)
        };
        let is_complete = write(&mut file).map_err(failed("create", blob))?;
        Ok(is_complete.then_some(file))
    }

    /// Whether [`Store::ingest_patched`] can be expected to give exactly this blob. That needs a
    /// blob which was compressed by this program.
    pub fn is_reproducible(&self, blob: &Digest) -> StoreResult<bool> {
        layer::is_our_gzip(&self.existing_blob(blob)?).map_err(failed("prepare", blob))
    }

    /// Writes a blob from a patch against the blob `base`.
    ///
    /// # Errors
    /// The patch is malformed, the result has another digest, or I/O errors. The store then has no
    /// part of the result.
    pub fn ingest_patched(
        &self,
        mut ingest: Ingest,
        base: &Digest,
        patch: &File,
    ) -> StoreResult<()> {
        ingest.restart()?;

        let mut compress = || {
            let mut gzip = ParallelGzip::new(IngestWriter(&mut ingest))?;
            self.apply_patch(base, patch, Limits::default().expanded, &mut gzip)?;
            gzip.finish().map(drop)
        };
        let written = compress().map_err(failed("apply", base));

        if written.is_err() || ingest.offset() != ingest.size() {
            ingest.restart()?;
        }
        written?;
        ingest.commit()
    }

    /// Writes the uncompressed archive that results from a patch against the blob `base`.
    pub(crate) fn apply_patch(
        &self,
        base: &Digest,
        mut patch: &File,
        max_bytes: u64,
        archive: &mut dyn Write,
    ) -> io::Result<()> {
        patch.rewind()?;
        let base = self.uncompressed(base)?;
        patch::apply(base, &mut BufReader::new(patch), max_bytes, archive)
    }

    /// Creates a file without a name on the store's disk.
    pub fn temporary_file(&self) -> StoreResult<File> {
        let staging = self.staging()?;
        let path = staging.path().join("file");
        let mut options = File::options();
        let file = options.read(true).write(true).create_new(true).open(&path);
        file.map_err(StoreError::io("create", &path))
    }

    fn uncompressed(&self, blob: &Digest) -> io::Result<Box<dyn Read + Send>> {
        layer::decompress(self.existing_blob(blob).map_err(io::Error::other)?)
    }
}

struct IngestWriter<'a>(&'a mut Ingest);

impl Write for IngestWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn failed(operation: &'static str, layer: &Digest) -> impl FnOnce(io::Error) -> StoreError {
    let object = format!("a patch for layer {layer}");
    move |source| StoreError::Io {
        operation,
        object,
        source,
    }
}

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256};

    use super::*;
    use crate::layer::GzipWriter;
    use crate::store::BlobStatus;

    #[test]
    fn the_base_is_the_newest_layer_of_a_similar_size() {
        for (megabytes, candidates, expected) in [
            (40, &[30, 41, 2][..], Some(1)),
            (40, &[41, 40], Some(0)),
            (40, &[15, 0], Some(0)),
            (40, &[9, 200], None),
            (0, &[0], None),
        ] {
            let candidates: Vec<(Digest, u64)> = candidates
                .iter()
                .map(|size: &u64| (Digest::of(&size.to_le_bytes()), size << 20))
                .collect();
            let expected = expected.map(|index: usize| &candidates[index].0);
            assert_eq!(choose_base(megabytes << 20, &candidates), expected);
        }
    }

    fn noise(seed: u8) -> Vec<u8> {
        let blocks = (0..70_000u32).map(|number| [&[seed][..], &number.to_le_bytes()].concat());
        blocks.flat_map(Sha256::digest).collect()
    }

    fn put(store: &Store, content: &[u8]) -> (Digest, u64) {
        let mut blob = Vec::new();
        let mut gzip = GzipWriter::new(&mut blob).unwrap();
        gzip.write_all(content).unwrap();
        let written = gzip.finish().unwrap();
        store.put_blob(&written.digest, &blob).unwrap();
        (written.digest, written.size)
    }

    #[test]
    fn a_patch_gives_the_same_blob_or_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let [sender, receiver] =
            ["sender", "receiver"].map(|name| Store::open(directory.path().join(name)).unwrap());
        let (base, _) = put(&sender, &noise(1));
        let (blob, size) = put(&sender, &[b"new", &noise(1)[..]].concat());
        let (unrelated, _) = put(&sender, &noise(2));
        put(&receiver, &noise(1));
        put(&receiver, &noise(2));
        let begin = || match receiver.ingest(&blob, size).unwrap() {
            BlobStatus::Writable(ingest) => ingest,
            other => panic!("{other:?}"),
        };

        assert!(sender.create_patch(&unrelated, &blob).unwrap().is_none());
        assert!(sender.is_reproducible(&blob).unwrap());
        let patch = sender.create_patch(&base, &blob).unwrap().unwrap();
        assert!(patch.metadata().unwrap().len() < 4096);

        assert!(
            receiver
                .ingest_patched(begin(), &unrelated, &patch)
                .is_err()
        );
        assert_eq!(begin().offset(), 0);

        receiver.ingest_patched(begin(), &base, &patch).unwrap();
        assert_eq!(receiver.blob_size(&blob).unwrap(), Some(size));
    }

    #[test]
    fn a_blob_of_another_compressor_is_not_reproducible() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path()).unwrap();
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
        gzip.write_all(&noise(1)).unwrap();

        for blob in [gzip.finish().unwrap(), noise(1)] {
            store.put_blob(&Digest::of(&blob), &blob).unwrap();
            assert!(!store.is_reproducible(&Digest::of(&blob)).unwrap());
        }
    }
}
