//! Opens paths that another party can influence: a container, an archive, a server that commands
//! are sent to, or a file server.
//!
//! Such a path is only ever looked up below the descriptor of a directory. On Linux the kernel does
//! that (openat2(2)), so it holds even while the other party replaces directories with links.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Component, Path};

use nix::errno::Errno;
pub use nix::fcntl::OFlag;

/// A directory that no path leads out of.
#[derive(Debug)]
pub struct Root<Directory = File> {
    directory: Directory,
    links: Links,
}

/// What a [`Root`] does with symbolic links. None of these follows the magic links of `/proc`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Links {
    /// Any link fails with `ELOOP`.
    Refuse,
    /// A link is followed if it stays inside. Otherwise it fails with `EXDEV`.
    Inside,
    /// Links and `..` are resolved as if the directory were `/`, as a container sees them.
    AsInContainer,
}

impl Root {
    /// Opens a directory whose own path is trusted.
    ///
    /// # Errors
    /// It is missing, or is not a directory.
    pub fn at(path: &Path, links: Links) -> io::Result<Root> {
        let flags = OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let directory = nix::fcntl::open(path, flags, nix::sys::stat::Mode::empty())?;
        Ok(Root::new(directory.into(), links))
    }
}

impl<Directory: AsFd> Root<Directory> {
    /// Uses a directory that is open already.
    pub fn new(directory: Directory, links: Links) -> Self {
        Root { directory, links }
    }

    /// Opens a path that exists, with the flags of open(2). The empty path is the root itself.
    ///
    /// Use [`Root::open_file`] to read a file: merely opening a device can have effects.
    ///
    /// # Errors
    /// Those of open(2), and of [`Links`].
    pub fn open(&self, path: &Path, flags: OFlag) -> nix::Result<OwnedFd> {
        let is_root = path.as_os_str().is_empty();
        let path = if is_root { Path::new(".") } else { path };
        #[cfg(target_os = "linux")]
        return self.open_by_kernel(path, flags | OFlag::O_CLOEXEC);
        #[cfg(not(target_os = "linux"))]
        return self.open_step_by_step(path, flags | OFlag::O_CLOEXEC);
    }

    /// Opens a regular file for reading.
    ///
    /// # Errors
    /// As [`Root::open`]. Anything but a regular file gives [`io::ErrorKind::InvalidInput`].
    pub fn open_file(&self, path: &Path) -> io::Result<File> {
        // A device that has replaced the file after this check is not opened either.
        #[cfg(target_os = "linux")]
        {
            use std::os::fd::AsRawFd;
            let place = regular(self.open(path, OFlag::O_PATH)?)?;
            match File::open(format!("/proc/self/fd/{}", place.as_raw_fd())) {
                // A sandbox may have no /proc, and then has no devices either.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                opened => return opened,
            }
        }
        regular(self.open(path, OFlag::O_NONBLOCK | OFlag::O_NOCTTY)?)
    }

    /// Reads a regular file of at most `limit` bytes.
    ///
    /// # Errors
    /// As [`Root::open_file`] and [`read_at_most`].
    pub fn read(&self, path: &Path, limit: u64) -> io::Result<Vec<u8>> {
        read_at_most(self.open_file(path)?, limit)
    }

    #[cfg(target_os = "linux")]
    fn open_by_kernel(&self, path: &Path, flags: OFlag) -> nix::Result<OwnedFd> {
        use nix::fcntl::{OpenHow, ResolveFlag, openat2};
        let resolve = match self.links {
            Links::Refuse => ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS,
            Links::Inside => ResolveFlag::RESOLVE_BENEATH,
            Links::AsInContainer => ResolveFlag::RESOLVE_IN_ROOT,
        };
        let how = OpenHow::new()
            .flags(flags)
            .resolve(resolve | ResolveFlag::RESOLVE_NO_MAGICLINKS);
        loop {
            match openat2(&self.directory, path, how) {
                // A concurrent rename has interfered with the lookup of `..`.
                Err(Errno::EAGAIN) => {}
                other => return other,
            }
        }
    }

    /// Opens one name after the other, and never lets the kernel follow a link or `..`.
    #[cfg(any(test, not(target_os = "linux")))]
    fn open_step_by_step(&self, path: &Path, flags: OFlag) -> nix::Result<OwnedFd> {
        use nix::fcntl::{openat, readlinkat};
        use nix::sys::stat::Mode;
        /// The most links that Linux follows in one path (path_resolution(7)).
        const MAX_LINKS: usize = 40;

        let mut rest: Vec<std::ffi::OsString> = path.iter().rev().map(Into::into).collect();
        let mut entered: Vec<OwnedFd> = Vec::new();
        let mut followed = 0;
        loop {
            let here = entered.last().map_or(self.directory.as_fd(), AsFd::as_fd);
            let Some(name) = rest.pop() else {
                return openat(here, ".", flags, Mode::empty());
            };
            if name == "/" || (name == ".." && entered.is_empty()) {
                if self.links != Links::AsInContainer {
                    return Err(Errno::EXDEV);
                }
                entered.clear();
            } else if name == ".." {
                entered.pop();
            } else if let Ok(target) = readlinkat(here, &*name) {
                followed += 1;
                if self.links == Links::Refuse || followed > MAX_LINKS {
                    return Err(Errno::ELOOP);
                }
                rest.extend(Path::new(&target).iter().rev().map(Into::into));
            } else if rest.is_empty() {
                return openat(here, &*name, flags | OFlag::O_NOFOLLOW, Mode::empty());
            } else if name != "." {
                let flags = OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
                entered.push(openat(here, &*name, flags, Mode::empty())?);
            }
        }
    }
}

