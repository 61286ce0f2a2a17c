//! Carries out a job.

use rustic_core::repofile::SnapshotFile;
use rustic_core::{FileType, Id};
use spec::backup::{Action, Backup, History, Job, Outcome, Report, Wanted, choose};

use crate::error::Result;
use crate::lock::{HeldLocks, Lock};
use crate::read_back::read_back;
use crate::repository::{Listing, Place};
use crate::restore::restore;
use crate::save::{PATIENCE, save};
use crate::storage::path;
use crate::writer;

/// Carries out a job. A process can call this once.
///
/// # Errors
/// Earlier backups stay usable.
pub fn run(job: &Job, held: &HeldLocks) -> Outcome {
    let place = Place::of(&job.destination, &job.volume)?;
    let done = match &job.action {
        Action::Save(request) => save(&place, job, request, held),
        _ => read(&place, job, held),
    };
    Ok(place.conclude(done)?)
}

fn read(place: &Place, job: &Job, held: &HeldLocks) -> Result<Report> {
    let repository = place.open()?;
    let _lock = match (&repository, &job.action) {
        (None, _) | (_, Action::List) => None,
        (Some(repository), _) => Lock::for_reading(repository, held, PATIENCE)?,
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
                &job.volume_id,
                &job.history,
            )?;
            let repository = repository.expect("a repository that has a backup exists");
            restore(&repository, backup, snapshot, request)?;
            Ok(Report::of(backup.clone()))
        }
        (Action::ReadBack(parts), repository) => {
            // A damaged file may be what hides the backups.
            if listing.unreadable.is_empty() {
                job.history
                    .require_backups(&listing.backups, &job.volume_id)?;
            }
            match repository {
                Some(repository) => read_back(repository, &listing, job, parts),
                None => Ok(Report::default()),
            }
        }
        _ => {
            let unreadable = listing.unreadable.iter();
            let warning = |id: &Id| {
                let path = path(FileType::Snapshot, *id);
                format!("the file {path} is damaged, and is left out")
            };
            Ok(Report {
                writer: writer::find(&*place.backend.storage, &listing.backups, &job.volume_id)?,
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
    wanted: &Wanted,
    volume_id: &str,
    history: &History,
) -> Result<(&'a Backup, &'a SnapshotFile)> {
    let writer = writer::find(&*place.backend.storage, &listing.backups, volume_id)?;
    let backup = choose(
        &listing.backups,
        wanted,
        writer.as_deref(),
        volume_id,
        history,
    )?;
    Ok((backup, listing.snapshot(backup)))
}
