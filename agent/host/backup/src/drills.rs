//! The results of drills. A backup can't be changed, so each result is a file beside it.

use std::io;

use bytes::Bytes;
use safeguards::backup::Backup;
use sys::files::if_there;

use crate::storage::Storage;

const DRILLS: &str = "drills";

/// Stores the result of a drill, in place of an earlier one of the same backup.
pub(crate) fn note(storage: &dyn Storage, backup: &Backup, has_passed: bool) -> io::Result<()> {
    let path = |has_passed| format!("{DRILLS}/{}", name(backup, has_passed));
    storage.write(&path(has_passed), Bytes::from_static(b"\n"))?;
    if_there(storage.remove(&path(!has_passed))).map(drop)
}

/// Gives the backups of a repository their results.
pub(crate) fn read(storage: &dyn Storage, backups: &mut [Backup]) -> io::Result<()> {
    let files = storage.list(DRILLS)?;
    for backup in backups {
        let exists = |has_passed: &bool| {
            let wanted = name(backup, *has_passed);
            files.iter().any(|(name, _)| *name == wanted)
        };
        // Both exist if `note` was interrupted. The failure counts then.
        backup.passed_drill = [false, true].into_iter().find(exists);
    }
    Ok(())
}

/// Removes the result of a backup that was deleted.
pub(crate) fn forget(storage: &dyn Storage, backup: &Backup) -> io::Result<()> {
    if let Some(has_passed) = backup.passed_drill {
        if_there(storage.remove(&format!("{DRILLS}/{}", name(backup, has_passed))))?;
    }
    Ok(())
}

fn name(backup: &Backup, has_passed: bool) -> String {
    let result = if has_passed { "passed" } else { "failed" };
    format!("{}.{result}", backup.id)
}
