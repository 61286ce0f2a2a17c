//! Opens a repository, and carries out a job.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rustic_core::jiff::tz::TimeZone;
use rustic_core::jiff::{Span, Timestamp, Zoned};
use rustic_core::repofile::{Chunker, MasterKey, SnapshotFile};
use rustic_core::{
    BackupOptions, ConfigOptions, Credentials, FileType, KeepOptions, KeyOptions, OpenStatus,
    PathList, PruneOptions, ReadBackend, RepairIndexOptions, Repository, RepositoryBackends,
    RepositoryOptions, RusticError, SnapshotOptions, TimeOption, WriteBackend,
};
use spec::backup::{Action, Backup, Job, Keep, Keys, Location};

use crate::directory::Directory;
use crate::s3::S3;
use crate::storage::{Backend, Storage, TIMEOUT, within};
use crate::{key, restore, warnings};

/// Databases change scattered pages in place. With restic's chunks of 1 MiB, a few thousand changed
/// rows would upload a whole table again.
const CHUNK_SIZE: &str = "32KiB";

/// Several packs are in memory at once.
const PACK_SIZE: &str = "4MiB";

/// Begins the tag with the ID of the volume.
const VOLUME_TAG: &str = "volume:";

/// Why a job has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The location or the keys are invalid.
    #[error(transparent)]
    Invalid(#[from] spec::backup::BackupError),
    /// No key of the repository fits.
    #[error("wrong password: use the one with which the first backup was made")]
    WrongPassword,
    /// The storage or a local disk has failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The repository can't be used.
    #[error("{0}")]
    Repository(String),
}

impl From<Box<RusticError>> for Error {
    fn from(error: Box<RusticError>) -> Error {
        match error.is_incorrect_password() {
            true => Error::WrongPassword,
            false => Error::Repository(error.display_log()),
        }
    }
}

/// Carries out a job, and returns the backups that it has made, listed or restored, oldest first.
/// A process can call this once.
///
/// # Errors
/// See [`Error`]. Earlier backups stay usable.
pub fn run(job: &Job) -> Result<Vec<Backup>, Error> {
    let location = Location::parse(&job.destination.to)?;
    let keys = Keys::parse(&job.destination.secret, &location)?;
    let storage: Arc<dyn Storage> = match &location {
        Location::Directory(parent) => {
            let (parent, name) = (parent.clone(), job.volume.clone());
            Arc::new(within(TIMEOUT, move || Directory::open(&parent, &name))?)
        }
        Location::S3 {
            endpoint,
            bucket,
            prefix,
        } => Arc::new(S3::open(
            endpoint,
            bucket,
            format!("{prefix}{}", job.volume),
            &keys,
        )?),
    };
    let backend = Arc::new(Backend {
        location: job.repository(),
        storage,
        failure: OnceLock::new(),
    });
    let done = carry_out(job, &backend, &keys.password);
    backend.failure.get().map_or(
        done,
        |failure| Err(io::Error::other(failure.clone()).into()),
    )
}

fn carry_out(job: &Job, backend: &Arc<Backend>, password: &str) -> Result<Vec<Backup>, Error> {
    let options = RepositoryOptions::default().no_cache(true);
    let closed = Repository::new(&options, &RepositoryBackends::new(backend.clone(), None))?;
    let repository = match (closed.config_id()?, &job.action) {
        (Some(_), _) => closed.open(&Credentials::Password(password.to_owned()))?,
        (None, _) if !backend.list(FileType::Snapshot)?.is_empty() => {
            return Err(Error::Repository(
                "it has backups, but its file `config` is missing; put that back".to_owned(),
            ));
        }
        (None, Action::Save { .. }) => create(closed, backend, password)?,
        (None, _) => return Ok(Vec::new()),
    };
    let mut snapshots = match &job.action {
        Action::Save {
            source,
            volume_id,
            taken_ms,
        } => {
            let (saved, repository) = save(repository, source, volume_id, *taken_ms)?;
            forget(&repository, volume_id, job.destination.keep)?;
            vec![saved]
        }
        Action::List => repository.get_all_snapshots()?,
        Action::Restore { id, target } => {
            let snapshot = repository.get_snapshot_from_str(id, |_| true)?;
            restore::restore(&repository.to_indexed()?, &snapshot, target)?;
            vec![snapshot]
        }
    };
    snapshots.sort_by(|one, other| one.time.cmp(&other.time));
    Ok(snapshots.iter().map(describe).collect())
}

