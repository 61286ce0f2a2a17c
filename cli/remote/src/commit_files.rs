//! Watches all that the [reader](crate::reader) of a commit reads or lists. It refuses a file that
//! only stands in for the real one, and remembers the paths: a later commit that changes none of
//! them changes nothing for the application.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use dockerfile::Ignore;
use model::following::{COMMIT_VARIABLE, InputPath, Inputs, TAG_VARIABLE};
use spec::mount::normal;
use sys::error::at;

use crate::tree::{self, Content, Listing};
use crate::wire::Recording;
use crate::{Error, sops};

/// The beginnings of a pointer of Git LFS, which has less than [`MAX_POINTER_BYTES`]:
/// <https://github.com/git-lfs/git-lfs/blob/main/docs/spec.md>.
const POINTERS: [&[u8]; 2] = [
    b"version https://git-lfs.github.com/spec/v1",
    b"version https://hawser.github.com/spec/v1",
];
const MAX_POINTER_BYTES: u64 = 1024;
/// Only so much of the end of a file is searched for the marks of SOPS.
const SEARCHED_BYTES: u64 = 1 << 20;
/// The most links in a path that Linux follows: see path_resolution(7).
const MAX_LINKS: usize = 40;

/// The files that were used of one commit.
pub(crate) struct CommitFiles {
    /// The top of its checkout.
    tree: PathBuf,
    paths: BTreeSet<InputPath>,
    uses_commit: bool,
    /// The encrypted files whose plain text was used.
    decrypted: BTreeSet<PathBuf>,
}

impl CommitFiles {
    /// Begins with what was read to load the compose files of the checkout at `tree`.
    pub(crate) fn new(tree: &Path, recording: &Recording) -> Result<CommitFiles, Error> {
        let mut files = CommitFiles {
            tree: tree.to_owned(),
            paths: BTreeSet::new(),
            uses_commit: false,
            decrypted: recording.decrypted.keys().cloned().collect(),
        };

        for (path, content) in &recording.files {
            files.note(path, &[], Vec::new());
            if let Ok(content) = content {
                files.refuse_pointer(path, content)?;
                if !files.decrypted.contains(path) {
                    files.refuse_encrypted(path, content)?;
                }
            }
        }
        // Of a directory, only its existence has counted.
        for path in recording.kinds.keys() {
            if !recording.files.contains_key(path) {
                files.note(path, &[], vec!["*".to_owned()]);
            }
        }

        let plain = recording.decrypted.values().flatten();
        let mut texts = recording.files.values().flatten().chain(plain);
        files.uses_commit =
            texts.any(|text| mentions(text, COMMIT_VARIABLE) || mentions(text, TAG_VARIABLE));
        Ok(files)
    }

    /// Notes that the tree at `root` was listed, or the `parts` of it. Each of its users has one of
    /// the `ignores`.
    pub(crate) fn note_tree(
        &mut self,
        root: &Path,
        parts: &[String],
        ignores: &[&Ignore],
        is_mounted: bool,
        listing: &Listing,
    ) -> Result<(), Error> {
        for ignore in ignores {
            let ignored = ignore.patterns().map(str::to_owned);
            self.note(root, parts, ignored.collect());
        }

        // An image may carry encrypted files that nothing opens, as after `COPY . .`.
        let most_bytes = if is_mounted {
            SEARCHED_BYTES
        } else {
            MAX_POINTER_BYTES
        };
        for (name, entry) in listing {
            if !matches!(entry.content, Content::File(_)) {
                continue;
            }

            let path = tree::below(root, name);
            let content = tree::open(root, name)
                .and_then(|file| read_end(file, most_bytes))
                .map_err(at(&path))?;
            self.refuse_pointer(&path, &content)?;
            // A mounted project contains its own env files, which the tasks get decrypted.
            if is_mounted && (path == root || !self.decrypted.contains(&path)) {
                self.refuse_encrypted(&path, &content)?;
            }
        }
        Ok(())
    }

    /// Returns all that was noted, without a checksum.
    pub(crate) fn inputs(&self) -> Inputs {
        Inputs {
            paths: self.paths.iter().cloned().collect(),
            uses_commit: self.uses_commit,
            checksum: String::new(),
        }
    }

    /// Notes a path, and each symbolic link on the way to it.
    fn note(&mut self, path: &Path, parts: &[String], ignored: Vec<String>) {
        let mut path = normal(&std::path::absolute(path).unwrap_or_default());
        for _ in 0..MAX_LINKS {
            let Some((link, resolved)) = resolve_first_link(&path) else {
                break;
            };
            self.insert(&link, InputPath::default());
            path = resolved;
        }

        let input = InputPath {
            parts: parts.to_vec(),
            ignored,
            ..InputPath::default()
        };
        self.insert(&path, input);
    }

    fn insert(&mut self, path: &Path, input: InputPath) {
        if let Ok(inside) = path.strip_prefix(&self.tree) {
            let path = inside.display().to_string();
            self.paths.insert(InputPath { path, ..input });
        }
    }

    fn refuse_pointer(&self, path: &Path, content: &[u8]) -> Result<(), Error> {
        let is_marked = POINTERS.iter().any(|start| content.starts_with(start));
        if !is_marked || content.len() as u64 >= MAX_POINTER_BYTES {
            return Ok(());
        }
        Err(Error::refused(format!(
            "{} is in Git LFS, so the commit has only a pointer to it; commit the file itself, or deploy with a key from CI; a build can also leave it out with .dockerignore",
            self.shown(path)
        )))
    }

    /// Fails if the `content` of a file or a config with this path is encrypted.
    pub(crate) fn refuse_encrypted(&self, path: &Path, content: &[u8]) -> Result<(), Error> {
        // The format of a part can't be parsed, but its metadata has an encrypted value.

        let is_cut = content.len() as u64 == SEARCHED_BYTES;
        if !(sops::is_encrypted(path, content)
            || is_cut && sops::looks_encrypted(String::from_utf8_lossy(content).as_bytes()))
        {
            return Ok(());
        }
        Err(Error::refused(format!(
            "{} is encrypted with SOPS, and the container would get it that way; give it to the service under `secrets` or `env_file`, which are decrypted, or copy it into the image if the application decrypts it",
            self.shown(path)
        )))
    }

    fn shown<'a>(&self, path: &'a Path) -> std::path::Display<'a> {
        path.strip_prefix(&self.tree).unwrap_or(path).display()
    }
}

fn read_end(mut file: File, most_bytes: u64) -> io::Result<Vec<u8>> {
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(most_bytes)))?;

    let mut content = Vec::new();
    file.take(most_bytes).read_to_end(&mut content)?;
    Ok(content)
}

/// Returns the first symbolic link in a path, and the path with the target in its place.
fn resolve_first_link(path: &Path) -> Option<(PathBuf, PathBuf)> {
    let links = path
        .ancestors()
        .filter_map(|link| Some((link, link.read_link().ok()?)));
    let (link, target) = links.last()?;
    let resolved = tree::below(&link.parent()?.join(target), path.strip_prefix(link).ok()?);
    Some((link.to_owned(), normal(&resolved)))
}

/// Returns whether a Dockerfile that was read has the name of a variable.
pub(crate) fn is_in_dockerfile(name: &str, recording: &Recording) -> bool {
    let files = recording.build_files.iter();
    let mut texts = files.filter_map(|path| recording.files.get(path)?.as_ref().ok());
    texts.any(|text| mentions(text, name))
}

fn mentions(text: &[u8], name: &str) -> bool {
    String::from_utf8_lossy(text).contains(name)
}
