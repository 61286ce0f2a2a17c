//! What has changed in the repository, and which sources a result belongs to.

use std::fmt;
use std::process::Command;

use serde::{Deserialize, Serialize};

use crate::command;
use crate::error::{Error, Result};

/// The state of the working tree.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Sources {
    /// The short name of `HEAD`.
    pub(crate) commit: String,
    /// The hash of all files that git doesn't ignore. Committing them doesn't change it.
    pub(crate) tree: String,
    /// Whether the files differ from the commit.
    pub(crate) is_modified: bool,
}

impl Sources {
    pub(crate) fn current() -> Result<Sources> {
        let commit = line(git().args(["rev-parse", "--short", "HEAD"]))?;
        let committed = line(git().args(["rev-parse", "HEAD^{tree}"]))?;

        let is_modified = !changed_since("HEAD")?.is_empty();
        let tree = if is_modified {
            hash_working_tree()?
        } else {
            committed
        };

        Ok(Sources {
            commit,
            tree,
            is_modified,
        })
    }
}

impl fmt::Display for Sources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = if self.is_modified { "+changes" } else { "" };
        write!(f, "{}{mark}", self.commit)
    }
}

/// Returns the files that have changed since a commit. Without one, these are the uncommitted
/// files, or those of the last commit if there are none.
pub(crate) fn changed_files(since: Option<&str>) -> Result<Vec<String>> {
    if let Some(commit) = since {
        let base = line(git().args(["merge-base", commit, "HEAD"]))
            .map_err(|_| Error::NoSuchCommit(commit.to_owned()))?;
        return changed_since(&base);
    }

    let uncommitted = changed_since("HEAD")?;
    if !uncommitted.is_empty() {
        return Ok(uncommitted);
    }
    paths(
        git()
            .args(["show", "--format=", "--first-parent"])
            .args(ONLY_NAMES),
    )
}

/// A renamed file concerns both of its places.
const ONLY_NAMES: [&str; 3] = ["--name-only", "--no-renames", "-z"];

fn changed_since(commit: &str) -> Result<Vec<String>> {
    let tracked = paths(git().arg("diff").args(ONLY_NAMES).args([commit, "--"]))?;
    let new = paths(git().args(["ls-files", "--others", "--exclude-standard", "-z"]))?;
    Ok([tracked, new].concat())
}

/// Hashes the files as a commit would, but writes nothing to the repository.
fn hash_working_tree() -> Result<String> {
    let scratch = tempfile::tempdir().map_err(Error::io("create", "a temporary directory"))?;
    let variables = [
        ("GIT_INDEX_FILE", scratch.path().join("index")),
        ("GIT_OBJECT_DIRECTORY", scratch.path().to_owned()),
    ];

    command::run(git().args(["add", "--all"]).envs(variables.clone()))?;
    line(git().arg("write-tree").envs(variables))
}

fn git() -> Command {
    Command::new("git")
}

fn line(git: &mut Command) -> Result<String> {
    Ok(command::output(git)?.trim().to_owned())
}

fn paths(git: &mut Command) -> Result<Vec<String>> {
    let output = command::output(git)?;
    Ok(output.split_terminator('\0').map(str::to_owned).collect())
}
