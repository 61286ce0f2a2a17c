//! Reads the separate files in which earlier versions kept the state of a container.
//!
//! A process of such a version may outlive the upgrade, and still start or stop a container. The
//! files are deleted when their content has been stored, so any that exist are newer than that.

use std::io;

use sys::files;

use super::{DesiredState, Lifecycle, Phase, ProcessIdentity, Run, StoppedBy};
use crate::error::{Error, Result};
use crate::record::{exit_file, restart};
use crate::state::json;
use crate::state::layout::Layout;

/// Returns the state that these files describe; `None` if they add nothing to `stored`.
pub(super) fn read(
    layout: &Layout,
    id: &str,
    stored: Option<&Lifecycle>,
) -> Result<Option<Lifecycle>> {
    let run = read_run(layout, id)?;
    let is_stopped = json::exists(&layout.stopped_mark(id))?;
    let mut state = stored.cloned().unwrap_or_default();
    if run.is_none() && stored.is_none() {
        state.last_exit = exit_file::read(layout, id)?;
    }
    if run.is_none() && !is_stopped && (stored.is_some() || state.last_exit.is_none()) {
        return Ok(None);
    }

    match json::read(&layout.backoff(id)) {
        Ok(Some(backoff)) => state.backoff = Some(backoff),
        // This file was never synced to the disk.
        Ok(None) | Err(Error::Damaged { .. }) => {}
        Err(error) => return Err(error),
    }
    if is_stopped {
        state.wanted = DesiredState::Stopped(StoppedBy::Person);
    } else if run.is_some() || restart::is_pending(layout, id) {
        state.wanted = DesiredState::Running;
    }
    if let Some(run) = run {
        state.phase = Phase::Running(run);
    }
    Ok(Some(state))
}

/// Deletes the files, so that no power cut brings them back.
pub(super) fn remove(layout: &Layout, id: &str) -> io::Result<()> {
    for path in [
        layout.started_mark(id),
        layout.stopped_mark(id),
        layout.backoff(id),
    ] {
        files::remove(&path)?;
    }
    files::sync_directory(&layout.container(id))
}

fn read_run(layout: &Layout, id: &str) -> Result<Option<Run>> {
    let path = layout.started_mark(id);
    let Some(text) = json::read_text(&path)? else {
        return Ok(None);
    };
    let words: Vec<&str> = text.split_whitespace().collect();
    let process = match words[..] {
        [boot_id, pid, start_time] => pid.parse().ok().map(|pid| ProcessIdentity {
            boot_id: boot_id.to_owned(),
            pid,
            start_time: start_time.to_owned(),
        }),
        _ => None,
    };
    Ok(json::modified(&path)?.map(|started_at| Run {
        started_at,
        restart: None,
        process,
        stop: None,
    }))
}
