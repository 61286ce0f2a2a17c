//! Where the files of projects lie that were deployed from another machine.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::error::Result;
use crate::state::json::names;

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
