//! Makes a backup, reads it back, and deletes those that have expired.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustic_core::repofile::SnapshotFile;
use rustic_core::{BackupOptions, PruneOptions, SnapshotOptions};
use safeguards::backup::{
    Backup, Report, RepositoryRequest, SafetyOverride, SaveRequest, expired, permit, shrunk_from,
};
use spec::Timestamp;
use sys::files::if_there;

use crate::error::{Error, Result};
use crate::lock::{HeldLocks, Lock};
use crate::read_back::require_written;
use crate::repair::{repair_backups, repair_files};
use crate::repository::{Listing, NEEDS_REPAIR, Place, Repository};
use crate::source::{DATA, Source};
use crate::survey::{Completeness, Survey};
use crate::{drills, tags, time, warnings, writer};

/// How long a job waits for a lock that it can't do without.
pub(crate) const LOCK_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn save(
    place: &Place,
    job: &RepositoryRequest,
    request: &SaveRequest,
    held: &HeldLocks,
) -> Result<Report> {
    let repository = match place.open()? {
        Some(repository) => repository,
        None => {
            become_writer(place, job, request, &[])?;
            place.create()?
        }
    };
    let lock = Lock::shared(&repository, held, LOCK_TIMEOUT)?;
    let listing = repository.listing()?;
    let earlier_writer = become_writer(place, job, request, &listing.backups)?;
    let was_damaged = prepare(&repository, &lock, &listing, job)?;

    let saved = upload(&repository, &listing, job, request)?;
    if let Err(error) = lock
        .require_held()
        .and_then(|()| verify(&repository, &saved, request))
    {
        // It must not pass for a good one.
        repository.files.delete_snapshots(&[saved.id])?;
        return Err(error);
    }
    let mut report = Report::of(tags::describe(&saved));
    if request.safety_override != Some(SafetyOverride::AcceptSize) {
        let mut earlier = listing.backups.iter();
        let previous = earlier.rfind(|backup| backup.owner_id == job.repository.owner_id);
        let full = job.repository.history.shrunk_from.as_ref().or(previous);
        report.shrunk_from = shrunk_from(full, &report.backups[0]).cloned();
    }
    if was_damaged {
        report.warnings = repair_backups(&repository)?;
        if_there(repository.backend.storage.remove(NEEDS_REPAIR))?;
    }
    report
        .warnings
        .extend(earlier_writer.and_then(|writer| offer(&listing.backups, &writer)));
    match expire(&repository, &lock, job, report.shrunk_from.as_ref()) {
        Err(locked @ Error::Locked(_)) => {
            let warning = format!("old backups stay until the next one, because {locked}");
            report.warnings.push(warning);
        }
        done => done?,
    }
    require_written(&repository)?;
    Ok(report)
}

/// Names the last backup of the writer that was replaced. It may have changes that the new one
/// lacks, and no restore by time finds it any more.
fn offer(backups: &[Backup], earlier_writer: &str) -> Option<String> {
    let last = backups
        .iter()
        .rfind(|backup| backup.owner_id == earlier_writer)?;
    Some(format!(
        "the last backup of the earlier writer is from {:.0} on {}; if that has newer data, restore it with `--backup {}`",
        last.taken_at,
        last.host,
        last.short_id()
    ))
}

/// Returns the ID of the writer until now, if that was another one.
fn become_writer(
    place: &Place,
    job: &RepositoryRequest,
    request: &SaveRequest,
    backups: &[Backup],
) -> Result<Option<String>> {
    let storage = &*place.backend.storage;
    let current = writer::find(storage, backups, &job.repository.owner_id)?;
    permit(
        backups,
        current.as_deref(),
        &job.repository.owner_id,
        &job.repository.history,
        request.safety_override,
    )?;
    let takes_over = request.safety_override == Some(SafetyOverride::TakeOver);
    writer::claim(storage, &job.repository.owner_id, takes_over)?;
    Ok(current.filter(|writer| *writer != job.repository.owner_id))
}