fn create(
    closed: Repository<()>,
    backend: &Backend,
    password: &str,
) -> Result<Repository<OpenStatus>, Error> {
    let mut config = ConfigOptions::default();
    config.set_chunker = Some(Chunker::FixedSize);
    config.set_chunk_size = CHUNK_SIZE.parse().ok();
    config.set_datapack_size = PACK_SIZE.parse().ok();
    config.set_datapack_growfactor = Some(0);
    // The key of an interrupted attempt would fit the password, but not the new repository.
    for key in backend.list(FileType::Key)? {
        backend.remove(FileType::Key, &key, false)?;
    }
    let master = MasterKey::new();
    let (id, file) = key::seal(&master, password)?;
    backend.write_bytes(FileType::Key, &id, false, file.into())?;
    Ok(closed.init(
        &Credentials::Masterkey(master),
        &KeyOptions::default(),
        &config,
    )?)
}

fn save(
    repository: Repository<OpenStatus>,
    source: &Path,
    volume_id: &str,
    taken_ms: i64,
) -> Result<(SnapshotFile, Repository<OpenStatus>), Error> {
    let mut snapshot = SnapshotOptions::default()
        .add_tags(&format!("{VOLUME_TAG}{volume_id}"))?
        .to_snapshot()?;
    snapshot.time = Timestamp::from_millisecond(taken_ms)
        .map_err(io::Error::other)?
        .to_zoned(TimeZone::UTC);
    let mut options = BackupOptions::default().as_path(PathBuf::from("/"));
    // A file that is written through a mapping can change and keep its times.
    options.parent_opts.force = true;
    options.ignore_save_opts.set_ctime = Some(TimeOption::Mtime);
    let schedule = source.join(spec::backup::SCHEDULE_FILE);
    options.excludes.globs = vec![format!("!{}", literal_glob(&schedule))];
    // Packs that the storage has lost are uploaded again, and those of a failed attempt are not.
    repository.repair_index(&RepairIndexOptions::default(), false)?;
    warnings::listen()?;
    let repository = repository.to_indexed_ids()?;
    let saved = repository.backup(&options, &PathList::from_iter([source]), snapshot)?;
    Ok((saved, repository.drop_index()))
}

/// Returns a pattern that matches only this path: see gitignore(5).
fn literal_glob(path: &Path) -> String {
    let mut glob = String::new();
    for character in path.to_string_lossy().chars() {
        if r"\*?[]{}".contains(character) {
            glob.push('\\');
        }
        glob.push(character);
    }
    glob
}

/// Deletes old backups of this volume. Those of an earlier volume with the same name stay, so that
/// the empty database of a new cluster can't push them out.
fn forget(repository: &Repository<OpenStatus>, volume_id: &str, keep: Keep) -> Result<(), Error> {
    if keep == Keep::default() {
        return Ok(());
    }
    let count = |count: u32| (count > 0).then(|| i32::try_from(count).unwrap_or(i32::MAX));
    // Otherwise a backup right after an accident would replace the good one of the same day.
    let by_calendar = Keep { last: 0, ..keep } != Keep::default();
    let rules = KeepOptions::default()
        .keep_within(by_calendar.then(|| Span::new().hours(24)))
        .keep_last(count(keep.last))
        .keep_hourly(count(keep.hourly))
        .keep_daily(count(keep.daily))
        .keep_weekly(count(keep.weekly))
        .keep_monthly(count(keep.monthly))
        .keep_yearly(count(keep.yearly));
    // A backup from a host with a wrong clock must not count as the newest for ever.
    let now = Zoned::now();
    let own = repository
        .get_matching_snapshots(|it| describe(it).volume_id == volume_id && it.time <= now)?;
    let old = rules.apply(own, &now)?.into_iter().filter(|it| !it.keep);
    let old: Vec<_> = old.map(|it| it.snapshot.id).collect();
    if !old.is_empty() {
        repository.delete_snapshots(&old)?;
        let options = PruneOptions::default();
        repository.prune(&options, repository.prune_plan(&options)?)?;
    }
    Ok(())
}

fn describe(snapshot: &SnapshotFile) -> Backup {
    let summary = snapshot.summary.as_ref();
    let volume_id = snapshot
        .tags
        .iter()
        .find_map(|tag| tag.strip_prefix(VOLUME_TAG));
    Backup {
        id: snapshot.id.to_hex().to_string(),
        taken_ms: snapshot.time.timestamp().as_millisecond(),
        volume_id: volume_id.unwrap_or_default().to_owned(),
        host: snapshot.hostname.clone(),
        bytes: summary.map_or(0, |it| it.total_bytes_processed),
        added_bytes: summary.map_or(0, |it| it.data_added_packed),
    }
}
