//! Removes trees, including unreadable and immutable directories. Symlinks are never followed.

use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use nix::dir::{Dir, Type};
use nix::errno::Errno;
use nix::fcntl::{OFlag, openat, renameat};
use nix::sys::stat::{FchmodatFlags, Mode, fchmodat};
use nix::unistd::{UnlinkatFlags, unlinkat};

#[cfg(target_os = "linux")]
use crate::attributes::clear_flags;

/// How many directories are open at once. Deeper ones are moved up first.
const DEPTH: usize = 48;

/// Removes `name` in `directory` recursively. It may be missing or disappear, since another process
/// may remove it too.
///
/// # Errors
/// `EBUSY` at a mount point below it, whose content stays; other I/O errors.
pub fn remove_at(directory: BorrowedFd<'_>, name: &[u8]) -> io::Result<()> {
    match unlinkat(directory, name, UnlinkatFlags::NoRemoveDir) {
        Ok(()) | Err(Errno::ENOENT) => return Ok(()),
        Err(Errno::EISDIR | Errno::EPERM) => {}
        Err(error) => return Err(error.into()),
    }
    let top = match open(directory, name) {
        Ok(top) => top,
        Err(Errno::ENOENT) => return Ok(()),
        Err(Errno::ENOTDIR | Errno::ELOOP) => return unlink(directory, name),
        Err(error) => return Err(error.into()),
    };
    let mut moved = 0u64;
    // Each pass removes everything except directories that it moved up.
    loop {
        remove_content(top.as_fd(), top.as_fd(), 1, &mut moved)?;
        match remove_directory(directory, name) {
            Err(error) if error.raw_os_error() == Some(libc::ENOTEMPTY) => {}
            other => return other,
        }
    }
}

/// Removes the content of `directory`. Directories that are too deep are moved to `top`.
fn remove_content(
    top: BorrowedFd<'_>,
    directory: BorrowedFd<'_>,
    depth: usize,
    moved: &mut u64,
) -> io::Result<()> {
    let listed = openat(
        directory,
        ".",
        OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC,
        Mode::empty(),
    )?;
    let mut entries = Dir::from_fd(listed)?;
    for entry in entries.iter() {
        let entry = entry?;
        let name = entry.file_name().to_bytes();
        if matches!(name, b"." | b"..") {
            continue;
        }
        if entry.file_type() != Some(Type::Directory) {
            match unlink(directory, name) {
                Err(error) if error.raw_os_error() == Some(libc::EISDIR) => {}
                other => {
                    other?;
                    continue;
                }
            }
        }
        match unlinkat(directory, name, UnlinkatFlags::RemoveDir) {
            Ok(()) | Err(Errno::ENOENT) => continue,
            Err(Errno::EBUSY) => return Err(Errno::EBUSY.into()),
            Err(_) => {}
        }
        let below = match open(directory, name) {
            Ok(below) => below,
            Err(Errno::ENOENT) => continue,
            Err(error) => return Err(error.into()),
        };
        if depth >= DEPTH {
            move_up(top, directory, name, moved)?;
            continue;
        }
        remove_content(top, below.as_fd(), depth + 1, moved)?;
        drop(below);
        match remove_directory(directory, name) {
            Err(error) if error.raw_os_error() == Some(libc::ENOTEMPTY) => {}
            other => other?,
        }
    }
    Ok(())
}

