//! Requests to the runtime about a container that has been started.

use oci_spec::runtime::LinuxResources;
use runtime::Runtime;
use spec::resources::Resources;

use crate::base::Base;
use crate::error::Result;
use crate::events::{self, Event};
use crate::record::Record;
use crate::record::running::{container_id, failed};

/// A warning if the kernel has discarded one of the `requested` limits of a running container.
pub(crate) fn ignored_limit(runtime: &Runtime, id: &str, requested: &Resources) -> Option<String> {
    requested.memory_reservation.filter(|size| size.0 > 0)?;
    runtime.lacks_soft_limit(&container_id(id).ok()?).then(|| {
        "--memory-reservation has no effect: this kernel supports it only with cgroup v2".to_owned()
    })
}

/// Sends a signal to the first process.
pub(crate) fn kill(base: &Base, record: &Record, signal: i32) -> Result<()> {
    base.runtime
        .kill(&container_id(&record.id)?, signal, false)
        .map_err(failed("kill", &record.name))
}

pub(crate) fn pause(base: &Base, record: &Record) -> Result<()> {
    base.runtime
        .pause(&container_id(&record.id)?)
        .map_err(failed("pause", &record.name))?;
    events::record(base, Event::container("pause", record));
    Ok(())
}

pub(crate) fn resume(base: &Base, record: &Record) -> Result<()> {
    base.runtime
        .resume(&container_id(&record.id)?)
        .map_err(failed("unpause", &record.name))?;
    events::record(base, Event::container("unpause", record));
    Ok(())
}

/// Removes the runtime's state and cgroups, and kills remaining processes. Does nothing if there
/// are none.
pub(crate) fn delete(runtime: &Runtime, id: &str) -> Result<()> {
    runtime
        .delete(&container_id(id)?, true)
        .map_err(failed("delete", crate::record::short(id)))
}

pub(crate) fn pids(base: &Base, record: &Record) -> Result<Vec<i32>> {
    base.runtime
        .pids(&container_id(&record.id)?)
        .map_err(failed("list the processes of", &record.name))
}

pub(crate) fn stats(base: &Base, record: &Record) -> Result<runtime::cgroup::Stats> {
    base.runtime
        .stats(&container_id(&record.id)?)
        .map_err(failed("measure", &record.name))
}

pub(crate) fn update(base: &Base, record: &Record, limits: &LinuxResources) -> Result<()> {
    base.runtime
        .update(&container_id(&record.id)?, limits)
        .map_err(failed("update", &record.name))
}
