//! Where compose files, and the files that they name, are read from.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use serde::{Deserialize, Serialize};

/// The paths below these stand for open descriptors, as in `<(…)` of a shell.
const DESCRIPTORS: [&str; 3] = ["/dev/fd", "/dev/stdin", "/proc/self/fd"];

/// All access of this crate to files. The default is the file system of this host.
#[derive(Clone)]
pub struct FileSystem {
    read: Arc<Read>,
    kind: Arc<dyn Fn(&Path) -> PathKind + Send + Sync>,
    decrypt: Arc<Decrypt>,
    /// What was read from pipes. Files are loaded several times, but a pipe can be read only once.
    piped: Arc<Mutex<BTreeMap<PathBuf, Vec<u8>>>>,
}

type Decrypt = dyn Fn(&Path, &[u8]) -> io::Result<Option<Vec<u8>>> + Send + Sync;
type Read = dyn Fn(&Path) -> io::Result<Vec<u8>> + Send + Sync;

/// What a path leads to, after symbolic links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PathKind {
    /// Nothing has that name.
    Missing,
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// Anything else, such as a pipe or a broken link. Reading it tells more.
    Other,
}

/// The content of a file that may have been encrypted.
#[derive(Default)]
pub struct PlainFile {
    /// The plain content.
    pub content: Vec<u8>,
    /// Whether the file is encrypted. No message may quote its content then.
    pub is_decrypted: bool,
}

impl PlainFile {
    /// Returns the content as text. The error is `InvalidData` if it is not UTF-8.
    pub fn text(&self) -> io::Result<String> {
        io::read_to_string(&self.content[..])
    }

    /// Returns the message for a line of a decrypted env file that can't be read.
    pub fn invalid_line(path: &Path, line: usize) -> String {
        let path = path.display();
        format!("line {line} of the decrypted {path} is not valid; correct it with `sops edit`")
    }
}

impl Default for FileSystem {
    fn default() -> FileSystem {
        let kind = |path: &Path| match path.metadata() {
            Ok(found) if found.is_file() => PathKind::File,
            Ok(found) if found.is_dir() => PathKind::Directory,
            _ if path.symlink_metadata().is_ok() => PathKind::Other,
            _ => PathKind::Missing,
        };
        FileSystem::new(|path| std::fs::read(path), kind)
    }
}

impl fmt::Debug for FileSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileSystem").finish_non_exhaustive()
    }
}

impl FileSystem {
    /// Creates a file system from the functions behind [`read`](Self::read) and
    /// [`kind`](Self::kind).
    pub fn new(
        read: impl Fn(&Path) -> io::Result<Vec<u8>> + Send + Sync + 'static,
        kind: impl Fn(&Path) -> PathKind + Send + Sync + 'static,
    ) -> FileSystem {
        FileSystem {
            read: Arc::new(read),
            kind: Arc::new(kind),
            decrypt: Arc::new(|_, _| Ok(None)),
            piped: Arc::default(),
        }
    }

    /// Sets the function that decrypts env files and secrets. It gets the path and the content of a
    /// file, and returns `None` if that is not encrypted.
    #[must_use]
    pub fn with_decryption(
        self,
        decrypt: impl Fn(&Path, &[u8]) -> io::Result<Option<Vec<u8>>> + Send + Sync + 'static,
    ) -> FileSystem {
        FileSystem {
            decrypt: Arc::new(decrypt),
            ..self
        }
    }

    /// Reads an env file or a secret, and decrypts it if it is encrypted.
    pub fn read_plain(&self, path: &Path) -> io::Result<PlainFile> {
        let content = self.read(path)?;
        let decrypted = (self.decrypt)(path, &content)?;
        Ok(PlainFile {
            is_decrypted: decrypted.is_some(),
            content: decrypted.unwrap_or(content),
        })
    }

    /// Reads a whole file. A pipe has the same content each time.
    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        if !self.is_pipe(path) {
            return (self.read)(path);
        }
        let mut piped = self.piped.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(content) = piped.get(path) {
            return Ok(content.clone());
        }
        let content = (self.read)(path)?;
        piped.insert(path.to_owned(), content.clone());
        Ok(content)
    }

    /// Returns whether a path may lead to something that can be read only once.
    pub(crate) fn is_pipe(&self, path: &Path) -> bool {
        let is_descriptor = DESCRIPTORS.iter().any(|prefix| path.starts_with(prefix));
        is_descriptor || self.kind(path) == PathKind::Other
    }

    /// Returns what a path leads to.
    pub fn kind(&self, path: &Path) -> PathKind {
        (self.kind)(path)
    }

    /// Reads a text file. The error is `InvalidData` if it is not UTF-8.
    pub fn read_to_string(&self, path: &Path) -> io::Result<String> {
        io::read_to_string(&self.read(path)?[..])
    }

    /// Returns whether a path leads to a directory.
    pub fn is_directory(&self, path: &Path) -> bool {
        self.kind(path) == PathKind::Directory
    }
}
