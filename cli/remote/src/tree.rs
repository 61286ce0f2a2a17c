//! Lists a tree of files, and brings a copy of it up to date.
//!
//! Files are compared by content, because a fresh checkout has new times. Hard links become
//! separate files. Sockets and extended attributes are left out.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::panic::resume_unwind;
use std::path::{Component, Path, PathBuf};
use std::thread;
use std::time::{Duration, SystemTime};

pub use safeguards::merge::below;
use safeguards::merge::{self, COMPARED_MODE, Files};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use sys::error::at;
use sys::files::if_there;
use sys::root::{Links, Root};

/// So many files are not worth a thread.
const FEW_FILES: usize = 100;

/// The entries of a tree by their relative paths. That of the root is empty.
pub type Listing = BTreeMap<PathBuf, Entry>;

/// A file, a directory or a symbolic link of a tree.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// The kind of the entry, with its checksum or its target.
    pub content: Content,
    /// The permission bits.
    pub mode: u32,
    /// The user ID and the group ID.
    pub owner: (u32, u32),
    /// In seconds since 1970.
    pub modified: u64,
}

impl Entry {
    fn new(content: Content, metadata: &Metadata) -> Entry {
        Entry {
            content,
            mode: metadata.mode() & 0o7777,
            owner: (metadata.uid(), metadata.gid()),
            modified: metadata.mtime().max(0).cast_unsigned(),
        }
    }

    /// What a reader can notice. Times and owners differ between checkouts, so the owner counts
    /// only if others may not read the entry.
    pub fn identity(&self) -> (&Content, u32, Option<(u32, u32)>) {
        (
            &self.content,
            self.mode,
            (self.mode & 0o004 == 0).then_some(self.owner),
        )
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        self.identity() == other.identity()
    }
}

/// What an entry is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// A directory.
    Directory,
    /// A regular file, with its SHA-256.
    File(String),
    /// A symbolic link, with its target.
    Link(String),
}

/// Lists `root`, and the entries below it that `keep` accepts. With `follow`, `root` may be a link
/// to the tree. The listing is empty if there is nothing.
pub fn list(
    root: &Path,
    follow: bool,
    mut keep: impl FnMut(&Path, &Metadata) -> bool,
) -> io::Result<Listing> {
    let top = if follow {
        root.metadata()
    } else {
        root.symlink_metadata()
    };
    let mut pending: Vec<_> = if_there(top)
        .map_err(at(root))?
        .map(|metadata| (PathBuf::new(), metadata))
        .into_iter()
        .collect();
    let mut listing = Listing::new();
    let mut files = Vec::new();
    while let Some((name, metadata)) = pending.pop() {
        let path = below(root, &name);
        let not_text = || io::Error::other("names must be in UTF-8");
        name.to_str().ok_or_else(not_text).map_err(at(&path))?;
        if metadata.is_file() {
            files.push((name, metadata));
            continue;
        }
        let mut read = || {
            if metadata.is_symlink() {
                Ok(Content::Link(
                    path.read_link()?.to_str().ok_or_else(not_text)?.to_owned(),
                ))
            } else if metadata.is_dir() {
                for child in path.read_dir()? {
                    let child = child?;
                    let name = name.join(child.file_name());
                    let metadata = if_there(child.metadata())?;
                    let kept = metadata.filter(|metadata| {
                        !metadata.file_type().is_socket() && keep(&name, metadata)
                    });
                    pending.extend(kept.map(|metadata| (name, metadata)));
                }
                Ok(Content::Directory)
            } else {
                Err(io::Error::other(
                    "pipes and devices can't be sent to another host; use a file, or standard input",
                ))
            }
        };
        let content = read().map_err(at(&path))?;
        listing.insert(name, Entry::new(content, &metadata));
    }
    listing.append(&mut read_in_parallel(root, &files)?);
    Ok(listing)
}

/// Lists regular files, with a thread for each processor if they are many.
fn read_in_parallel(root: &Path, files: &[(PathBuf, Metadata)]) -> io::Result<Listing> {
    if files.len() <= FEW_FILES {
        return read_files(root, files);
    }
    let processors = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        let mut readers = Vec::new();
        for share in files.chunks(files.len().div_ceil(processors).max(FEW_FILES)) {
            readers.push(thread::Builder::new().spawn_scoped(scope, || read_files(root, share))?);
        }
        let mut listing = Listing::new();
        for reader in readers {
            listing.append(&mut reader.join().unwrap_or_else(|panic| resume_unwind(panic))?);
        }
        Ok(listing)
    })
}

