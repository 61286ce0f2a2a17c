//! Some paths of every container are mount points, but the image may have something else there.
//! What can't be a mount point is removed from the container's own layer, as Docker does. The
//! runtime creates missing mount points.

use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::{fs, io};

use images::Snapshot;
use nix::fcntl::OFlag;

use crate::error::{Error, Result};
use crate::rootfs::in_root;

/// The kind of file that a mount needs at its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MountPointKind {
    /// A directory itself: the runtime follows no link to a file system of the kernel.
    Directory,
    /// A directory, or a link to one.
    WayToDirectory,
    /// A file itself: a link may lead to where something else is mounted, such as /run.
    File,
}

const MOUNT_POINTS: [(&str, MountPointKind); 7] = [
    ("/proc", MountPointKind::Directory),
    ("/sys", MountPointKind::Directory),
    ("/dev", MountPointKind::Directory),
    ("/etc", MountPointKind::WayToDirectory),
    ("/etc/hosts", MountPointKind::File),
    ("/etc/hostname", MountPointKind::File),
    ("/etc/resolv.conf", MountPointKind::File),
];

/// Programs look for this empty file to see whether they run in a container.
pub(crate) const DOCKERENV: &str = ".dockerenv";

/// The paths at which every container has a mount.
pub(crate) fn paths() -> impl Iterator<Item = &'static str> {
    let mounted = MOUNT_POINTS
        .into_iter()
        .filter(|(_, needs)| *needs != MountPointKind::WayToDirectory);
    mounted.map(|(path, _)| path)
}

/// Removes what is in the way. `view` shows the files of `snapshot`, whose container doesn't run. A
/// build step has no mount at /etc/hostname.
pub(crate) fn clear(snapshot: &Snapshot, view: &OwnedFd, is_build_step: bool) -> Result<()> {
    let mut writable = None;
    for (path, needs) in MOUNT_POINTS {
        if is_build_step && path == "/etc/hostname" {
            continue;
        }
        let failed = || Error::io("stat the image's", path);
        // The image still has files that an earlier step removed in the writable mount.
        let root = writable.as_ref().unwrap_or(view);
        if !is_in_the_way(root, Path::new(path), needs).map_err(failed())? {
            continue;
        }
        let root = match writable.take() {
            Some(root) => root,
            None => snapshot.mount_detached(false)?,
        };
        in_root::remove(&root, Path::new(path)).map_err(Error::io("replace the image's", path))?;
        writable = Some(root);
    }
    Ok(())
}

fn is_in_the_way(root: impl AsFd, path: &Path, needs: MountPointKind) -> io::Result<bool> {
    let flags = match needs {
        MountPointKind::WayToDirectory => OFlag::O_PATH,
        MountPointKind::Directory | MountPointKind::File => OFlag::O_PATH | OFlag::O_NOFOLLOW,
    };
    let found = match in_root::open(root, path, flags) {
        Ok(found) => fs::File::from(found).metadata()?,
        Err(error) => {
            return match error.raw_os_error() {
                // A link that leads nowhere has its target made.
                Some(libc::ENOENT) => Ok(false),
                Some(libc::ELOOP | libc::ENOTDIR) => Ok(true),
                _ => Err(error),
            };
        }
    };
    Ok(match needs {
        MountPointKind::Directory | MountPointKind::WayToDirectory => !found.is_dir(),
        MountPointKind::File => found.is_dir() || found.is_symlink(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn an_unsuitable_mount_point_is_an_obstacle() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        fs::create_dir_all(root.join("directory")).unwrap();
        fs::write(root.join("file"), "").unwrap();
        fs::write(dir.path().join("outside"), "kept").unwrap();
        for (link, target) in [
            ("to-directory", "/directory"),
            ("to-file", "file"),
            ("dangling", "/no/where"),
            ("loop", "loop"),
            ("out", "../../outside"),
        ] {
            symlink(target, root.join(link)).unwrap();
        }
        let opened: OwnedFd = fs::File::open(&root).unwrap().into();
        let check = |name: &str, expected: [bool; 3]| {
            let path = Path::new("/").join(name);
            let all = [
                MountPointKind::Directory,
                MountPointKind::WayToDirectory,
                MountPointKind::File,
            ];
            let seen = all.map(|needs| is_in_the_way(&opened, &path, needs).unwrap());
            assert_eq!(seen, expected, "{name}");
        };
        check("missing", [false, false, false]);
        check("directory", [false, false, true]);
        check("file", [true, true, false]);
        check("to-directory", [true, false, true]);
        check("to-file", [true, true, true]);
        check("dangling", [true, false, true]);
        check("loop", [true, true, true]);
        check("out", [true, false, true]);
        for name in ["directory", "file", "out", "to-directory"] {
            in_root::remove(&opened, &Path::new("/").join(name)).unwrap();
            assert!(fs::symlink_metadata(root.join(name)).is_err(), "{name}");
        }
        assert!(dir.path().join("outside").exists());
    }
}
