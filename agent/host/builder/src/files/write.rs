//! Copies selected files into a tree that no other process changes, by the rules of `COPY`.
//!
//! Each file is made by its name in an open directory, so no link on the way to it is followed.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use dockerfile::Chmod;
use nix::fcntl::{AtFlags, OFlag, openat};
use nix::sys::stat::{
    FchmodatFlags, Mode, SFlag, UtimensatFlags, fchmod, fchmodat, futimens, mkdirat, mknodat,
    utimensat,
};
use nix::sys::time::TimeSpec;
use nix::unistd::{UnlinkatFlags, fchown, fchownat, linkat, symlinkat, unlinkat};
use sys::files::{beneath, copy_content};

use super::select::{Entry, Selected};
use super::tree::{Tree, for_image};
use crate::error::{Error, Result};
use crate::parallel;

#[derive(Clone, Copy)]
pub(crate) struct Writer<'a> {
    pub(crate) target: &'a Tree,
    /// Replaces the owners of the copies, and owns new directories.
    pub(crate) owner: Option<(u32, u32)>,
    pub(crate) chmod: Option<&'a Chmod>,
    /// Called for each file; it can cancel.
    pub(crate) check: &'a (dyn Fn() -> Result<()> + Sync),
}

impl Writer<'_> {
    /// Copies a file, or the content of a directory. Links in `destination` are followed; links
    /// below it are replaced by files, and are in the way of directories.
    pub(crate) fn copy(
        &self,
        source: &Tree,
        selected: &Selected,
        destination: &str,
        into_directory: bool,
    ) -> Result<()> {
        let resolved = self.target.resolve(destination)?;
        if let Selected::File(entry) = selected
            && !into_directory
            && !self.target.is_directory(&resolved)?
        {
            self.create_directories(resolved.parent().unwrap_or(&resolved))?;
            return self.write(source, entry, &resolved, &resolved);
        }
        self.create_directories(&resolved)?;
        let write = |entry: &Entry| {
            (self.check)()?;
            self.write(source, entry, &resolved, &resolved.join(&entry.name))
        };
        let entries = selected.entries().iter();
        let (directories, others): (Vec<_>, Vec<_>) =
            entries.partition(|entry| entry.stat.is_directory());
        let (hard_links, files): (Vec<_>, Vec<_>) = others
            .into_iter()
            .partition(|entry| entry.hard_link.is_some());
        directories.iter().copied().try_for_each(write)?;
        parallel::for_each(&files, |entry| write(entry))?;
        hard_links.into_iter().try_for_each(write)?;
        // Last, because new entries change the time of their directory.
        for entry in directories.into_iter().rev() {
            let path = resolved.join(&entry.name);
            Place::of(self.target, &path)
                .and_then(|place| self.set_attributes(source, entry, &place))
                .map_err(|error| Error::io("copy to", &absolute(&path))(error))?;
        }
        Ok(())
    }

    /// Creates a directory and its parents, if they are missing. The path must be resolved.
    pub(crate) fn create_directories(&self, path: &Path) -> Result<()> {
        if self.target.is_directory(path)? {
            return Ok(());
        }
        self.create_directories(path.parent().unwrap_or(Path::new("")))?;
        if self.target.stat(path)?.is_some() {
            return Err(not_a_directory(path));
        }
        let mode = match self.chmod {
            Some(Chmod::Octal(mode)) => *mode,
            _ => 0o755,
        };
        let create = || -> io::Result<()> {
            let place = Place::of(self.target, path)?;
            mkdirat(&place.directory, place.name, Mode::S_IRWXU)?;
            if let Some(owner) = self.owner {
                place.set_owner(owner)?;
            }
            place.set_mode(mode)
        };
        create().map_err(Error::io("create", &absolute(path)))
    }

    /// Writes one entry to `path`, whose parents are directories. `top` is where the names of
    /// entries start.
    fn write(&self, source: &Tree, entry: &Entry, top: &Path, path: &Path) -> Result<()> {
        let create = || self.create(source, entry, top, path);
        let written = match create() {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                match (self.target.is_directory(path)?, entry.stat.is_directory()) {
                    (true, true) => Ok(()),
                    (false, true) => return Err(not_a_directory(path)),
                    (true, false) => {
                        return Err(Error::Invalid(format!(
                            "can't replace the directory {} with a file; remove it first",
                            absolute(path).display()
                        )));
                    }
                    (false, false) => Place::of(self.target, path)
                        .and_then(|place| place.remove())
                        .and_then(|()| create()),
                }
            }
            other => other,
        };
        written.map_err(|error| Error::io("copy to", &absolute(path))(error))
    }

    /// Fails if anything is at `path`, even a link.
    fn create(&self, source: &Tree, entry: &Entry, top: &Path, path: &Path) -> io::Result<()> {
        let place = Place::of(self.target, path)?;
        let directory = &place.directory;
        let name = place.name;
        if let Some(first) = &entry.hard_link {
            let first = top.join(first);
            let (from, first) = self.target.locate(&first)?;
            return Ok(linkat(from, first, directory, name, AtFlags::empty())?);
        }
        match entry.stat.kind() {
            libc::S_IFDIR => return Ok(mkdirat(directory, name, Mode::S_IRWXU)?),
            libc::S_IFREG => {
                let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
                let copy = File::from(openat(directory, name, flags, Mode::S_IRUSR)?);
                return self.fill(&source.content(&entry.path)?, entry, &copy);
            }
            libc::S_IFLNK => symlinkat(&source.link_target(&entry.path)?, directory, name)?,
            kind => {
                let kind = SFlag::from_bits_truncate(kind);
                mknodat(directory, name, kind, Mode::empty(), entry.stat.device)?;
            }
        }
        self.set_attributes(source, entry, &place)
    }

    /// Gives a new file its content and attributes, as [`Writer::set_attributes`] does for the
    /// other kinds.
    fn fill(&self, original: &File, entry: &Entry, copy: &File) -> io::Result<()> {
        copy_content(original, copy, entry.stat.size)?;
        let (uid, gid) = self.owner.unwrap_or(entry.stat.owner);
        fchown(copy, Some(uid.into()), Some(gid.into()))?;
        fchmod(copy, Mode::from_bits_truncate(self.mode(entry)))?;
        for (name, value) in for_image(sys::attributes::all_of(original)?) {
            sys::attributes::set_on(copy, &name, &value)?;
        }
        Ok(futimens(copy, &time(entry), &time(entry))?)
    }

    fn mode(&self, Entry { stat, .. }: &Entry) -> u32 {
        let changed = |chmod: &Chmod| chmod.apply(stat.mode, stat.is_directory());
        self.chmod.map_or(stat.mode, changed)
    }

    /// The owner comes first, because changing it clears the setuid bit and capabilities.
    fn set_attributes(&self, source: &Tree, entry: &Entry, place: &Place<'_>) -> io::Result<()> {
        let directory = &place.directory;
        let stat = &entry.stat;
        place.set_owner(self.owner.unwrap_or(stat.owner))?;
        if stat.kind() != libc::S_IFLNK {
            place.set_mode(self.mode(entry))?;
            for (name, value) in source.attributes(&entry.path)? {
                sys::attributes::set(&beneath(directory, place.name), &name, &value)?;
            }
        }
        let time = time(entry);
        let flags = UtimensatFlags::NoFollowSymlink;
        Ok(utimensat(directory, place.name, &time, &time, flags)?)
    }
}

