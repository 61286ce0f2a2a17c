//! Decides how edits to a project's files reach a copy that containers write to.
//!
//! Each path is compared three ways: as it was last sent, as the project has it now, and as it is
//! found in the copy. A change in the project is applied, a change in the copy is kept, and
//! different changes on both sides are a conflict.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The permissions that are compared. The others differ between checkouts with common umasks.
pub const COMPARED_MODE: u32 = 0o755;

/// The most paths that a message names.
const NAMED_PATHS: usize = 5;

/// The entries of a tree by their relative paths. The path of the tree itself is empty.
pub type Files = BTreeMap<PathBuf, Entry>;

/// An entry of a tree, as far as it is compared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    /// A directory. Once it exists, its permissions belong to the copy.
    Directory,
    /// A regular file.
    File {
        /// The SHA-256 of its content.
        checksum: String,
        /// Its permissions within [`COMPARED_MODE`].
        mode: u32,
    },
    /// A symbolic link, with its target.
    Link(PathBuf),
    /// A special file of the copy, or a file that did not have to be read.
    Other,
}

/// One version of a tree of a project.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilesVersion {
    /// Identifies the content.
    pub checksum: String,
    /// The image that carries the content, unless that was never sent.
    pub image: Option<String>,
    /// The directory of the project for which the volume stands, for messages.
    pub directory: PathBuf,
    /// The paths in the tree that have mounts of their own, and that this version lacks.
    pub absent: Vec<PathBuf>,
}

/// The three states of a tree.
#[derive(Clone, Copy, Debug)]
pub struct MergeInputs<'a> {
    /// The files as they were last sent.
    pub sent: &'a Files,
    /// The files that the project has now.
    pub wanted: &'a Files,
    /// The files of the copy. Nothing is listed below a link.
    pub found: &'a Files,
}

/// The changes that bring a copy up to date.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The entries that are removed first. A directory follows its content.
    pub removed: Vec<PathBuf>,
    /// The entries that are then created or replaced. A directory precedes its content.
    pub written: Vec<PathBuf>,
    /// The files that keep their content, but may get other permissions.
    pub adjusted: Vec<PathBuf>,
    /// The entries that have changed on both sides. The plan leaves them alone.
    pub conflicts: Vec<PathBuf>,
}

impl MergeInputs<'_> {
    /// Decides what happens to each path.
    pub fn plan(&self) -> Plan {
        let mut plan = Plan::default();
        let mut replaced = Vec::new();
        let mut remaining: BTreeSet<&Path> = self.found.keys().map(PathBuf::as_path).collect();

        let paths: BTreeSet<&PathBuf> = self.sent.keys().chain(self.wanted.keys()).collect();
        for path in paths.into_iter().rev() {
            let wanted = self.wanted.get(path);
            let found = self.found.get(path);
            match decide(self.sent.get(path), wanted, found) {
                Decision::Keep => {}
                Decision::Adjust => plan.adjusted.push(path.clone()),
                Decision::Conflict => plan.conflicts.push(path.clone()),
                // A directory stays for as long as a container has something in it.
                Decision::Replace if has_children(&remaining, path) => {
                    plan.conflicts.extend(wanted.map(|_| path.clone()));
                }
                Decision::Replace => {
                    let has_directory = [wanted, found].contains(&Some(&Entry::Directory));
                    if found.is_some() && (wanted.is_none() || has_directory) {
                        remaining.remove(path.as_path());
                        plan.removed.push(path.clone());
                    }
                    replaced.extend(wanted.map(|_| path.as_path()));
                }
            }
        }

        let mut written = BTreeSet::new();
        for path in replaced.into_iter().rev() {
            match self.missing_parents(path, &written) {
                Some(parents) => written.extend(parents.into_iter().chain([path])),
                None => plan.conflicts.push(path.to_owned()),
            }
        }

        plan.written = written.into_iter().map(Path::to_owned).collect();
        plan.conflicts.sort();
        plan
    }

    /// Returns the directories above a path that the copy has lost; `None` if something else has
    /// taken the place of one.
    fn missing_parents<'p>(
        &self,
        path: &'p Path,
        written: &BTreeSet<&Path>,
    ) -> Option<Vec<&'p Path>> {
        let mut missing = Vec::new();
        for parent in path.ancestors().skip(1) {
            match self.found.get(parent) {
                _ if written.contains(parent) => break,
                Some(Entry::Directory) => break,
                None if self.wanted.contains_key(parent) => missing.push(parent),
                _ => return None,
            }
        }
        Some(missing)
    }
}

enum Decision {
    Keep,
    Adjust,
    Replace,
    Conflict,
}

fn decide(sent: Option<&Entry>, wanted: Option<&Entry>, found: Option<&Entry>) -> Decision {
    if sent == wanted {
        Decision::Keep
    } else if same_content(wanted, sent) || same_content(wanted, found) {
        match found {
            Some(Entry::File { .. }) => Decision::Adjust,
            _ => Decision::Keep,
        }
    } else if same_content(found, sent) {
        Decision::Replace
    } else {
        Decision::Conflict
    }
}

fn has_children(paths: &BTreeSet<&Path>, directory: &Path) -> bool {
    let mut following = paths.range::<&Path, _>(directory..);
    let next = following.find(|path| **path != directory);
    next.is_some_and(|path| path.starts_with(directory))
}

/// Returns whether two entries differ at most in their permissions, or are both missing.
pub fn same_content(one: Option<&Entry>, other: Option<&Entry>) -> bool {
    match (one, other) {
        (
            Some(Entry::File { checksum, .. }),
            Some(Entry::File {
                checksum: other, ..
            }),
        ) => checksum == other,
        _ => one == other,
    }
}

/// Adds to `wanted` all that was sent at or below those `spared` paths that the project lacks. A
/// checkout without a folder of data does not ask for the removal of that data.
pub fn spare<'a>(wanted: &mut Files, sent: &Files, spared: impl IntoIterator<Item = &'a PathBuf>) {
    for top in spared {
        if wanted.contains_key(top) || !sent.contains_key(top) {
            continue;
        }
        for (path, entry) in subtree(sent, top) {
            wanted.insert(below(top, &path), entry);
        }
        for parent in top.ancestors().skip(1) {
            wanted.entry(parent.to_owned()).or_insert(Entry::Directory);
        }
    }
}

/// Returns the entries at and below `top`, with paths that start there.
pub fn subtree<T: Clone>(files: &BTreeMap<PathBuf, T>, top: &Path) -> BTreeMap<PathBuf, T> {
    let following = files.range(top.to_owned()..);
    following
        .map_while(|(path, entry)| Some((path.strip_prefix(top).ok()?.to_owned(), entry.clone())))
        .collect()
}

/// Returns the path of an entry. Unlike `join`, it adds no slash to a tree that is a file.
pub fn below(top: &Path, path: &Path) -> PathBuf {
    if path.as_os_str().is_empty() {
        top.to_owned()
    } else {
        top.join(path)
    }
}

/// Names the first of these entries of the tree at `top`, for a message.
pub fn name_some(top: &Path, paths: &[PathBuf]) -> String {
    let first = paths.iter().take(NAMED_PATHS);
    let names: Vec<String> = first
        .map(|path| below(top, path).display().to_string())
        .collect();
    match paths.len() - names.len() {
        0 => names.join(", "),
        rest => format!("{} and {rest} more", names.join(", ")),
    }
}
