//! Opens paths in an untrusted root file system with openat2(2), so that no symlink and no race can
//! lead out of it.

use std::collections::VecDeque;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::Write;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::{Component, Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2, readlinkat};
use nix::sys::stat::{Mode, SFlag, fstat, mkdirat};
use nix::sys::statfs::{FsType, PROC_SUPER_MAGIC, fstatfs};

use crate::error::{Error, ErrorKind, Result};

/// A root directory. Paths are resolved relative to it.
#[derive(Debug)]
pub(crate) struct Root(OwnedFd);

/// What to create if a path is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Create {
    /// A directory.
    Directory,
    /// An empty file.
    File,
}

impl Root {
    /// Uses `directory` as the root.
    pub(crate) fn new(directory: OwnedFd) -> Root {
        Root(directory)
    }

    /// Finds `path` inside the root, and follows symlinks.
    pub(crate) fn find(&self, path: &Path) -> Result<OwnedFd, Errno> {
        self.open(path, OFlag::O_PATH, ResolveFlag::empty())
    }

    /// Finds `path` inside the root; ELOOP if it contains a symlink.
    pub(crate) fn find_no_symlinks(&self, path: &Path) -> Result<OwnedFd, Errno> {
        self.open(path, OFlag::O_PATH, ResolveFlag::RESOLVE_NO_SYMLINKS)
    }

    /// Opens `path` inside the root; ELOOP if it contains a symlink.
    pub(crate) fn open_no_symlinks(&self, path: &Path, flags: OFlag) -> Result<OwnedFd, Errno> {
        self.open(path, flags, ResolveFlag::RESOLVE_NO_SYMLINKS)
    }

    fn open(&self, path: &Path, flags: OFlag, resolve: ResolveFlag) -> Result<OwnedFd, Errno> {
        let how = OpenHow::new()
            .flags(flags | OFlag::O_CLOEXEC)
            .resolve(resolve | ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS);
        // The kernel returns this if a concurrent rename interferes with the lookup.
        for _ in 0..64 {
            match openat2(&self.0, path, how) {
                Err(Errno::EAGAIN | Errno::EINTR) => {}
                other => return other,
            }
        }
        Err(Errno::EAGAIN)
    }

    /// Finds `path` inside the root, and creates missing directories and the last component. The
    /// target of a dangling symlink is created inside the root too.
    pub(crate) fn find_or_create(&self, path: &Path, kind: Create) -> Result<OwnedFd> {
        let found = match self.find(path) {
            Err(Errno::ENOENT) => {
                let names = names(path)?;
                self.create_last(path, kind)
                    .or_else(|_| self.create(names, kind))
                    .map_err(Error::sys("make in the root file system", path.display()))?
            }
            other => other.map_err(Error::sys("open in the root file system", path.display()))?,
        };
        let failed = Error::sys("stat", path.display());
        match (kind, is_directory(&found).map_err(failed)?) {
            (Create::Directory, false) => Err(Error::invalid(format!(
                "{} is not a directory in the container",
                path.display()
            ))),
            (Create::File, true) => Err(Error::invalid(format!(
                "{} is a directory in the container",
                path.display()
            ))),
            _ => Ok(found),
        }
    }

    /// The usual case, with fewer system calls: only the last component is missing, and it is not a
    /// symlink.
    fn create_last(&self, path: &Path, kind: Create) -> Result<OwnedFd, Errno> {
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(Errno::ENOENT)?;
        enter_or_create(&self.find(&Path::new("/").join(parent))?, name, kind)
    }

