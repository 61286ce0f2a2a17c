//! The file in which a monitor reports the exit of its container.

use crate::error::{Error, Result};
use crate::record::ExitStatus;
use crate::record::lifecycle::UNKNOWN_EXIT_CODE;
use crate::state::json;
use crate::state::layout::Layout;

/// Returns the exit of the latest run; `None` if none was reported. The file isn't synced to the
/// disk: if a power failure has damaged it, the container has exited with an unknown code.
pub(crate) fn read(layout: &Layout, id: &str) -> Result<Option<ExitStatus>> {
    let path = layout.exit(id);
    match json::read(&path) {
        Err(Error::Damaged { .. }) => {}
        read => return read,
    }
    Ok(json::modified(&path)?.map(|written| ExitStatus {
        exit_code: UNKNOWN_EXIT_CODE,
        started_at: Some(written),
        finished_at: Some(written),
        error: Some("the exit code was lost when the host went down".to_owned()),
        ..ExitStatus::default()
    }))
}

/// Removes the report of the last run, so that it can't pass for that of the next one, even after
/// a power failure.
pub(crate) fn remove(layout: &Layout, id: &str) -> Result<()> {
    let path = layout.exit(id);
    if json::exists(&path)? {
        json::remove(&path)?;
        json::sync_parent(&path)?;
    }
    Ok(())
}
