//! The mark of the one volume that writes to a repository.
//!
//! Not every storage can create a file only if it is missing. So a volume writes its mark, and
//! removes it again if it then finds another one. Of two that come at once, at most one stays.

use std::io;

use bytes::Bytes;
use safeguards::backup::{Backup, Cause, Failure};

use crate::error::Result;
use crate::storage::Storage;

const WRITERS: &str = "writers";

/// Returns the ID of the volume that writes to a repository, as the volume `owner_id` sees it.
pub(crate) fn find(
    storage: &dyn Storage,
    backups: &[Backup],
    owner_id: &str,
) -> io::Result<Option<String>> {
    let marked = marked(storage)?;
    let other = marked.iter().find(|id| *id != owner_id);
    // A repository that another program has written or copied has no mark.
    let own = backups.iter().find(|backup| backup.owner_id == owner_id);
    let unmarked = own.or(backups.last()).map(|backup| &backup.owner_id);
    Ok(other.or(marked.first()).or(unmarked).cloned())
}

/// Marks a volume as the writer. It only replaces another one if it `takes_over`.
pub(crate) fn claim(storage: &dyn Storage, owner_id: &str, takes_over: bool) -> Result<()> {
    let path = |id: &str| format!("{WRITERS}/{id}");
    let before = marked(storage)?;
    if before == [owner_id] {
        return Ok(());
    }
    storage.write(&path(owner_id), Bytes::from_static(b"\n"))?;
    for other in before.iter().filter(|id| takes_over && *id != owner_id) {
        storage.remove(&path(other))?;
    }
    if marked(storage)? != [owner_id] {
        storage.remove(&path(owner_id))?;
        let why = "another writer has begun to use it at the same time";
        return Err(Failure::new(Cause::Foreign, why).into());
    }
    Ok(())
}

fn marked(storage: &dyn Storage) -> io::Result<Vec<String>> {
    let names = storage.list(WRITERS)?.into_iter().map(|(name, _)| name);
    // A file that is being written has another name.
    let is_id = |name: &String| name.bytes().all(|byte| byte.is_ascii_hexdigit());
    Ok(names.filter(is_id).collect())
}
