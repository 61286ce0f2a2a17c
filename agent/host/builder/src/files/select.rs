//! Finds the files that a source of `COPY` means.

use std::collections::HashMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use dockerfile::path::clean;
use dockerfile::{Ignore, Pattern};
use serde::Serialize;
use sys::parallel::at_most;

use super::tree::{Stat, Tree};
use crate::error::{Error, Result};
use crate::parallel::processors;

/// How many entries of a directory are walked at the same time, if enough of them are directories.
/// Their entries are in memory twice for a moment.
const BATCH: usize = 32;

/// A source, with the flags that affect which files it means.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(crate) struct Query<'a> {
    pub(crate) path: &'a str,
    pub(crate) wildcards: bool,
    pub(crate) exclude: &'a [String],
    pub(crate) parents: bool,
}

/// One match of a source.
#[derive(Debug)]
pub(crate) enum Selected {
    /// Anything but a directory.
    File(Entry),
    /// The content of a directory. Parents come before their children.
    Directory(Vec<Entry>),
}

/// A file to copy.
#[derive(Debug)]
pub(crate) struct Entry {
    /// Its resolved path in the tree.
    pub(crate) path: PathBuf,
    /// Its path below the destination.
    pub(crate) name: PathBuf,
    pub(crate) stat: Stat,
    /// The name of an earlier entry that is the same file.
    pub(crate) hard_link: Option<PathBuf>,
}

/// Selects files. Wildcards may match nothing; a plain path must exist. Sockets are left out.
pub(crate) fn select(tree: &Tree, query: Query<'_>) -> Result<Vec<Selected>> {
    let patterns = query.exclude.iter().map(String::as_str);
    let selector = Selector {
        tree,
        exclude: &Ignore::new(patterns).map_err(|why| Error::Invalid(why.to_string()))?,
        threads: processors(),
    };
    // With --parents, only the directories after `/./` are kept.
    let (base, path) = match query.path.split_once("/./") {
        Some((base, path)) if query.parents => (clean(base), clean(path)),
        _ => (String::new(), clean(query.path)),
    };
    let base = Path::new(&base);
    let has_wildcards = query.wildcards && Pattern::has_wildcards(&path);
    let mut matches = Vec::new();
    if has_wildcards {
        let names: Vec<&str> = path.split('/').collect();
        selector.expand(base, Path::new(""), &names, query.parents, &mut matches)?;
    } else {
        matches.push(PathBuf::from(path))
    }
    let mut selected = Vec::new();
    for name in &matches {
        selected.extend(if query.parents {
            selector.with_parents(base, name)?
        } else {
            selector.follow(name)?
        });
    }
    if selected.is_empty() && !has_wildcards {
        return Err(missing(tree, query.path));
    }
    if query.parents && !selected.is_empty() {
        selected = vec![merged(selected)];
    }
    selected.iter_mut().for_each(find_hard_links);
    Ok(selected)
}

fn missing(tree: &Tree, path: &str) -> Error {
    let exists = || tree.stat(&tree.resolve(path).ok()?).ok()?;
    Error::Invalid(if tree.has_owners {
        format!("the stage or image has no file {path}; paths start at its root, not at WORKDIR")
    } else if exists().is_some() || tree.ignore.excludes(&clean(path)) {
        format!(
            "{path} is excluded by .dockerignore; add the line !{} there",
            clean(path)
        )
    } else if path.starts_with("..") {
        format!(
            "{path} is outside the build context; build from a parent directory, or use --build-context"
        )
    } else {
        format!("the build context has no file {path}; paths start at the context's directory")
    })
}

struct Selector<'a> {
    tree: &'a Tree,
    exclude: &'a Ignore,
    /// How many directories may be listed at once.
    threads: usize,
}

