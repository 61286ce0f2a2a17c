//! Notices what has changed in Docker since the plan was made.

use sys::parallel::in_parallel;

use super::Host;
use super::plan::Group;
use crate::docker::Json;
use crate::error::{Result, fail};
use crate::files;
use crate::journal::{Journal, Phase};
use crate::plan::{Loss, mount_points, own_files, sample};

impl Host<'_> {
    /// Fails if the plan, or a completed copy, may be out of date.
    pub(super) fn check_unchanged(&self, journal: &Journal<Group>) -> Result<()> {
        let is_untouched = journal.phase == Phase::Preparing;
        for member in &journal.group.members {
            let is_same = self
                .0
                .docker
                .container(member.id())?
                .map_or(!is_untouched, |now| {
                    let same = |field: &str| now["State"][field] == member.inspect["State"][field];
                    // dockerd lists its default ulimits in a random order.
                    let has_same_options = now["HostConfig"].entries().all(|(name, value)| {
                        name == "Ulimits" || *value == member.inspect["HostConfig"][name]
                    });
                    same("StartedAt") && (!is_untouched || same("Running") && has_same_options)
                });
            if !is_same {
                fail!(
                    "{} was started, stopped or updated in Docker after the plan was made; try again",
                    member.name
                );
            }
        }
        Ok(())
    }

    /// Fails if a container has written files since the plan, as some do when they stop.
    pub(super) fn check_late_files(&self, group: &Group) -> Result<()> {
        if self.0.options.accept.contains(&Loss::Files) {
            return Ok(());
        }
        let checks = in_parallel(
            group.running().filter(|member| !member.is_temporary()),
            |member| {
                let mut changes = files::changes(&self.0.docker, member.id())?;
                changes.retain(|path| !member.changes.contains(path));
                match &own_files(&changes, &mount_points(&member.inspect))[..] {
                    [] => Ok(()),
                    files => fail!(
                        "{} has written outside its volumes after the plan was made: {}; use a volume, or add --accept files",
                        member.name,
                        sample(files)
                    ),
                }
            },
        );
        checks.into_iter().collect()
    }
}
