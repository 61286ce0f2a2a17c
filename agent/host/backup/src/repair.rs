//! Repairs a repository. The caller is its writer, and has the exclusive lock.
//!
//! The intact data of a damaged pack goes into a new one, and the rest leaves the index. The next
//! backup then uploads what the volume still has of it, which mends earlier backups too. No file is
//! deleted: damaged ones are moved to `damaged/`.

use std::collections::BTreeMap;

use rustic_core::repofile::{BlobType, IndexBlob, IndexFile};
use rustic_core::{FileType, Id, RepairIndexOptions, RepairSnapshotsOptions, WriteBackend};

use crate::error::Result;
use crate::repository::{Listing, Repository};
use crate::survey::{Completeness, INDEX_DOWNLOADS, Survey, as_packs};
use crate::{key, tags};

/// Takes damaged files out, and makes the index match the packs. If it `reads_everything`, it also
/// finds damage that has changed no size.
pub(crate) fn repair_files(
    repository: &Repository,
    listing: &Listing,
    survey: &Survey,
    reads_everything: bool,
) -> Result<()> {
    let mut suspects = [&survey.resized[..], &survey.strays].concat();
    if reads_everything {
        suspects.extend(&survey.present);
    }
    let damaged = repository.find_damaged(&as_packs(&suspects))?;
    let mut contents = BTreeMap::new();
    repository.read_all(INDEX_DOWNLOADS, |_, index: IndexFile| {
        let packs = index.packs.into_iter();
        let wanted = packs.filter(|pack| damaged.contains(&(FileType::Pack, *pack.id)));
        contents.extend(wanted.map(|pack| (*pack.id, pack.blobs)));
    })?;
    for (_, id) in damaged {
        let blobs = contents.remove(&id).unwrap_or_default();
        // If only bytes were appended or the header was hit, nothing is lost.
        salvage(repository, id, &blobs)?;
        set_aside(repository, FileType::Pack, id)?;
    }
    for id in &survey.unreadable {
        set_aside(repository, FileType::Index, *id)?;
    }
    for id in &listing.unreadable {
        set_aside(repository, FileType::Snapshot, *id)?;
    }
    let options = RepairIndexOptions::default();
    Ok(repository.files.repair_index(&options, false)?)
}

/// Writes the intact blobs of a pack to a new one, in restic's [format].
///
/// [format]: https://restic.readthedocs.io/en/stable/100_references.html#pack-format
fn salvage(repository: &Repository, id: Id, blobs: &[IndexBlob]) -> Result<()> {
    let old = repository.backend.fetch(FileType::Pack, id, None)?;
    let old = old.unwrap_or_default();
    let mut pack = Vec::new();
    let mut header = Vec::new();
    for blob in blobs {
        let location = blob.location;
        let start = location.offset as usize;
        let bytes = old.get(start..start + location.length as usize);
        let Some(bytes) = bytes.filter(|bytes| repository.cipher.decrypt(bytes).is_some()) else {
            continue;
        };
        pack.extend_from_slice(bytes);
        let is_compressed = location.uncompressed_length.is_some();
        header.push(u8::from(blob.tpe == BlobType::Tree) + 2 * u8::from(is_compressed));
        header.extend(location.length.to_le_bytes());
        if let Some(length) = location.uncompressed_length {
            header.extend(length.get().to_le_bytes());
        }
        header.extend(bytes_of(&blob.id));
    }
    if pack.is_empty() {
        return Ok(());
    }
    let header = repository.cipher.encrypt(&header)?;
    pack.extend(&header);
    pack.extend((header.len() as u32).to_le_bytes());
    let name = key::name_of(&pack);
    let backend = &repository.backend;
    Ok(backend.write_bytes(FileType::Pack, &name, false, pack.into())?)
}

fn bytes_of(id: &Id) -> Vec<u8> {
    let digits = id.to_hex();
    let pairs = (0..digits.len()).step_by(2).map(|at| &digits[at..at + 2]);
    let byte = |pair| u8::from_str_radix(pair, 16).expect("an ID is hexadecimal");
    pairs.map(byte).collect()
}

fn set_aside(repository: &Repository, kind: FileType, id: Id) -> Result<()> {
    let backend = &repository.backend;
    if let Some(content) = backend.fetch(kind, id, None)? {
        let path = format!("damaged/{}-{}", kind.dirname(), id.to_hex().as_str());
        backend.storage.write(&path, content)?;
        backend.remove(kind, &id, false)?;
    }
    Ok(())
}

/// Takes the files whose data is gone for good out of earlier backups, and marks those as
/// incomplete. Otherwise nothing could be pruned any more. Returns a warning for each.
pub(crate) fn repair_backups(repository: &Repository) -> Result<Vec<String>> {
    let listing = repository.listing()?;
    let mut index = repository.handle()?.to_indexed()?;
    let mut broken = Vec::new();
    let mut completeness = Completeness::new(repository, &index);
    for snapshot in listing.snapshots {
        if !completeness.has_all_of(snapshot.tree)? {
            broken.push(snapshot);
        }
    }
    let mut warnings = Vec::new();
    for snapshot in broken {
        let mut marked = snapshot.tags.clone();
        marked.add(tags::REPAIRED.to_owned());
        warnings.push(format!(
            "damage has destroyed files of the backup of {:.0}; its other files can still be extracted",
            snapshot.time.timestamp()
        ));
        let options = RepairSnapshotsOptions::default().tag(vec![marked]);
        index.repair_snapshots(&options, vec![snapshot], false)?;
        // The next one may share the trees that this has written.
        index = repository.handle()?.to_indexed()?;
    }
    Ok(warnings)
}
