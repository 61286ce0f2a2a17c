//! Measures trees.

use std::collections::HashMap;
use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use nix::NixPath;
use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags, OFlag, openat};
use nix::sys::stat::{Mode, fstat, fstatat};

/// Directories up to this depth stay open. Deeper ones are opened again through `..`.
const OPEN_LEVELS: usize = 48;

/// The size of a tree. A file with several names counts once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// Bytes that its files and directories take on the disk.
    pub disk: u64,
    /// The lengths of its regular files, in bytes.
    pub content: u64,
    /// The number of its files, directories and links.
    pub entries: u64,
    /// The number of its files that also have a name outside of it.
    pub shared_files: u64,
}

/// Measures a file or a tree, without following symlinks. Files that are missing, or that are moved
/// meanwhile, may not be counted.
pub fn usage(path: &Path) -> io::Result<Usage> {
    let mut counter = Counter::default();
    let mut levels = Vec::new();
    if counter.add(AT_FDCWD, path)? {
        levels.extend(counter.enter(AT_FDCWD, path)?);
    }
    while let Some(mut level) = levels.pop() {
        let Some(directory) = level.directory.take() else {
            continue;
        };
        if let Some(name) = level.unvisited.pop() {
            let below = counter.enter(&directory, name.as_c_str())?;
            let stays_open = below.is_none() || levels.len() < OPEN_LEVELS;
            level.directory = stays_open.then_some(directory);
            levels.push(level);
            levels.extend(below);
        } else if let Some(above) = levels.last_mut().filter(|above| above.directory.is_none()) {
            let parent = open(&directory, c"..")?;
            above.directory = parent.filter(|parent| identity(parent) == Ok(above.identity));
        }
    }

    let with_other_names = counter.unseen_names.values().filter(|names| **names > 0);
    Ok(Usage {
        shared_files: with_other_names.count() as u64,
        ..counter.usage
    })
}

type Identity = (libc::dev_t, libc::ino_t);

/// A directory on the path to the current one.
struct Level {
    directory: Option<OwnedFd>,
    identity: Identity,
    unvisited: Vec<CString>,
}

#[derive(Default)]
struct Counter {
    usage: Usage,
    /// For each file with several names, how many of them have not been seen.
    unseen_names: HashMap<Identity, libc::nlink_t>,
}

impl Counter {
    /// Counts one entry, and returns whether it is a directory.
    fn add(&mut self, above: impl AsFd, name: &(impl NixPath + ?Sized)) -> nix::Result<bool> {
        let stat = match fstatat(above, name, AtFlags::AT_SYMLINK_NOFOLLOW) {
            Err(Errno::ENOENT) => return Ok(false),
            other => other?,
        };
        let kind = stat.st_mode & libc::S_IFMT;
        let is_directory = kind == libc::S_IFDIR;
        let identity = (stat.st_dev, stat.st_ino);
        let is_new = !self.unseen_names.contains_key(&identity);
        if !is_directory && stat.st_nlink > 1 {
            let unseen = self.unseen_names.entry(identity).or_insert(stat.st_nlink);
            *unseen = unseen.saturating_sub(1);
        }

        if is_new {
            self.usage.entries += 1;
            self.usage.disk += stat.st_blocks as u64 * 512;
            if kind == libc::S_IFREG {
                // Sparse files can be longer than any disk.
                self.usage.content = self.usage.content.saturating_add(stat.st_size as u64);
            }
        }
        Ok(is_directory)
    }

    /// Counts the entries of a directory; `None` if it is gone.
    fn enter(
        &mut self,
        above: impl AsFd,
        name: &(impl NixPath + ?Sized),
    ) -> io::Result<Option<Level>> {
        let Some(directory) = open(above, name)? else {
            return Ok(None);
        };
        let mut unvisited = Vec::new();
        for entry in Dir::from_fd(directory.try_clone()?)? {
            let entry = entry?;
            let name: &CStr = entry.file_name();
            if name != c"." && name != c".." && self.add(&directory, name)? {
                unvisited.push(name.to_owned());
            }
        }
        Ok(Some(Level {
            identity: identity(&directory)?,
            directory: Some(directory),
            unvisited,
        }))
    }
}

fn open(above: impl AsFd, name: &(impl NixPath + ?Sized)) -> nix::Result<Option<OwnedFd>> {
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    match openat(above, name, flags, Mode::empty()) {
        Err(Errno::ENOENT | Errno::ENOTDIR | Errno::ELOOP) => Ok(None),
        other => other.map(Some),
    }
}

fn identity(directory: &OwnedFd) -> nix::Result<Identity> {
    fstat(directory).map(|stat| (stat.st_dev, stat.st_ino))
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;
    use crate::files::{beneath, remove_tree};

    #[test]
    fn every_branch_of_a_deep_tree_is_counted_and_links_count_once() {
        let top = tempfile::tempdir().unwrap();
        let mut directory = File::open(top.path()).unwrap();
        for _ in 0..1500 {
            let path = |name: &str| beneath(&directory, name);
            fs::create_dir(path("beside")).unwrap();
            fs::create_dir(path("down")).unwrap();
            fs::write(path("beside/file"), "abc").unwrap();
            fs::hard_link(path("beside/file"), path("link")).unwrap();
            directory = File::open(path("down")).unwrap();
        }
        assert_eq!(usage(top.path()).unwrap().content, 4500);
        assert_eq!(usage(top.path()).unwrap().shared_files, 0);
        assert_eq!(usage(&top.path().join("beside")).unwrap().shared_files, 1);
        remove_tree(top.path()).unwrap();
        assert_eq!(usage(top.path()).unwrap(), Usage::default());
    }
}
