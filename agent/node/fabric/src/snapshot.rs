//! What was programmed last, on disk until reboot. A restarted daemon knows from it what is in the
//! kernel, and keeps it up before any manager has answered.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use network::{Error, Result};
use serde::{Deserialize, Serialize};
use sys::files::{self, Durable, if_there, replace};

use crate::model::Fabric;

/// The file's name.
pub(crate) const FILE: &str = "fabric.json";

/// The content of the file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    /// The fabric as the managers wanted it.
    pub(crate) fabric: Fabric,
    /// Backends that died on this host, the oldest first.
    pub(crate) withdrawn: Vec<String>,
    /// Networks that are not routed here.
    #[serde(default)]
    pub(crate) refused: BTreeSet<String>,
}

impl Snapshot {
    /// Reads the file. One that is damaged counts as absent: it is written again soon.
    pub(crate) fn load(path: &Path) -> Result<Option<Snapshot>> {
        let bytes = if_there(fs::read(path)).map_err(Error::system("read", path.display()))?;
        Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    /// Replaces the file. It is not synced: a crash of the host ends what it describes.
    pub(crate) fn store(&self, path: &Path) -> Result<()> {
        if let Some(directory) = path.parent() {
            let mut builder = DirBuilder::new();
            let created = builder.recursive(true).mode(0o700).create(directory);
            created.map_err(Error::system("write", path.display()))?;
        }
        serde_json::to_vec(self)
            .map_err(io::Error::from)
            .and_then(|bytes| replace(path, &bytes, Durable::No))
            .map_err(Error::system("write", path.display()))
    }

    /// Removes the file.
    pub(crate) fn remove(path: &Path) -> Result<()> {
        files::remove(path).map_err(Error::system("remove", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table;

    #[test]
    fn a_snapshot_restores_the_same_state() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("network").join(FILE);
        assert_eq!(Snapshot::load(&path).unwrap(), None);
        for withdrawn in [vec![], vec!["task1".to_owned(), "task2".to_owned()]] {
            let snapshot = Snapshot {
                fabric: table::samples::three_hosts(),
                withdrawn,
                refused: BTreeSet::new(),
            };
            snapshot.store(&path).unwrap();
            assert_eq!(Snapshot::load(&path).unwrap(), Some(snapshot));
        }
        fs::write(&path, "{\"fabric\": 3").unwrap();
        assert_eq!(Snapshot::load(&path).unwrap(), None);
    }
}
