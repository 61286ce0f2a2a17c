//! Finds out which files below a path have changed. inotify only says when to look: the answer
//! comes from comparing two scans, so no change is missed when events overflow or a whole directory
//! is moved.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use compose::{Build, WatchRule};
use dockerfile::Ignore;
use sys::watch::{WatchFlags, Watcher};

use crate::failure::Failure;

/// Files of version control and of editors.
const ALWAYS_IGNORED: [&str; 7] = [
    "**/.git",
    "**/*~",
    "**/.*.sw?",
    "**/.#*",
    "**/4913",
    "**/*___jb_*___",
    "**/.idea",
];

/// What tells a changed file from an unchanged one: its inode and the time of its last change.
/// `None` for a directory.
type Version = Option<(u64, i64, i64)>;

/// A changed file, by its path relative to the watched one.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    Written(PathBuf),
    DirectoryCreated(PathBuf),
    Removed(PathBuf),
}

impl Change {
    pub(super) fn path(&self) -> &Path {
        let (Change::Written(path) | Change::DirectoryCreated(path) | Change::Removed(path)) = self;
        path
    }
}

/// The files of one rule.
pub(super) struct Tree {
    root: PathBuf,
    ignore: Ignore,
    include: Option<Ignore>,
    /// The build context and its .dockerignore.
    context: Option<(PathBuf, Ignore)>,
    files: BTreeMap<PathBuf, Version>,
}

impl Tree {
    /// A tree in which no file is known yet.
    pub(super) fn new(rule: &WatchRule, build: Option<&Build>) -> Result<Tree, Failure> {
        let ignore = rule.ignore.iter().map(String::as_str).chain(ALWAYS_IGNORED);
        let include = Ignore::new(rule.include.iter().map(String::as_str)).map_err(Failure::new)?;
        let context = build.map(|build| PathBuf::from(&build.context));
        let text =
            |context: &Path| fs::read_to_string(context.join(".dockerignore")).unwrap_or_default();
        let context =
            context.map(|context| Ignore::parse(&text(&context)).map(|ignore| (context, ignore)));
        Ok(Tree {
            root: rule.path.clone(),
            ignore: Ignore::new(ignore).map_err(Failure::new)?,
            include: (!rule.include.is_empty()).then_some(include),
            context: context.transpose().map_err(Failure::new)?,
            files: BTreeMap::new(),
        })
    }

    /// The changes since the last call. Adds a watch for each directory before it is read.
    pub(super) fn scan(&mut self, watcher: &Watcher) -> Result<Vec<Change>, Failure> {
        // The root itself may be created or replaced.
        if let Some(parent) = self.root.ancestors().skip(1).find(|path| path.is_dir()) {
            watch(watcher, parent)?;
        }
        let mut files = BTreeMap::new();
        let mut open: Vec<(PathBuf, Metadata)> = Vec::new();
        open.extend(fs::metadata(&self.root).map(|found| (PathBuf::new(), found)));
        while let Some((relative, found)) = open.pop() {
            let name = relative.to_string_lossy().into_owned();
            let is_included = self
                .include
                .as_ref()
                .is_none_or(|only| name.is_empty() || only.excludes(&name));
            let (is_ignored, has_exceptions) = self.is_ignored(&relative);
            if found.is_dir() && (!is_ignored || has_exceptions) {
                let directory = self.root.join(&relative);
                watch(watcher, &directory)?;
                // What vanishes meanwhile causes an event, and so another scan.
                let entries = fs::read_dir(&directory).into_iter().flatten().flatten();
                open.extend(entries.filter_map(|entry| {
                    Some((relative.join(entry.file_name()), entry.metadata().ok()?))
                }));
            }
            if is_included && !is_ignored {
                let version = (found.ino(), found.ctime(), found.ctime_nsec());
                files.insert(relative, (!found.is_dir()).then_some(version));
            }
        }
        let changes = compare(&self.files, &files);
        self.files = files;
        Ok(changes)
    }

    /// Whether a path is ignored, and whether something below it may not be.
    fn is_ignored(&self, relative: &Path) -> (bool, bool) {
        let whole = self.root.join(relative);
        let of_context = self.context.as_ref().and_then(|(context, ignore)| {
            // What a rule names itself is watched, even if builds don't see it.
            let root = self.root.strip_prefix(context).ok()?;
            let inside = whole.strip_prefix(context).ok()?;
            (!ignore.excludes(&root.to_string_lossy())).then_some((ignore, inside))
        });
        let mut excluding = [(&self.ignore, relative)]
            .into_iter()
            .chain(of_context)
            .filter(|(ignore, path)| ignore.excludes(&path.to_string_lossy()))
            .peekable();
        let is_ignored = excluding.peek().is_some();
        (
            is_ignored,
            excluding.all(|(ignore, path)| ignore.has_exceptions_below(&path.to_string_lossy())),
        )
    }
}

fn watch(watcher: &Watcher, directory: &Path) -> Result<(), Failure> {
    let events = WatchFlags::CREATE
        | WatchFlags::DELETE
        | WatchFlags::MODIFY
        | WatchFlags::ATTRIB
        | WatchFlags::MOVE;
    let Err(error) = watcher.add(directory, events) else {
        return Ok(());
    };

    let why = match error.kind() {
        ErrorKind::NotFound | ErrorKind::PermissionDenied => return Ok(()),
        ErrorKind::StorageFull => "too many directories; list some under `ignore`, or raise the sysctl fs.inotify.max_user_watches".to_owned(),
        _ => error.to_string(),
    };
    Err(format!("watch {}: {why}", directory.display()).into())
}

/// Removals come first, and directories before what is in them.
fn compare(before: &BTreeMap<PathBuf, Version>, now: &BTreeMap<PathBuf, Version>) -> Vec<Change> {
    let is_gone = |path: &Path| {
        before.get(path).is_some_and(|old| {
            now.get(path)
                .is_none_or(|new| new.is_some() != old.is_some())
        })
    };
    let removed = before
        .keys()
        .filter(|path| is_gone(path) && !path.parent().is_some_and(is_gone));
    let changed = now
        .iter()
        .filter(|(path, new)| before.get(*path) != Some(*new));
    let changed = changed.map(|(path, new)| match new {
        Some(_) => Change::Written(path.clone()),
        None => Change::DirectoryCreated(path.clone()),
    });
    removed
        .cloned()
        .map(Change::Removed)
        .chain(changed)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_scans_give_the_changes_in_an_order_that_can_be_applied() {
        // An inode of 0 stands for a directory.
        let scan = |files: &[(&str, u64)]| -> BTreeMap<PathBuf, Version> {
            let entry =
                |(path, inode): &(&str, u64)| (path.into(), (*inode > 0).then_some((*inode, 0, 0)));
            files.iter().map(entry).collect()
        };
        let before = scan(&[
            ("", 0),
            ("same", 1),
            ("edited", 2),
            ("old", 0),
            ("old/a", 3),
            ("x", 4),
        ]);
        let now = scan(&[("", 0), ("same", 1), ("edited", 5), ("x", 0), ("x/b", 6)]);
        let expected = [
            Change::Removed("old".into()),
            Change::Removed("x".into()),
            Change::Written("edited".into()),
            Change::DirectoryCreated("x".into()),
            Change::Written("x/b".into()),
        ];
        assert_eq!(compare(&before, &now), expected);
    }
}
