//! A repository in a directory. That may be on a file server, so no link in it is followed.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use sys::error::at;
use sys::files::{self, Durable, beneath, if_there};
use sys::root::{Links, OFlag, Root, explain, read_at_most};

use crate::storage::{MAX_FILE_BYTES, Storage, check_listing};

/// It keeps no descriptor, because that would lead out of the sandbox.
pub(crate) struct Directory {
    parent: PathBuf,
    name: PathBuf,
}

impl Directory {
    pub(crate) fn new(parent: &Path, name: &str) -> Directory {
        Directory {
            parent: parent.to_owned(),
            name: name.into(),
        }
    }

    /// `parent` is never created: if its disk is not mounted, backups must not land on another one.
    pub(crate) fn open(parent: &Path, name: &str) -> io::Result<Directory> {
        match if_there(parent.metadata()).map_err(at(parent))? {
            Some(_) => Ok(Directory::new(parent, name)),
            None => Err(io::Error::other(format!(
                "{} does not exist on this host; mount or create it",
                parent.display()
            ))),
        }
    }

    /// Returns the path of the repository.
    pub(crate) fn path(&self) -> PathBuf {
        self.parent.join(&self.name)
    }

    /// Opens a directory of the repository.
    pub(crate) fn open_directory(&self, path: &Path) -> io::Result<File> {
        let open = || {
            Ok(self
                .root()?
                .open(&self.name.join(path), OFlag::O_DIRECTORY)?
                .into())
        };
        open().map_err(self.failed(path))
    }

    /// Opens a directory of the repository, and creates those that are missing.
    pub(crate) fn create_directory(&self, path: &Path) -> io::Result<File> {
        let create = || {
            let mut directory = File::open(&self.parent)?;
            for name in &self.name.join(path) {
                match DirBuilder::new()
                    .mode(0o700)
                    .create(beneath(&directory, name))
                {
                    Ok(()) => directory.sync_all()?,
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                    Err(error) => return Err(error),
                }
                let root = Root::new(directory, Links::Refuse);
                directory = root.open(name.as_ref(), OFlag::O_DIRECTORY)?.into();
            }
            Ok(directory)
        };
        create().map_err(self.failed(path))
    }

    fn open_file(&self, path: &Path) -> io::Result<File> {
        self.root()?.open_file(&self.name.join(path))
    }

    fn root(&self) -> io::Result<Root> {
        Root::at(&self.parent, Links::Refuse)
    }

    fn failed(&self, path: &Path) -> impl FnOnce(io::Error) -> io::Error + use<> {
        let path = self.path().join(path);
        move |error| at(&path)(explain(error))
    }
}

/// Splits a path into its directory and its name.
fn split(path: &Path) -> (&Path, &std::ffi::OsStr) {
    (
        path.parent().unwrap_or(path),
        path.file_name().unwrap_or_default(),
    )
}

impl Storage for Directory {
    fn list(&self, path: &str) -> io::Result<Vec<(String, u64)>> {
        let mut found = Vec::new();
        let mut pending = vec![PathBuf::from(path)];
        while let Some(path) = pending.pop() {
            let (parent, name) = split(&path);
            let Some(parent) = if_there(self.open_directory(parent))? else {
                continue;
            };
            let status = fs::symlink_metadata(beneath(&parent, name));
            match if_there(status).map_err(self.failed(&path))? {
                Some(status) if status.is_file() => {
                    found.push((name.display().to_string(), status.len()));
                }
                Some(status) if status.is_dir() || status.is_symlink() => {
                    let directory = self.open_directory(&path)?;
                    let names = files::names(&beneath(&directory, ""));
                    let names = names.map_err(self.failed(&path))?;
                    pending.extend(names.iter().map(|name| path.join(name)));
                }
                _ => {}
            }
            check_listing(found.len() + pending.len())?;
        }
        Ok(found)
    }

    fn read(&self, path: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let read = |file: File| match range {
            None => read_at_most(file, MAX_FILE_BYTES),
            Some(range) => {
                let mut bytes = vec![0; (range.end - range.start) as usize];
                file.read_exact_at(&mut bytes, range.start).map(|()| bytes)
            }
        };
        let path = Path::new(path);
        let bytes = self.open_file(path).and_then(read);
        bytes.map(Bytes::from).map_err(self.failed(path))
    }

    fn write(&self, path: &str, content: Bytes) -> io::Result<()> {
        let (parent, name) = split(Path::new(path));
        let directory = self.create_directory(parent)?;
        mirror::check_room(&directory, content.len() as u64)
            .and_then(|()| files::replace(&beneath(&directory, name), &content, Durable::Yes))
            .map_err(self.failed(parent))?;
        // It is read back from the disk, not from memory. This is only advice to the kernel.
        if let Ok(file) = self.open_file(Path::new(path)) {
            let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
        }
        Ok(())
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        let path = Path::new(path);
        let (parent, name) = split(path);
        let Some(directory) = if_there(self.open_directory(parent))? else {
            return Ok(());
        };
        files::remove_durably(&beneath(&directory, name)).map_err(self.failed(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_of_a_file_server_are_not_followed() {
        let top = tempfile::tempdir().unwrap();
        let outside = top.path().join("outside");
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("file"), "mine").unwrap();
        let storage = Directory::open(top.path(), "shop").unwrap();
        storage.write("index/a", "new".into()).unwrap();
        assert_eq!(storage.list("index").unwrap(), [("a".to_owned(), 3)]);

        std::os::unix::fs::symlink(&outside, storage.path().join("locks")).unwrap();
        assert!(storage.list("locks").is_err());
        assert!(storage.read("locks/file", None).is_err());
        assert!(storage.write("locks/file", "new".into()).is_err());
        assert!(storage.remove("locks/file").is_err());
        assert_eq!(fs::read(outside.join("file")).unwrap(), b"mine");
    }
}