impl Selector<'_> {
    /// Finds the paths below `base/found` that match `names`. `**` means any depth only if `deep`
    /// is set, and else one name.
    fn expand(
        &self,
        base: &Path,
        found: &Path,
        names: &[&str],
        deep: bool,
        matches: &mut Vec<PathBuf>,
    ) -> Result<()> {
        let Some((name, rest)) = names.split_first() else {
            matches.push(found.to_owned());
            return Ok(());
        };
        if !Pattern::has_wildcards(name) {
            return self.expand(base, &found.join(name), rest, deep, matches);
        }
        let directory = self.tree.resolve(base.join(found))?;
        if !self.tree.is_directory(&directory)? || is_closed(&self.tree.ignore, &directory) {
            return Ok(());
        }
        let is_deep = deep && *name == "**";
        if is_deep {
            self.expand(base, found, rest, deep, matches)?;
        }
        let pattern = Pattern::for_paths(name).map_err(|why| Error::Invalid(why.to_string()))?;
        for (child, stat) in self.tree.list(&directory)? {
            if is_deep && stat.is_directory() {
                self.expand(base, &found.join(child), names, deep, matches)?;
            } else if !is_deep && pattern.matches(&child.to_string_lossy()) {
                self.expand(base, &found.join(child), rest, deep, matches)?;
            }
        }
        Ok(())
    }

    /// Selects a path. If it is a link, that is its target under the name of the link.
    fn follow(&self, written: &Path) -> Result<Option<Selected>> {
        let path = self.tree.resolve(written)?;
        let Some(stat) = self.tree.stat(&path)? else {
            return Ok(None);
        };
        let is_ignored = [written, &path]
            .iter()
            .any(|path| excludes(&self.tree.ignore, path));
        let mut entries = Vec::new();
        if stat.is_directory() {
            self.walk(&path, Path::new(""), &mut entries)?;
            return Ok((!is_ignored || !entries.is_empty()).then_some(Selected::Directory(entries)));
        }
        if is_ignored {
            return Ok(None);
        }
        let name = written.file_name().unwrap_or_default();
        self.add(path, name.into(), stat, &mut entries)?;
        Ok(Some(
            entries
                .pop()
                .map_or(Selected::Directory(entries), Selected::File),
        ))
    }

    /// Selects a path and the directories between `base` and it. If it is a link, that is copied as
    /// a link.
    fn with_parents(&self, base: &Path, name: &Path) -> Result<Option<Selected>> {
        let path = match (name.parent(), name.file_name()) {
            (Some(parent), Some(last)) => self.tree.resolve(base.join(parent))?.join(last),
            _ => return self.follow(base),
        };
        let Some(stat) = self.tree.stat(&path)? else {
            return Ok(None);
        };
        let mut entries = Vec::new();
        self.add(path, name.to_owned(), stat, &mut entries)?;
        if entries.is_empty() {
            return Ok(None);
        }
        for parent in name.ancestors().skip(1) {
            let path = self.tree.resolve(base.join(parent))?;
            if let Some(stat) = self.tree.stat(&path)?
                && !parent.as_os_str().is_empty()
            {
                entries.push(Entry::new(path, parent.to_owned(), stat));
            }
        }
        Ok(Some(Selected::Directory(entries)))
    }

    fn walk(&self, path: &Path, name: &Path, entries: &mut Vec<Entry>) -> Result<()> {
        let children = self.tree.list(path)?;
        let add = |selector: &Self, (child, stat): &(OsString, Stat), entries: &mut Vec<Entry>| {
            selector.add(path.join(child), name.join(child), *stat, entries)
        };
        let alone = Selector {
            threads: 1,
            ..*self
        };
        for batch in children.chunks(BATCH) {
            let directories = batch.iter().filter(|(_, stat)| stat.is_directory());
            if self.threads == 1 || directories.count() < BATCH / 4 {
                batch
                    .iter()
                    .try_for_each(|child| add(self, child, entries))?;
                continue;
            }
            for found in at_most(self.threads, batch, |child| {
                let mut found = Vec::new();
                add(&alone, child, &mut found).map(|()| found)
            }) {
                entries.extend(found?);
            }
        }
        Ok(())
    }

    /// Adds a file, or a directory with its content. An excluded directory stays only if an
    /// exception includes something below it.
    fn add(
        &self,
        path: PathBuf,
        name: PathBuf,
        stat: Stat,
        entries: &mut Vec<Entry>,
    ) -> Result<()> {
        let is_excluded = excludes(&self.tree.ignore, &path) || excludes(self.exclude, &name);
        if !stat.is_directory() {
            if !is_excluded && stat.kind() != libc::S_IFSOCK {
                entries.push(Entry::new(path, name, stat));
            }
            return Ok(());
        }
        if is_excluded && (is_closed(&self.tree.ignore, &path) || is_closed(self.exclude, &name)) {
            return Ok(());
        }
        entries.push(Entry::new(path.clone(), name.clone(), stat));
        let length = entries.len();
        self.walk(&path, &name, entries)?;
        if is_excluded && entries.len() == length {
            entries.pop();
        }
        Ok(())
    }
}

impl Entry {
    fn new(path: PathBuf, name: PathBuf, stat: Stat) -> Entry {
        Entry {
            path,
            name,
            stat,
            hard_link: None,
        }
    }
}

impl Selected {
    pub(crate) fn entries(&self) -> &[Entry] {
        match self {
            Selected::File(entry) => std::slice::from_ref(entry),
            Selected::Directory(entries) => entries,
        }
    }
}

fn excludes(ignore: &Ignore, path: &Path) -> bool {
    ignore.excludes(&path.to_string_lossy())
}

/// Whether a directory is excluded with everything in it.
fn is_closed(ignore: &Ignore, directory: &Path) -> bool {
    excludes(ignore, directory) && !ignore.has_exceptions_below(&directory.to_string_lossy())
}

/// Merges the matches of `--parents`, which share directories. If one match is a link and another
/// leads through it, the directory is kept.
fn merged(selected: Vec<Selected>) -> Selected {
    let mut all = Vec::new();
    for one in selected {
        match one {
            Selected::File(entry) => all.push(entry),
            Selected::Directory(entries) => all.extend(entries),
        }
    }
    let is_file = |entry: &Entry| !entry.stat.is_directory();
    all.sort_by(|a, b| (&a.name, is_file(a)).cmp(&(&b.name, is_file(b))));
    all.dedup_by(|a, b| a.name == b.name);
    Selected::Directory(all)
}

fn find_hard_links(selected: &mut Selected) {
    let Selected::Directory(entries) = selected else {
        return;
    };
    let mut first_names: HashMap<(u64, u64), PathBuf> = HashMap::new();
    for entry in entries
        .iter_mut()
        .filter(|entry| entry.stat.has_other_names)
    {
        entry.hard_link = first_names.get(&entry.stat.identity).cloned();
        if entry.hard_link.is_none() {
            first_names.insert(entry.stat.identity, entry.name.clone());
        }
    }
}
