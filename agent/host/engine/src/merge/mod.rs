//! Applies edits of a project's files to a copy that containers write to, by [`safeguards::merge`].
//!
//! Two things say what was sent. A *record* lies beside the copy, and also covers the files that a
//! container has replaced or deleted. A *seal* is an extended attribute of one file. It travels in
//! snapshots, replicas and backups, so an old file that was restored is not taken for an edit.
//!
//! Invariants:
//! - No symbolic link in a copy is followed, even if a container plants it during an update.
//! - A file is replaced by one rename. An update that was killed can be followed by any other.

mod disk;
#[cfg(test)]
mod tests;
mod volume;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use safeguards::merge::{
    Entry, Files, MergeInputs, Plan, below, name_some, same_content, spare, subtree,
};
use serde::{Deserialize, Serialize};
use sys::files::Durable;

use crate::error::{Error, Result};
use crate::state::json;
use disk::Tree;
pub use disk::{FileOrigin, list};
pub use volume::VolumeFiles;

const RECORD: &str = "sent.json";

/// A copy of a file or directory of a project. Its callers must take turns to change it.
#[derive(Debug)]
pub struct WritableCopy {
    /// The directory with the record, which no container can reach.
    base: PathBuf,
    /// The path of the copy below the base.
    top: PathBuf,
}

/// The result of comparing a copy with the files of its project.
#[derive(Debug)]
pub struct Comparison {
    /// The changes that the copy needs.
    pub plan: Plan,
    /// The adopted entries that stay although the project no longer has them.
    kept: Vec<PathBuf>,
    sent: Files,
    wanted: Files,
}

/// Lists what was sent to the copies below one base.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    files: Files,
    /// The entries that an unfinished update was about to write, or to remove (`None`).
    attempted: BTreeMap<PathBuf, Option<Entry>>,
    /// The checksums of the last versions that a volume has had, the current one first.
    versions: Vec<String>,
}

impl WritableCopy {
    /// Describes the copy at `top` below `base`, which need not exist.
    pub fn new(base: &Path, top: &Path) -> Self {
        WritableCopy {
            base: base.to_owned(),
            top: top.to_owned(),
        }
    }

    /// Returns the files that were last sent.
    pub fn sent(&self) -> Result<Files> {
        Ok(subtree(&self.read_record()?.files, &self.top))
    }

    /// Records that a new copy starts with these files.
    pub fn record(&self, files: &Files) -> Result<()> {
        self.write_record(&mut self.read_record()?, files, BTreeMap::new())
    }

    /// Seals the entries of a new copy that has started with these files.
    pub fn seal(&self, files: &Files, origin: FileOrigin) -> Result<()> {
        let tree = self.open()?;
        for (path, entry) in files {
            tree.seal(path, entry, origin)
                .map_err(self.failed("mark", path))?;
        }
        Ok(())
    }

    /// Compares the copy with the `wanted` files, and changes nothing. `mounted` are the paths in
    /// it that have mounts of their own: they stay as they are if the project lacks them.
    pub fn compare(&self, wanted: Files, mounted: &[PathBuf]) -> Result<Comparison> {
        self.compare_with(&self.read_record()?, wanted, mounted)
    }

    /// Carries out the plan of a comparison. `source` has the wanted files.
    pub fn update(&self, comparison: &Comparison, source: &Path) -> Result<()> {
        let mut record = self.read_record()?;
        if comparison.plan == Plan::default()
            && record.attempted.is_empty()
            && subtree(&record.files, &self.top) == comparison.wanted
        {
            return Ok(());
        }

        self.apply(&mut record, comparison, source)?;
        self.write_record(&mut record, &comparison.wanted, BTreeMap::new())
    }

