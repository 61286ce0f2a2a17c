//! The options and the output that the backups of volumes and of a cluster have in common.

pub(crate) mod listing;
pub(crate) mod outcome;

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use jiff::ZonedDateTime;
use safeguards::backup::{BackupSelector, LATEST, SafetyOverride};
use spec::Timestamp;

use crate::failure::Failure;
use crate::output::age::parse_moment;

/// What no snapshot and no backup can have.
pub(crate) const ONLY_IN_MEMORY: &str = "The restored data lacks what a program such as Redis had only in memory, unless `x-snapshot` has made it save that.";

/// What a backup only does if a person asks for it.
#[derive(Debug, clap::Args)]
#[group(id = "override", multiple = false)]
pub(crate) struct OverrideArgs {
    /// Write to a repository that has another writer; that one then can't
    #[arg(long)]
    pub(crate) take_over: bool,
    /// Go on although the destination has lost the earlier backups
    #[arg(long)]
    pub(crate) start_over: bool,
    /// Accept that the backups have shrunk, so that the larger ones can expire
    #[arg(long)]
    pub(crate) accept_size: bool,
}

impl OverrideArgs {
    pub(crate) fn given(&self) -> Option<SafetyOverride> {
        (self.take_over.then_some(SafetyOverride::TakeOver))
            .or(self.start_over.then_some(SafetyOverride::StartOver))
            .or(self.accept_size.then_some(SafetyOverride::AcceptSize))
    }
}

/// Names one of the backups of a repository.
#[derive(Debug, clap::Args)]
pub(crate) struct ChoiceArgs {
    /// Use the last backup until this time: 2026-01-02T03:04:05Z, an age such as 36h, or latest
    #[arg(long, value_name = "TIME", value_parser = instant)]
    pub(crate) at: Option<Timestamp>,
    /// Use the backup with this ID, from the list of backups
    #[arg(long, value_name = "ID", conflicts_with = "at", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) backup: Option<String>,
}

impl ChoiceArgs {
    /// Returns `None` if no option was given.
    pub(crate) fn wanted(&self) -> Option<BackupSelector> {
        let id = self.backup.clone().map(BackupSelector::Id);
        id.or(self.at.map(|until| BackupSelector::new("", until)))
    }
}

/// Includes all of that second, because lists show no fractions.
fn instant(text: &str) -> Result<Timestamp, Failure> {
    match text {
        "latest" => Ok(LATEST),
        _ => {
            let second =
                Timestamp::from_secs(parse_moment(text, &ZonedDateTime::now())?.as_second());
            Ok(second + Duration::from_millis(999))
        }
    }
}