fn move_up(
    top: BorrowedFd<'_>,
    directory: BorrowedFd<'_>,
    name: &[u8],
    moved: &mut u64,
) -> io::Result<()> {
    loop {
        *moved += 1;
        let target = CString::new(format!(".deep-{moved}"))?;
        match renameat(directory, name, top, target.as_c_str()) {
            Ok(()) | Err(Errno::ENOENT) => return Ok(()),
            Err(Errno::EEXIST | Errno::ENOTEMPTY | Errno::ENOTDIR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// Opens a directory for listing, and changes its flags and mode if necessary.
fn open(above: BorrowedFd<'_>, name: &[u8]) -> Result<OwnedFd, Errno> {
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    let opened = match openat(above, name, flags, Mode::empty()) {
        Err(Errno::EACCES) => {
            fchmodat(above, name, Mode::S_IRWXU, FchmodatFlags::FollowSymlink)?;
            openat(above, name, flags, Mode::empty())?
        }
        other => other?,
    };
    // Fails on file systems without such flags, where there is nothing to clear.
    #[cfg(target_os = "linux")]
    let _ = clear_flags(opened.as_fd());
    Ok(opened)
}

fn unlink(directory: BorrowedFd<'_>, name: &[u8]) -> io::Result<()> {
    match unlinkat(directory, name, UnlinkatFlags::NoRemoveDir) {
        Ok(()) | Err(Errno::ENOENT) => Ok(()),
        #[cfg(target_os = "linux")]
        Err(Errno::EPERM) => {
            let flags = OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
            let file = openat(directory, name, flags, Mode::empty())?;
            clear_flags(file.as_fd())?;
            Ok(unlinkat(directory, name, UnlinkatFlags::NoRemoveDir)?)
        }
        Err(Errno::EACCES) => {
            make_writable(directory)?;
            Ok(unlinkat(directory, name, UnlinkatFlags::NoRemoveDir)?)
        }
        Err(error) => Err(error.into()),
    }
}

fn remove_directory(directory: BorrowedFd<'_>, name: &[u8]) -> io::Result<()> {
    match unlinkat(directory, name, UnlinkatFlags::RemoveDir) {
        Ok(()) | Err(Errno::ENOENT) => Ok(()),
        Err(Errno::EEXIST) => Err(Errno::ENOTEMPTY.into()),
        Err(Errno::EACCES) => {
            make_writable(directory)?;
            Ok(unlinkat(directory, name, UnlinkatFlags::RemoveDir)?)
        }
        Err(error) => Err(error.into()),
    }
}

fn make_writable(directory: BorrowedFd<'_>) -> io::Result<()> {
    Ok(nix::sys::stat::fchmod(directory, Mode::S_IRWXU)?)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn check(fill: impl FnOnce(&std::path::Path)) {
        let temporary = tempfile::tempdir().unwrap();
        let outside = temporary.path().join("outside");
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("kept"), "x").unwrap();
        fs::create_dir(temporary.path().join("tree")).unwrap();
        fill(&temporary.path().join("tree"));
        let directory = File::open(temporary.path()).unwrap();
        remove_at(directory.as_fd(), b"tree").unwrap();
        assert!(!temporary.path().join("tree").exists());
        assert!(outside.join("kept").exists());
        remove_at(directory.as_fd(), b"tree").unwrap();
    }

    #[test]
    fn trees_are_removed_without_following_symlinks() {
        check(|_| {});
        check(|tree| std::os::unix::fs::symlink("../outside", tree.join("link")).unwrap());
        check(|tree| {
            fs::create_dir_all(tree.join("a/b/c")).unwrap();
            fs::write(tree.join("a/b/f"), "x").unwrap();
            fs::set_permissions(tree.join("a/b"), fs::Permissions::from_mode(0o000)).unwrap();
        });
        check(|tree| {
            for name in 0..2000 {
                fs::create_dir_all(tree.join(format!("{name}/x"))).unwrap();
            }
        });
    }

    #[test]
    fn deep_trees_are_removed() {
        check(|tree| {
            let mut directory: OwnedFd = File::open(tree).unwrap().into();
            for _ in 0..3000 {
                nix::sys::stat::mkdirat(&directory, "long-enough-a-name", Mode::S_IRWXU).unwrap();
                directory = open(directory.as_fd(), b"long-enough-a-name").unwrap();
            }
        });
    }

    #[test]
    fn immutable_files_are_removed() {
        if !testkit::has(testkit::Need::Privileges) {
            return;
        }

        check(|tree| {
            fs::create_dir(tree.join("fixed")).unwrap();
            fs::write(tree.join("fixed/file"), "x").unwrap();
            for name in ["fixed/file", "fixed"] {
                let file = File::open(tree.join(name)).unwrap();
                let set = rustix::fs::ioctl_getflags(&file).and_then(|flags| {
                    rustix::fs::ioctl_setflags(&file, flags | rustix::fs::IFlags::IMMUTABLE)
                });
                if set.is_err() {
                    testkit::skip("files can't be made immutable; set TMPDIR to ext4 or xfs");
                }
            }
        });
    }
}