fn read_files(root: &Path, files: &[(PathBuf, Metadata)]) -> io::Result<Listing> {
    let mut listing = Listing::new();
    for (name, metadata) in files {
        let content = open(root, name)
            .and_then(|file| copy(file.take(metadata.len()), io::sink()))
            .map_err(at(&below(root, name)))?;
        listing.insert(name.clone(), Entry::new(content, metadata));
    }
    Ok(listing)
}

/// Fails unless a listing from another party describes a tree. Otherwise, making a copy of it could
/// write outside the copy, by way of `..` or of a link.
pub(crate) fn check(listing: &Listing) -> io::Result<()> {
    for path in listing.keys() {
        let is_below = path
            .components()
            .all(|part| matches!(part, Component::Normal(_)));
        let is_in_directory = path.parent().is_none_or(|parent| {
            listing
                .get(parent)
                .is_some_and(|entry| entry.content == Content::Directory)
        });
        if !is_below || !is_in_directory {
            return Err(io::Error::other(format!(
                "the listing has {}, which is not in one of its directories",
                path.display()
            )));
        }
    }
    Ok(())
}

/// Leaves to a listing only what a commit can have: its files belong to root, and have no special
/// permissions.
///
/// # Errors
/// The tree itself is a link. Its copy would stand for any path of this host.
pub(crate) fn make_plain(listing: &mut Listing) -> io::Result<()> {
    let top = listing.get(Path::new(""));
    if top.is_some_and(|top| matches!(top.content, Content::Link(_))) {
        return Err(io::Error::other("it is a symbolic link"));
    }

    for entry in listing.values_mut() {
        entry.owner = (0, 0);
        entry.mode &= 0o777;
    }
    Ok(())
}

/// What tells two versions of a tree apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareBy {
    /// The changes that reach a writable copy: see [`for_merge`].
    Content,
    /// All of its permissions too: see [`Entry::identity`].
    Identity,
}

/// Returns one SHA-256 for a whole tree, which is the same for every checkout.
pub fn fingerprint(listing: &Listing, compared: CompareBy) -> io::Result<String> {
    let described = match compared {
        CompareBy::Content => serde_json::to_vec(&for_merge(listing))?,
        CompareBy::Identity => {
            let entries = listing.iter().map(|(path, entry)| (path, entry.identity()));
            serde_json::to_vec(&entries.collect::<Vec<_>>())?
        }
    };
    checksum(&described[..], io::sink())
}

/// Describes a tree for the comparison with a copy that containers write to.
pub fn for_merge(listing: &Listing) -> Files {
    let describe = |entry: &Entry| match &entry.content {
        Content::Directory => merge::Entry::Directory,
        Content::Link(target) => merge::Entry::Link(target.into()),
        Content::File(checksum) => merge::Entry::File {
            checksum: checksum.clone(),
            mode: entry.mode & COMPARED_MODE,
        },
    };
    listing
        .iter()
        .map(|(path, entry)| (path.clone(), describe(entry)))
        .collect()
}

/// Opens a file of a listing. Whatever has replaced it since, no link below `root` is followed.
pub(crate) fn open(root: &Path, name: &Path) -> io::Result<File> {
    if name.as_os_str().is_empty() {
        // The user has named the file itself. It may have been replaced by a pipe.
        return File::options()
            .read(true)
            .custom_flags(libc::O_NONBLOCK)
            .open(root);
    }
    let file = Root::at(root, Links::Refuse)?.open_file(name);
    file.map_err(sys::root::explain)
}

/// Copies the content of a file, and describes it.
pub(crate) fn copy(from: impl Read, to: impl Write) -> io::Result<Content> {
    checksum(from, to).map(Content::File)
}

/// Copies bytes, and returns their SHA-256 in hexadecimal.
pub fn checksum(mut from: impl Read, mut to: impl Write) -> io::Result<String> {
    let mut hash = Sha256::new();
    let mut buffer = [0; 32 << 10];
    while let length @ 1.. = from.read(&mut buffer)? {
        hash.update(&buffer[..length]);
        to.write_all(&buffer[..length])?;
    }
    Ok(hexadecimal(hash))
}

