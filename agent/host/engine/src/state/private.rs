//! Permissions: only root may open our files. The data root and the run root themselves are not
//! changed, because they may contain other files (`--data-root /srv`), and the daemon's socket is
//! below the run root. The entries directly below them are closed to others.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Creates a directory and its parents with mode 0700. Closes an existing one to others.
pub fn private_directory(path: &Path) -> io::Result<()> {
    sys::files::create_private_directory(path)?;
    close(path)
}

/// Takes the permissions away that group and others have. Nothing need be at `path`.
pub(crate) fn close(path: &Path) -> io::Result<()> {
    let mode = match fs::metadata(path) {
        Ok(found) => found.permissions().mode(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    if mode & 0o077 == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & 0o700))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_and_new_directories_become_private() {
        let dir = tempfile::tempdir().unwrap();
        let set = |path: &Path, mode| fs::set_permissions(path, Permissions::from_mode(mode));
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;

        let new = dir.path().join("run/containers");
        private_directory(&new).unwrap();
        assert_eq!(mode(&new), 0o700);
        for old in [0o711, 0o755, 0o700] {
            set(&new, old).unwrap();
            private_directory(&new).unwrap();
            assert_eq!(mode(&new), 0o700, "{old:o}");
        }

        let file = dir.path().join("lock");
        close(&file).unwrap();
        assert!(!file.exists());
        fs::write(&file, "").unwrap();
        set(&file, 0o644).unwrap();
        close(&file).unwrap();
        assert_eq!(mode(&file), 0o600);
    }
}
