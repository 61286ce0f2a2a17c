//! Keeps one file for each group whose move has begun and has not been undone.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sys::files::{self, Durable};

use crate::error::{Error, Result};

/// Names the work of a move that may have begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Phase {
    /// Objects are created and data is copied. Docker serves as before.
    Preparing,
    /// Docker's side stops, and the copies are completed.
    Stopping,
    /// The copies are exact and on the disk. From here on, mini's side may write to them.
    /// The services of a Swarm that run twice stop only at the end of this phase.
    Starting,
    Done,
}

/// Records one attempt to move a group.
#[derive(Serialize, Deserialize)]
pub(crate) struct Journal<G> {
    /// What the attempt creates has this ID in the label [`crate::LABEL`].
    pub(crate) id: String,
    pub(crate) names: BTreeSet<String>,
    pub(crate) phase: Phase,
    pub(crate) is_undoing: bool,
    /// The plan is stored because it can't be made again once Docker's side has stopped.
    pub(crate) group: G,
    #[serde(skip)]
    pub(crate) path: PathBuf,
}

impl<G: Serialize + DeserializeOwned> Journal<G> {
    pub(crate) fn begin(directory: &Path, names: BTreeSet<String>, group: G) -> Result<Self> {
        files::create_private_directory(directory)
            .map_err(Error::io("create", directory.display()))?;
        let id = engine::random_id()?;
        let path = directory.join(format!("{id}.json"));
        let journal = Journal {
            id,
            names,
            phase: Phase::Preparing,
            is_undoing: false,
            group,
            path,
        };
        journal.save()?;
        Ok(journal)
    }

    /// Reads all journals in a directory. An unfinished one comes first.
    pub(crate) fn all(directory: &Path) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for path in paths(directory)? {
            let read = std::fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
            let journal: Self = read.map_err(Error::io("read", path.display()))?;
            all.push(Journal { path, ..journal });
        }
        all.sort_by_key(|journal| (journal.is_finished(), journal.names.clone()));
        Ok(all)
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.phase == Phase::Done && !self.is_undoing
    }

    pub(crate) fn enter(&mut self, phase: Phase) -> Result<()> {
        self.phase = phase;
        self.save()
    }

    pub(crate) fn save(&self) -> Result<()> {
        files::replace(&self.path, &serde_json::to_vec(self)?, Durable::Yes)
            .map_err(Error::io("write", self.path.display()))
    }

    pub(crate) fn remove(&self) -> Result<()> {
        files::remove_durably(&self.path).map_err(Error::io("remove", self.path.display()))
    }
}

/// Returns the files of the journals in a directory.
pub(crate) fn paths(directory: &Path) -> Result<Vec<PathBuf>> {
    let names = files::names(directory).map_err(Error::io("list", directory.display()))?;
    let names = names.iter().filter(|name| name.ends_with(".json"));
    Ok(names.map(|name| directory.join(name)).collect())
}
