//! Opens or creates a repository, and lists its backups.

use std::sync::Arc;

use rustic_core::repofile::{Chunker, MasterKey, RepoFile, SnapshotFile};
use rustic_core::{
    ConfigOptions, Credentials, FileType, Id, KeyOptions, OpenStatus, ReadBackend,
    RepositoryBackends, RepositoryOptions, WriteBackend,
};
use safeguards::backup::{Backup, Cause, Destination, Keys, Location};
use sys::parallel::at_most;

use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::key::{self, Cipher};
use crate::s3::S3;
use crate::storage::{Backend, Storage, TIMEOUT, TimeLimited, within};
use crate::tags;

/// Databases change scattered pages in place. With restic's chunks of 1 MiB, a few thousand changed
/// rows would upload a whole table again.
const CHUNK_SIZE: &str = "32KiB";

/// Several packs are in memory at once.
const PACK_SIZE: &str = "4MiB";

/// The file that tells the next backup to repair damage.
pub(crate) const NEEDS_REPAIR: &str = "needs-repair";

/// How many small files are read at once.
pub(crate) const DOWNLOADS: usize = 16;

/// The place of a repository, which may not exist yet.
pub(crate) struct Place {
    pub(crate) backend: Arc<Backend>,
    password: String,
}

/// A repository whose key is known.
pub(crate) struct Repository {
    pub(crate) backend: Arc<Backend>,
    pub(crate) cipher: Cipher,
    pub(crate) files: rustic_core::Repository<OpenStatus>,
}

/// The backups of a repository.
#[derive(Default)]
pub(crate) struct Listing {
    /// The backups, the oldest first.
    pub(crate) backups: Vec<Backup>,
    /// The backups in the form that `rustic_core` uses.
    pub(crate) snapshots: Vec<SnapshotFile>,
    /// The files in `snapshots/` that are damaged.
    pub(crate) unreadable: Vec<Id>,
}

impl Listing {
    pub(crate) fn snapshot(&self, backup: &Backup) -> &SnapshotFile {
        let index = self.backups.iter().position(|other| other.id == backup.id);
        &self.snapshots[index.expect("the backup is from this listing")]
    }
}

impl Place {
    /// Finds the repository of the volumes with a name.
    pub(crate) fn of(destination: &Destination, volume: &str) -> Result<Place> {
        let location = Location::parse(&destination.to)?;
        let keys = Keys::parse(&destination.secret, &location)?;
        let name = volume.to_owned();
        let storage: Arc<dyn Storage> = match location {
            Location::Directory(parent) => {
                Arc::new(within(TIMEOUT, move || Directory::open(&parent, &name))?)
            }
            Location::S3 {
                endpoint,
                bucket,
                prefix,
            } => Arc::new(S3::open(&endpoint, &bucket, prefix + &name, &keys)?),
        };
        let bounded = Arc::new(TimeLimited {
            storage,
            limit: TIMEOUT,
        });
        Ok(Place {
            backend: Arc::new(Backend::new(destination.repository(volume), bounded)),
            password: keys.password,
        })
    }

    /// Returns `None` if there is no repository.
    pub(crate) fn open(&self) -> Result<Option<Repository>> {
        let closed = closed(&self.backend)?;
        if closed.config_id()?.is_none() {
            if self.backend.list(FileType::Snapshot)?.is_empty() {
                return Ok(None);
            }
            let why = "it has backups, but its file `config` is missing; put that back";
            return Err(Error::Repository(why.to_owned()));
        }
        self.hide_damaged_keys()?;
        let files = closed.open(&Credentials::Password(self.password.clone()))?;
        Repository::new(self.backend.clone(), files).map(Some)
    }

    fn hide_damaged_keys(&self) -> Result<()> {
        for id in self.backend.list(FileType::Key)? {
            let content = self.backend.fetch(FileType::Key, id, None)?;
            if content.is_none_or(|content| key::name_of(&content) != id) {
                self.backend.hidden().insert(id);
            }
        }
        if self.backend.list(FileType::Key)?.is_empty() {
            let why = "its file in `keys` is missing or damaged; put that back";
            return Err(Error::Repository(why.to_owned()));
        }
        Ok(())
    }

