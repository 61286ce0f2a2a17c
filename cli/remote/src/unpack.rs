//! Unpacks the archive that another host has made for `cp` or `build --output`.
//!
//! The archive is not trusted. Its files are first stored under numbers, and are renamed to their
//! places only when it is complete. An entry must follow that of its directory, and nothing ever
//! replaces a directory, so no path leads through a link, even where names ignore case.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Component, Path, PathBuf};

use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{Mode, UtimensatFlags, utimensat};
use nix::sys::time::TimeSpec;
use rustix::fs::{XattrFlags, lsetxattr};
use spec::copy::{Existing, PathSuffix, Placement, place};
use sys::error::at;
use sys::files::if_there;
use tar::{Archive, Entry, EntryType, Header};

use crate::tree::below;

/// The most bytes of PAX records that an entry may have.
const MAX_RECORDS: u64 = 16 << 20;

/// Copies the archive of `source` to `target`, by the rules of `docker cp`. Returns the bytes of
/// all files.
pub(crate) fn unpack(
    archive: impl Read,
    source: &Path,
    target: &Path,
    keep_owners: bool,
) -> io::Result<u64> {
    sys::root::refuse_link(target)?;
    let name = source
        .file_name()
        .filter(|_| PathSuffix::of(source) != PathSuffix::Dot);
    let name = Path::new(name.unwrap_or_default());
    let mut resolved: PathBuf = std::path::absolute(target)?.components().collect();
    // This fails for a circle of links, so the loop ends.
    let existing = if_there(resolved.metadata())?.map_or(Existing::Nothing, |metadata| {
        Existing::of(metadata.is_dir(), metadata.is_file())
    });
    while resolved.is_symlink() {
        resolved = resolved.with_file_name(resolved.read_link()?);
    }
    // Files can only be renamed within a file system.
    let near = resolved
        .ancestors()
        .find(|ancestor| ancestor.is_dir())
        .unwrap_or(&resolved);
    let staging = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(near)?;
    let staged = Staged::receive(archive, name, staging.path(), keep_owners)?;

    let is_directory = !staged.files.contains_key(Path::new(""));
    let root =
        match place(is_directory, existing, PathSuffix::of(target)).map_err(io::Error::other)? {
            Placement::InTarget => below(&resolved, name),
            Placement::AsTarget => resolved,
        };
    if name.as_os_str().is_empty() && existing == Existing::Nothing {
        fs::create_dir(&root)?;
    }
    staged.publish(&root)?;
    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(File::open(staging.path())?)?;
    staging.close().map(|()| staged.bytes)
}

/// The entries of an archive, by their paths below the source.
#[derive(Default)]
struct Staged {
    directories: BTreeMap<PathBuf, Attributes>,
    /// Where each of the other entries is stored.
    files: BTreeMap<PathBuf, PathBuf>,
    bytes: u64,
}

impl Staged {
    /// `top` is the name of the source in the archive; empty if that has only its content.
    fn receive(
        archive: impl Read,
        top: &Path,
        staging: &Path,
        keep_owners: bool,
    ) -> io::Result<Staged> {
        let mut archive = Archive::new(archive);
        let mut staged = Staged::default();
        let is_content = top.as_os_str().is_empty();
        let mut parents = BTreeSet::from_iter(is_content.then(PathBuf::new));
        let mut next_records = Records::default();
        for (number, entry) in archive.entries()?.raw(true).enumerate() {
            let mut entry = entry?;
            if entry.header().entry_type().is_pax_local_extensions() {
                let mut bytes = Vec::new();
                entry.take(MAX_RECORDS).read_to_end(&mut bytes)?;
                next_records = Records::parse(&bytes).ok_or(io::ErrorKind::InvalidData)?;
                continue;
            }
            let records = std::mem::take(&mut next_records);
            let name = relative(&records.path_or("path", &entry.path_bytes()), top)?;
            let link = records.path_or("linkpath", &entry.link_name_bytes().unwrap_or_default());
            let attributes = Attributes::of(entry.header(), records, keep_owners)?;
            match name.parent() {
                None if is_content => {}
                Some(parent) if !parents.contains(parent) => return Err(unexpected(&name)),
                _ if entry.header().entry_type().is_dir() => {
                    parents.insert(name.clone());
                    staged.directories.insert(name, attributes);
                }
                _ => {
                    let path = staging.join(number.to_string());
                    staged
                        .create(&mut entry, link, &attributes, top, &path)
                        .map_err(at(&below(top, &name)))?;
                    staged.files.insert(name, path);
                }
            }
        }
        // This fails if the connection was cut.
        io::copy(&mut archive.into_inner(), &mut io::sink())?;
        Ok(staged)
    }