pub(crate) fn hexadecimal(hash: Sha256) -> String {
    let bytes = hash.finalize();
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Makes the tree at `copy` like `wanted`, and lets `write` create the files with these names.
/// The copy must be private. This replaces changed files, so their other hard links stay intact.
pub fn update(
    copy: &Path,
    wanted: &Listing,
    write: impl FnOnce(&[&PathBuf]) -> io::Result<()>,
) -> io::Result<()> {
    let mut found = list(copy, false, |_, _| true)?;
    let is_obsolete = |name: &PathBuf, old: &mut Entry| match wanted.get(name) {
        Some(new) if old.content == Content::Directory => new.content != old.content,
        new => new != Some(old),
    };
    for (name, _) in found
        .extract_if(.., is_obsolete)
        .collect::<Vec<_>>()
        .iter()
        .rev()
    {
        let path = below(copy, name);
        sys::files::remove_tree(&path).map_err(at(&path))?;
    }
    let changed = wanted
        .iter()
        .filter(|(name, entry)| found.get(*name) != Some(entry));
    let mut files = Vec::new();
    for (name, entry) in changed.clone() {
        let path = below(copy, name);
        match &entry.content {
            Content::Directory => fs::create_dir_all(&path).map_err(at(&path))?,
            Content::Link(target) => symlink(target, &path).map_err(at(&path))?,
            Content::File(_) => files.push(name),
        }
    }
    if !files.is_empty() {
        write(&files)?;
    }
    for (name, entry) in changed.filter(|(_, entry)| !matches!(entry.content, Content::Link(_))) {
        let path = below(copy, name);
        set_attributes(&path, entry).map_err(at(&path))?;
    }
    Ok(())
}

fn set_attributes(path: &Path, entry: &Entry) -> io::Result<()> {
    let file = File::open(path)?;
    // Without root, the user's own files are root's in a container, as on their own machine.
    #[cfg(target_os = "linux")]
    if sys::user_namespace::ordinary_user().is_none() {
        std::os::unix::fs::fchown(&file, Some(entry.owner.0), Some(entry.owner.1))?;
    }
    file.set_permissions(Permissions::from_mode(entry.mode))?;
    file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(entry.modified))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes a listing of names with a kind each: `name/`, `name@` for a link, or a file.
    fn listing(names: &[&str]) -> Listing {
        let entry = |name: &&str| {
            let content = match name.chars().last() {
                Some('/') => Content::Directory,
                Some('@') => Content::Link("/".to_owned()),
                _ => Content::File(String::new()),
            };
            let entry = Entry {
                content,
                mode: 0o4755,
                owner: (7, 7),
                modified: 0,
            };
            (name.trim_end_matches(['/', '@']).into(), entry)
        };
        names.iter().map(entry).collect()
    }

    #[test]
    fn a_listing_of_another_party_stays_inside_its_copy() {
        for (names, is_tree) in [
            (&["/", "a/", "a/b", "c@"][..], true),
            (&["/", "a@", "a/b"], false),
            (&["/", "a/b"], false),
            (&["/", "../", "../a"], false),
            (&["/", "/a"], false),
            (&["@", "a"], false),
        ] {
            assert_eq!(check(&listing(names)).is_ok(), is_tree, "{names:?}");
        }

        assert!(make_plain(&mut listing(&["@"])).is_err());
        let mut plain = listing(&["/", "a"]);
        make_plain(&mut plain).unwrap();
        assert!(
            plain
                .values()
                .all(|entry| entry.mode == 0o755 && entry.owner == (0, 0))
        );
    }

    #[test]
    fn a_fingerprint_covers_the_files_of_all_threads() {
        let root = tempfile::tempdir().unwrap();
        let count = 3 * FEW_FILES + 1;
        for number in 0..count {
            fs::write(root.path().join(number.to_string()), "one").unwrap();
        }
        let fingerprints = || {
            let listing = list(root.path(), true, |_, _| true).unwrap();
            assert_eq!(listing.len(), count + 1);
            [CompareBy::Content, CompareBy::Identity]
                .map(|compared| fingerprint(&listing, compared).unwrap())
        };
        let [content, identity] = fingerprints();

        let file = root.path().join("7");
        let other_umask = file.metadata().unwrap().mode() ^ 0o020;
        fs::set_permissions(&file, Permissions::from_mode(other_umask)).unwrap();
        assert_eq!(fingerprints()[0], content);
        assert_ne!(fingerprints()[1], identity);
        fs::write(&file, "two").unwrap();
        assert_ne!(fingerprints()[0], content);
    }
}