    /// The caller must be the only writer.
    pub(crate) fn create(&self) -> Result<Repository> {
        let mut config = ConfigOptions::default();
        config.set_chunker = Some(Chunker::FixedSize);
        config.set_chunk_size = CHUNK_SIZE.parse().ok();
        config.set_datapack_size = PACK_SIZE.parse().ok();
        config.set_datapack_growfactor = Some(0);
        // The key of an interrupted attempt would fit the password, but not the new repository.
        for key in self.backend.list(FileType::Key)? {
            self.backend.remove(FileType::Key, &key, false)?;
        }
        let master = MasterKey::new();
        let (id, file) = key::seal(&master, &self.password)?;
        self.backend
            .write_bytes(FileType::Key, &id, false, file.into())?;
        let credentials = Credentials::Masterkey(master);
        let files = closed(&self.backend)?.init(&credentials, &KeyOptions::default(), &config)?;
        Repository::new(self.backend.clone(), files)
    }

    /// Replaces the library's error by the failure of the storage that has caused it. If the result
    /// shows damage, the next backup is told to repair it.
    pub(crate) fn conclude<T>(&self, result: Result<T>) -> Result<T> {
        self.backend.check()?;
        if matches!(&result, Err(Error::Refused(failure)) if failure.cause == Cause::Damage) {
            // This fails with read-only access. The writer then finds the damage within a month.
            let _ = self.backend.storage.write(NEEDS_REPAIR, "\n".into());
        }
        result
    }
}

fn closed(backend: &Arc<Backend>) -> Result<rustic_core::Repository<()>> {
    let options = RepositoryOptions::default().no_cache(true);
    let backends = RepositoryBackends::new(backend.clone(), None);
    Ok(rustic_core::Repository::new(&options, &backends)?)
}

impl Repository {
    fn new(
        backend: Arc<Backend>,
        files: rustic_core::Repository<OpenStatus>,
    ) -> Result<Repository> {
        Ok(Repository {
            backend,
            cipher: Cipher::new(&files.key())?,
            files,
        })
    }

    /// Returns another handle, because the library uses one up to load the index.
    pub(crate) fn handle(&self) -> Result<rustic_core::Repository<OpenStatus>> {
        Ok(closed(&self.backend)?.open(&Credentials::Masterkey(self.files.key()))?)
    }

    pub(crate) fn listing(&self) -> Result<Listing> {
        let mut snapshots = Vec::new();
        let unreadable = self.read_all(DOWNLOADS, |id, snapshot: SnapshotFile| {
            snapshots.push(SnapshotFile {
                id: id.into(),
                ..snapshot
            });
        })?;
        snapshots.sort_by_cached_key(|snapshot| tags::describe(snapshot).order());
        let mut backups: Vec<Backup> = snapshots.iter().map(tags::describe).collect();
        crate::drills::read(&*self.backend.storage, &mut backups)?;
        Ok(Listing {
            backups,
            snapshots,
            unreadable,
        })
    }

    /// Reads all files of a kind, some `at_once`. Returns those that are damaged, and hides them
    /// from the library, so that they spoil nothing else.
    pub(crate) fn read_all<F: RepoFile>(
        &self,
        at_once: usize,
        mut each: impl FnMut(Id, F),
    ) -> Result<Vec<Id>> {
        let mut unreadable = Vec::new();
        for batch in self.backend.list(F::TYPE)?.chunks(at_once) {
            let read = |id: &Id| self.files.get_file::<F>(&(*id).into());
            for (id, file) in batch.iter().zip(at_most(at_once, batch, read)) {
                match file {
                    Ok(file) => each(*id, file),
                    Err(_) => unreadable.push(*id),
                }
            }
        }
        self.backend.check()?;
        if !unreadable.is_empty() {
            // The writer may just have deleted them.
            let listed = self.backend.list(F::TYPE)?;
            unreadable.retain(|id| listed.contains(id));
            self.backend.hidden().extend(&unreadable);
        }
        Ok(unreadable)
    }

    /// Returns those of some files whose content doesn't match their names. Missing ones count too.
    pub(crate) fn find_damaged(&self, files: &[(FileType, Id)]) -> Result<Vec<(FileType, Id)>> {
        /// Packs are large, and are read whole.
        const AT_ONCE: usize = 4;
        let is_intact = |&(kind, id): &(FileType, Id)| -> Result<bool> {
            let content = self.backend.fetch(kind, id, None)?;
            Ok(content.is_some_and(|content| key::name_of(&content) == id))
        };
        let mut damaged = Vec::new();
        for (file, first) in files.iter().zip(at_most(AT_ONCE, files, is_intact)) {
            // The fault may have been on the way here.
            if !first? && !is_intact(file)? {
                damaged.push(*file);
            }
        }
        Ok(damaged)
    }
}
