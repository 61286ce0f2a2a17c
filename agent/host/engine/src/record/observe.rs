//! The state of a container as a reader sees it, without a lock. If a run has ended and that is not
//! stored yet, the reader computes the state that is going to be stored.

use std::thread;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use runtime::Runtime;

use crate::error::Result;
use crate::record::lifecycle::{Input, Run, stored};
use crate::record::running::RunStatus;
use crate::record::{Record, State, Status, exit_file, orphan, running};
use crate::state::layout::Layout;
use crate::state::lock;

/// How long a monitor gets to report the exit of its container. It needs a millisecond unless it is
/// frozen.
const EXIT_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the current state of a container, without its health.
pub(crate) fn state(layout: &Layout, runtime: &Runtime, record: &Record) -> Result<State> {
    let id = &record.id;
    let mut lifecycle = stored::read(layout, id)?;
    while let Some(run) = lifecycle.run() {
        let state = match look(layout, runtime, id, run)? {
            Observation::Alive(RunStatus { pid, status }) => {
                return Ok(State {
                    pid: Some(pid),
                    ..lifecycle.shown(Some(status))
                });
            }
            Observation::Orphan(pid) => State {
                pid: Some(pid),
                error: Some(orphan::PROBLEM.to_owned()),
                ..lifecycle.shown(Some(Status::Running))
            },
            Observation::Starting => lifecycle.shown(None),
            Observation::Exiting => lifecycle.shown(Some(Status::Running)),
            Observation::Ended(end) => {
                let policy = record.spec.restart;
                lifecycle
                    .clone()
                    .after(end, policy, Timestamp::now())
                    .shown(None)
            }
        };

        // The files that were looked at may already belong to the cleanup, or to the next run.
        let again = stored::read(layout, id)?;
        if again == lifecycle {
            return Ok(state);
        }
        lifecycle = again;
    }
    Ok(lifecycle.shown(None))
}

enum Observation {
    Starting,
    Alive(RunStatus),
    Orphan(i32),
    /// The process has ended, and its monitor has yet to say how.
    Exiting,
    Ended(Input),
}

fn look(layout: &Layout, runtime: &Runtime, id: &str, run: &Run) -> Result<Observation> {
    let deadline = Instant::now() + EXIT_REPORT_TIMEOUT;
    loop {
        if let Some(status) = running::status(runtime, id) {
            return Ok(Observation::Alive(status));
        }
        // A monitor reports the exit before it gives up these two, so they are read first.
        let had_process = run.process.is_some() || running::has_stopped(runtime, id);
        let has_monitor = lock::is_held(&layout.monitor_lock(id))?;
        if let Some(exit) = exit_file::read(layout, id)? {
            return Ok(Observation::Ended(Input::Exited(exit)));
        }

        if !layout.run_container(id).exists() {
            return Ok(match orphan::find(layout, id)? {
                Some(orphan) => Observation::Orphan(orphan.pid),
                None => Observation::Ended(Input::HostWentDown),
            });
        } else if !had_process {
            return Ok(Observation::Starting);
        } else if !has_monitor {
            return Ok(Observation::Ended(Input::MonitorKilled));
        } else if Instant::now() >= deadline {
            return Ok(Observation::Exiting);
        }
        thread::sleep(Duration::from_millis(2));
    }
}