fn regular(descriptor: OwnedFd) -> io::Result<File> {
    let file = File::from(descriptor);
    if !file.metadata()?.is_file() {
        let why = "it is not a regular file";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
    }
    Ok(file)
}

/// Reads all that a source has.
///
/// # Errors
/// More than `limit` bytes give [`io::ErrorKind::FileTooLarge`].
pub fn read_at_most(source: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        let why = format!("it has more than {limit} bytes");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}

/// Reads a file that the user has named, of at most `limit` bytes. The content of `directory` may
/// come from anybody, so if the path is in there, its links must stay in there.
///
/// # Errors
/// As [`Root::read`]. [`explain`] makes them readable.
pub fn read_named(directory: &Path, path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let is_plain = |part: Component<'_>| matches!(part, Component::Normal(_));
    let absolute = std::path::absolute(path)?;
    match absolute.strip_prefix(std::path::absolute(directory.join("."))?) {
        Ok(inside) if inside.components().all(is_plain) && directory != Path::new("/") => {
            Root::at(directory, Links::Inside)?.read(inside, limit)
        }
        _ => read_at_most(File::open(path)?, limit),
    }
}

/// Replaces the errors of [`Links`] with sentences.
pub fn explain(error: io::Error) -> io::Error {
    match error.raw_os_error().map(Errno::from_raw) {
        Some(Errno::EXDEV) => io::Error::other(
            "a symbolic link leads out of the directory; name the file itself, or copy it there",
        ),
        Some(Errno::ELOOP) => io::Error::other("a symbolic link is in the way"),
        _ => error,
    }
}

/// Refuses a path for a command's output if it is a symbolic link. An earlier copy from a container
/// or a server may have put it there. A slash at the end asks to follow it, and the links of the
/// system, such as `/dev/stdout`, are followed too.
///
/// # Errors
/// The path is such a link.
pub fn refuse_link(path: &Path) -> io::Result<()> {
    let is_system = ["/dev/std", "/dev/fd/", "/proc/self/fd/"]
        .iter()
        .any(|start| path.to_string_lossy().starts_with(start));
    if path.is_symlink() && !is_system {
        return Err(io::Error::other(
            "it is a symbolic link; remove it, name its target, or add a slash if it leads to a directory",
        ));
    }
    Ok(())
}

/// Returns the error for a device among files that are copied to this machine.
pub fn device_refused() -> io::Error {
    io::Error::other("devices are not copied to this machine; write a tar archive instead")
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    fn tree() -> tempfile::TempDir {
        let top = tempfile::tempdir().unwrap();
        let root = top.path().join("root");
        fs::create_dir_all(root.join("sub")).unwrap();
        fs::write(root.join("file"), "inside").unwrap();
        fs::write(top.path().join("file"), "outside").unwrap();
        for (name, target) in [
            ("near", "../file"),
            ("absolute", "/file"),
            ("up", "../.."),
            ("loop", "loop"),
        ] {
            symlink(target, root.join("sub").join(name)).unwrap();
        }
        top
    }

    #[test]
    fn no_path_leads_out_on_any_system() {
        let top = tree();
        let found = Ok("inside");
        let link = Err(Errno::ELOOP);
        let leaves = Err(Errno::EXDEV);
        for (path, expected) in [
            ("file", [found, found, found]),
            ("sub/../file", [found, found, found]),
            ("../file", [leaves, leaves, found]),
            ("/file", [leaves, leaves, found]),
            ("sub/near", [link, found, found]),
            ("sub/absolute", [link, leaves, found]),
            ("sub/up/file", [link, leaves, found]),
            ("sub/loop", [link, link, link]),
        ] {
            let modes = [Links::Refuse, Links::Inside, Links::AsInContainer];
            for (links, expected) in modes.into_iter().zip(expected) {
                let root = Root::at(&top.path().join("root"), links).unwrap();
                for open in [Root::open, Root::open_step_by_step] {
                    let file = open(&root, Path::new(path), OFlag::O_RDONLY);
                    let text = file.map(|file| io::read_to_string(File::from(file)).unwrap());
                    assert_eq!(text, expected.map(str::to_owned), "{path} {links:?}");
                }
            }
        }
    }

    #[test]
    fn only_regular_files_of_a_limited_size_are_read() {
        let top = tree();
        nix::unistd::mkfifo(&top.path().join("pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();
        let root = Root::at(top.path(), Links::Refuse).unwrap();
        let read = |path, limit| {
            root.read(Path::new(path), limit)
                .map_err(|error| error.kind())
        };
        assert_eq!(read("file", 7), Ok(b"outside".to_vec()));
        assert_eq!(read("file", 6), Err(io::ErrorKind::FileTooLarge));
        assert_eq!(read("pipe", 7), Err(io::ErrorKind::InvalidInput));
        assert_eq!(read("root", 7), Err(io::ErrorKind::InvalidInput));
    }

    #[test]
    fn the_user_may_name_a_file_outside_but_a_link_may_not() {
        let top = tree();
        let root = top.path().join("root");
        let read = |path| read_named(&root, &root.join(path), 99).ok();
        assert_eq!(read("../file"), Some(b"outside".to_vec()));
        assert_eq!(read("sub/near"), Some(b"inside".to_vec()));
        assert_eq!(read("./sub/up/file"), None);
        assert!(refuse_link(&root.join("sub/up")).is_err());
        assert!(refuse_link(&root.join("sub/up/")).is_ok());
        assert!(refuse_link(Path::new("/dev/stdout")).is_ok());
    }
}
