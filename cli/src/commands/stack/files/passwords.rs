//! Notices the secret files of backups among the files that a project sends to the cluster. The
//! managers don't look into those files, so they can't refuse the password of the cluster there.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use remote::tree::{Content, Listing};
use sys::root::read_at_most;

/// A secret file has only a few lines.
const MAX_BYTES: u64 = 1024;

/// Returns a warning for each such file in the tree at `root`, which the compose file calls `name`.
pub(super) fn warnings(root: &Path, listing: &Listing, name: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    for (path, entry) in listing {
        // A tree may be a single file, whose path must not get a final slash.
        let below = |top: &Path| top.iter().chain(path).collect::<PathBuf>();

        if matches!(entry.content, Content::File(_)) && has_password(&below(root)) {
            warnings.push(format!(
                "{} has a password of backups, and the tasks that mount it can read that; if it is the cluster's, move the file out of the project, and change the password",
                below(Path::new(name)).display()
                        ));
        }
    }
    warnings
}

/// A file that can't be read is reported when it is packed.
fn has_password(path: &Path) -> bool {
    if !fs::metadata(path).is_ok_and(|found| found.len() <= MAX_BYTES) {
        return false;
    }

    let content = File::open(path).and_then(|file| read_at_most(file, MAX_BYTES));
    content.is_ok_and(|bytes| {
        let mut lines = bytes.split(|byte| *byte == b'\n');
        lines.any(|line| line.starts_with(b"RESTIC_PASSWORD="))
    })
}
