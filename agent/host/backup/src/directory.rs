//! A repository in a directory.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use sys::error::at;
use sys::files::{self, Durable, if_there};

use crate::storage::Storage;

pub(crate) struct Directory(PathBuf);

impl Directory {
    /// `parent` is never created: if its disk is not mounted, backups must not land on another one.
    pub(crate) fn open(parent: &Path, name: &str) -> io::Result<Directory> {
        match if_there(parent.metadata()).map_err(at(parent))? {
            Some(_) => Ok(Directory(parent.join(name))),
            None => Err(io::Error::other(format!(
                "{} does not exist on this host; mount or create it",
                parent.display()
            ))),
        }
    }
}

impl Storage for Directory {
    fn list(&self, path: &str) -> io::Result<Vec<(String, u64)>> {
        let (mut found, mut pending) = (Vec::new(), vec![self.0.join(path)]);
        while let Some(path) = pending.pop() {
            match if_there(path.metadata()).map_err(at(&path))? {
                Some(status) if status.is_dir() => {
                    pending.extend(
                        files::names(&path)
                            .map_err(at(&path))?
                            .iter()
                            .map(|name| path.join(name)),
                    );
                }
                Some(status) => found.push((
                    path.file_name().unwrap_or_default().display().to_string(),
                    status.len(),
                )),
                None => {}
            }
        }
        Ok(found)
    }

    fn read(&self, path: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let path = self.0.join(path);
        let part = |range: Range<u64>| {
            let mut bytes = vec![0; (range.end - range.start) as usize];
            File::open(&path)?
                .read_exact_at(&mut bytes, range.start)
                .map(|()| bytes)
        };
        range
            .map_or_else(|| fs::read(&path), part)
            .map(Bytes::from)
            .map_err(at(&path))
    }

    fn write(&self, path: &str, content: Bytes) -> io::Result<()> {
        let path = self.0.join(path);
        let parent = path.parent().unwrap_or(&self.0);
        files::create_private_directory(parent)
            .and_then(|()| mirror::check_room(&File::open(parent)?, content.len() as u64))
            .and_then(|()| files::replace(&path, &content, Durable::Yes))
            .map_err(at(parent))?;
        // It is read back from the disk, not from memory. This is only advice to the kernel.
        if let Ok(file) = File::open(&path) {
            let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
        }
        Ok(())
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        let path = self.0.join(path);
        files::remove_durably(&path).map_err(at(&path))
    }
}
