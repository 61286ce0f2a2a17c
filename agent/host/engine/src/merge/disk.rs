//! Reads and changes the entries of a copy without following a link.

use std::ffi::CStr;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, lchown, symlink};
use std::path::{Path, PathBuf};

use images::Digest;
use safeguards::merge::{COMPARED_MODE, Entry, Files, below, same_content};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use sys::attributes;
use sys::files::{beneath, if_there, remove_tree};
use sys::root::{Links, OFlag, Root};

use crate::error::{Error, Result};

const SEAL: &CStr = c"user.mini.sent";

/// The name in the base under which an entry is completed.
const DRAFT: &str = "draft";

/// The most bytes of holes in a file of a copy that is read. Holes cost a container nothing, so it
/// could keep a comparison busy for hours.
const MAX_HOLES: u64 = 256 << 20;

/// Says how a file has got into a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileOrigin {
    /// A deployment has sent it.
    Sent,
    /// It was in a folder that containers wrote to. It may be their data, so it is never removed.
    Adopted,
}

#[derive(Serialize, Deserialize)]
struct Seal {
    /// A digest of the path, so that the seal doesn't hold for a file that was copied or renamed.
    path: String,
    entry: Entry,
    origin: FileOrigin,
}

/// The entries of a copy, of which only directories are told apart.
#[derive(Default)]
pub(super) struct Scan {
    pub(super) found: Files,
    pub(super) seals: Files,
    pub(super) adopted: Vec<PathBuf>,
}

/// An open copy.
pub(super) struct Tree<'a> {
    base: Root,
    top: &'a Path,
    draft: PathBuf,
}

/// An entry whose directory is held open, so that only its last name can be a link.
struct Place {
    directory: OwnedFd,
    path: PathBuf,
}

/// Lists a tree that no container writes to. Special files are left out.
pub fn list(source: &Path) -> Result<Files> {
    let read = || -> io::Result<Files> {
        let top = Path::new(source.file_name().ok_or(ErrorKind::InvalidInput)?);
        let tree = Tree::open(&source.with_file_name(""), top)?;
        // A missing tree must not count as an empty one.
        source.symlink_metadata()?;

        let mut files = Files::new();
        for path in tree.scan(|_| true)?.found.into_keys() {
            let entry = tree.describe(&path, u64::MAX)?;
            let entry = entry.filter(|entry| *entry != Entry::Other);
            files.extend(entry.map(|entry| (path, entry)));
        }
        Ok(files)
    };
    read().map_err(Error::io("list", source))
}

impl<'a> Tree<'a> {
    pub(super) fn open(base: &Path, top: &'a Path) -> io::Result<Self> {
        Ok(Tree {
            base: Root::at(base, Links::Refuse)?,
            top,
            draft: base.join(DRAFT),
        })
    }

    /// Lists the copy. It enters only the directories that are sealed or known.
    pub(super) fn scan(&self, is_known: impl Fn(&Path) -> bool) -> io::Result<Scan> {
        let mut scan = Scan::default();
        let mut pending = vec![(PathBuf::new(), FileOrigin::Sent)];
        while let Some((path, inherited)) = pending.pop() {
            let Some((place, status)) = self.find(&path)? else {
                continue;
            };
            let seal = if_there(read_attribute::<Seal>(&place.path, SEAL))?.flatten();
            let seal = seal.filter(|seal| seal.path == digest(&path));
            let origin = seal.as_ref().map_or(inherited, |seal| seal.origin);

            if status.is_dir() && (seal.is_some() || is_known(&path)) {
                let directory = self
                    .base
                    .open(&below(self.top, &path), OFlag::O_DIRECTORY)?;
                for child in fs::read_dir(beneath(&directory, ""))? {
                    pending.push((path.join(child?.file_name()), origin));
                }
            }
            if origin == FileOrigin::Adopted {
                scan.adopted.push(path.clone());
            }
            scan.seals
                .extend(seal.map(|seal| (path.clone(), seal.entry)));
            let entry = if status.is_dir() {
                Entry::Directory
            } else {
                Entry::Other
            };
            scan.found.insert(path, entry);
        }
        Ok(scan)
    }

    /// Describes an entry; `None` if it is missing. A file with more than [`MAX_HOLES`] is not
    /// read, and equals no file of the project.
    pub(super) fn read(&self, path: &Path) -> io::Result<Option<Entry>> {
        self.describe(path, MAX_HOLES)
    }

    fn describe(&self, path: &Path, max_holes: u64) -> io::Result<Option<Entry>> {
        let Some((place, status)) = self.find(path)? else {
            return Ok(None);
        };
        let holes = status.len().saturating_sub(status.blocks() * 512);
        Ok(Some(if status.is_dir() {
            Entry::Directory
        } else if status.is_symlink() {
            Entry::Link(place.path.read_link()?)
        } else if status.is_file() && holes <= max_holes {
            let file = self.base.open_file(&below(self.top, path))?;
            Entry::File {
                checksum: checksum(file.take(status.len()))?,
                mode: status.mode() & COMPARED_MODE,
            }
        } else {
            Entry::Other
        }))
    }

    /// Seals an entry, if it exists and can have attributes.
    pub(super) fn seal(&self, path: &Path, entry: &Entry, origin: FileOrigin) -> io::Result<()> {
        match self.find(path)? {
            Some((place, status)) if status.is_file() || status.is_dir() => {
                seal(&place.path, path, entry, origin)
            }
            _ => Ok(()),
        }
    }

    /// Removes a file, a link or an empty directory that is still as it was `sent`.
    pub(super) fn remove(&self, path: &Path, sent: Option<&Entry>) -> io::Result<()> {
        self.require_unchanged(path, sent)?;
        let place = self.place(path)?;
        match sent {
            Some(Entry::Directory) => fs::remove_dir(&place.path),
            _ => fs::remove_file(&place.path),
        }
    }