/// A name in an open directory.
struct Place<'a> {
    directory: File,
    name: &'a OsStr,
}

impl<'a> Place<'a> {
    fn of(tree: &Tree, path: &'a Path) -> io::Result<Place<'a>> {
        let (directory, name) = tree.locate(path)?;
        Ok(Place { directory, name })
    }

    fn set_owner(&self, (uid, gid): (u32, u32)) -> io::Result<()> {
        let uid = Some(uid.into());
        let gid = Some(gid.into());
        let flags = AtFlags::AT_SYMLINK_NOFOLLOW;
        Ok(fchownat(&self.directory, self.name, uid, gid, flags)?)
    }

    /// Sets the mode of the file, which must not be a link.
    fn set_mode(&self, mode: u32) -> io::Result<()> {
        let mode = Mode::from_bits_truncate(mode);
        let flags = FchmodatFlags::FollowSymlink;
        Ok(fchmodat(&self.directory, self.name, mode, flags)?)
    }

    fn remove(&self) -> io::Result<()> {
        let flags = UnlinkatFlags::NoRemoveDir;
        Ok(unlinkat(&self.directory, self.name, flags)?)
    }
}

/// A layer has whole seconds, so its files need no second change.
fn time(entry: &Entry) -> TimeSpec {
    TimeSpec::new(entry.stat.modified.0, 0)
}

fn absolute(path: &Path) -> PathBuf {
    Path::new("/").join(path)
}

fn not_a_directory(path: &Path) -> Error {
    Error::Invalid(format!(
        "can't create the directory {}: the image has a file or a link there; remove it first, or use another destination",
        absolute(path).display()
    ))
}
