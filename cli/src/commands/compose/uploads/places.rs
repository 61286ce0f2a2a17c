//! Decides which sources of bind mounts are sent to the server, and where their copies lie.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use compose::Project;
use remote::Caller;
use remote::binds::{binds, copy_name, is_relative, overlap};

use crate::failure::Failure;

/// A file or directory of the caller that is sent to the server.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tree {
    /// Its path on the caller's machine.
    pub(super) source: PathBuf,
    /// The path of its writable copy below the base.
    pub(super) name: PathBuf,
}

impl Tree {
    fn of(project: &Path, source: &str) -> Option<Tree> {
        Some(Tree {
            name: copy_name(project, Path::new(source))?,
            source: source.into(),
        })
    }
}

/// The sources of a project's bind mounts, as its files have written them.
pub(super) struct Sources<'a> {
    /// The directory of the project on the caller's machine.
    pub(super) directory: &'a Path,
    /// How each absolute source was written.
    pub(super) as_written: &'a BTreeMap<String, String>,
    pub(super) caller: &'a Caller,
}

impl Sources<'_> {
    /// Returns the tree to send for a source; `None` if that is a path of the server.
    pub(super) fn sent(&self, source: &str) -> Result<Option<Tree>, Failure> {
        let written = self.as_written.get(source).map_or(source, String::as_str);
        refuse_ambiguous(self.directory, written, self.caller)?;
        Ok(Tree::of(self.directory, source).filter(|_| !written.starts_with('/')))
    }
}

/// The bind mounts of all services of a project that lead below the base.
#[derive(Default)]
pub(super) struct Mounts {
    trees: Vec<Tree>,
    /// Their places on the server, whether these exist or not.
    pub(super) places: Vec<PathBuf>,
    /// The places that a service may write to.
    written: Vec<PathBuf>,
}

impl Mounts {
    pub(super) fn of(project: &Project, directory: &Path, base: &Path) -> Mounts {
        let mut mounts = Mounts::default();
        for mount in binds(&project.services) {
            let tree = Tree::of(directory, &mount.source);
            let tree = tree.filter(|_| is_relative(project, &mount.source));
            let place = match &tree {
                Some(tree) => base.join(&tree.name),
                None => PathBuf::from(&mount.source),
            };
            mounts.trees.extend(tree);
            if !place.starts_with(base) {
                continue;
            }
            if !mount.read_only {
                mounts.written.push(place.clone());
            }
            mounts.places.push(place);
        }
        mounts
    }

    /// Whether a service may write to a place, or to something above or below it.
    pub(super) fn is_written(&self, place: &Path) -> bool {
        self.written.iter().any(|other| overlap(other, place))
    }

    /// Returns the outermost mounted tree that contains `inner`, which may be that itself.
    pub(super) fn outermost(&self, inner: Tree) -> Tree {
        let trees = self.trees.iter();
        let around = trees.filter(|other| inner.name.starts_with(&other.name));
        around.min().cloned().unwrap_or(inner)
    }
}

/// Refuses `~/data`, and `$HOME/data` or `$PWD/data` unless the server has that path too.
fn refuse_ambiguous(project: &Path, written: &str, caller: &Caller) -> Result<(), Failure> {
    let path = Path::new(written);
    let home = caller.variable("HOME").map(PathBuf::from);
    let mut callers = home
        .iter()
        .map(PathBuf::as_path)
        .chain([project])
        .filter(|path| path.parent().is_some());
    if written.starts_with('~')
        || (callers.any(|root| path.starts_with(root)) && !path.try_exists()?)
    {
        return Err(Failure::new(format!(
            "the bind mount {written} could mean your machine or the server; use a relative path for files to send, or an absolute path that exists on the server"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_inside_a_writable_one_is_sent_as_part_of_that() {
        let tree = |source| Tree::of(Path::new("/me/shop"), source).unwrap();
        let mounts = Mounts {
            trees: ["/me/shop/data/conf", "/me/shop/data", "/me/shop/html"]
                .map(tree)
                .into(),
            places: Vec::new(),
            written: vec!["/base/files/data".into()],
        };
        assert!(mounts.is_written(Path::new("/base/files/data/conf")));
        assert!(!mounts.is_written(Path::new("/base/files/html")));
        let outermost = |source| mounts.outermost(tree(source)).name;
        assert_eq!(outermost("/me/shop/data/conf"), Path::new("files/data"));
        assert_eq!(outermost("/me/shop/html"), Path::new("files/html"));
    }

    #[test]
    fn a_copy_is_named_by_its_place_in_the_project() {
        for (source, name) in [
            ("/me/shop", "files"),
            ("/me/shop/conf/a", "files/conf/a"),
            ("/me/conf", "parent-1/conf"),
        ] {
            assert_eq!(
                copy_name(Path::new("/me/shop"), Path::new(source)),
                Some(name.into())
            );
        }
    }
}