    /// Creates an entry like `source`. A file that it replaces passes on its owner, and also its
    /// permissions unless the project has changed those.
    pub(super) fn write(
        &self,
        path: &Path,
        sent: Option<&Entry>,
        wanted: &Entry,
        source: &Path,
    ) -> io::Result<()> {
        let place = self.place(path)?;
        let original = source.symlink_metadata()?;
        let replaced = if_there(place.path.symlink_metadata())?.filter(Metadata::is_file);
        let owner = replaced.as_ref().unwrap_or(&original);

        remove_tree(&self.draft)?;
        match wanted {
            Entry::Directory => fs::create_dir(&self.draft)?,
            Entry::Link(target) => symlink(target, &self.draft)?,
            Entry::File { .. } if original.is_file() => {
                io::copy(
                    &mut File::open(source)?,
                    &mut File::create_new(&self.draft)?,
                )?;
            }
            Entry::File { .. } | Entry::Other => return Err(ErrorKind::InvalidInput.into()),
        }
        lchown(&self.draft, Some(owner.uid()), Some(owner.gid()))?;
        if !matches!(wanted, Entry::Link(_)) {
            seal(&self.draft, path, wanted, FileOrigin::Sent)?;
            let model = if has_new_mode(sent, wanted) {
                &original
            } else {
                owner
            };
            let draft = File::open(&self.draft)?;
            draft.set_permissions(model.permissions())?;
            draft.sync_all()?;
        }

        self.require_unchanged(path, sent)?;
        fs::rename(&self.draft, &place.path)
    }

    /// Seals a file anew, and gives it the permissions of `source` if the project has changed them.
    pub(super) fn adjust(
        &self,
        path: &Path,
        sent: Option<&Entry>,
        wanted: &Entry,
        source: &Path,
    ) -> io::Result<()> {
        let file = self.base.open_file(&below(self.top, path))?;
        if has_new_mode(sent, wanted) {
            file.set_permissions(source.symlink_metadata()?.permissions())?;
        }

        let place = self.place(path)?;
        let old = read_attribute::<Seal>(&place.path, SEAL)?;
        let origin = old.map_or(FileOrigin::Sent, |seal| seal.origin);
        seal(&place.path, path, wanted, origin)?;
        file.sync_all()
    }

    /// Makes a change of an entry durable, unless its directory is gone too.
    pub(super) fn sync_parent(&self, path: &Path) -> io::Result<()> {
        match if_reachable(self.place(path))? {
            Some(place) => File::from(place.directory).sync_all(),
            None => Ok(()),
        }
    }

    /// Fails if a container has written to an entry since the comparison.
    fn require_unchanged(&self, path: &Path, sent: Option<&Entry>) -> io::Result<()> {
        match self.read(path)? {
            Some(found) if !same_content(Some(&found), sent) => Err(io::Error::other(
                "a container has just changed it; try again",
            )),
            _ => Ok(()),
        }
    }

    fn find(&self, path: &Path) -> io::Result<Option<(Place, Metadata)>> {
        let Some(place) = if_reachable(self.place(path))? else {
            return Ok(None);
        };
        let status = if_there(place.path.symlink_metadata())?;
        Ok(status.map(|status| (place, status)))
    }

    fn place(&self, path: &Path) -> io::Result<Place> {
        let path = below(self.top, path);
        let (parent, name) = path
            .parent()
            .zip(path.file_name())
            .ok_or(ErrorKind::InvalidInput)?;
        let directory = self.base.open(parent, OFlag::O_DIRECTORY)?;
        let path = beneath(&directory, name);
        Ok(Place { directory, path })
    }
}

/// Returns `None` if a directory on the way is missing, or has become a file or a link.
fn if_reachable(place: io::Result<Place>) -> io::Result<Option<Place>> {
    match place {
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOTDIR | libc::ELOOP)) => Ok(None),
        other => if_there(other),
    }
}

fn has_new_mode(sent: Option<&Entry>, wanted: &Entry) -> bool {
    matches!((sent, wanted), (Some(Entry::File { mode: old, .. }), Entry::File { mode, .. }) if old != mode)
}

fn seal(file: &Path, path: &Path, entry: &Entry, origin: FileOrigin) -> io::Result<()> {
    let seal = Seal {
        path: digest(path),
        entry: entry.clone(),
        origin,
    };
    write_attribute(file, SEAL, &seal)
}

fn digest(path: &Path) -> String {
    format!("{:.16}", Digest::of(path.as_os_str().as_bytes()).hex())
}

fn checksum(mut file: impl Read) -> io::Result<String> {
    let mut hash = Sha256::new();
    let mut buffer = [0; 32 << 10];
    while let length @ 1.. = file.read(&mut buffer)? {
        hash.update(&buffer[..length]);
    }
    Ok(Digest::from_sha256(hash.finalize().into()).hex())
}

/// Reads an extended attribute. A container can overwrite it, so nonsense counts as no value.
pub(super) fn read_attribute<T: DeserializeOwned>(
    path: &Path,
    name: &CStr,
) -> io::Result<Option<T>> {
    let value = attributes::get(path, name)?;
    Ok(value.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
}

/// Writes an extended attribute. On a file system without these, the record has to suffice.
pub(super) fn write_attribute(path: &Path, name: &CStr, value: &impl Serialize) -> io::Result<()> {
    match attributes::set(path, name, &serde_json::to_vec(value)?) {
        Err(error) if error.raw_os_error() == Some(libc::ENOTSUP) => Ok(()),
        other => other,
    }
}
