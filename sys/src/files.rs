//! Files that are replaced whole: readers see the old content or the new one.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Read, Write};
use std::ops::{Deref, DerefMut};
use std::os::fd::AsFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
#[cfg(target_os = "linux")]
use std::{ffi::OsStr, os::fd::AsRawFd};

use rustix::fs::{Mode, OFlags};

/// Whether a change must survive a power failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durable {
    /// The file may be old, empty or missing afterwards.
    No,
    /// Its content and its name are on the disk when the call returns.
    Yes,
}

/// Replaces the content of a file, or creates it. Only its owner may read it.
pub fn replace(path: &Path, content: &[u8], durable: Durable) -> io::Result<()> {
    let mut draft = Draft::new(path)?;
    draft.write_all(content)?;
    draft.publish(durable)
}

/// A temporary file that becomes its target when it is complete. It is deleted if it isn't
/// published.
///
/// Its name is `.TARGET.draftN`, with the lowest free number, and its writer locks it (flock(2)). A
/// draft without a lock was left by a killed writer, and the next draft that needs the name deletes
/// it. So no copy of an old password or key outlives the next change.
#[derive(Debug)]
pub struct Draft {
    file: File,
    path: PathBuf,
    target: PathBuf,
}

impl Draft {
    /// Creates an empty file, with mode 0600, that is to become `target`.
    pub fn new(target: &Path) -> io::Result<Draft> {
        let name = target.file_name().unwrap_or_default().display();
        let mut options = File::options();
        options.write(true).create_new(true).mode(0o600);
        let mut number = 0;
        loop {
            let path = target.with_file_name(format!(".{name}.draft{number}"));
            match options.open(&path) {
                Ok(file) => {
                    // Until it is locked, another writer may take it for abandoned. On a file
                    // system without locks, none does.
                    let is_lost = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
                    if !is_lost && is_at(&file, &path)? {
                        let target = target.to_owned();
                        return Ok(Draft { file, path, target });
                    }
                }
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
                Err(_) if remove_abandoned(&path).is_ok() => {}
                Err(_) => number += 1,
            }
        }
    }

    /// Puts the file in the place of the target.
    pub fn publish(self, durable: Durable) -> io::Result<()> {
        if durable != Durable::No {
            self.file.sync_data()?;
        }
        fs::rename(&self.path, &self.target)?;
        self.sync_name(durable)
    }

    /// Gives the file its name unless there is such a file: of several processes at once, one
    /// succeeds.
    pub fn publish_new(self, durable: Durable) -> io::Result<()> {
        if durable != Durable::No {
            self.file.sync_data()?;
        }
        fs::hard_link(&self.path, &self.target)?;
        self.sync_name(durable)
    }

    fn sync_name(&self, durable: Durable) -> io::Result<()> {
        match durable {
            Durable::Yes => sync_parent(&self.target),
            Durable::No => Ok(()),
        }
    }
}

impl Deref for Draft {
    type Target = File;

    fn deref(&self) -> &File {
        &self.file
    }
}

impl DerefMut for Draft {
    fn deref_mut(&mut self) -> &mut File {
        &mut self.file
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        let _ = remove_locked(&self.file, &self.path);
        // A process that was just forked may have the descriptor too.
        let _ = self.file.unlock();
    }
}

/// Deletes the drafts that killed writers have left in a directory. A directory needs this if its
/// files have names that are not used again.
pub fn remove_abandoned_drafts(directory: &Path) -> io::Result<()> {
    for name in names(directory)?.iter().filter(|name| is_draft(name)) {
        // Its writer is alive, or has just published it.
        let _ = remove_abandoned(&directory.join(name));
    }
    Ok(())
}

fn is_draft(name: &str) -> bool {
    let without_number = name.trim_end_matches(|character: char| character.is_ascii_digit());
    name.starts_with('.') && without_number.ends_with(".draft") && without_number != name
}

/// Deletes a draft. Fails if its writer is alive.
fn remove_abandoned(path: &Path) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    file.try_lock()?;
    remove_locked(&file, path)
}

/// Deletes a draft that this process has locked, unless it was published: then its name may already
/// belong to the next one.
fn remove_locked(file: &File, path: &Path) -> io::Result<()> {
    if is_at(file, path)? {
        fs::remove_file(path)
    } else {
        Ok(())
    }
}

/// Whether `path` names this open file.
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let inode = file.metadata()?.ino();
    let named = if_there(fs::symlink_metadata(path))?;
    Ok(named.is_some_and(|named| named.ino() == inode))
}

/// Makes the names in a directory durable.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Makes the creation, renaming or removal of `path` durable (fsync(2)).
pub fn sync_parent(path: &Path) -> io::Result<()> {
    match sync_directory(parent(path)) {
        // The caller may write to the directory but not read it, or its file system can't sync one.
        Err(error) if matches!(error.raw_os_error(), Some(libc::EACCES | libc::EINVAL)) => Ok(()),
        other => other,
    }
}

/// Creates a directory and its missing parents durably, with mode 0700.
pub fn create_private_directory(path: &Path) -> io::Result<()> {
    let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !path.is_dir();
    let missing: Vec<&Path> = path.ancestors().take_while(is_missing).collect();
    if !missing.is_empty() {
        DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    }
    missing.into_iter().try_for_each(sync_parent)
}

/// Removes a file, which may be missing, so that a power failure doesn't bring it back.
pub fn remove_durably(path: &Path) -> io::Result<()> {
    if_there(fs::remove_file(path))?.map_or(Ok(()), |()| sync_parent(path))
}

