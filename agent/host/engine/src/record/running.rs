//! What the runtime knows of a container's process.

use runtime::{ContainerId, Runtime};

use crate::error::{Error, Result};
use crate::record::Status;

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
