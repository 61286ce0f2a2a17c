//! Checksums of selected files: of their names, content, modes, owners and links, but not of their
//! times.
//!
//! A file whose inode, size and times are unchanged is not read again. Programs can't set the time
//! of the last status change (ctime), so `touch -r` hides no change.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use images::Digest;
use jiff::Timestamp;
use sha2::{Digest as _, Sha256};
use sys::files::{Durable, replace};

use super::select::{Entry, Selected};
use super::tree::{Stat, Tree};
use crate::error::{Error, Result};

/// A file that changed less than this many seconds ago could change again and keep its times, on a
/// file system with a coarse clock.
const SETTLED_AFTER: i64 = 2;
/// Records that a build didn't use are dropped when there are this many more of them than of used
/// ones.
const SPARE_RECORDS: usize = 10_000;

/// The parts of a [`Stat`] that change with the file.
type Version = [u8; 56];
type Hash = [u8; 32];
const RECORD_SIZE: usize = size_of::<Version>() + size_of::<Hash>();

/// The hashes of the files of one tree.
#[derive(Debug, Default)]
pub(crate) struct Checksums {
    /// Where they are kept between builds.
    file: Option<PathBuf>,
    known: Mutex<HashMap<Version, CachedChecksum>>,
}

#[derive(Debug, Clone, Copy)]
struct CachedChecksum {
    hash: Hash,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum State {
    Unused,
    Used,
    New,
    /// The file is too new for its hash to be kept.
    Unsettled,
}

impl Checksums {
    /// Reads what earlier builds have saved. If that fails, all files are read again.
    pub(crate) fn load(file: PathBuf) -> Checksums {
        let bytes = fs::read(&file).unwrap_or_default();
        let record = |record: &[u8; RECORD_SIZE]| {
            let known = CachedChecksum {
                hash: *record.last_chunk()?,
                state: State::Unused,
            };
            Some((*record.first_chunk()?, known))
        };
        let (records, _) = bytes.as_chunks();
        Checksums {
            file: Some(file),
            known: Mutex::new(records.iter().filter_map(record).collect()),
        }
    }

    /// Saves the hashes, if there are new ones.
    pub(crate) fn save(&self) -> Result<()> {
        let known = self.known();
        let count = |state| known.values().filter(|known| known.state == state).count();
        let Some(file) = self.file.as_ref().filter(|_| count(State::New) > 0) else {
            return Ok(());
        };
        let keep_unused = count(State::Unused) < count(State::Used) + SPARE_RECORDS;
        let mut bytes = Vec::new();
        for (version, CachedChecksum { hash, state }) in known.iter() {
            if *state != State::Unsettled && (keep_unused || *state != State::Unused) {
                bytes.extend(version.iter().chain(hash));
            }
        }
        replace(file, &bytes, Durable::Yes).map_err(Error::io("write", file))
    }

    /// The checksum of a selection. `check` is called for each file, and can cancel.
    pub(crate) fn of(
        &self,
        tree: &Tree,
        selected: &[Selected],
        check: impl Fn() -> Result<()>,
    ) -> Result<Digest> {
        let mut hasher = Sha256::new();
        for one in selected {
            let is_file = matches!(one, Selected::File(_));
            field(&mut hasher, &[u8::from(is_file)]);
            field(&mut hasher, &one.entries().len().to_le_bytes());
            for entry in one.entries() {
                check()?;
                self.add(&mut hasher, tree, entry)
                    .map_err(Error::io("read", &entry.path))?;
            }
        }
        Ok(Digest::from_sha256(hasher.finalize().into()))
    }

    fn add(&self, hasher: &mut Sha256, tree: &Tree, entry: &Entry) -> io::Result<()> {
        let stat = &entry.stat;
        field(hasher, entry.name.as_os_str().as_bytes());
        let first_name = entry.hard_link.clone().unwrap_or_default();
        field(hasher, first_name.as_os_str().as_bytes());
        for number in [stat.mode, stat.owner.0, stat.owner.1] {
            hasher.update(number.to_le_bytes());
        }
        hasher.update(self.hash(tree, entry)?);
        Ok(())
    }

    fn hash(&self, tree: &Tree, entry: &Entry) -> io::Result<Hash> {
        let version = version(&entry.stat);
        if let Some(known) = self.known().get_mut(&version) {
            if known.state == State::Unused {
                known.state = State::Used;
            }
            return Ok(known.hash);
        }
        let state = if entry.stat.changed.0 + SETTLED_AFTER < Timestamp::now().as_second() {
            State::New
        } else {
            State::Unsettled
        };
        let hash = read_and_hash(tree, entry)?;
        self.known().insert(version, CachedChecksum { hash, state });
        Ok(hash)
    }

    fn known(&self) -> MutexGuard<'_, HashMap<Version, CachedChecksum>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn version(stat: &Stat) -> Version {
    let numbers = [
        stat.identity.0,
        stat.identity.1,
        stat.size,
        stat.modified.0.cast_unsigned(),
        stat.modified.1.cast_unsigned(),
        stat.changed.0.cast_unsigned(),
        stat.changed.1.cast_unsigned(),
    ];
    std::array::from_fn(|index| numbers[index / 8].to_le_bytes()[index % 8])
}

/// Hashes what [`Stat`] doesn't show: content and extended attributes.
fn read_and_hash(tree: &Tree, entry: &Entry) -> io::Result<Hash> {
    let mut hasher = Sha256::new();
    match entry.stat.kind() {
        libc::S_IFREG => hasher.update(hash_file(tree.content(&entry.path)?)?),
        libc::S_IFLNK => field(
            &mut hasher,
            tree.link_target(&entry.path)?.as_os_str().as_bytes(),
        ),
        _ => hasher.update(entry.stat.device.to_le_bytes()),
    }
    for (name, value) in tree.attributes(&entry.path)? {
        field(&mut hasher, name.as_bytes());
        field(&mut hasher, &value);
    }
    Ok(hasher.finalize().into())
}

/// The SHA-256 of a file's content.
pub(crate) fn hash_file(mut file: File) -> io::Result<Hash> {
    let mut hasher = Sha256::new();
    let mut buffer = [0; 32 << 10];
    loop {
        match file.read(&mut buffer) {
            Ok(0) => return Ok(hasher.finalize().into()),
            Ok(length) => hasher.update(&buffer[..length]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// Hashes a field with its length, so that it can't be confused with the next field.
fn field(hasher: &mut Sha256, bytes: &[u8]) {
    hasher.update(bytes.len().to_le_bytes());
    hasher.update(bytes);
}
