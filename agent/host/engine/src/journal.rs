//! The journal of a move: of containers from Docker to mini, or of a project to a cluster. There is
//! one file for each group whose move has begun and has not been undone. Its phase is on the disk
//! before the work of that phase begins, and all work can be repeated.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sys::files::{self, Durable};

use crate::error::{Error, Result};
use crate::record::id::random_id;
use crate::state::json;

/// Names the work of a move that may have begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    /// Objects are created and data is copied. The old side serves as before.
    Preparing,
    /// The old side stops, and the copies are completed.
    Stopping,
    /// The copies are exact and on the disk. From here on, the new side may write to them.
    /// Services that run twice stop only at the end of this phase.
    Starting,
    /// The new side is ready.
    Done,
}

/// Records one attempt to move a group.
#[derive(Debug, Serialize, Deserialize)]
pub struct Journal<G> {
    /// What the attempt creates has this ID in the label [`crate::ADOPTED_LABEL`].
    pub id: String,
    /// The names of the projects, stacks or containers that move.
    pub names: BTreeSet<String>,
    /// How far the move has come.
    pub phase: Phase,
    /// Whether the move is being undone, from that phase.
    pub is_undoing: bool,
    /// The plan is stored because it can't be made again once the old side has stopped.
    pub group: G,
    /// The file of the journal.
    #[serde(skip)]
    pub path: PathBuf,
}

impl<G: Serialize + DeserializeOwned> Journal<G> {
    /// Creates a journal in its first phase.
    pub fn begin(directory: &Path, names: BTreeSet<String>, group: G) -> Result<Self> {
        files::create_private_directory(directory).map_err(Error::io("create", directory))?;
        let id = random_id()?;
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
    pub fn all(directory: &Path) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for path in paths(directory)? {
            let journal: Option<Self> = json::read(&path)?;
            all.extend(journal.map(|journal| Journal { path, ..journal }));
        }
        all.sort_by_key(|journal| (journal.is_finished(), journal.names.clone()));
        Ok(all)
    }

    /// Whether the move has succeeded, and no undo has begun.
    pub fn is_finished(&self) -> bool {
        self.phase == Phase::Done && !self.is_undoing
    }

    /// Records that the work of a phase begins.
    pub fn enter(&mut self, phase: Phase) -> Result<()> {
        self.phase = phase;
        self.save()
    }

    /// Writes the journal to the disk.
    pub fn save(&self) -> Result<()> {
        json::write(&self.path, self, Durable::Yes)
    }

    /// Removes the journal from the disk.
    pub fn remove(&self) -> Result<()> {
        files::remove_durably(&self.path).map_err(Error::io("remove", &self.path))
    }
}

/// Returns the files of the journals in a directory.
pub fn paths(directory: &Path) -> Result<Vec<PathBuf>> {
    let names = json::names(directory)?;
    let names = names.iter().filter(|name| name.ends_with(".json"));
    Ok(names.map(|name| directory.join(name)).collect())
}

/// Returns the directory with the journals of the projects that are becoming stacks.
pub fn of_projects(data_root: &Path) -> PathBuf {
    data_root.join("adopt/projects")
}

/// Returns the names of the projects that are becoming stacks.
pub(crate) fn moving_projects(data_root: &Path) -> Result<BTreeSet<String>> {
    let all = Journal::<serde_json::Value>::all(&of_projects(data_root))?;
    Ok(all.into_iter().flat_map(|journal| journal.names).collect())
}