    fn create(
        &mut self,
        entry: &mut Entry<'_, impl Read>,
        link: PathBuf,
        attributes: &Attributes,
        top: &Path,
        path: &Path,
    ) -> io::Result<()> {
        let header = entry.header().clone();
        match header.entry_type() {
            EntryType::Regular => {
                io::copy(entry, &mut File::create_new(path)?).map(|bytes| self.bytes += bytes)
            }
            EntryType::Symlink => symlink(link, path),
            EntryType::Link => {
                let first = self
                    .files
                    .get(&relative(&link, top)?)
                    .ok_or_else(|| unexpected(&link))?;
                // Some versions of link(2) follow a symbolic link.
                if first.is_symlink() {
                    symlink(first.read_link()?, path)
                } else {
                    return fs::hard_link(first, path);
                }
            }
            EntryType::Fifo => Ok(nix::unistd::mkfifo(path, Mode::empty())?),
            EntryType::Char | EntryType::Block => Err(sys::root::device_refused()),
            _ => Err(io::ErrorKind::Unsupported.into()),
        }?;
        attributes.apply(path)
    }

    fn publish(&self, root: &Path) -> io::Result<()> {
        let inode = |path: &Path| {
            path.symlink_metadata()
                .map(|metadata| (metadata.dev(), metadata.ino()))
        };
        let collision = |path: &Path| {
            io::Error::other(format!(
                "this file system can't tell {} from another name in the source; copy to a tar archive instead",
                path.display()
            ))
        };
        let mut placed = BTreeSet::new();
        for name in self.directories.keys() {
            let path = below(root, name);
            let created = match if_there(path.symlink_metadata()).map_err(at(&path))? {
                None => DirBuilder::new().mode(0o700).create(&path),
                Some(found) if found.is_dir() => Ok(()),
                Some(_) => Err(io::Error::other(
                    "cannot overwrite non-directory with directory",
                )),
            };
            created.map_err(at(&path))?;
            if !placed.insert(inode(&path)?) {
                return Err(collision(&path));
            }
        }
        for (name, staged) in &self.files {
            let path = below(root, name);
            if if_there(inode(&path))?.is_some_and(|identity| placed.contains(&identity)) {
                return Err(collision(&path));
            }
            fs::rename(staged, &path).map_err(at(&path))?;
            placed.insert(inode(&path)?);
        }
        // Children come first, because the mode of a directory may shut its owner out.
        for (name, attributes) in self.directories.iter().rev() {
            let path = below(root, name);
            attributes.apply(&path).map_err(at(&path))?;
        }
        Ok(())
    }
}

/// The part of a path in the archive that is below `top`.
fn relative(path: &Path, top: &Path) -> io::Result<PathBuf> {
    match path.strip_prefix(".").unwrap_or(path).strip_prefix(top) {
        Ok(rest)
            if rest
                .components()
                .all(|component| matches!(component, Component::Normal(_))) =>
        {
            Ok(rest.components().collect())
        }
        _ => Err(unexpected(path)),
    }
}

fn unexpected(path: &Path) -> io::Error {
    io::Error::other(format!(
        "the other host has sent {path:?}, which is not part of the source"
    ))
}

/// The PAX records of an entry. The `tar` crate can't read values that contain a line break.
#[derive(Default)]
struct Records(BTreeMap<Vec<u8>, Vec<u8>>);

impl Records {
    /// Each is `LENGTH KEY=VALUE\n`.
    fn parse(mut bytes: &[u8]) -> Option<Records> {
        let mut records = BTreeMap::new();
        while !bytes.is_empty() {
            let digits = bytes.iter().position(|byte| *byte == b' ')?;
            let length = str::from_utf8(&bytes[..digits]).ok()?.parse().ok()?;
            let mut parts = bytes
                .get(digits + 1..length)?
                .strip_suffix(b"\n")?
                .splitn(2, |byte| *byte == b'=');
            records.insert(parts.next()?.to_vec(), parts.next()?.to_vec());
            bytes = &bytes[length..];
        }
        Some(Records(records))
    }

    fn path_or(&self, key: &str, in_header: &[u8]) -> PathBuf {
        OsStr::from_bytes(self.0.get(key.as_bytes()).map_or(in_header, Vec::as_slice)).into()
    }
}

