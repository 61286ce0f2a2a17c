//! Restart policies, without a daemon.
//!
//! The process that cleans up after an exit decides under the container's lock whether a restart
//! follows, and marks it as [`pending`]. As a rule that is the monitor, which has become the exit
//! command: it sleeps for the delay, and starts the container with a new monitor. If the monitor is
//! killed, its watchdog cleans up. If the exit command is killed, the next command starts another
//! one in its place.

mod backoff;
mod pending;

use std::fs::File;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use jiff::Timestamp;
use spec::restart::RestartPolicy;
use sys::debug_log::Logged;
use sys::files::{Durable, if_there, sync_directory};

pub(crate) use pending::Pending;
use pending::Watch;

use crate::base::Base;
use crate::error::{Error, Result};
use crate::record::request::RunSpec;
use crate::record::{Backoff, ExitStatus, Record};
use crate::state::json;
use crate::state::layout::Layout;
use crate::state::lock::Lock;
use crate::state::private::private_directory;

/// How long a new exit command gets to open a pending restart, before another one is started.
const STARTUP_TIME: Duration = Duration::from_millis(100);

/// Who stops a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StoppedBy {
    /// The next boot starts it only if its policy is `always`.
    Person,
    /// The next boot starts it as its policy says.
    Shutdown,
}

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

/// Marks a restart as pending if the policy asks for one after the run that has ended with `exit`.
/// A run is counted once, even if its cleanup was killed and is repeated. The caller holds the
/// container's lock.
pub(crate) fn schedule_after_run(
    layout: &Layout,
    record: &Record,
    exit: &ExitStatus,
) -> Result<()> {
    if record.spec.restart == RestartPolicy::No {
        return Ok(());
    }
    let backoff = match backoff(layout, &record.id) {
        Some(counted) if counted.was_caused_by(exit.finished_at) => counted,
        previous => Backoff::next(previous.as_ref(), exit, exit.run_time(), Timestamp::now()),
    };
    schedule(layout, record, &backoff)
}

/// Marks another attempt as pending if the policy asks for one after a start that has failed. The
/// caller holds the container's lock.
pub(crate) fn schedule_after_failed_start(
    layout: &Layout,
    record: &Record,
    failure: &ExitStatus,
) -> Result<()> {
    let previous = backoff(layout, &record.id);
    let next = Backoff::next(previous.as_ref(), failure, Duration::ZERO, Timestamp::now());
    schedule(layout, record, &next)
}

fn schedule(layout: &Layout, record: &Record, next: &Backoff) -> Result<()> {
    let id = &record.id;
    if !is_wanted(layout, record, next.exit.exit_code, next.earlier_restarts()) {
        // The restart that has just failed is still marked, or one whose process was killed right
        // after the start.
        return cancel(layout, id).map(drop);
    }
    if json::write(&layout.backoff(id), next, Durable::No).is_err() {
        // The disk is full. Without the file, the restart waits for the longest delay.
        json::remove(&layout.backoff(id))?;
    }
    let directory = layout.pending_restarts();
    private_directory(&directory).map_err(Error::io("make", &directory))?;
    pending::create(&layout.pending_restart(id))
}

/// Whether a restart follows the exit of a run that was not cleaned up yet. The answer is the same
/// before and after [`schedule_after_run`] has counted that restart in `backoff`.
pub(crate) fn follows(
    layout: &Layout,
    record: &Record,
    exit_code: i32,
    finished_at: Option<Timestamp>,
    backoff: Option<&Backoff>,
) -> bool {
    let earlier_restarts = match backoff {
        Some(counted) if counted.was_caused_by(finished_at) => counted.earlier_restarts(),
        Some(previous) => previous.count,
        None => 0,
    };
    is_wanted(layout, record, exit_code, earlier_restarts)
}

