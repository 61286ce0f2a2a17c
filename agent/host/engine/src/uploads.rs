//! Where the files of projects lie that were deployed from another machine.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use sys::error::at;
use sys::files;

use crate::error::Result;
use crate::state::json::names;

/// The entry of a project's [`directory`] with each version of the files that were sent.
pub const VERSIONS: &str = "versions";
/// The entry that names the latest version of each path.
pub const LATEST: &str = "latest";

/// Returns the directory below a data root to which the files of a project are sent.
pub fn directory(data_root: &Path, project: &str) -> PathBuf {
    data_root.join("uploads").join(project)
}

/// Whether an entry of such a directory has what containers can write to.
pub fn is_writable(entry: &str) -> bool {
    entry == "files" || entry.starts_with("parent-")
}

/// Returns the projects that may have data there, each with its directory.
pub fn with_data(data_root: &Path) -> Result<BTreeMap<String, PathBuf>> {
    let mut projects = BTreeMap::new();
    for project in names(&data_root.join("uploads"))? {
        let directory = directory(data_root, &project);
        if names(&directory)?.iter().any(|entry| is_writable(entry)) {
            projects.insert(project, directory);
        }
    }
    Ok(projects)
}

/// Removes the copies of a project that has become a stack: those that are only read, and the
/// `data` that volumes have taken over. Any other data stays.
pub fn remove_moved(base: &Path, data: &[&Path]) -> io::Result<()> {
    for path in data {
        files::remove_tree(path).map_err(at(path))?;
        let parents = path.ancestors().skip(1);
        for parent in parents.take_while(|parent| *parent != base) {
            // This fails if other data is left in it.
            let _ = fs::remove_dir(parent);
        }
    }
    for name in [VERSIONS, LATEST] {
        let path = base.join(name);
        files::remove_tree(&path).map_err(at(&path))?;
    }
    Ok(())
}