struct Attributes {
    owner: Option<(u32, u32)>,
    mode: u32,
    modified: TimeSpec,
    extended: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Attributes {
    /// Without `keep_owners`, it leaves out what would give a file privileges.
    fn of(header: &Header, records: Records, keep_owners: bool) -> io::Result<Attributes> {
        let extended: Vec<_> = records
            .0
            .into_iter()
            .filter_map(|(key, value)| {
                let name = key.strip_prefix(b"SCHILY.xattr.")?;
                let is_kept =
                    name.starts_with(b"user.") || (keep_owners && !name.starts_with(b"trusted."));
                is_kept.then(|| (name.to_vec(), value))
            })
            .collect();
        let id = |id: u64| u32::try_from(id).map_err(io::Error::other);
        Ok(Attributes {
            owner: keep_owners.then_some((id(header.uid()?)?, id(header.gid()?)?)),
            mode: header.mode()? & if keep_owners { 0o7777 } else { 0o1777 },
            modified: TimeSpec::new(header.mtime()?.cast_signed(), 0),
            extended,
        })
    }

    fn apply(&self, path: &Path) -> io::Result<()> {
        if let Some((uid, gid)) = self.owner {
            lchown(path, Some(uid), Some(gid))?;
        }
        for (name, value) in &self.extended {
            match lsetxattr(path, &name[..], value, XattrFlags::empty()) {
                Err(rustix::io::Errno::NOTSUP) => {}
                other => other?,
            }
        }
        utimensat(
            AT_FDCWD,
            path,
            &self.modified,
            &self.modified,
            UtimensatFlags::NoFollowSymlink,
        )?;
        if path.symlink_metadata()?.is_symlink() {
            Ok(())
        } else {
            fs::set_permissions(path, Permissions::from_mode(self.mode))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_reaches_nothing_but_the_copy() {
        use EntryType::{Directory, Link, Regular, Symlink};
        let link = (Symlink, "site/up", "..");
        let through = (Regular, "site/up/key", "");
        for (entries, is_accepted) in [
            (
                vec![link, (Regular, "site/a", ""), (Link, "site/b", "site/a")],
                true,
            ),
            (vec![(Regular, "key", "")], false),
            (vec![(Regular, "site/../key", "")], false),
            (vec![(Link, "site/a", "key")], false),
            (vec![link, (Link, "site/a", "site/up/key")], false),
            (vec![link, through], false),
            (vec![(EntryType::Char, "site/null", "")], false),
            (vec![(Directory, "site/up/", ""), link, through], false),
        ] {
            let mut archive = Vec::new();
            for (kind, name, link) in [(Directory, "site/", "")].iter().chain(&entries) {
                let mut header = tar::Header::new_ustar();
                header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
                header.set_link_name_literal(link).unwrap();
                header.set_entry_type(*kind);
                header.set_mode(0o700);
                header.set_uid(0);
                header.set_gid(0);
                header.set_size(0);
                header.set_cksum();
                archive.extend(header.as_bytes());
            }
            let target = tempfile::tempdir().unwrap();
            let key = target.path().join("key");
            fs::write(&key, "mine").unwrap();
            let result = unpack(&archive[..], "/site".as_ref(), target.path(), false);
            assert_eq!(result.is_ok(), is_accepted, "{entries:?}: {result:?}");
            assert_eq!(fs::read(key).unwrap(), b"mine");
        }
    }

    #[test]
    fn a_link_at_the_target_is_only_followed_with_a_slash() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        fs::create_dir(path("real")).unwrap();
        symlink("real", path("link")).unwrap();
        let mut archive = tar::Builder::new(Vec::new());
        archive.append_dir("site", path("real")).unwrap();
        let archive = archive.into_inner().unwrap();
        let copy = |target| unpack(&archive[..], "/site".as_ref(), &path(target), false);
        assert!(copy("link").is_err());
        assert!(!path("real/site").exists());
        copy("link/").unwrap();
        assert!(path("real/site").is_dir());
    }

    #[test]
    fn two_names_for_one_path_are_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        // These are one path, as README and readme are on a Mac.
        let files = [("a", "1"), ("./a", "2")].map(|(name, number)| {
            fs::write(root.join(number), number).unwrap();
            (name.into(), root.join(number))
        });
        let staged = Staged {
            files: files.into(),
            ..Staged::default()
        };
        let error = staged.publish(root).unwrap_err().to_string();
        assert!(error.contains("another name"), "{error}");
    }
}
