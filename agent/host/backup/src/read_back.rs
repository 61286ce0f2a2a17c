//! Reads a repository back, to find damage before a restore does. It changes nothing.

use rustic_core::{FileType, Id};
use safeguards::backup::{Backup, PARTS, Report, RepositoryRequest};

use crate::error::{Error, Result};
use crate::repository::{Listing, Repository};
use crate::storage::path;
use crate::survey::{Completeness, Survey, as_packs};

/// Checks that every backup is complete, and that the packs of some `parts` are intact.
pub(crate) fn read_back(
    repository: &Repository,
    listing: &Listing,
    job: &RepositoryRequest,
    parts: &[u32],
) -> Result<Report> {
    let survey = Survey::of(repository)?;
    let mut due = survey.present.clone();
    due.retain(|id| parts.contains(&part_of(id)));
    let mut damaged = repository.find_damaged(&as_packs(&due))?;
    damaged.extend(as_packs(&survey.resized));
    damaged.extend(as_packs(&survey.missing));
    damaged.extend(survey.unreadable.iter().map(|id| (FileType::Index, *id)));
    damaged.extend(
        listing
            .unreadable
            .iter()
            .map(|id| (FileType::Snapshot, *id)),
    );
    require_none(&damaged)?;

    let index = survey.index(repository)?;
    let mut completeness = Completeness::new(repository, &index);
    for (backup, snapshot) in listing.backups.iter().zip(&listing.snapshots) {
        if !completeness.has_all_of(snapshot.tree)? {
            let id = backup.short_id();
            return Err(Error::damage(format!("data of backup {id} is missing")));
        }
    }
    let mut complete = listing
        .backups
        .iter()
        .filter(|backup| !backup.is_incomplete);
    let own = complete
        .clone()
        .rfind(|backup| backup.owner_id == job.repository.owner_id);
    let incomplete = listing.backups.iter().filter(|backup| backup.is_incomplete);
    let warning = |backup: &Backup| {
        format!(
            "backup {} has lost files through earlier damage, and can't be restored",
            backup.short_id()
        )
    };
    Ok(Report {
        warnings: incomplete.map(warning).collect(),
        backups: own.or(complete.next_back()).cloned().into_iter().collect(),
        parts_read: parts.len() as u32,
        ..Report::default()
    })
}

/// Reads back what this process has written since the last call.
pub(crate) fn require_written(repository: &Repository) -> Result<()> {
    require_none(&repository.find_damaged(&repository.backend.take_written())?)
}

fn require_none(damaged: &[(FileType, Id)]) -> Result<()> {
    let Some((&(kind, id), others)) = damaged.split_first() else {
        return Ok(());
    };
    let more = match others.len() {
        0 => String::new(),
        count => format!(", and so are {count} more"),
    };
    let first = path(kind, id);
    Err(Error::damage(format!(
        "the file {first} is missing or damaged{more}"
    )))
}

/// Names are hashes, so the parts have about the same size.
fn part_of(pack: &Id) -> u32 {
    u32::from_str_radix(&pack.to_hex()[..6], 16).unwrap_or(0) % PARTS
}
