//! Explains the disk usage of the store: each byte belongs to one object, and each object says what
//! keeps it.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::digest::Digest;
use crate::gc::{GcKind, Reachable};
use crate::store::{BUILD_CACHE, Store, StoreError, StoreResult, disk_size, names_in};

/// The directories that hold objects.
const DIRECTORIES: [(&str, GcKind); 4] = [
    ("layers", GcKind::Layer),
    ("blobs/sha256", GcKind::Blob),
    ("active", GcKind::Snapshot),
    ("ingest", GcKind::Download),
];

/// The disk usage of a store. All sizes are bytes of allocated blocks, as `du` counts them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// Layers, blobs, snapshots and partial downloads.
    pub objects: Vec<StoredObject>,
    /// Everything else: records, directories, and the temporary files of running commands.
    pub other: u64,
}

/// One object on the disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredObject {
    /// The kind of object.
    pub kind: GcKind,
    /// The digits of its digest, or the container of a snapshot.
    pub name: String,
    /// Bytes on the disk.
    pub size: u64,
    /// The IDs of the images that it is a part of.
    pub images: BTreeSet<Digest>,
    /// What else keeps it, such as `container ID` or `pull of redis:7`.
    pub users: Vec<String>,
}

impl StoredObject {
    /// Whether it is a layer or a blob, which images consist of.
    pub fn is_content(&self) -> bool {
        matches!(self.kind, GcKind::Layer | GcKind::Blob)
    }
}

impl DiskUsage {
    /// Bytes of the objects that `matches` selects.
    pub fn sum(&self, matches: impl Fn(&StoredObject) -> bool) -> u64 {
        self.objects
            .iter()
            .filter(|object| matches(object))
            .map(|object| object.size)
            .sum()
    }

    /// Bytes that a garbage collection frees after these images were removed.
    pub fn freed_without(&self, removed: &BTreeSet<Digest>) -> u64 {
        self.sum(|object| {
            object.is_content() && object.users.is_empty() && object.images.is_subset(removed)
        })
    }

    /// Returns the bytes that a garbage collection frees after these images were removed and the
    /// build cache was pruned.
    pub fn reclaimable_without(&self, removed: &BTreeSet<Digest>) -> u64 {
        self.sum(|object| {
            let is_unused = object.users.iter().all(|user| user == BUILD_CACHE);
            object.is_content() && is_unused && object.images.is_subset(removed)
        })
    }

    /// The first of `candidates` that have to be removed to free `bytes`; all of them if that is
    /// not enough.
    pub fn images_to_free(
        &self,
        bytes: u64,
        candidates: impl IntoIterator<Item = Digest>,
    ) -> BTreeSet<Digest> {
        let mut removed = BTreeSet::new();
        for candidate in candidates {
            if self.freed_without(&removed) >= bytes {
                break;
            }
            removed.insert(candidate);
        }
        removed
    }
}

impl Store {
    /// Measures the store. Other commands can use it meanwhile.
    ///
    /// # Errors
    /// I/O errors.
    pub fn disk_usage(&self) -> StoreResult<DiskUsage> {
        let (images, others) = self.holders()?;
        let mut usage = DiskUsage::default();
        for (directory, kind) in DIRECTORIES {
            let directory = self.root().join(directory);
            for name in names_in(&directory)? {
                let digest = format!("sha256:{name}").parse::<Digest>().ok();
                let reasons = |reachable: &Reachable| match kind {
                    GcKind::Layer => reachable.layers.get(digest.as_ref()?).cloned(),
                    GcKind::Blob => reachable.blobs.get(digest.as_ref()?).cloned(),
                    _ => None,
                };
                let holding = images.iter().filter(|image| reasons(image).is_some());
                usage.objects.push(StoredObject {
                    kind,
                    size: disk_size(&directory.join(&name))?,
                    name,
                    images: holding.flat_map(|image| image.images.clone()).collect(),
                    users: reasons(&others).unwrap_or_default(),
                });
            }
        }
        usage.other = self.size_without_objects("")?;
        Ok(usage)
    }

    /// Bytes that can still be written to the store's file system, without the blocks that are
    /// reserved for root.
    ///
    /// # Errors
    /// I/O errors.
    pub fn free_space(&self) -> StoreResult<u64> {
        let status =
            nix::sys::statvfs::statvfs(self.root()).map_err(StoreError::io("stat", self.root()))?;
        Ok(status
            .blocks_available()
            .saturating_mul(status.fragment_size()))
    }

    /// The disk usage of a path relative to the root, without the objects in it.
    fn size_without_objects(&self, relative: &str) -> StoreResult<u64> {
        let path = self.root().join(relative);
        let below = DIRECTORIES
            .iter()
            .find(|(directory, _)| Path::new(directory).starts_with(relative));
        let Some((directory, _)) = below else {
            return disk_size(&path);
        };
        let mut size = fs::metadata(&path)
            .map_err(StoreError::io("stat", &path))?
            .blocks()
            * 512;
        if *directory != relative {
            for name in names_in(&path)? {
                size += self
                    .size_without_objects(format!("{relative}/{name}").trim_start_matches('/'))?;
            }
        }
        Ok(size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_as_many_images_are_removed_as_needed() {
        let id = |name: char| Digest::of(&[name as u8]);
        let layer = |size, images: &str, users: &[&str]| StoredObject {
            kind: GcKind::Layer,
            name: String::new(),
            size,
            images: images.chars().map(id).collect(),
            users: users.iter().map(ToString::to_string).collect(),
        };
        let usage = DiskUsage {
            objects: vec![
                layer(1, "", &[]),
                layer(10, "a", &[]),
                layer(100, "ab", &[]),
                layer(1000, "b", &["container c"]),
                layer(10, "c", &[]),
            ],
            other: 0,
        };
        for (bytes, expected) in [
            (0, ""),
            (1, ""),
            (11, "a"),
            (12, "ab"),
            (111, "ab"),
            (9999, "abc"),
        ] {
            let removed = usage.images_to_free(bytes, "abc".chars().map(id));
            assert_eq!(removed, expected.chars().map(id).collect(), "{bytes}");
        }
    }
}
