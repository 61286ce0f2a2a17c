//! Containers that still run although their files below the run root were deleted, as systemd does
//! when a user logs out. The runtime no longer knows them. They are recognised by the mark of their
//! start, so that they can be stopped and are never started twice.

use std::fs::{self, File};
use std::io::{self, Write};

use sys::files::if_there;

use crate::error::{Error, Result};
use crate::host;
use crate::record::Record;
use crate::state::json;
use crate::state::layout::Layout;

/// The explanation for people.
pub(crate) const PROBLEM: &str = "it runs, but its files below the run root are gone; if you gave no other --run-root, repair it with `minictl restart`";

/// The processes of such a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Orphan {
    pub(crate) pid: i32,
    pub(crate) monitor: i32,
}

/// Adds the first process to the mark of the start, which has the boot ID.
pub(crate) fn note_process(layout: &Layout, id: &str, pid: i32) -> Result<()> {
    let Some((_, start)) = parent_and_start(pid)? else {
        return Ok(());
    };
    let path = layout.started_mark(id);
    let append = || -> io::Result<()> {
        let mut mark = File::options().append(true).open(&path)?;
        let started_at = mark.metadata()?.modified()?;
        mark.write_all(format!(" {pid} {start}").as_bytes())?;
        mark.set_modified(started_at)
    };
    append().map_err(Error::io("write", &path))
}

/// The processes of a container, if it is such an orphan.
pub(crate) fn find(layout: &Layout, id: &str) -> Result<Option<Orphan>> {
    let process = noted_process(layout, id)?.unwrap_or_default();
    let Some((Ok(pid), noted)) = process
        .split_once(' ')
        .map(|(pid, start)| (pid.parse(), start))
    else {
        return Ok(None);
    };
    let same = parent_and_start(pid)?.filter(|(_, start)| start == noted);
    Ok(same.map(|(monitor, _)| Orphan { pid, monitor }))
}

/// Whether a container was started since the last boot, and has lost its files since.
pub(crate) fn has_lost_its_files(layout: &Layout, id: &str) -> Result<bool> {
    Ok(noted_process(layout, id)?.is_some())
}

/// What [`note_process`] wrote since the last boot; `None` if the container still has its files.
fn noted_process(layout: &Layout, id: &str) -> Result<Option<String>> {
    if layout.run_container(id).exists() {
        return Ok(None);
    }
    let mark = json::read_text(&layout.started_mark(id))?;
    Ok(mark.and_then(|mark| Some(mark.strip_prefix(&*host::boot_id())?.trim().to_owned())))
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
