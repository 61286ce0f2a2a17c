//! Lists a tree of files, and brings a copy of it up to date.
//!
//! Files are compared by content, because a fresh checkout has new times. Hard links become
//! separate files. Sockets and extended attributes are left out.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{
    FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown, symlink,
};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use sys::error::at;
use sys::files::{beneath, if_there};

/// The entries of a tree by their relative paths. That of the root is empty.
pub(crate) type Listing = BTreeMap<PathBuf, Entry>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) content: Content,
    pub(crate) mode: u32,
    pub(crate) owner: (u32, u32),
    /// In seconds since 1970.
    pub(crate) modified: u64,
}

/// Owners and times differ between checkouts, so they are not a change.
impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        self.content == other.content && self.mode == other.mode
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Content {
    Directory,
    /// A regular file, with its SHA-256.
    File(String),
    /// A symbolic link, with its target.
    Link(String),
}

/// Lists `root`, and the entries below it that `keep` accepts. With `follow`, `root` may be a link
/// to the tree. The listing is empty if there is nothing.
pub(crate) fn list(
    root: &Path,
    follow: bool,
    mut keep: impl FnMut(&Path, &Metadata) -> bool,
) -> io::Result<Listing> {
    let top = if follow {
        root.metadata()
    } else {
        root.symlink_metadata()
    };
    let mut pending = Vec::from_iter(
        if_there(top)
            .map_err(at(root))?
            .map(|it| (PathBuf::new(), it)),
    );
    let mut listing = Listing::new();
    while let Some((name, metadata)) = pending.pop() {
        let path = below(root, &name);
        let not_text = || io::Error::other("names must be in UTF-8");
        let mut read = || {
            name.to_str().ok_or_else(not_text)?;
            if metadata.is_file() {
                // It may have been replaced by a pipe.
                copy(
                    File::options()
                        .read(true)
                        .custom_flags(libc::O_NONBLOCK)
                        .open(&path)?
                        .take(metadata.len()),
                    io::sink(),
                )
            } else if metadata.is_symlink() {
                Ok(Content::Link(
                    path.read_link()?.to_str().ok_or_else(not_text)?.to_owned(),
                ))
            } else if metadata.is_dir() {
                for child in path.read_dir()? {
                    let child = child?;
                    let (name, metadata) =
                        (name.join(child.file_name()), if_there(child.metadata())?);
                    let kept = metadata.filter(|it| !it.file_type().is_socket() && keep(&name, it));
                    pending.extend(kept.map(|it| (name, it)));
                }
                Ok(Content::Directory)
            } else {
                Err(io::Error::other(
                    "pipes and devices can't be sent to another host",
                ))
            }
        };
        let entry = Entry {
            content: read().map_err(at(&path))?,
            mode: metadata.mode() & 0o7777,
            owner: (metadata.uid(), metadata.gid()),
            modified: metadata.mtime().max(0).cast_unsigned(),
        };
        listing.insert(name, entry);
    }
    Ok(listing)
}

/// Copies the content of a file, and describes it.
pub(super) fn copy(from: impl Read, to: impl Write) -> io::Result<Content> {
    checksum(from, to).map(Content::File)
}

/// Copies bytes, and returns their SHA-256 in hexadecimal.
pub(crate) fn checksum(mut from: impl Read, mut to: impl Write) -> io::Result<String> {
    let (mut hash, mut buffer) = (Sha256::new(), [0; 32 << 10]);
    while let length @ 1.. = from.read(&mut buffer)? {
        hash.update(&buffer[..length]);
        to.write_all(&buffer[..length])?;
    }
    Ok(hash
        .finalize()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect())
}

/// The path of an entry. Unlike `join`, it adds no slash to a root that is a file.
pub(crate) fn below(root: &Path, name: &Path) -> PathBuf {
    match name.as_os_str().is_empty() {
        true => root.to_owned(),
        false => root.join(name),
    }
}

/// The change of a copy. New files are received to a staging directory first, so an interrupted
/// transfer changes nothing.
pub(crate) struct Update<'a> {
    /// A directory that nobody else writes to.
    pub(crate) base: &'a Path,
    /// The path of the copy in `base`. Containers may write there, so links are never followed.
    pub(crate) name: &'a Path,
    /// The entries of the copy that may be replaced and removed.
    pub(crate) found: &'a Listing,
    pub(crate) wanted: &'a Listing,
}

impl Update<'_> {
    pub(super) fn staging(&self) -> PathBuf {
        self.base.join("staging")
    }

    /// The entries to write, each with its path in the staging directory.
    pub(super) fn changed(&self) -> impl Iterator<Item = (&Path, &Entry, PathBuf)> {
        let changed = self
            .wanted
            .iter()
            .filter(|(name, entry)| self.found.get(*name) != Some(entry));
        changed.enumerate().map(|(number, (name, entry))| {
            (&**name, entry, self.staging().join(number.to_string()))
        })
    }

    /// Moves the staged files to their places. A directory that has unknown entries stays.
    pub(crate) fn apply(&self) -> io::Result<()> {
        let base = File::open(self.base)?;
        let act = |path: &Path, act: &dyn Fn(&Path) -> io::Result<()>| {
            let parent = open_parent(&base, path);
            parent
                .and_then(|parent| act(&beneath(&parent, path.file_name().unwrap_or_default())))
                .map_err(at(&self.base.join(path)))
        };
        for parent in Vec::from_iter(self.name.ancestors().skip(1))
            .iter()
            .rev()
            .skip(1)
        {
            act(parent, &|path| {
                unless(io::ErrorKind::AlreadyExists, fs::create_dir(path))
            })?;
        }
        let is_directory = |entry: &Entry| entry.content == Content::Directory;
        for (name, old) in self.found.iter().rev() {
            if self.wanted.get(name).map(is_directory) != Some(is_directory(old)) {
                act(&below(self.name, name), &|path| match is_directory(old) {
                    true => unless(io::ErrorKind::DirectoryNotEmpty, fs::remove_dir(path)),
                    false => fs::remove_file(path),
                })?;
            }
        }
        for (name, entry, staged) in self.changed() {
            act(&below(self.name, name), &|path| match &entry.content {
                Content::Directory if self.found.get(name).is_some_and(is_directory) => {
                    open(path)?.set_permissions(Permissions::from_mode(entry.mode))
                }
                Content::Directory => {
                    fs::create_dir(path).and_then(|()| set_attributes(path, entry))
                }
                Content::File(_) => {
                    set_attributes(&staged, entry).and_then(|()| fs::rename(&staged, path))
                }
                Content::Link(target) => {
                    symlink(target, &staged).and_then(|()| fs::rename(&staged, path))
                }
            })?;
        }
        fs::remove_dir(self.staging())
    }
}

fn open_parent(base: &File, path: &Path) -> io::Result<OwnedFd> {
    let how = OpenHow::new()
        .flags(OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC)
        .resolve(ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS);
    Ok(openat2(
        base,
        &Path::new(".").join(path.parent().unwrap_or(path)),
        how,
    )?)
}

fn open(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
        .open(path)
}

fn set_attributes(path: &Path, entry: &Entry) -> io::Result<()> {
    let file = open(path)?;
    // Without root, the user's own files are root's in a container, as they would be at home.
    if sys::user_namespace::ordinary_user().is_none() {
        fchown(&file, Some(entry.owner.0), Some(entry.owner.1))?;
    }
    file.set_permissions(Permissions::from_mode(entry.mode))?;
    file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(entry.modified))
}

fn unless(harmless: io::ErrorKind, result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| {
        if error.kind() == harmless {
            Ok(())
        } else {
            Err(error)
        }
    })
}
