//! Restart policies, without a daemon.
//!
//! The stored state says whether a restart follows an exit, and such a restart is marked as
//! [`pending`]. As a rule the monitor, which has become the exit command, sleeps for the delay and
//! starts the container with a new monitor. If the monitor is killed, its watchdog cleans up. If
//! the exit command is killed, the next command starts another one in its place.

mod backoff;
mod pending;

use std::thread;
use std::time::Duration;

use spec::restart::RestartPolicy;

pub(crate) use pending::Pending;
use pending::Watch;

use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::request::RunSpec;
use crate::state::layout::Layout;
use crate::state::private::private_directory;

/// How long a new exit command gets to open a pending restart, before another one is started.
const STARTUP_TIME: Duration = Duration::from_millis(100);

/// Refuses a policy for a container that can't be restarted.
pub(crate) fn check(policy: RestartPolicy, spec: &RunSpec) -> Result<()> {
    let why = match policy {
        RestartPolicy::No => return Ok(()),
        _ if spec.remove => "--rm: the container is removed when it exits",
        _ if spec.of_cluster => "a task: use `minictl service update --restart-condition`",
        _ => return Ok(()),
    };
    Err(Error::Invalid(format!(
        "--restart {policy} can't be used with {why}"
    )))
}

/// Marks a restart as pending. The caller holds the container's lock.
pub(crate) fn schedule(layout: &Layout, id: &str) -> Result<()> {
    let directory = layout.pending_restarts();
    private_directory(&directory).map_err(Error::io("make", &directory))?;
    pending::create(&layout.pending_restart(id))
}

pub(crate) fn is_pending(layout: &Layout, id: &str) -> bool {
    layout.pending_restart(id).exists()
}

/// Removes the mark of a pending restart. The caller holds the container's lock.
pub(crate) fn cancel(layout: &Layout, id: &str) -> Result<()> {
    pending::remove(&layout.pending_restart(id)).map(drop)
}

/// Starts a process for a pending restart that has none. If two are started, the first one to get
/// the container's lock restarts it.
pub(crate) fn attend(base: &Base, id: &str) -> Result<()> {
    let Watch::Unattended = Watch::open(&base.layout.pending_restart(id))? else {
        return Ok(());
    };
    base.start_internal("cleanup", id)
}

/// Waits until a pending restart was carried out or cancelled.
pub(crate) fn wait_while_pending(base: &Base, id: &str) -> Result<()> {
    loop {
        match Watch::open(&base.layout.pending_restart(id))? {
            Watch::NotPending => return Ok(()),
            Watch::Attended(pipe) => pending::wait_until_unattended(&pipe)?,
            Watch::Unattended => {
                attend(base, id)?;
                thread::sleep(STARTUP_TIME);
            }
        }
    }
}