    /// Resolves a path like the kernel, one component after the other, and creates what is missing.
    /// Each step uses the descriptor of the last one and does not follow symlinks, so concurrent
    /// changes can't lead it out of the root.
    fn create(&self, mut names: VecDeque<OsString>, kind: Create) -> Result<OwnedFd, Errno> {
        /// The kernel's limit (path_resolution(7)).
        const MAX_LINKS: u32 = 40;
        let mut links = 0;
        // Without symlinks, so `..` removes the last component.
        let mut known = PathBuf::from("/");
        let mut here = self.find_no_symlinks(&known)?;
        while let Some(name) = names.pop_front() {
            if name == ".." {
                known.pop();
                here = self.find_no_symlinks(&known)?;
                continue;
            }
            match readlinkat(&here, name.as_os_str()) {
                Ok(target) => {
                    links += 1;
                    if links > MAX_LINKS {
                        return Err(Errno::ELOOP);
                    }
                    let target = Path::new(&target);
                    if target.is_absolute() {
                        known = PathBuf::from("/");
                        here = self.find_no_symlinks(&known)?;
                    }
                    for part in target.components().rev() {
                        if matches!(part, Component::Normal(_) | Component::ParentDir) {
                            names.push_front(part.as_os_str().to_owned());
                        }
                    }
                }
                // It is not a symlink, or does not exist.
                Err(Errno::EINVAL | Errno::ENOENT) => {
                    let kind = if names.is_empty() {
                        kind
                    } else {
                        Create::Directory
                    };
                    here = enter_or_create(&here, &name, kind)?;
                    known.push(name);
                }
                Err(errno) => return Err(errno),
            }
        }
        Ok(here)
    }
}

/// Opens `name` in a directory, and creates it if it is missing. Does not follow symlinks.
fn enter_or_create(parent: &OwnedFd, name: &OsStr, kind: Create) -> Result<OwnedFd, Errno> {
    let open = |flags: OFlag| {
        let how = OpenHow::new()
            .flags(flags | OFlag::O_CLOEXEC)
            .resolve(ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS);
        if flags.contains(OFlag::O_CREAT) {
            openat2(parent, name, how.mode(Mode::from_bits_truncate(0o644)))
        } else {
            openat2(parent, name, how)
        }
    };
    match open(OFlag::O_PATH) {
        Err(Errno::ENOENT) => {}
        other => return other,
    }
    let made = match kind {
        Create::Directory => mkdirat(parent, name, Mode::from_bits_truncate(0o755)),
        Create::File => {
            open(OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_NOFOLLOW | OFlag::O_WRONLY).map(drop)
        }
    };
    match made {
        // Another process may have created it.
        Ok(()) | Err(Errno::EEXIST) => open(OFlag::O_PATH),
        Err(errno) => Err(errno),
    }
}

impl AsFd for Root {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// The components of a path. `..` is refused, because a part of the path is missing.
fn names(path: &Path) -> Result<VecDeque<OsString>> {
    let mut names = VecDeque::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => names.push_back(name.to_owned()),
            Component::RootDir | Component::CurDir => {}
            Component::ParentDir | Component::Prefix(_) => {
                return Err(Error::invalid(format!(
                    "{} does not exist and contains \"..\"",
                    path.display()
                )));
            }
        }
    }
    Ok(names)
}

/// A path for exactly the file that `fd` refers to, for calls that take no `O_PATH` descriptor. It
/// needs the host's `/proc`.
pub(crate) fn path_of(fd: impl AsFd) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}", fd.as_fd().as_raw_fd()))
}

pub(crate) fn is_directory(fd: impl AsFd) -> Result<bool, Errno> {
    Ok(SFlag::from_bits_truncate(fstat(fd)?.st_mode & SFlag::S_IFMT.bits()) == SFlag::S_IFDIR)
}

pub(crate) fn is_character_device(fd: impl AsFd, major: u64, minor: u64) -> Result<bool, Errno> {
    let status = fstat(fd)?;
    let kind = SFlag::from_bits_truncate(status.st_mode & SFlag::S_IFMT.bits());
    Ok(kind == SFlag::S_IFCHR && status.st_rdev == nix::sys::stat::makedev(major, minor))
}

/// The host's `/proc`, checked to be a real one, for settings that must reach the kernel.
#[derive(Debug)]
pub(crate) struct Proc(OwnedFd);

