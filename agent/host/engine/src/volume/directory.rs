//! Volumes that stand for the directory of a bind mount, so that it can be backed up and restored.
//!
//! Containers go on mounting the path. Whichever mounts it, or something in it, counts as a user of
//! the volume. Removing the volume leaves the directory as it is.

use std::path::{Path, PathBuf};

use spec::mount::{is_system_path, normal};
use spec::volume::{DIRECTORY_LABEL, VolumeSpec};

use super::Volume;
use super::folder::Folder;
use crate::error::{Error, Result};
use crate::record::{Mount, MountKind, Record};
use crate::state::json;
use crate::volume::Volumes;

impl Volume {
    /// Returns the directory of a bind mount that it stands for, if any.
    pub fn directory(&self) -> Option<&Path> {
        if let Some(Folder::Directory(path)) = &self.folder {
            return Some(path);
        }
        let path = self.options.host_directory()?;
        (self.labels.get(DIRECTORY_LABEL)? == path).then_some(Path::new(path))
    }

    /// Whether its files are out of our hands, so that they can't be copied or replaced.
    pub fn is_stored_elsewhere(&self) -> bool {
        !self.options.is_empty() && self.directory().is_none()
    }

    /// Returns the part of this volume that a mount shows, which is empty for all of it; `None` if
    /// it shows something else.
    pub(crate) fn part_in(&self, mount: &Mount) -> Option<PathBuf> {
        match &mount.kind {
            MountKind::Volume { name, .. } if *name == self.name => {
                Some(mount.subpath.clone().unwrap_or_default())
            }
            MountKind::Bind { source, .. } => {
                // A path that doesn't exist yet has no links to follow.
                let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| normal(path));
                let directory = self.directory()?;
                let part = |source: PathBuf, directory: PathBuf| {
                    Some(source.strip_prefix(directory).ok()?.to_owned())
                };
                part(normal(source), directory.to_owned())
                    .or_else(|| part(real(source), real(directory)))
            }
            _ => None,
        }
    }

    /// Whether a container mounts it.
    pub(crate) fn is_used_by(&self, record: &Record) -> bool {
        let mut mounts = record.mounts.iter();
        mounts.any(|mount| self.part_in(mount).is_some())
    }

    /// Whether a container can write to it.
    pub fn is_written_by(&self, record: &Record) -> bool {
        let mut mounts = record.mounts.iter();
        mounts.any(|mount| !mount.read_only && self.part_in(mount).is_some())
    }
}

impl Volumes<'_> {
    /// Creates the volume that stands for a directory, unless it exists.
    ///
    /// # Errors
    /// The path is not that of a directory with data, or the name is taken by another volume.
    pub fn ensure_for_directory(&self, name: &str, spec: &VolumeSpec) -> Result<Volume> {
        let path = Path::new(spec.options.host_directory().unwrap_or_default());
        let refusal = |why: String| Error::State {
            operation: "back up",
            object: path.display().to_string(),
            why,
        };
        if is_system_path(path) || path.metadata().is_ok_and(|found| !found.is_dir()) {
            let why = "it is not a directory with data; mount the directory that has the file";
            return Err(refusal(why.to_owned()));
        } else if self.base.layout.volumes().starts_with(path) {
            let why = "the volumes of this host are in it; mount a directory further down";
            return Err(refusal(why.to_owned()));
        }
        let volume = self.create(Some(name), spec)?;
        if volume.directory().is_none() {
            let why = format!("another volume is named {name}; set `volume` in its `x-backup`");
            return Err(refusal(why));
        }
        Ok(volume)
    }

    /// Returns the volumes that stand for directories which a container mounts.
    pub(crate) fn directory_volumes_of(&self, record: &Record) -> Result<Vec<Volume>> {
        let is_bind = |mount: &Mount| matches!(mount.kind, MountKind::Bind { .. });
        if !record.mounts.iter().any(is_bind) {
            return Ok(Vec::new());
        }
        let volumes = self.base.layout.volumes();
        let mut found = Vec::new();
        // A host may have thousands of anonymous volumes.
        let is_random =
            |name: &String| name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        for name in json::names(&volumes)?
            .iter()
            .filter(|name| !is_random(name))
        {
            match super::get(&volumes, name) {
                Ok(Some(volume)) if volume.directory().is_some() && volume.is_used_by(record) => {
                    found.push(volume);
                }
                // A damaged record is a problem of its own, and stops no other container.
                Ok(_) | Err(Error::DamagedVolume { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }

    /// Returns the volumes that a container can write to.
    pub fn written_by(&self, record: &Record) -> Result<Vec<Volume>> {
        let mut volumes = self.directory_volumes_of(record)?;
        for mount in &record.mounts {
            if let MountKind::Volume { name, .. } = &mount.kind {
                volumes.extend(super::get(&self.base.layout.volumes(), name)?);
            }
        }
        volumes.retain(|volume| volume.is_written_by(record));
        Ok(volumes)
    }
}
