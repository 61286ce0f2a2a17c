//! The layout of a repository, on any storage of named files.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::time::Duration;

use bytes::Bytes;
use rustic_core::{
    BytesList, ErrorKind, FileType, Id, ReadBackend, RusticError, RusticResult, WriteBackend,
};
use sys::files::if_there;

use crate::{key, warnings};

/// How long one access to the storage may take, with all its attempts.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// The size of the largest file that is read whole. restic's packs have at most 128 MiB.
pub(crate) const MAX_FILE_BYTES: u64 = 256 << 20;

/// The most files in one list: with our packs, 16 TiB.
const MAX_FILES: usize = 4 << 20;

/// The most passwords of a repository. Each one costs a key derivation.
const MAX_KEYS: usize = 64;

/// Fails if a list has grown beyond that of any real repository.
pub(crate) fn check_listing(files: usize) -> io::Result<()> {
    if files > MAX_FILES {
        return Err(io::Error::other(format!(
            "it lists more than {MAX_FILES} files"
        )));
    }
    Ok(())
}

/// Abandons a call that takes too long. One to a file server that is gone never returns, and would
/// block all later backups of this host.
pub(crate) fn within<T: Send + 'static>(
    limit: Duration,
    call: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, result) = mpsc::channel();
    std::thread::Builder::new().spawn(move || sender.send(call()))?;
    result
        .recv_timeout(limit)
        .map_err(|_| io::Error::other("the storage does not respond"))?
}

/// Files by their paths in the repository.
pub(crate) trait Storage: Send + Sync + 'static {
    /// The file names and sizes of all files at or below a path.
    fn list(&self, path: &str) -> io::Result<Vec<(String, u64)>>;
    /// A missing file gives [`io::ErrorKind::NotFound`].
    fn read(&self, path: &str, range: Option<Range<u64>>) -> io::Result<Bytes>;
    /// The file appears completely and durably, or not at all.
    fn write(&self, path: &str, content: Bytes) -> io::Result<()>;
    fn remove(&self, path: &str) -> io::Result<()>;
}

/// A storage whose calls end within a time limit.
pub(crate) struct TimeLimited {
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) limit: Duration,
}

impl TimeLimited {
    fn call<T: Send + 'static>(
        &self,
        path: &str,
        call: impl FnOnce(&dyn Storage, &str) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let storage = self.storage.clone();
        let path = path.to_owned();
        within(self.limit, move || call(&*storage, &path))
    }
}

impl Storage for TimeLimited {
    fn list(&self, path: &str) -> io::Result<Vec<(String, u64)>> {
        self.call(path, |storage, path| storage.list(path))
    }

    fn read(&self, path: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        self.call(path, |storage, path| storage.read(path, range))
    }

    fn write(&self, path: &str, content: Bytes) -> io::Result<()> {
        self.call(path, |storage, path| storage.write(path, content))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.call(path, |storage, path| storage.remove(path))
    }
}

/// What `rustic_core` sees of a storage.
pub(crate) struct Backend {
    location: String,
    pub(crate) storage: Arc<dyn Storage>,
    /// The first failure. `rustic_core` often reports only that one of its threads has ended.
    failure: OnceLock<String>,
    /// The files that lists leave out, because the library would fail on them.
    hidden: Mutex<BTreeSet<Id>>,
    /// The packs, indexes and backups that were written, and have not been read back.
    written: Mutex<Vec<(FileType, Id)>>,
    prefetched: Mutex<Vec<Prefetched>>,
}

/// A part of a pack that is about to be read in small pieces.
pub(crate) struct Prefetched {
    pub(crate) pack: Id,
    pub(crate) offset: u64,
    pub(crate) bytes: Bytes,
}

impl Backend {
    pub(crate) fn new(location: String, storage: Arc<dyn Storage>) -> Backend {
        Backend {
            location,
            storage,
            failure: OnceLock::new(),
            hidden: Mutex::default(),
            written: Mutex::default(),
            prefetched: Mutex::default(),
        }
    }

    /// Fails if the storage has failed. Then an error of the library says nothing about damage.
    pub(crate) fn check(&self) -> io::Result<()> {
        match self.failure.get() {
            Some(failure) => Err(io::Error::other(failure.clone())),
            None => Ok(()),
        }
    }