impl Proc {
    /// Opens `/proc` of the current mount namespace, which must not be that of a container.
    pub(crate) fn open() -> Result<Proc> {
        let how = OpenHow::new()
            .flags(OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC)
            .resolve(ResolveFlag::RESOLVE_NO_SYMLINKS);
        let fd =
            openat2(nix::fcntl::AT_FDCWD, "/proc", how).map_err(Error::sys("open", "/proc"))?;
        let status = fstatfs(&fd).map_err(Error::sys("stat", "/proc"))?;
        // Its root directory has the first inode number, PROC_ROOT_INO.
        let root = fstat(&fd).map_err(Error::sys("stat", "/proc"))?.st_ino == 1;
        if status.filesystem_type() != PROC_SUPER_MAGIC || !root {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "/proc is not a proc file system: mount it",
            ));
        }
        Ok(Proc(fd))
    }

    /// Opens a namespace of this process by its name in `/proc/self/ns`.
    pub(crate) fn own_namespace(&self, name: &str) -> Result<OwnedFd> {
        let path = format!("self/ns/{name}");
        let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC;
        nix::fcntl::openat(&self.0, path.as_str(), flags, Mode::empty())
            .map_err(Error::sys("open", format!("/proc/{path}")))
    }

    /// Writes `value` to a file in `/proc` with one write. Does not cross mounts or magic links.
    pub(crate) fn write(&self, path: &str, value: &[u8]) -> Result<(), Errno> {
        let how = OpenHow::new()
            .flags(OFlag::O_WRONLY | OFlag::O_CLOEXEC | OFlag::O_NOCTTY)
            .resolve(
                ResolveFlag::RESOLVE_BENEATH
                    | ResolveFlag::RESOLVE_NO_XDEV
                    | ResolveFlag::RESOLVE_NO_MAGICLINKS,
            );
        let mut file = File::from(openat2(&self.0, path, how)?);
        let failed =
            |error: std::io::Error| Errno::from_raw(error.raw_os_error().unwrap_or(libc::EIO));
        let written = file.write(value).map_err(failed)?;
        if written == value.len() {
            Ok(())
        } else {
            Err(Errno::EIO)
        }
    }
}

pub(crate) fn file_system(fd: impl AsFd) -> Result<FsType, Errno> {
    Ok(fstatfs(fd)?.filesystem_type())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    fn root() -> (tempfile::TempDir, Root) {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(directory.path().join("root/etc")).unwrap();
        let fd = File::open(directory.path().join("root")).unwrap();
        (directory, Root::new(fd.into()))
    }

    #[test]
    fn links_stay_inside() {
        let (directory, root) = root();
        let inside = directory.path().join("root");
        for (link, target) in [
            ("etc/absolute", "/var/lib/new"),
            ("etc/relative", "../srv/new"),
            ("up", "../../.."),
            ("plain", "etc"),
            ("out", "../../../outside/new"),
            ("one", "two"),
            ("two", "/etc/nowhere"),
            ("loop", "loop"),
        ] {
            symlink(target, inside.join(link)).unwrap();
        }
        let check = |path: &str, kind: Create, made: Option<&str>| {
            let found = root.find_or_create(Path::new(path), kind);
            assert_eq!(found.is_ok(), made.is_some(), "{path}: {found:?}");
            if let Some(made) = made {
                let made = std::fs::symlink_metadata(inside.join(made)).expect(path);
                assert_eq!(made.is_dir(), kind == Create::Directory, "{path}");
                assert!(!made.is_symlink(), "{path}");
            }
        };
        check("/plain/a/b", Create::Directory, Some("etc/a/b"));
        check("/plain/a/b/file", Create::File, Some("etc/a/b/file"));
        check("/up/new", Create::Directory, Some("new"));
        check("/etc/absolute", Create::File, Some("var/lib/new"));
        check("/etc/absolute", Create::Directory, None);
        check(
            "/etc/relative/below",
            Create::Directory,
            Some("srv/new/below"),
        );
        check("/out", Create::Directory, Some("outside/new"));
        check("/one", Create::File, Some("etc/nowhere"));
        check("/loop", Create::File, None);
        check("/loop/x", Create::Directory, None);
        check("/../../etc", Create::Directory, Some("etc"));
        check("/nosuch/../x", Create::Directory, None);
        check("/etc/a/b/file/below", Create::Directory, None);
        check("/etc", Create::File, None);
        let outside: Vec<_> = std::fs::read_dir(directory.path())
            .unwrap()
            .flatten()
            .map(|e| e.file_name())
            .collect();
        assert_eq!(outside, ["root"]);
    }

    #[test]
    fn the_hosts_proc_is_one() {
        let proc = Proc::open().unwrap();
        assert_eq!(proc.write("no/such", b"1"), Err(Errno::ENOENT));
        assert_eq!(proc.write("self/exe", b"1"), Err(Errno::ELOOP));
        assert_eq!(proc.write("../etc/hostname", b"1"), Err(Errno::EXDEV));
    }
}
