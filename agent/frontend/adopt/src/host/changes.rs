//! Notices what has changed in Docker since the plan was made.

use sys::parallel::in_parallel;

use super::Host;
use super::plan::Group;
use crate::error::{Result, fail};
use crate::plan::{Loss, own_files, sample};
use engine::journal::{Journal, Phase};

impl Host<'_> {
    /// Fails if the plan, or a completed copy, may be out of date.
    pub(super) fn check_unchanged(&self, journal: &Journal<Group>) -> Result<()> {
        let is_untouched = journal.phase == Phase::Preparing;
        for member in &journal.group.members {
            let before = &member.inspect;
            let is_same = match self.context.docker.find_container(member.id())? {
                Some(now) if is_untouched => {
                    now.is_same_run(before)
                        && now.is_running() == before.is_running()
                        && now.has_same_options(before)
                }
                Some(now) => now.is_same_run(before),
                None => !is_untouched,
            };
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
        if self.context.options.accept.contains(&Loss::Files) {
            return Ok(());
        }
        let checks = in_parallel(
            group.running().filter(|member| !member.is_temporary()),
            |member| {
                let mut changes = self.context.docker.changed_paths(member.id())?;
                changes.retain(|path| !member.changes.contains(path));
                match &own_files(&changes, &member.inspect.mount_points())[..] {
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