    fn compare_with(
        &self,
        record: &Record,
        mut wanted: Files,
        mounted: &[PathBuf],
    ) -> Result<Comparison> {
        let mut sent = subtree(&record.files, &self.top);
        let attempted = subtree(&record.attempted, &self.top);
        let tree = self.open()?;
        let scan = tree.scan(|path| sent.contains_key(path) || wanted.contains_key(path));
        let mut scan = scan.map_err(self.failed("list", Path::new("")))?;
        let read = |path: &Path| tree.read(path).map_err(self.failed("read", path));

        for (path, entry) in attempted {
            let found = read(&path)?;
            if found.is_none() {
                sent.remove(&path);
            } else if same_content(found.as_ref(), entry.as_ref()) {
                sent.extend(entry.map(|entry| (path, entry)));
            }
        }
        sent.append(&mut scan.seals);

        spare(&mut wanted, &sent, mounted);
        let mut kept = scan.adopted;
        kept.retain(|path| sent.contains_key(path) && !wanted.contains_key(path));
        kept.sort();
        kept.dedup_by(|inner, outer| inner.starts_with(outer));
        spare(&mut wanted, &sent, &kept);

        // Other files are not read, because they may be a whole database.
        for (path, entry) in &mut scan.found {
            if sent.get(path) != wanted.get(path) {
                *entry = read(path)?.unwrap_or(Entry::Other);
            }
        }
        let sides = MergeInputs {
            sent: &sent,
            wanted: &wanted,
            found: &scan.found,
        };
        Ok(Comparison {
            plan: sides.plan(),
            kept,
            sent,
            wanted,
        })
    }

    fn apply(&self, record: &mut Record, comparison: &Comparison, source: &Path) -> Result<()> {
        let Comparison {
            plan, sent, wanted, ..
        } = comparison;
        let touched = || plan.removed.iter().chain(&plan.written);
        let attempted = touched().map(|path| (path.clone(), wanted.get(path).cloned()));
        self.write_record(record, sent, attempted.collect())?;

        let tree = self.open()?;
        for path in &plan.removed {
            tree.remove(path, sent.get(path))
                .map_err(self.failed("remove", path))?;
        }
        for path in &plan.written {
            tree.write(path, sent.get(path), &wanted[path], &below(source, path))
                .map_err(self.failed("write", path))?;
        }
        for path in &plan.adjusted {
            tree.adjust(path, sent.get(path), &wanted[path], &below(source, path))
                .map_err(self.failed("set the permissions of", path))?;
        }

        let mut synced = BTreeSet::new();
        for path in touched().filter(|path| synced.insert(path.parent())) {
            tree.sync_parent(path).map_err(self.failed("sync", path))?;
        }
        Ok(())
    }

    fn read_record(&self) -> Result<Record> {
        Ok(json::read(&self.base.join(RECORD))?.unwrap_or_default())
    }

    /// Replaces the part of a record that is about this copy, and stores the record.
    fn write_record(
        &self,
        record: &mut Record,
        files: &Files,
        attempted: BTreeMap<PathBuf, Option<Entry>>,
    ) -> Result<()> {
        record.files.retain(|path, _| !path.starts_with(&self.top));
        for (path, entry) in files {
            record.files.insert(below(&self.top, path), entry.clone());
        }

        record
            .attempted
            .retain(|path, _| !path.starts_with(&self.top));
        for (path, entry) in attempted {
            record.attempted.insert(below(&self.top, &path), entry);
        }
        json::write(&self.base.join(RECORD), record, Durable::Yes)
    }

    fn open(&self) -> Result<Tree<'_>> {
        Tree::open(&self.base, &self.top).map_err(Error::io("open", &self.base))
    }

    fn failed(
        &self,
        operation: &'static str,
        path: &Path,
    ) -> impl FnOnce(std::io::Error) -> Error + use<> {
        Error::io(operation, below(&self.base.join(&self.top), path))
    }
}

impl Comparison {
    /// Explains the conflicts, if there are any. `path` is the project's name for the tree.
    pub fn refusal(&self, path: &Path) -> Option<String> {
        let conflicts = &self.plan.conflicts;
        (!conflicts.is_empty()).then(|| {
            format!(
                "both you and a container have changed {}\n\
                 To keep the container's version, undo your change. To use yours, first give it to the container with `minictl compose cp`, or delete the file there if you have deleted it.\n\
                 If these files are data, move the source of their mount out of the project, and keep the mount",
                name_some(path, conflicts)
            )
        })
    }

    /// Says what becomes of the entries that the project no longer has.
    pub fn warnings(&self, path: &Path) -> Vec<String> {
        let mut removed = self.plan.removed.clone();
        removed.retain(|path| !self.wanted.contains_key(path));

        let mut warnings = Vec::new();
        if !removed.is_empty() {
            warnings.push(format!(
                "the project no longer has {}, so the containers lose that too",
                name_some(path, &removed)
            ));
        }
        if !self.kept.is_empty() {
            warnings.push(format!(
                "the project no longer has {}, but the containers keep that, because it may be data from before `compose adopt`; if not, delete it in a container",
                name_some(path, &self.kept)
            ));
        }
        warnings
    }
}
