//! Copies selected files into a tree that no other process changes, by the rules of `COPY`.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use dockerfile::Chmod;
use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{Mode, SFlag, UtimensatFlags, mknod, utimensat};
use nix::sys::time::TimeSpec;
use sys::files::{beneath, if_there};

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
                self.set_attributes(source, entry, &self.on_host(&path))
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
        let (uid, gid) = self.owner.unzip();
        let directory = self.on_host(path);
        fs::create_dir(&directory)
            .and_then(|()| lchown(&directory, uid, gid))
            .and_then(|()| fs::set_permissions(&directory, Permissions::from_mode(mode)))
            .map_err(Error::io("create", &absolute(path)))
    }

    /// Writes one entry to `path`, whose parents are directories. `top` is where the names of entries start.
    fn write(&self, source: &Tree, entry: &Entry, top: &Path, path: &Path) -> Result<()> {
        let (file, shown) = (self.on_host(path), absolute(path));
        let existing = if_there(fs::symlink_metadata(&file));
        let existing = existing.map_err(Error::io("copy to", &shown))?;
        let written = match (
            existing.map(|found| found.is_dir()),
            entry.stat.is_directory(),
        ) {
            (Some(true), true) => Ok(()),
            (None, true) => fs::create_dir(&file),
            (Some(false), true) => return Err(not_a_directory(path)),
            (Some(true), false) => {
                return Err(Error::Invalid(format!(
                    "can't replace the directory {} with a file; remove it first",
                    shown.display()
                )));
            }
            (Some(false), false) => {
                fs::remove_file(&file).and_then(|()| self.create(source, entry, top, &file))
            }
            (None, false) => self.create(source, entry, top, &file),
        };
        written.map_err(Error::io("copy to", &shown))
    }

    fn create(&self, source: &Tree, entry: &Entry, top: &Path, file: &Path) -> io::Result<()> {
        if let Some(first) = &entry.hard_link {
            return fs::hard_link(self.on_host(&top.join(first)), file);
        }
        match entry.stat.kind() {
            libc::S_IFREG => {
                let mut content = source.content(&entry.path)?;
                io::copy(&mut content, &mut File::create_new(file)?)?;
            }
            libc::S_IFLNK => symlink(source.link_target(&entry.path)?, file)?,
            kind => {
                let kind = SFlag::from_bits_truncate(kind);
                mknod(file, kind, Mode::empty(), entry.stat.device)?;
            }
        }
        self.set_attributes(source, entry, file)
    }

    /// The owner comes first, because changing it clears the setuid bit and capabilities.
    fn set_attributes(&self, source: &Tree, entry: &Entry, file: &Path) -> io::Result<()> {
        let stat = &entry.stat;
        let (uid, gid) = self.owner.unwrap_or(stat.owner);
        lchown(file, Some(uid), Some(gid))?;
        if stat.kind() != libc::S_IFLNK {
            let mode = match self.chmod {
                Some(chmod) => chmod.apply(stat.mode, stat.is_directory()),
                None => stat.mode & 0o7777,
            };
            fs::set_permissions(file, Permissions::from_mode(mode))?;
            for (name, value) in source.attributes(&entry.path)? {
                sys::attributes::set(file, &name, &value)?;
            }
        }
        let time = TimeSpec::new(stat.modified.0, stat.modified.1);
        let flags = UtimensatFlags::NoFollowSymlink;
        Ok(utimensat(AT_FDCWD, file, &time, &time, flags)?)
    }

    fn on_host(&self, path: &Path) -> PathBuf {
        beneath(self.target.root(), path)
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
