//! Carries out a job.

use rustic_core::repofile::SnapshotFile;
use rustic_core::{FileType, Id};
use safeguards::backup::{
    Action, Backup, BackupSelector, History, Outcome, Report, Repository, RepositoryRequest,
    choose, doubt, permit,
};

use crate::error::Result;
use crate::lock::{HeldLocks, Lock};
use crate::read_back::read_back;
use crate::repository::{Listing, Place};
use crate::restore::restore;
use crate::save::{LOCK_TIMEOUT, save};
use crate::storage::path;
use crate::{confine, drills, writer};

/// Confines this process and carries out a job. A process can call this once, and must have no
/// other threads: `on_confined` is the place to start them.
///
/// # Errors
/// Earlier backups stay usable.
pub fn run(job: &RepositoryRequest, held: &HeldLocks, on_confined: impl FnOnce()) -> Outcome {
    let place = Place::of(
        &job.repository.destination,
        job.repository.of.repository_name(),
    )?;
    confine::enter(job)?;
    on_confined();
    let done = match &job.action {
        Action::Save(request) => save(&place, job, request, held),
        _ => read(&place, job, held),
    };
    Ok(place.conclude(done)?)
}

fn read(place: &Place, job: &RepositoryRequest, held: &HeldLocks) -> Result<Report> {
    let repository = place.open()?;
    let _lock = match (&repository, &job.action) {
        (None, _) | (_, Action::List | Action::Probe(_)) => None,
        (Some(repository), _) => Lock::for_reading(repository, held, LOCK_TIMEOUT)?,
    };
    let listing = match &repository {
        Some(repository) => repository.listing()?,
        None => Listing::default(),
    };
    match (&job.action, &repository) {
        (Action::Restore(request), _) => {
            let (backup, snapshot) = find(
                place,
                &listing,
                &request.wanted,
                &job.repository.owner_id,
                &job.repository.history,
            )?;
            let repository = repository.expect("a repository that has a backup exists");
            restore(&repository, backup, snapshot, request)?;
            let name = job.repository.of.repository_name();
            Ok(Report {
                warnings: Vec::from_iter(doubt(backup, &listing.backups, name)),
                ..Report::of(backup.clone())
            })
        }
        (
            Action::NoteDrill {
                backup_id,
                has_passed,
            },
            _,
        ) => {
            // A restored cluster only reads the backups of the old one.
            let is_own = |backup: &&Backup| {
                backup.id == *backup_id && backup.owner_id == job.repository.owner_id
            };
            if let Some(backup) = listing.backups.iter().find(is_own) {
                drills::note(&*place.backend.storage, backup, *has_passed)?;
            }
            Ok(Report::default())
        }
        (Action::ReadBack(parts), repository) => {
            // A damaged file may be what hides the backups.
            if listing.unreadable.is_empty() {
                job.repository
                    .history
                    .require_backups(&listing.backups, &job.repository.owner_id)?;
            }
            match repository {
                Some(repository) => read_back(repository, &listing, job, parts),
                None => Ok(Report::default()),
            }
        }
        (Action::Probe(safety_override), _) => {
            let backups = &listing.backups;
            let writer = writer::find(&*place.backend.storage, backups, &job.repository.owner_id)?;
            permit(
                backups,
                writer.as_deref(),
                &job.repository.owner_id,
                &job.repository.history,
                *safety_override,
            )?;
            Ok(Report::default())
        }
        _ => {
            if listing.backups.is_empty() && listing.unreadable.is_empty() {
                let Repository {
                    history, owner_id, ..
                } = &job.repository;
                history.require_backups(&[], owner_id)?;
            }
            let unreadable = listing.unreadable.iter();
            let warning = |id: &Id| {
                let path = path(FileType::Snapshot, *id);
                format!("the file {path} is damaged, and is left out")
            };
            Ok(Report {
                warnings: unreadable.map(warning).collect(),
                backups: listing.backups,
                ..Report::default()
            })
        }
    }
}

/// Finds the backup that a volume means.
pub(crate) fn find<'a>(
    place: &Place,
    listing: &'a Listing,
    wanted: &BackupSelector,
    owner_id: &str,
    history: &History,
) -> Result<(&'a Backup, &'a SnapshotFile)> {
    let writer = writer::find(&*place.backend.storage, &listing.backups, owner_id)?;
    let backup = choose(
        &listing.backups,
        wanted,
        writer.as_deref(),
        owner_id,
        history,
    )?;
    Ok((backup, listing.snapshot(backup)))
}
