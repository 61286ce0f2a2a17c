//! Copies the files of a tar stream to the disk, so that they can be read in any order. Archives of
//! images need this: what describes the images usually comes last.
//!
//! The copies have numbers as names, and links are only followed in memory. So nothing in the
//! archive decides where a file is written.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

use super::archive::{Archive, Kind};
use super::path::{clamp, join, split};
use super::stream::{self, Compression};
use crate::digest::Digest;
use crate::store::{StagingDir, StoreError, StoreResult};

/// The maximum number of entries. An image has about four for each layer.
const MAX_ENTRIES: usize = 100_000;
/// Longest name or link target, in bytes.
const MAX_NAME: usize = 512;
/// How many links are followed in a row.
const MAX_LINKS: usize = 8;

/// The files of an archive. They are deleted when this is dropped.
#[derive(Debug)]
pub(crate) struct SpooledArchive {
    members: BTreeMap<Vec<u8>, Member>,
    _directory: StagingDir,
}

/// The copy of one file.
#[derive(Debug, Clone)]
pub(crate) struct SpooledFile {
    pub(crate) path: PathBuf,
    pub(crate) digest: Digest,
    /// The size of the file in bytes.
    pub(crate) size: u64,
    pub(crate) compression: Compression,
}

#[derive(Debug)]
enum Member {
    File(SpooledFile),
    /// The name of another member.
    Link(Vec<u8>),
}

impl SpooledArchive {
    /// Reads an archive to its end. It may be compressed with gzip or zstd, and expand to at most
    /// `limit` bytes.
    pub(crate) fn read(
        reader: impl Read + Send,
        directory: StagingDir,
        limit: u64,
    ) -> StoreResult<SpooledArchive> {
        let members = stream::expand(reader, limit, &mut |_| {}, |stream| {
            read_members(Archive::new(stream), directory.path())
        });
        let members = members.map_err(StoreError::io("start a thread for", directory.path()))??;
        Ok(SpooledArchive {
            members,
            _directory: directory,
        })
    }

    /// The file with this name, or the one that a link with this name leads to.
    pub(crate) fn file(&self, name: &str) -> Option<&SpooledFile> {
        let mut member = self.members.get(&clamp(name.as_bytes()).path)?;
        for _ in 0..MAX_LINKS {
            match member {
                Member::File(file) => return Some(file),
                Member::Link(target) => member = self.members.get(target)?,
            }
        }
        None
    }
}

fn read_members(
    mut archive: Archive<'_>,
    directory: &Path,
) -> StoreResult<BTreeMap<Vec<u8>, Member>> {
    let mut members = BTreeMap::new();
    for number in 0..MAX_ENTRIES {
        let Some(entry) = archive.next()? else {
            archive.finish()?;
            return Ok(members);
        };
        let name = clamp(&entry.name).path;
        let member = match entry.kind {
            Kind::File { size } => Member::File(copy(
                &mut archive,
                size,
                directory.join(number.to_string()),
            )?),
            Kind::Symlink { target } if !target.starts_with(b"/") => {
                let parent = split(&name).map_or(&[][..], |(parent, _)| parent);
                Member::Link(clamp(&join(parent, &target)).path)
            }
            Kind::Symlink { target } | Kind::Hardlink { target } => {
                Member::Link(clamp(&target).path)
            }
            _ => continue,
        };
        if name.len() > MAX_NAME
            || matches!(&member, Member::Link(target) if target.len() > MAX_NAME)
        {
            let reason = format!("it has a name of more than {MAX_NAME} bytes");
            return Err(StoreError::Stream { reason });
        }
        members.insert(name, member);
    }
    let reason = format!("it has more than {MAX_ENTRIES} entries");
    Err(StoreError::Stream { reason })
}

/// Copies the content of the current entry to `path`.
fn copy(archive: &mut Archive<'_>, size: u64, path: PathBuf) -> StoreResult<SpooledFile> {
    let mut file = File::create_new(&path).map_err(StoreError::io("create", &path))?;
    let mut hasher = Sha256::new();
    let mut magic: Vec<u8> = Vec::new();
    let mut done = 0;
    while done < size {
        done += archive.data(size - done, |bytes| {
            magic.extend(bytes.iter().take(4 - magic.len()));
            hasher.update(bytes);
            file.write_all(bytes)
                .map_err(StoreError::io("write", &path))
        })?;
    }
    Ok(SpooledFile {
        path,
        digest: Digest::from_sha256(hasher.finalize().into()),
        size,
        compression: stream::detect(&magic),
    })
}
