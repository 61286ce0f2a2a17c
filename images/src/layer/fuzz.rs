//! Checks layers from `tests/fuzz`.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use tar::Header;

use super::{Limits, Lower, Unpacked, finalise, unpack};
use crate::digest::Digest;
use crate::store::{StagingDir, Store, StoreError, StoreResult};

const LIMITS: Limits = Limits {
    entries: 1000,
    expanded: 4 << 20,
    xattrs: 8,
    depth: 40,
};

/// Unpacks an archive as a layer on top of another one, in a store below `directory`. Returns
/// whether it is a layer. Needs root.
///
/// # Panics
/// If anything in `directory` changes except the layer's own directory, or if the layer is larger
/// than allowed.
pub fn layer(data: &[u8], directory: &Path) -> bool {
    let archive = with_checksums(data);
    let store = Store::open(directory.join("store")).expect("a store");
    let below = directory.join("below");
    if !below.exists() {
        create_lower_layer(&below).expect("a layer below");
    }
    let staging = store.staging().expect("a directory for the layer");
    let own = staging.path().join("fs");
    let before = list_tree(directory, &own);
    let completed = complete(&archive, &staging, &below);
    assert_eq!(
        before,
        list_tree(directory, &own),
        "the layer changed these"
    );
    let Ok(unpacked) = completed else {
        return false;
    };
    assert!(unpacked.entries <= LIMITS.entries, "{unpacked:?}");
    assert!(unpacked.expanded.max(unpacked.size) <= LIMITS.expanded);
    let is_plain = unpacked.expanded == archive.len() as u64;
    if is_plain {
        assert_eq!(unpacked.diff_id, Digest::of(&archive));
    }
    true
}

/// Corrects the checksums of all headers. Otherwise most inputs would be refused at once.
fn with_checksums(data: &[u8]) -> Vec<u8> {
    let mut archive = data.to_vec();
    let (blocks, _) = archive.as_chunks_mut::<512>();
    for block in blocks {
        if block[257..].starts_with(b"ustar") {
            let mut header = Header::from_byte_slice(block).clone();
            header.set_cksum();
            block.copy_from_slice(header.as_bytes());
        }
    }
    archive
}

/// Creates the files that a layer may hide or link to.
fn create_lower_layer(root: &Path) -> io::Result<()> {
    fs::create_dir_all(root.join("etc/conf"))?;
    fs::write(root.join("etc/hosts"), "below")?;
    fs::write(root.join("etc/conf/a"), "below")?;
    symlink("hosts", root.join("etc/link"))
}

fn complete(archive: &[u8], staging: &StagingDir, below: &Path) -> StoreResult<Unpacked> {
    let media_type = "application/vnd.oci.image.layer.v1.tar";
    let mut unpacked = unpack(archive, media_type, staging, &LIMITS, &mut |_| {})?;
    let below = File::open(below).map_err(StoreError::io("open", below))?;
    let lower = Lower::new(vec![below.into()]);
    finalise(staging.root(), &mut unpacked.pending, &lower)?;
    Ok(unpacked)
}

/// Lists everything in a directory except `own`, with the metadata that any change would change.
fn list_tree(directory: &Path, own: &Path) -> Vec<(PathBuf, [i64; 7])> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path == own {
            continue;
        }
        let metadata = fs::symlink_metadata(&path).expect("what is listed is there");
        if metadata.is_dir() {
            found.extend(list_tree(&path, own));
        }
        let numbers = [
            metadata.ino() as i64,
            metadata.nlink() as i64,
            metadata.size() as i64,
            metadata.mode().into(),
            metadata.uid().into(),
            metadata.ctime(),
            metadata.ctime_nsec(),
        ];
        found.push((path, numbers));
    }
    found.sort();
    found
}

#[cfg(test)]
mod tests {
    #[test]
    fn seeds_are_layers() {
        if !testkit::has(testkit::Need::Privileges) {
            return;
        }
        let directory = tempfile::tempdir().expect("a directory");
        let seeds = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fuzz/seeds/layer");
        for seed in std::fs::read_dir(seeds).expect("seeds") {
            let path = seed.expect("a seed").path();
            let data = std::fs::read(&path).expect("a seed");
            assert!(super::layer(&data, directory.path()), "{}", path.display());
        }
    }
}