/// Returns true if the policy asks for another restart and nobody has stopped the container.
fn is_wanted(layout: &Layout, record: &Record, exit_code: i32, earlier_restarts: u32) -> bool {
    let policy = record.spec.restart;
    policy.restarts_after_exit(exit_code, earlier_restarts)
        && !is_stopped(layout, &record.id)
        && !layout.shutdown_mark(&record.id).exists()
}

/// The restarts so far. The file isn't synced to the disk, so one that can't be read counts as
/// none.
pub(crate) fn backoff(layout: &Layout, id: &str) -> Option<Backoff> {
    json::read(&layout.backoff(id)).unwrap_or(None)
}

pub(crate) fn is_pending(layout: &Layout, id: &str) -> bool {
    layout.pending_restart(id).exists()
}

/// Whether a person has stopped the container since its last start.
pub(crate) fn is_stopped(layout: &Layout, id: &str) -> bool {
    layout.stopped_mark(id).exists()
}

/// Ends a pending restart. Returns whether there was one. The caller holds the container's lock.
pub(crate) fn cancel(layout: &Layout, id: &str) -> Result<bool> {
    pending::remove(&layout.pending_restart(id))
}

/// Forgets all restarts and stops, for a start by a person or at boot. The caller holds the
/// container's lock.
pub(crate) fn reset(layout: &Layout, id: &str) -> Result<()> {
    cancel(layout, id)?;
    json::remove(&layout.stopped_mark(id))?;
    json::remove(&layout.backoff(id))
}

/// Makes sure that the container stays down after its current run. Returns whether a restart was
/// pending.
pub(crate) fn prevent(layout: &Layout, record: &Record, by: StoppedBy) -> Result<bool> {
    let id = &record.id;
    let directory = layout.container(id);
    let Some(_lock) = Lock::wait(&directory)? else {
        return Ok(false);
    };
    let is_recorded = by == StoppedBy::Person
        && File::create(layout.stopped_mark(id))
            .and_then(|_| sync_directory(&directory))
            .is_ok();
    // A full or read-only disk must not prevent the stop. This mark lasts until the next boot.
    if !is_recorded && record.spec.restart != RestartPolicy::No {
        let mark = layout.shutdown_mark(id);
        if_there(File::create(&mark)).map_err(Error::io("write", &mark))?;
    }
    cancel(layout, id)
}

/// Fails if a person has stopped a container, and the next boot would not know that.
pub(crate) fn check_recorded(layout: &Layout, record: &Record) -> Result<()> {
    let id = &record.id;
    // Another command may be starting it again.
    let lock = Lock::wait(&layout.container(id))?;
    let is_down = lock.is_some() && !layout.run_container(id).exists();
    if record.spec.restart == RestartPolicy::No || !is_down || is_stopped(layout, id) {
        return Ok(());
    }
    Err(Error::Environment(format!(
        "container {} has stopped, but the next boot may start it: the disk is full or read-only; stop it again when that is repaired",
        record.name
    )))
}

/// Sleeps until the pending restart is due or cancelled. `None` if none is pending.
pub(crate) fn sleep_until_due(layout: &Layout, id: &str) -> Result<Option<Pending>> {
    let Some(pending) = Pending::open(&layout.pending_restart(id))? else {
        return Ok(None);
    };
    pending.sleep(match backoff(layout, id) {
        Some(backoff) => backoff.remaining(Timestamp::now()),
        None => backoff::MAX_DELAY,
    })?;
    Ok(Some(pending))
}

/// Starts a process for a pending restart that has none. If two are started, the first one to get
/// the container's lock restarts it.
pub(crate) fn attend(base: &Base, id: &str) -> Result<()> {
    let Watch::Unattended = Watch::open(&base.layout.pending_restart(id))? else {
        return Ok(());
    };
    let status = Command::new(base.minirun())
        .args(&base.launcher()[1..])
        .args(base.exit_command(id))
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .logged()
        .status()
        .map_err(Error::io("execute", &base.config.minirun))?;
    if status.success() {
        Ok(())
    } else {
        Err(Error::Environment(format!(
            "can't start the process that restarts the container ({status})"
        )))
    }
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