/// Makes sure that the new backup builds on no damaged data, and lets it use the uploads of an
/// interrupted one. Returns whether there was damage; the lock is then an exclusive one.
fn prepare(
    repository: &Repository,
    lock: &Lock,
    listing: &Listing,
    job: &RepositoryRequest,
) -> Result<bool> {
    let survey = Survey::of(repository)?;
    let is_reported = !repository.backend.storage.list(NEEDS_REPAIR)?.is_empty();
    let is_damaged = is_reported
        || job.repository.history.damage.is_some()
        || survey.has_damage()
        || !listing.unreadable.is_empty();
    if is_damaged {
        lock.make_exclusive(LOCK_TIMEOUT)?;
        repair_files(repository, listing, &survey, true)?;
    } else if survey.is_untidy() {
        match lock.make_exclusive(Duration::ZERO) {
            Err(Error::Locked(_)) => return Ok(false),
            taken => taken?,
        }
        repair_files(repository, listing, &survey, false)?;
        lock.make_shared()?;
    }
    Ok(is_damaged)
}

fn upload(
    repository: &Repository,
    listing: &Listing,
    job: &RepositoryRequest,
    request: &SaveRequest,
) -> Result<SnapshotFile> {
    let number = listing.backups.last().map_or(0, |last| last.number) + 1;
    let mut snapshot = SnapshotOptions::default().to_snapshot()?;
    snapshot.tags = tags::of(
        &job.repository.owner_id,
        number,
        &mounts(request),
        request.provenance.as_ref(),
    );
    snapshot.time = time::to_rustic(request.taken_at);
    let mut options = BackupOptions::default();
    // A file that is written through a mapping can change and keep its times.
    options.parent_opts.force = true;
    let source = Source::new(&request.sources)?;
    let index = repository.handle()?.to_indexed_ids()?;
    let archive = || index.archive(&options, &source, snapshot, &[PathBuf::from("/")]);
    Ok(warnings::listen_during(archive)??)
}

fn mounts(request: &SaveRequest) -> Vec<PathBuf> {
    let paths = request.sources.iter().map(|source| source.path.clone());
    paths.filter(|path| !path.as_os_str().is_empty()).collect()
}

/// Reads what is new back, and checks that the repository has all the rest.
fn verify(repository: &Repository, saved: &SnapshotFile, request: &SaveRequest) -> Result<()> {
    require_written(repository)?;
    let index = repository.handle()?.to_indexed()?;
    if !Completeness::new(repository, &index).has_all_of(saved.tree)? {
        return Err(Error::damage(
            "data that the new backup builds on is damaged",
        ));
    }
    for source in &request.sources {
        let node = index.node_from_path(saved.tree, &Path::new(DATA).join(&source.path));
        if !node.is_ok_and(|node| node.is_dir()) {
            let path = source.path.display();
            return Err(Error::Repository(format!(
                "/{path} is not a directory of the volume, so the mount there can't be backed up"
            )));
        }
    }
    Ok(())
}

/// Deletes old backups of this volume. Those of an earlier volume with the same name stay, so that
/// the empty database of a new cluster can't push them out.
fn expire(
    repository: &Repository,
    lock: &Lock,
    job: &RepositoryRequest,
    full: Option<&Backup>,
) -> Result<()> {
    let listing = repository.listing()?;
    let mut own = listing.backups.clone();
    own.retain(|backup| backup.owner_id == job.repository.owner_id);
    // The new backup, which always stays, is the last one that was read back.
    let drilled = job.repository.history.drilled.as_ref();
    let mut proven: Vec<&str> = drilled.iter().map(|proof| &*proof.backup_id).collect();
    // If the last drill has failed, its backup stays, so that a restore can warn of the later ones.
    let last_drilled = own.iter().rfind(|backup| backup.passed_drill.is_some());
    proven.extend(last_drilled.map(|backup| &*backup.id));
    let now = Timestamp::from(SystemTime::now());
    let old = expired(&own, job.repository.destination.keep, &proven, full, now);
    if old.is_empty() {
        return Ok(());
    }
    lock.make_exclusive(Duration::ZERO)?;
    let ids: Vec<_> = old.iter().map(|old| listing.snapshot(old).id).collect();
    repository.files.delete_snapshots(&ids)?;
    for backup in &old {
        drills::forget(&*repository.backend.storage, backup)?;
    }
    let options = PruneOptions::default();
    // The plan reads every backup, and fails if one is not complete.
    let plan = repository.files.prune_plan(&options).map_err(|error| {
        Error::damage(format!(
            "old data can't be deleted: {}",
            error.display_log()
        ))
    })?;
    Ok(repository.files.prune(&options, plan)?)
}
