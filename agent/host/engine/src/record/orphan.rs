//! Containers that still run although their files below the run root were deleted, as systemd does
//! when a user logs out. The runtime no longer knows them. They are recognised by their stored
//! state, so that they can be stopped and are never started twice.

use std::fs;

use sys::files::if_there;

use crate::error::{Error, Result};
use crate::host;
use crate::record::Record;
use crate::record::lifecycle::{ProcessIdentity, stored};
use crate::state::layout::Layout;

/// The explanation for people.
pub(crate) const PROBLEM: &str = "it runs, but its files below the run root are gone; if you gave no other --run-root, repair it with `minictl restart`";

/// The processes of such a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Orphan {
    pub(crate) pid: i32,
    pub(crate) monitor: i32,
}

/// Returns the identity of a process; `None` if it has ended.
pub(crate) fn identify(pid: i32) -> Result<Option<ProcessIdentity>> {
    Ok(
        parent_and_start(pid)?.map(|(_, start_time)| ProcessIdentity {
            boot_id: host::boot_id().trim().to_owned(),
            pid,
            start_time,
        }),
    )
}

/// The processes of a container, if it is such an orphan.
pub(crate) fn find(layout: &Layout, id: &str) -> Result<Option<Orphan>> {
    if layout.run_container(id).exists() {
        return Ok(None);
    }
    let state = stored::read(layout, id)?;
    let process = state.run().and_then(|run| run.process.as_ref());
    let Some(process) = process.filter(|process| process.boot_id == host::boot_id().trim()) else {
        return Ok(None);
    };

    let pid = process.pid;
    let same = parent_and_start(pid)?.filter(|(_, start)| *start == process.start_time);
    Ok(same.map(|(monitor, _)| Orphan { pid, monitor }))
}

/// Refuses an operation that would take the container for one that doesn't run.
pub(crate) fn refuse(layout: &Layout, record: &Record, operation: &'static str) -> Result<()> {
    match find(layout, &record.id)? {
        None => Ok(()),
        Some(_) => Err(Error::State {
            operation,
            object: format!("container {}", record.name),
            why: PROBLEM.to_owned(),
        }),
    }
}

/// Fields 4 and 22 of proc_pid_stat(5); `None` if the process has ended.
fn parent_and_start(pid: i32) -> Result<Option<(i32, String)>> {
    let path = format!("/proc/{pid}/stat");
    let stat = match if_there(fs::read(&path)) {
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => None,
        read => read.map_err(Error::io("read", &path))?,
    };
    Ok(stat.and_then(|stat| parse_stat(&String::from_utf8_lossy(&stat))))
}

fn parse_stat(stat: &str) -> Option<(i32, String)> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    fields.next().filter(|state| *state != "Z")?;
    Some((fields.next()?.parse().ok()?, fields.nth(17)?.to_owned()))
}
