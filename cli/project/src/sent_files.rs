//! Rolls back the writable files that a project was sent over ssh.

use std::collections::BTreeSet;

use compose::{Project, SentFiles};
use engine::merge::{self, WritableCopy};
use safeguards::merge::name_some;
use sys::lock::{self, Lock};

use crate::error::{Error, Result};
use crate::runner::Runner;

impl Runner<'_> {
    /// Takes back the edits that were sent after the deployment of `project`. A file that a
    /// container has changed since is kept, because a rollback must not fail for that.
    pub(crate) fn return_sent_files(&self, project: &Project) -> Result<()> {
        let base = engine::uploads::directory(&self.engine.config().data_root, self.name);
        let services = project.services.iter();
        let all: BTreeSet<&SentFiles> = services
            .flat_map(|service| &service.host.sent_files)
            .collect();

        for files in all {
            let guard = lock::open(&base.join("lock")).and_then(Lock::wait);
            let _guard = guard.map_err(Error::io("lock", &base))?;
            let copy = WritableCopy::new(&base, &files.copy);
            let version = base.join(&files.version);
            let comparison = copy.compare(merge::list(&version)?, &files.mounted)?;
            copy.update(&comparison, &version)?;

            let kept = &comparison.plan.conflicts;
            if !kept.is_empty() {
                self.warn(&format!(
                    "a container has changed {}, so that is not rolled back",
                    name_some(&base.join(&files.copy), kept)
                ));
            }
        }
        Ok(())
    }
}