    /// Returns the files that lists leave out.
    pub(crate) fn hidden(&self) -> MutexGuard<'_, BTreeSet<Id>> {
        locked(&self.hidden)
    }

    /// Returns the packs, indexes and backups that were written since the last call.
    pub(crate) fn take_written(&self) -> Vec<(FileType, Id)> {
        std::mem::take(&mut locked(&self.written))
    }

    /// Answers reads from these bytes, until the next call.
    pub(crate) fn set_prefetched(&self, parts: Vec<Prefetched>) {
        *locked(&self.prefetched) = parts;
    }

    /// Reads a file, or a part of it; `None` if it is missing or too short.
    pub(crate) fn fetch(
        &self,
        kind: FileType,
        id: Id,
        range: Option<Range<u64>>,
    ) -> RusticResult<Option<Bytes>> {
        self.attempt(|storage| match storage.read(&path(kind, id), range) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            // The store may send other content each time, so every read is checked.
            Ok(file) if kind == FileType::Key => key::check_cost(&file).map(|()| Some(file)),
            read => if_there(read),
        })
    }

    fn require(&self, kind: FileType, id: Id, range: Option<Range<u64>>) -> RusticResult<Bytes> {
        self.fetch(kind, id, range)?.ok_or_else(|| {
            let message = format!("{} is missing or too short", path(kind, id));
            RusticError::new(ErrorKind::Backend, message)
        })
    }

    /// After a failure, nothing more is tried.
    fn attempt<T>(&self, action: impl FnOnce(&dyn Storage) -> io::Result<T>) -> RusticResult<T> {
        let done = self.check().and_then(|()| action(&*self.storage));
        done.map_err(|error| {
            let failure = self.failure.get_or_init(|| error.to_string());
            RusticError::new(ErrorKind::Backend, failure.as_str())
        })
    }
}

pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the path of a file in the repository.
pub(crate) fn path(kind: FileType, id: Id) -> String {
    let name = id.to_hex();
    match kind {
        FileType::Config => "config".to_owned(),
        FileType::Pack => format!("data/{}/{}", &name[..2], name.as_str()),
        _ => format!("{}/{}", kind.dirname(), name.as_str()),
    }
}

impl ReadBackend for Backend {
    fn location(&self) -> String {
        self.location.clone()
    }

    fn list_with_size(&self, kind: FileType) -> RusticResult<Vec<(Id, u32)>> {
        let files = self.attempt(|storage| match storage.list(kind.dirname())? {
            keys if kind == FileType::Key && keys.len() > MAX_KEYS => {
                Err(io::Error::other(format!(
                    "it has more than {MAX_KEYS} files in `keys`; remove those that aren't used"
                )))
            }
            files => Ok(files),
        })?;
        let hidden = self.hidden();
        let ours = files.into_iter().filter_map(|(name, size)| {
            let id = match kind {
                FileType::Config => (name == "config").then(Id::default),
                _ => name.parse().ok().filter(|id| !hidden.contains(id)),
            };
            Some((id?, u32::try_from(size).unwrap_or(u32::MAX)))
        });
        Ok(ours.collect())
    }

    fn read_full(&self, kind: FileType, &id: &Id) -> RusticResult<Bytes> {
        self.require(kind, id, None)
    }

    fn read_partial(
        &self,
        kind: FileType,
        &id: &Id,
        _: bool,
        offset: u32,
        length: u32,
    ) -> RusticResult<Bytes> {
        let range = u64::from(offset)..u64::from(offset) + u64::from(length);
        let known = locked(&self.prefetched).iter().find_map(|part| {
            let start = range.start.checked_sub(part.offset)? as usize;
            let end = start + length as usize;
            (part.pack == id && end <= part.bytes.len()).then(|| part.bytes.slice(start..end))
        });
        known.map_or_else(|| self.require(kind, id, Some(range)), Ok)
    }

    fn warmup_path(&self, kind: FileType, &id: &Id) -> String {
        path(kind, id)
    }
}

impl WriteBackend for Backend {
    fn write_bytes(
        &self,
        kind: FileType,
        &id: &Id,
        _: bool,
        content: BytesList,
    ) -> RusticResult<()> {
        self.attempt(|storage| match (kind, warnings::first()) {
            (FileType::Snapshot, Some(warning)) => Err(io::Error::other(format!(
                "the backup is incomplete: {warning}"
            ))),
            _ => storage.write(&path(kind, id), content.into_vec().concat().into()),
        })?;
        if matches!(kind, FileType::Pack | FileType::Index | FileType::Snapshot) {
            locked(&self.written).push((kind, id));
        }
        Ok(())
    }

    fn remove(&self, kind: FileType, &id: &Id, _: bool) -> RusticResult<()> {
        locked(&self.written).retain(|written| *written != (kind, id));
        self.attempt(|storage| storage.remove(&path(kind, id)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_hangs_is_abandoned() {
        let (mut silent, _open) = io::pipe().unwrap();
        let read = within(Duration::from_millis(1), move || {
            io::copy(&mut silent, &mut io::sink())
        });
        assert_eq!(
            read.unwrap_err().to_string(),
            "the storage does not respond"
        );
    }
}
