//! Volumes whose files are a folder, or a single file, of a compose project on this host.
//!
//! Only a link in the volume's directory says so, and no copy has that link. So every copy is a
//! plain volume, and a move turns the folder into one. Removing the volume leaves the folder.
//!
//! ```text
//! volumes/NAME/_data -> FOLDER    for a directory
//! volumes/NAME/file -> FILE       for a file; `_data` gets a copy of it before the volume is read
//! ```

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use spec::volume::{FOLDER_LABEL, VolumeSpec};
use sys::files::Durable;

use super::draft::copy_file;
use super::{Volume, Volumes};
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::state::json;

const FILE_LINK: &str = "file";

/// The place in a project where a volume has its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Folder {
    /// A directory, which has all files of the volume.
    Directory(PathBuf),
    /// The only file of the volume.
    File(PathBuf),
}

impl Folder {
    /// Returns the folder of the volume whose directory `_data` is at this path, if it has one.
    pub(crate) fn of(volume: &Volume, data: &Path) -> Option<Folder> {
        // An administrator may have linked the `_data` of a plain volume to another disk.
        volume.labels.get(FOLDER_LABEL)?;
        let directory = target_of(data).map(Folder::Directory);
        directory.or_else(|| linked_file(data).map(Folder::File))
    }

    /// Returns its path on the host.
    pub fn path(&self) -> &Path {
        match self {
            Folder::Directory(path) | Folder::File(path) => path,
        }
    }
}

impl Volumes<'_> {
    /// Creates a volume whose files are the directory or the file at `path`, unless it exists. If
    /// its folder is gone and this is another one, the project has moved, and the volume follows.
    ///
    /// # Errors
    /// Nothing is at that path, or the volumes of this host are in it.
    pub fn ensure_in_folder(&self, name: &str, spec: &VolumeSpec, path: &Path) -> Result<()> {
        let volumes = self.base.layout.volumes();
        let existing = super::get(&volumes, name)?;
        if existing
            .as_ref()
            .is_some_and(|volume| !volume.has_moved_to(path))
        {
            return Ok(());
        }

        let real = path.canonicalize().map_err(Error::io("mount", path))?;
        if volumes.starts_with(&real) {
            return Err(Error::Invalid(format!(
                "the volumes of this host are in {}; mount it by its absolute path",
                path.display()
            )));
        }

        if let Some(mut volume) = existing {
            // The link comes last, so that all of this is repeated after a crash.
            let data = super::data(&volumes, name);
            volume
                .labels
                .insert(FOLDER_LABEL.to_owned(), path.display().to_string());
            json::write(&data.with_file_name("volume.json"), &volume, Durable::Yes)?;
            relink(&data, path).map_err(Error::io("link", path))?;
            return json::sync_parent(&data);
        }

        let mut spec = spec.clone();
        spec.labels
            .insert(FOLDER_LABEL.to_owned(), path.display().to_string());
        let link = |data: &Path| {
            let linked = if real.is_dir() {
                fs::remove_dir(data).and_then(|()| symlink(path, data))
            } else {
                symlink(path, data.with_file_name(FILE_LINK))
            };
            linked.map_err(Error::io("link", path))?;
            json::sync_parent(data)
        };
        super::create_filled(&volumes, Some(name), &spec, None, link)?;
        events::record(self.base, Event::volume("create", name));
        Ok(())
    }
}

impl Volume {
    /// Whether its folder no longer exists, and `path` has one of the same kind.
    fn has_moved_to(&self, path: &Path) -> bool {
        let is_gone = |old: &Path| matches!(fs::exists(old), Ok(false));
        match &self.folder {
            Some(Folder::Directory(old)) => is_gone(old) && path.is_dir(),
            Some(Folder::File(old)) => is_gone(old) && path.is_file(),
            None => false,
        }
    }

    /// Returns the directory that has its current files. It first copies a project's file there.
    pub(crate) fn current_files(&self) -> Result<&Path> {
        if let Some((file, copy)) = self.file_and_copy() {
            copy_file(&file, &copy).map_err(Error::io("copy", file))?;
        }
        Ok(&self.path)
    }

    /// Gives a project's file the content that a restore has put into the volume.
    pub(crate) fn write_back(&self) -> Result<()> {
        match self.file_and_copy() {
            Some((file, copy)) => copy_file(&copy, &file).map_err(Error::io("restore", file)),
            None => Ok(()),
        }
    }

    fn file_and_copy(&self) -> Option<(PathBuf, PathBuf)> {
        let Some(Folder::File(file)) = &self.folder else {
            return None;
        };
        Some((file.clone(), self.path.join(file_name(&self.path)?)))
    }
}

/// Returns the project's file that is mounted in place of `subpath` below a volume's `data`.
pub(crate) fn file_at(data: &Path, subpath: &Path) -> Option<PathBuf> {
    linked_file(data).filter(|_| file_name(data).as_deref() == Some(subpath))
}

/// Replaces the link of the volume whose directory `_data` is at `data`, in one step.
fn relink(data: &Path, target: &Path) -> io::Result<()> {
    let link = if target.is_dir() {
        data.to_owned()
    } else {
        data.with_file_name(FILE_LINK)
    };
    // Several tasks may do this at once.
    let new = data.with_file_name(format!("link-{}", nix::unistd::gettid()));
    symlink(target, &new)?;
    fs::rename(&new, link)
}

fn linked_file(data: &Path) -> Option<PathBuf> {
    target_of(&data.with_file_name(FILE_LINK))
}

/// Returns the name that the file has in the project, where it may be a link to another name.
fn file_name(data: &Path) -> Option<PathBuf> {
    let path = data.with_file_name(FILE_LINK).read_link().ok()?;
    path.file_name().map(PathBuf::from)
}

/// Returns where a link leads in the end, or else its own target if that is missing.
fn target_of(link: &Path) -> Option<PathBuf> {
    let target = link.read_link().ok()?;
    Some(target.canonicalize().unwrap_or(target))
}
