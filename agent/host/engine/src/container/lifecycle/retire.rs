//! Containers that run on after `minictl up` has replaced them. Each has a process,
//! `minictl internal retire`, that stops it in time. If that is killed, the next command starts
//! another one. Like a container with `--rm`, it is removed when it exits or the host reboots.

use std::process::{Command, Stdio};

use spec::restart::RestartPolicy;
use sys::background::StartingProcess;
use sys::files::{Durable, if_there};
use sys::lock::Lock;

use crate::base::Base;
use crate::container::Containers;
use crate::container::lifecycle::change;
use crate::error::{Error, Result};
use crate::record::Container;
use crate::record::request::Retirement;
use crate::sites::Sites;
use crate::state::{json, lock};

impl Containers<'_> {
    /// Leaves the stop of a container to a background process, and frees its name. Returns the new
    /// name, or `None` if the container has exited and is left as it is.
    pub fn retire(&self, container: &Container, retirement: Retirement) -> Result<Option<String>> {
        let id = container.id();
        let suffix = format!("-old-{}", container.short_id());
        // A command that was killed may have renamed it.
        let name = format!(
            "{}{suffix}",
            container.final_name().trim_end_matches(&suffix)
        );
        if name != container.name() {
            self.rename(id, &name)?;
        }

        let (lock, mut record) = change::lock(self.base, id)?;
        let path = self.base.layout.retirement_lock(id);
        if if_there(sys::lock::open(&path))
            .map_err(Error::io("create", &path))?
            .is_none()
        {
            return Ok(None);
        }
        record.spec.retirement = Some(retirement);
        record.spec.restart = RestartPolicy::No;
        record.spec.remove = true;
        json::write(&self.base.layout.record(id), &record, Durable::Yes)?;
        drop(lock);

        attend(self.base, id)?;
        Sites::new(self.base).update(&record)?;
        Ok(Some(name))
    }

    /// Is the background process of a retired container: calls `finish`, unless another process
    /// does or the container has exited.
    pub fn attend_retirement<T>(&self, id: &str, finish: impl FnOnce() -> T) -> Result<Option<T>> {
        let path = self.base.layout.retirement_lock(id);
        let lock = if_there(sys::lock::open(&path).and_then(Lock::attempt));
        let lock = lock.map_err(Error::io("lock", &path))?.flatten();
        sys::background::nowhere()
            .and_then(sys::background::ready)
            .map_err(Error::io("open", "/dev/null"))?;

        let result = lock.map(|_lock| finish());
        runtime::detach::end(&self.base.config.cgroup_parent);
        Ok(result)
    }

    /// Keeps a retired container after its exit, so that a person can see that it was killed.
    pub fn keep_retired(&self, id: &str) -> Result<()> {
        let (_lock, mut record) = change::lock(self.base, id)?;
        record.spec.remove = false;
        json::write(&self.base.layout.record(id), &record, Durable::Yes)
    }
}

/// Starts the process of a retired container that has none.
pub(crate) fn attend(base: &Base, id: &str) -> Result<()> {
    if lock::is_held(&base.layout.retirement_lock(id))? {
        return Ok(());
    }
    let words = [base.launcher(), base.internal_command("retire")].concat();
    let mut command = Command::new(&words[0]);
    StartingProcess::spawn(command.args(&words[1..]).arg(id).stdin(Stdio::null()))
        .and_then(StartingProcess::ready)
        .map_err(Error::io(
            "start",
            "the process that stops an old container",
        ))
}
