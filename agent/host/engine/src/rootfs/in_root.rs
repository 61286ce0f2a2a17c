//! Files of a container: paths are looked up inside its root file system, and links never lead out
//! of it.

use std::ffi::OsString;
use std::fs::DirBuilder;
use std::io::{self, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, readlinkat};
use sys::files::{beneath, if_there};
use sys::root::{Links, Root};

/// How many symbolic links are followed in one path (path_resolution(7)).
const MAX_LINKS: usize = 40;

/// Opens `path` inside the tree of `root`: symbolic links and `..` never lead out of it.
pub(crate) fn open(root: impl AsFd, path: &Path, flags: OFlag) -> io::Result<OwnedFd> {
    Ok(Root::new(root, Links::AsInContainer).open(path, flags)?)
}

/// The absolute path inside `root` that `path` leads to, without symbolic links and `..`. Parts
/// that don't exist stay as they are.
///
/// The tree may change afterwards, so the result is only safe for calls that stay inside `root`
/// themselves.
///
/// # Errors
/// Too many links, or I/O errors.
pub fn resolve(root: impl AsFd, path: &Path) -> io::Result<PathBuf> {
    let mut rest: Vec<OsString> = path.iter().rev().map(Into::into).collect();
    let mut resolved = PathBuf::from("/");
    let mut links = 0;
    while let Some(part) = rest.pop() {
        if part == ".." {
            resolved.pop();
        } else if part != "." {
            // The part `/` of an absolute path starts again at the root.
            resolved.push(part);
        }
        let found = match open(&root, &resolved, OFlag::O_PATH | OFlag::O_NOFOLLOW) {
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => None,
            found => if_there(found)?,
        };
        if let Some(target) = found.and_then(|found| readlinkat(found, "").ok()) {
            links += 1;
            if links > MAX_LINKS {
                return Err(Errno::ELOOP.into());
            }
            resolved.pop();
            rest.extend(Path::new(&target).iter().rev().map(Into::into));
        }
    }
    Ok(resolved)
}

/// Resolves a path like [`resolve`], but doesn't follow a link in the last part.
pub(crate) fn resolve_parent(root: impl AsFd, path: &Path) -> io::Result<PathBuf> {
    match (path.parent(), path.file_name()) {
        (Some(parent), Some(name)) => Ok(resolve(root, parent)?.join(name)),
        _ => resolve(root, path),
    }
}

/// Opens a directory inside `root`, and creates it and its parents where they are missing.
pub(crate) fn create_directories(root: impl AsFd, path: &Path) -> io::Result<OwnedFd> {
    let flags = OFlag::O_PATH | OFlag::O_DIRECTORY;
    let mut reached = PathBuf::from("/");
    let mut directory = open(&root, &reached, flags)?;
    for name in resolve(&root, path)?.iter().skip(1) {
        reached.push(name);
        if if_there(open(&root, &reached, flags))?.is_none() {
            DirBuilder::new()
                .mode(0o755)
                .create(beneath(&directory, name))?;
        }
        directory = open(&root, &reached, flags)?;
    }
    Ok(directory)
}

/// Removes a file inside `root`, or a directory with its content. A link in the last part is not
/// followed.
pub(crate) fn remove(root: impl AsFd, path: &Path) -> io::Result<()> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return Ok(());
    };
    let parent = open(root, parent, OFlag::O_RDONLY | OFlag::O_DIRECTORY)?;
    sys::mount::refuse_mount_point(&parent, name)?;
    sys::tree::remove_at(parent.as_fd(), name.as_encoded_bytes())
}

/// Reads up to `most` bytes of a file below `root`; `None` if it is not a regular file.
pub(crate) fn read(root: impl AsFd, path: &Path, most: u64) -> io::Result<Option<String>> {
    let file = match Root::new(root, Links::AsInContainer).open_file(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => return Ok(None),
        Err(error) => {
            return match error.raw_os_error() {
                Some(libc::ENOENT | libc::ENOTDIR | libc::ELOOP) => Ok(None),
                _ => Err(error),
            };
        }
    };
    let mut bytes = Vec::new();
    file.take(most).read_to_end(&mut bytes)?;
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, File};
    use std::os::unix::fs::symlink;

    #[test]
    fn links_stay_in_the_root() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        fs::create_dir_all(root.join("etc")).unwrap();
        fs::write(root.join("inside"), "inside").unwrap();
        fs::write(dir.path().join("outside"), "outside").unwrap();
        symlink("/inside", root.join("etc/absolute")).unwrap();
        symlink("../../outside", root.join("etc/upwards")).unwrap();
        symlink("loop", root.join("etc/loop")).unwrap();
        let opened: OwnedFd = File::open(&root).unwrap().into();
        let check = |path: &str, expected: Option<&str>| {
            let read = read(&opened, Path::new(path), 1 << 20).unwrap();
            assert_eq!(read.as_deref(), expected, "{path}");
        };
        check("/inside", Some("inside"));
        check("/etc/absolute", Some("inside"));
        check("/etc/upwards", None);
        check("/../../outside", None);
        check("/etc/loop", None);
        check("/etc", None);
        check("/missing/file", None);

        let resolved = |path: &str| resolve(&opened, Path::new(path)).ok();
        assert_eq!(resolved("etc/absolute"), Some("/inside".into()));
        assert_eq!(resolved("/etc/upwards/new"), Some("/outside/new".into()));
        assert_eq!(resolved("/etc/loop"), None);
        create_directories(&opened, Path::new("/etc/upwards/new")).unwrap();
        assert!(root.join("outside/new").is_dir());
    }
}
