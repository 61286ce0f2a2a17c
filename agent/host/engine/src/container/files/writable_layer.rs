//! What a container has written outside its volumes: the list of changes, their size, and an
//! archive of all its files.

use std::io::Write;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use images::layer::write_tar;
use images::{Change, Snapshot};

use crate::container::Containers;
use crate::error::{Error, Result};
use crate::oci;
use crate::record::{Record, records};
use crate::rootfs::{self, in_root, mount_points};

/// The size of a container's files, without its volumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ContainerSize {
    /// Bytes of the files in its writable layer.
    pub writable: u64,
    /// Bytes of the files in its writable layer and in its image.
    pub total: u64,
}

impl Containers<'_> {
    /// The paths that differ between a container and its image, sorted.
    ///
    /// # Errors
    /// No such container, or I/O errors.
    pub fn changes(&self, name: &str) -> Result<Vec<Change>> {
        let record = records::find(&self.base.layout, name)?;
        let snapshot = rootfs::snapshot(self.base, &record, "list the changes of")?;
        Ok(snapshot.changes(&own_mount_points(&record, &snapshot)?)?)
    }

    /// Creates the path below the data root at which cAdvisor looks for Docker's containers.
    ///
    /// # Errors
    /// I/O errors.
    pub fn link_for_monitors(&self) -> Result<()> {
        let (path, target) = self.base.layout.layer_ids();
        match crate::private_directory(&path.with_file_name(""))
            .and_then(|()| std::os::unix::fs::symlink(target, &path))
        {
            Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => {
                Err(Error::io("create", &path)(error))
            }
            _ => Ok(()),
        }
    }

    /// Measures the files of a container; `None` if it was removed meanwhile.
    ///
    /// # Errors
    /// I/O errors.
    pub fn size(&self, record: &Record) -> Result<Option<ContainerSize>> {
        let store = self.base.store()?;
        let Some(snapshot) = store.snapshot(&record.id)? else {
            return Ok(None);
        };
        let writable = snapshot.size()?;
        let image = store.find_by_id(&record.image_id)?;
        let total = writable.saturating_add(image.map_or(0, |image| image.size));
        Ok(Some(ContainerSize { writable, total }))
    }

    /// Writes the root file system of a container to `out` as a tar archive. Volumes and other
    /// mounts are not included.
    ///
    /// # Errors
    /// No such container, or I/O errors.
    pub fn export(&self, name: &str, out: impl Write) -> Result<()> {
        let record = records::find(&self.base.layout, name)?;
        let root = rootfs::open(&rootfs::snapshot(self.base, &record, "export")?)?;
        write_tar(root.as_fd(), out)?;
        // Files that disappear are left out, so the archive of a container that was removed
        // meanwhile is incomplete.
        rootfs::snapshot(self.base, &record, "export").map(drop)
    }
}

/// The mount points that the runtime creates in the writable layer without being asked, and
/// `/.dockerenv`. They are not changes of the container.
pub(crate) fn own_mount_points(record: &Record, snapshot: &Snapshot) -> Result<Vec<PathBuf>> {
    let root = rootfs::open(snapshot)?;
    let init = record.spec.container.init.then_some(oci::mounts::INIT);
    mount_points::paths()
        .chain(init)
        .chain([mount_points::DOCKERENV])
        .map(|path| {
            in_root::resolve_parent(&root, &Path::new("/").join(path))
                .map_err(Error::io("look up in the container", path))
        })
        .collect()
}