/// Removes a file, which may be missing.
pub fn remove(path: &Path) -> io::Result<()> {
    if_there(fs::remove_file(path)).map(drop)
}

/// Removes a file, or a directory and everything in it, however deep. It may be missing.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    match if_there(File::open(parent(path)))? {
        Some(above) => crate::tree::remove_at(above.as_fd(), name.as_encoded_bytes()),
        None => Ok(()),
    }
}

fn parent(path: &Path) -> &Path {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// The names in a directory, sorted; none if it is missing. Names that are not UTF-8 are left out.
pub fn names(path: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in if_there(fs::read_dir(path))?.into_iter().flatten() {
        names.extend(entry?.file_name().into_string());
    }
    names.sort();
    Ok(names)
}

/// `None` if there is no such file.
pub fn if_there<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Copies up to `size` bytes from one file to another, and returns their number.
pub fn copy_content(from: &File, mut to: &File, size: u64) -> io::Result<u64> {
    /// Up to this size, one read and one write are faster than finding out how the kernel can copy.
    const SMALL: u64 = 32 << 10;
    let mut from = from.take(size);
    if size > SMALL {
        // copy_file_range(2) or sendfile(2)
        return io::copy(&mut from, &mut to);
    }
    let mut content = Vec::with_capacity(size as usize);
    from.read_to_end(&mut content)?;
    to.write_all(&content)?;
    Ok(content.len() as u64)
}

/// Writes the dirty pages of a file out, and waits for that. It is cheaper than fdatasync(2), and
/// promises nothing about a power cut (sync_file_range(2)).
#[cfg(target_os = "linux")]
pub fn write_out(file: &File) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE
        | libc::SYNC_FILE_RANGE_WRITE
        | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    sync_range(file, flags)
}

/// Asks the disk to write the dirty pages of a file, and doesn't wait for that. A later fsync(2)
/// has less to do, and still reports what has failed (sync_file_range(2)).
#[cfg(target_os = "linux")]
pub fn start_writeback(file: &File) -> io::Result<()> {
    sync_range(file, libc::SYNC_FILE_RANGE_WRITE)
}

#[cfg(target_os = "linux")]
fn sync_range(file: &File, flags: libc::c_uint) -> io::Result<()> {
    // SAFETY: the descriptor is open, and no memory is involved.
    let result = unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, flags) };
    Ok(nix::errno::Errno::result(result).map(drop)?)
}

/// The path by which this process reaches `name` in an open directory, whatever becomes of the
/// directory's own path. It is the directory itself if `name` is empty.
#[cfg(target_os = "linux")]
pub fn beneath(directory: impl AsFd, name: impl AsRef<OsStr>) -> PathBuf {
    let directory = directory.as_fd().as_raw_fd();
    Path::new(&format!("/proc/self/fd/{directory}")).join(Path::new(&name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_file_is_replaced_or_left_alone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        for durable in [Durable::No, Durable::Yes] {
            let content = format!("{durable:?}");
            replace(&path, content.as_bytes(), durable).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), content);
        }
        assert_eq!(
            fs::metadata(&path).unwrap().permissions().mode() & 0o777,
            0o600
        );

        Draft::new(&path).unwrap().write_all(b"half").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "Yes");
        let taken = Draft::new(&path).unwrap().publish_new(Durable::Yes);
        assert_eq!(taken.unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        let new = directory.path().join("new");
        Draft::new(&new).unwrap().publish_new(Durable::Yes).unwrap();
        assert_eq!(names(directory.path()).unwrap(), ["file", "new"]);
    }

    #[test]
    fn the_next_writer_deletes_the_draft_of_a_killed_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        let mut alive = Draft::new(&path).unwrap();
        alive.write_all(b"alive").unwrap();
        let killed = Draft::new(&path).unwrap();
        killed.unlock().unwrap();
        std::mem::forget(killed);

        replace(&path, b"next", Durable::No).unwrap();
        assert_eq!(names(directory.path()).unwrap(), [".key.draft0", "key"]);
        alive.publish(Durable::No).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "alive");
    }

    #[test]
    fn only_the_drafts_of_killed_writers_are_swept() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let _alive = Draft::new(&path("alive")).unwrap();
        for name in [".killed.draft0", ".notes.draft", "notes.draft1"] {
            fs::write(path(name), "").unwrap();
        }

        remove_abandoned_drafts(directory.path()).unwrap();
        let left = names(directory.path()).unwrap();
        assert_eq!(left, [".alive.draft0", ".notes.draft", "notes.draft1"]);
    }

    #[test]
    fn concurrent_writers_publish_only_complete_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = &directory.path().join("file");
        std::thread::scope(|scope| {
            for writer in 0..8 {
                scope.spawn(move || {
                    for _ in 0..200 {
                        replace(path, &[writer; 100], Durable::No).unwrap();
                        let read = fs::read(path).unwrap();
                        assert_eq!(read, [read[0]; 100]);
                    }
                });
            }
        });
        assert_eq!(names(directory.path()).unwrap(), ["file"]);
    }

    #[test]
    fn a_missing_directory_is_empty_and_counts_as_removed() {
        let directory = tempfile::tempdir().unwrap();
        let missing = directory.path().join("missing");
        assert!(names(&missing).unwrap().is_empty());
        remove(&missing).unwrap();
        remove_tree(&missing).unwrap();
        assert!(replace(&missing.join("file"), b"", Durable::No).is_err());
    }
}
