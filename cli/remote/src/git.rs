//! Finds the commit from which a project is deployed.

use std::path::Path;
use std::process::{Command, Stdio};

/// Returns the short ID of the commit that is checked out, with `-dirty` if tracked files differ
/// from it. A deployment needs neither git nor a repository, so any failure gives `None`.
pub(crate) fn commit(directory: &Path) -> Option<String> {
    directory
        .ancestors()
        .find(|parent| parent.join(".git").exists())?;
    let output = Command::new("git")
        .args(["--no-optional-locks", "-c", "core.fsmonitor=false"])
        .args([
            "status",
            "--porcelain=v2",
            "--branch",
            "--no-ahead-behind",
            "--untracked-files=no",
        ])
        .current_dir(directory)
        .stdin(Stdio::null())
        .output();
    let output = output.ok().filter(|output| output.status.success())?;

    let status = String::from_utf8_lossy(&output.stdout);
    let id = status
        .lines()
        .find_map(|line| line.strip_prefix("# branch.oid "))?;
    let is_dirty = status.lines().any(|line| !line.starts_with('#'));
    let suffix = if is_dirty { "-dirty" } else { "" };
    (id != "(initial)").then(|| format!("{id:.7}{suffix}"))
}
