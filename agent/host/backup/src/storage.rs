//! The layout of a repository, on any storage of named files.

use std::io;
use std::ops::Range;
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use bytes::Bytes;
use rustic_core::{
    BytesList, ErrorKind, FileType, Id, ReadBackend, RusticError, RusticResult, WriteBackend,
};

use crate::warnings;

/// How long one access to the storage may take, with all its attempts.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20 * 60);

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
    fn read(&self, path: &str, range: Option<Range<u64>>) -> io::Result<Bytes>;
    /// The file appears completely and durably, or not at all.
    fn write(&self, path: &str, content: Bytes) -> io::Result<()>;
    fn remove(&self, path: &str) -> io::Result<()>;
}

pub(crate) struct Backend {
    pub(crate) location: String,
    pub(crate) storage: Arc<dyn Storage>,
    /// The first failure. `rustic_core` often reports only that one of its threads has ended.
    pub(crate) failure: OnceLock<String>,
}

impl Backend {
    /// After a failure, nothing more is tried.
    fn attempt<T: Send + 'static>(
        &self,
        action: impl FnOnce(&dyn Storage) -> io::Result<T> + Send + 'static,
    ) -> RusticResult<T> {
        let storage = self.storage.clone();
        let failure = match self.failure.get() {
            Some(failure) => failure,
            None => match within(TIMEOUT, move || action(&*storage)) {
                Ok(done) => return Ok(done),
                Err(error) => self.failure.get_or_init(|| error.to_string()),
            },
        };
        Err(RusticError::new(ErrorKind::Backend, failure.as_str()))
    }
}

fn path(kind: FileType, id: Id) -> String {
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
        let files = self.attempt(move |storage| storage.list(kind.dirname()))?;
        let ours = files.into_iter().filter_map(|(name, size)| {
            let id = match kind {
                FileType::Config => (name == "config").then(Id::default),
                _ => name.parse().ok(),
            };
            Some((id?, u32::try_from(size).unwrap_or(u32::MAX)))
        });
        Ok(ours.collect())
    }

    fn read_full(&self, kind: FileType, &id: &Id) -> RusticResult<Bytes> {
        self.attempt(move |storage| storage.read(&path(kind, id), None))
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
        self.attempt(move |storage| storage.read(&path(kind, id), Some(range)))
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
        self.attempt(move |storage| match (kind, warnings::first()) {
            (FileType::Snapshot, Some(warning)) => Err(io::Error::other(format!(
                "the backup is incomplete: {warning}"
            ))),
            _ => storage.write(&path(kind, id), content.into_vec().concat().into()),
        })
    }

    fn remove(&self, kind: FileType, &id: &Id, _: bool) -> RusticResult<()> {
        self.attempt(move |storage| storage.remove(&path(kind, id)))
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
