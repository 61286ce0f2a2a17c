//! Copies selected files into a tree that no other process changes, by the rules of `COPY`.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use dockerfile::Chmod;
use nix::fcntl::{AtFlags, OFlag, openat};
use nix::sys::stat::{
    FchmodatFlags, Mode, SFlag, UtimensatFlags, fchmodat, mkdirat, mknodat, utimensat,
};
use nix::sys::time::TimeSpec;
use nix::unistd::{UnlinkatFlags, fchownat, linkat, symlinkat, unlinkat};
use sys::files::beneath;

use super::select::{Entry, Selected};
use super::tree::Tree;
use crate::error::{Error, Result};

#[derive(Clone, Copy)]
pub(crate) struct Writer<'a> {
    pub(crate) target: &'a Tree,
    /// Replaces the owners of the copies, and owns new directories.
    pub(crate) owner: Option<(u32, u32)>,
    pub(crate) chmod: Option<&'a Chmod>,
    /// Called for each file; it can cancel.
    pub(crate) check: &'a dyn Fn() -> Result<()>,
}

impl Writer<'_> {
    /// Copies a file, or the content of a directory. Links in `destination` are followed; links below it are replaced by files, and are
    /// in the way of directories.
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
        for entry in selected.entries() {
            (self.check)()?;
            self.write(source, entry, &resolved, &resolved.join(&entry.name))?;
        }
        // Last, because new entries change the time of their directory.
        for entry in selected.entries().iter().rev() {
            if entry.stat.is_directory() {
                let path = resolved.join(&entry.name);
                self.set_attributes(source, entry, &path)
                    .map_err(Error::io("copy to", &absolute(&path)))?;
            }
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
        let create = || -> nix::Result<()> {
            mkdirat(self.target.root(), path, Mode::S_IRWXU)?;
            if let Some(owner) = self.owner {
                self.set_owner(path, owner)?;
            }
            self.set_mode(path, mode)
        };
        create().map_err(Error::io("create", &absolute(path)))
    }

    /// Writes one entry to `path`, whose parents are directories. `top` is where the names of entries start.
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
                    (false, false) => {
                        unlinkat(self.target.root(), path, UnlinkatFlags::NoRemoveDir)
                            .map_err(io::Error::from)
                            .and_then(|()| create())
                    }
                }
            }
            other => other,
        };
        written.map_err(|error| Error::io("copy to", &absolute(path))(error))
    }

    /// Fails if anything is at `path`, even a link.
    fn create(&self, source: &Tree, entry: &Entry, top: &Path, path: &Path) -> io::Result<()> {
        let root = self.target.root();
        if let Some(first) = &entry.hard_link {
            return Ok(linkat(
                root,
                &top.join(first),
                root,
                path,
                AtFlags::empty(),
            )?);
        }
        match entry.stat.kind() {
            libc::S_IFDIR => return Ok(mkdirat(root, path, Mode::S_IRWXU)?),
            libc::S_IFREG => {
                let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
                let mut file = File::from(openat(root, path, flags, Mode::S_IRUSR)?);
                io::copy(&mut source.content(&entry.path)?, &mut file)?;
            }
            libc::S_IFLNK => symlinkat(&source.link_target(&entry.path)?, root, path)?,
            kind => {
                let kind = SFlag::from_bits_truncate(kind);
                mknodat(root, path, kind, Mode::empty(), entry.stat.device)?;
            }
        }
        self.set_attributes(source, entry, path)
    }

    /// The owner comes first, because changing it clears the setuid bit and capabilities.
    fn set_attributes(&self, source: &Tree, entry: &Entry, path: &Path) -> io::Result<()> {
        let (root, stat) = (self.target.root(), &entry.stat);
        self.set_owner(path, self.owner.unwrap_or(stat.owner))?;
        if stat.kind() != libc::S_IFLNK {
            let mode = match self.chmod {
                Some(chmod) => chmod.apply(stat.mode, stat.is_directory()),
                None => stat.mode,
            };
            self.set_mode(path, mode)?;
            for (name, value) in source.attributes(&entry.path)? {
                sys::attributes::set(&beneath(root, path), &name, &value)?;
            }
        }
        let time = TimeSpec::new(stat.modified.0, stat.modified.1);
        let flags = UtimensatFlags::NoFollowSymlink;
        Ok(utimensat(root, path, &time, &time, flags)?)
    }

    fn set_owner(&self, path: &Path, (uid, gid): (u32, u32)) -> nix::Result<()> {
        let (uid, gid) = (Some(uid.into()), Some(gid.into()));
        fchownat(
            self.target.root(),
            path,
            uid,
            gid,
            AtFlags::AT_SYMLINK_NOFOLLOW,
        )
    }

    /// `path` must not be a link.
    fn set_mode(&self, path: &Path, mode: u32) -> nix::Result<()> {
        let mode = Mode::from_bits_truncate(mode);
        fchmodat(self.target.root(), path, mode, FchmodatFlags::FollowSymlink)
    }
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
