//! Lets the snapshots before releases share unchanged files, on file systems without reflinks.
//!
//! They share by hard links, which is only safe while nothing writes to them. So a snapshot gets
//! files of its own before it becomes the volume.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use mirror::{EarlierCopy, Index, Mirror, Pass};
use rustix::fs::RenameFlags;
use spec::Timestamp;
use spec::volume::BEFORE_RELEASE;
use sys::files::if_there;

use super::store::{DATA, Draft, Place, StoredCopy, refusal, sync_file_system};
use crate::copies::handle::Copies;
use crate::error::{Error, Result};
use crate::host::boot_id;
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::{self, Volume};

/// A line with the ID of the boot in which a snapshot was taken, followed by its [`Index`].
const INDEX: &str = "index";

impl Copies<'_> {
    /// Estimates the bytes that the next snapshot before a release takes on the disk, if it can't
    /// use reflinks.
    pub fn size_of_next_snapshot(&self, volume: &Volume) -> Result<u64> {
        let earlier = self.snapshot_to_share(volume)?;
        let changed = earlier.and_then(|path| changed_bytes(&volume.path, &path.join(DATA)).ok());
        Ok(changed.unwrap_or_else(|| volume::size(&volume.path)))
    }

    /// Lets an empty copy begin with the files of the volume's last snapshot before a release.
    pub(super) fn share_last_snapshot(&self, volume: &Volume, mirror: &mut Mirror) -> Result<()> {
        let Some(directory) = self.snapshot_to_share(volume)? else {
            return Ok(());
        };
        // The lock keeps the snapshot from being removed, or from becoming the volume.
        if let Some(_lock) = Lock::wait(&directory)? {
            // After a failure, the mirror copies all files, which is only slower.
            let _ = share(&directory, &self.scratch(), mirror);
        }
        Ok(())
    }

    /// Checks the snapshots that are about to become their volumes, and returns their instant. If
    /// there is room, they get files of their own now, which shortens the downtime.
    ///
    /// # Errors
    /// As [`Copies::verify_copies`].
    pub fn prepare_return(&self, volumes: &[Volume], snapshot: &Place) -> Result<Timestamp> {
        for (volume, copy) in volumes.iter().zip(self.open_copies(volumes, snapshot)?) {
            let data = copy.directory.join(DATA);
            if self.is_replaced_by_rename(volume)? && shares_files(&data)? {
                self.replace_with_copy(volume, &data)?;
            }
        }
        self.verify_copies(volumes, snapshot)
    }

    /// Whether a restore makes the snapshot itself the volume. A directory or a folder gets a copy.
    pub(super) fn is_replaced_by_rename(&self, volume: &Volume) -> Result<bool> {
        Ok(volume.directory().is_none() && self.folder_of(volume)?.is_none())
    }

    /// Gives a locked snapshot files of its own. If the disk has no room for them, the volume's
    /// other snapshots before releases are removed, as they are for a release.
    pub(super) fn stop_sharing(&self, volume: &Volume, directory: &Path) -> Result<()> {
        let data = directory.join(DATA);
        if shares_files(&data)? && !self.replace_with_copy(volume, &data)? {
            for other in self.release_snapshots(volume)? {
                if other.volume.path != data && shares_files(&data)? {
                    self.remove(volume, &other.place)?;
                }
            }
            if shares_files(&data)? {
                let why = "its snapshot shares files with another copy, and the disk has no room to separate them; make room, and try again";
                return Err(refusal("restore", volume, why));
            }
        }
        json::remove(&directory.join(INDEX))
    }

    /// Exchanges a directory for a full copy of it. Returns false if the disk has no room for that.
    fn replace_with_copy(&self, volume: &Volume, data: &Path) -> Result<bool> {
        if volume::size(data) >= self.room_for_snapshots()? {
            return Ok(false);
        }
        let draft = Draft::new(self.base, volume)?;
        let copied = Mirror::new(draft.data()).update(data, Pass::Last);
        copied.map_err(Error::io("restore volume", &volume.name))?;

        sync_file_system(&draft.directory)?;
        self.rename_copy(&draft.data(), data, RenameFlags::EXCHANGE)?;
        Ok(true)
    }

    /// Returns the directory of the newest snapshot whose files the next one can share.
    fn snapshot_to_share(&self, volume: &Volume) -> Result<Option<PathBuf>> {
        for snapshot in self.release_snapshots(volume)?.iter().rev() {
            let directory = self.directory_of(volume, &snapshot.place)?;
            if snapshot.info.taken_at.is_some() && json::exists(&directory.join(INDEX))? {
                return Ok(Some(directory));
            }
        }
        Ok(None)
    }

    /// Returns the snapshots of a volume before releases, the oldest first.
    fn release_snapshots(&self, volume: &Volume) -> Result<Vec<StoredCopy>> {
        let mut snapshots = self.list()?;
        snapshots.retain(|copy| {
            copy.volume.id() == volume.id()
                && matches!(&copy.place, Place::Snapshot(name) if name.starts_with(BEFORE_RELEASE))
        });
        snapshots.sort_by_key(|copy| copy.info.taken_at);
        Ok(snapshots)
    }
}

/// Stores the index of a complete copy, so that the next snapshot can share its files. A copy with
/// reflinks has no checksum, and needs no index. The caller syncs the file.
pub(super) fn store_index(draft: &Draft, mirror: &Mirror) -> Result<()> {
    let Some(index) = mirror.index().filter(|index| index.checksum().is_some()) else {
        return Ok(());
    };

    let path = draft.directory.join(INDEX);
    let write = || {
        let mut file = BufWriter::new(File::create(&path)?);
        writeln!(file, "{}", boot_id().trim())?;
        index.send(&mut file)?;
        file.flush()
    };
    write().map_err(Error::io("write", &path))
}

/// Whether a directory has files with another name outside of it.
fn shares_files(data: &Path) -> Result<bool> {
    let usage = sys::tree::usage(data).map_err(Error::io("read", data))?;
    Ok(usage.shared_files > 0)
}

fn share(snapshot: &Path, scratch: &Path, mirror: &mut Mirror) -> io::Result<()> {
    let mut stored = BufReader::new(File::open(snapshot.join(INDEX))?);
    let mut stored_boot_id = String::new();
    stored.read_line(&mut stored_boot_id)?;

    mirror.share(EarlierCopy {
        top: File::open(snapshot.join(DATA))?,
        index: Index::receive(&mut stored, scratch)?,
        is_from_this_boot: stored_boot_id == boot_id(),
    })
}

/// Returns the bytes on the disk of the files whose length or modification time is not that of the
/// file with the same path in a snapshot, and of all directories.
fn changed_bytes(volume: &Path, snapshot: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    let mut directories = vec![PathBuf::new()];

    while let Some(directory) = directories.pop() {
        let entries = if_there(fs::read_dir(volume.join(&directory)))?;
        for entry in entries.into_iter().flatten() {
            let entry = entry?;
            let Some(status) = if_there(entry.metadata())? else {
                continue;
            };
            let path = directory.join(entry.file_name());
            let is_unchanged = snapshot.join(&path).symlink_metadata().is_ok_and(|copy| {
                copy.len() == status.len() && copy.modified().ok() == status.modified().ok()
            });

            if status.is_dir() || !is_unchanged {
                bytes += status.blocks() * 512;
            }
            if status.is_dir() {
                directories.push(path);
            }
        }
    }
    Ok(bytes)
}
