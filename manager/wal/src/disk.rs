//! The file system interface of the log, and its real implementation.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use sys::files::sync_directory;
use sys::lock::{self, Lock};

use crate::error::WalError;

/// One directory of files.
pub trait Disk: Clone + Send + Sync + 'static {
    /// An open file.
    type File: DiskFile;
    /// Names in the directory, sorted.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates a new file with this many zero bytes.
    fn create(&self, name: &str, zeros: u64) -> io::Result<Self::File>;
    /// Opens a file for reading and writing.
    fn open(&self, name: &str) -> io::Result<Self::File>;
    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Renames a file, and replaces an existing one.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Syncs the directory, so that names survive a crash.
    fn sync_directory(&self) -> io::Result<()>;
}

/// An open file of a [`Disk`].
pub trait DiskFile: Send + Sync + 'static {
    /// Reads up to the length of the buffer; returns 0 at the end.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes all bytes.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Syncs the file.
    fn sync_data(&self) -> io::Result<()>;
    /// Returns the length of the file in bytes.
    fn length(&self) -> io::Result<u64>;
}

const LOCK: &str = "lock";

/// A directory of the file system, locked for this process.
#[derive(Clone, Debug)]
pub struct RealDisk {
    directory: PathBuf,
    _lock: Arc<Lock>,
}

impl RealDisk {
    /// Opens the directory, or creates it, and locks it.
    ///
    /// # Errors
    /// [`WalError::InUse`] if another process has locked it.
    pub fn open(directory: &Path) -> Result<Self, WalError> {
        let name = directory.display().to_string();
        make(directory).map_err(WalError::io("create the directory", &name))?;
        let lock = lock::open(&directory.join(LOCK))
            .and_then(Lock::attempt)
            .map_err(WalError::io("lock", &name))?
            .ok_or(WalError::InUse { directory: name })?;
        Ok(RealDisk {
            directory: directory.to_owned(),
            _lock: Arc::new(lock),
        })
    }
}

/// Creates a directory and its parents, and syncs them.
fn make(directory: &Path) -> io::Result<()> {
    if directory.as_os_str().is_empty() || directory.is_dir() {
        return Ok(());
    }
    let above = match directory.parent() {
        Some(above) if !above.as_os_str().is_empty() => above,
        _ => Path::new("."),
    };
    make(above)?;
    std::fs::create_dir_all(directory)?;
    sync_directory(above)
}

impl Disk for RealDisk {
    type File = RealFile;

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(&self.directory)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if name != LOCK {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    fn create(&self, name: &str, zeros: u64) -> io::Result<RealFile> {
        let file = OpenOptions::new()
            .create_new(true)
            .read(true)
            .write(true)
            .open(self.directory.join(name))?;
        let block = vec![0; 1 << 20];
        let mut written = 0;
        while written < zeros {
            let length = (zeros - written).min(block.len() as u64);
            file.write_all_at(
                &block[..usize::try_from(length).unwrap_or(block.len())],
                written,
            )?;
            written += length;
        }
        Ok(RealFile(file))
    }

    fn open(&self, name: &str) -> io::Result<RealFile> {
        OpenOptions::new()
            .read(true)
            .write(true)
            .open(self.directory.join(name))
            .map(RealFile)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.directory.join(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.directory.join(from), self.directory.join(to))
    }

    fn sync_directory(&self) -> io::Result<()> {
        sync_directory(&self.directory)
    }
}

/// A file of the file system.
#[derive(Debug)]
pub struct RealFile(File);

impl DiskFile for RealFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }
}
