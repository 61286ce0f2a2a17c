//! The runtime as the engine uses it.

use oci_spec::runtime::LinuxResources;
use runtime::{ContainerId, Runtime};
use spec::resources::Resources;

use crate::container::{Record, Status};
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::events::Event;

/// A running container as the runtime sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RunStatus {
    pub(crate) pid: i32,
    /// The status of the container: running or paused.
    pub(crate) status: Status,
}

/// `None` when the container doesn't run.
pub(crate) fn status(runtime: &Runtime, id: &str) -> Option<RunStatus> {
    let state = runtime.state(&container_id(id).ok()?).ok()?;
    let status = match state.status {
        runtime::Status::Running => Status::Running,
        runtime::Status::Paused => Status::Paused,
        _ => return None,
    };
    (state.pid > 0).then_some(RunStatus {
        pid: state.pid,
        status,
    })
}

/// Whether the runtime still knows a container whose process has ended.
pub(crate) fn has_stopped(runtime: &Runtime, id: &str) -> bool {
    let state = container_id(id).ok().and_then(|id| runtime.state(&id).ok());
    state.is_some_and(|state| state.status == runtime::Status::Stopped)
}

/// A warning if the kernel has discarded one of the `requested` limits of a running container.
pub(crate) fn ignored_limit(runtime: &Runtime, id: &str, requested: &Resources) -> Option<String> {
    requested.memory_reservation.filter(|size| size.0 > 0)?;
    runtime.lacks_soft_limit(&container_id(id).ok()?).then(|| {
        "--memory-reservation has no effect: this kernel supports it only with cgroup v2".to_owned()
    })
}

/// Sends a signal to the first process.
pub(crate) fn kill(engine: &Engine, record: &Record, signal: i32) -> Result<()> {
    engine
        .runtime
        .kill(&container_id(&record.id)?, signal, false)
        .map_err(failed("kill", &record.name))
}

pub(crate) fn pause(engine: &Engine, record: &Record) -> Result<()> {
    engine
        .runtime
        .pause(&container_id(&record.id)?)
        .map_err(failed("pause", &record.name))?;
    engine.record_event(Event::container("pause", record));
    Ok(())
}

pub(crate) fn resume(engine: &Engine, record: &Record) -> Result<()> {
    engine
        .runtime
        .resume(&container_id(&record.id)?)
        .map_err(failed("unpause", &record.name))?;
    engine.record_event(Event::container("unpause", record));
    Ok(())
}

/// Removes the runtime's state and cgroups, and kills remaining processes. Does nothing if there
/// are none.
pub(crate) fn delete(runtime: &Runtime, id: &str) -> Result<()> {
    runtime
        .delete(&container_id(id)?, true)
        .map_err(failed("delete", crate::container::short(id)))
}

pub(crate) fn pids(engine: &Engine, record: &Record) -> Result<Vec<i32>> {
    engine
        .runtime
        .pids(&container_id(&record.id)?)
        .map_err(failed("list the processes of", &record.name))
}

pub(crate) fn stats(engine: &Engine, record: &Record) -> Result<runtime::cgroup::Stats> {
    engine
        .runtime
        .stats(&container_id(&record.id)?)
        .map_err(failed("measure", &record.name))
}

pub(crate) fn update(engine: &Engine, record: &Record, limits: &LinuxResources) -> Result<()> {
    engine
        .runtime
        .update(&container_id(&record.id)?, limits)
        .map_err(failed("update", &record.name))
}

pub(crate) fn container_id(id: &str) -> Result<ContainerId> {
    id.parse().map_err(failed("name", id))
}

pub(crate) fn failed(
    operation: &'static str,
    container: &str,
) -> impl FnOnce(runtime::Error) -> Error {
    let container = container.to_owned();
    move |source| Error::Runtime {
        operation,
        container,
        source,
    }
}
