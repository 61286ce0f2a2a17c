//! Keeps a copy of a client's directory, and asks only for the files that have changed.
//!
//! `index` lists what `files/` has. It is removed before anything changes, and is only believed in
//! the boot that wrote it, so nothing has to be synced. Without it, all is received again.

use std::collections::{HashMap, HashSet, hash_map};
use std::ffi::CString;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use bollard_buildkit_proto::fsutil::types::packet::PacketType::{
    PacketData, PacketFin, PacketReq, PacketStat,
};
use bollard_buildkit_proto::fsutil::types::{Packet, Stat};
use dockerfile::Ignore;
use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{Mode, SFlag, UtimensatFlags, makedev, mknod, utimensat};
use nix::sys::time::TimeSpec;
use prost::Message;
use sys::error::at;
use sys::files::{self, Durable, if_there};

use super::packet::{expect, kind, packet, permissions, unexpected};
use crate::session::{Requests, Responses, Session, both};

/// The file that lists what a copy has.
const INDEX: &str = "index";
const NANOSECONDS: i64 = 1_000_000_000;
/// The most bytes of a file that is read into memory.
pub(crate) const MAX_TEXT: usize = 16 << 20;
/// The most symbolic links that are followed in one path, as in Linux.
const MAX_LINKS: usize = 40;

#[derive(Message)]
struct Index {
    #[prost(string, tag = "1")]
    boot: String,
    #[prost(message, repeated, tag = "2")]
    entries: Vec<Stat>,
}

struct Transfer(Requests<Packet>, Responses<Packet>);

impl Transfer {
    /// Has the client list some paths of a directory.
    fn start(
        session: &Session,
        directory: &str,
        paths: &[String],
        ignore: &Ignore,
    ) -> io::Result<(Transfer, Vec<Stat>)> {
        let paths: Vec<_> = paths
            .iter()
            .map(|path| dockerfile::path::clean(path))
            .collect();
        // The client would take a leading `!` for an exception, and leave the file out.
        let is_all = paths
            .iter()
            .any(|path| path.is_empty() || path.starts_with('!'));
        let values = (paths
            .iter()
            .filter(|_| !is_all)
            .map(|path| ("followpaths", &**path)))
        .chain(
            ignore
                .patterns()
                .map(|pattern| ("exclude-patterns", pattern)),
        )
        .chain([("dir-name", directory)]);
        let values: Vec<_> = values
            .map(|(key, value)| {
                (
                    key,
                    form_urlencoded::byte_serialize(value.as_bytes()).collect::<String>(),
                )
            })
            .collect();
        let mut metadata: Vec<_> = values.iter().map(|(key, value)| (*key, &**value)).collect();
        metadata.extend(
            [
                "followpaths-encoded",
                "exclude-patterns-encoded",
                "dir-name-encoded",
            ]
            .map(|key| (key, "1")),
        );
        let (requests, mut responses) =
            session.open("/moby.filesync.v1.FileSync/DiffCopy", &metadata);
        let mut entries = Vec::new();
        while let Some(entry) = expect(&mut responses, &[PacketStat])?.stat {
            entries.push(entry);
        }
        check(&entries).map(|()| (Transfer(requests, responses), entries))
    }

    /// Passes the content of some entries to `write`, mixed. Each ends with an empty piece.
    fn finish(
        self,
        wanted: &[usize],
        mut write: impl FnMut(usize, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let Transfer(requests, mut responses) = self;
        let ask = || {
            let _ = wanted
                .iter()
                .all(|id| requests.send(packet(PacketReq, *id as u32)));
            Ok(())
        };
        let responses = both(ask, move || {
            let mut open: HashSet<_> = wanted.iter().copied().collect();
            while !open.is_empty() {
                let Packet { id, data, .. } = expect(&mut responses, &[PacketData])?;
                let id = *open.get(&(id as usize)).ok_or_else(unexpected)?;
                write(id, &data)?;
                if data.is_empty() {
                    open.remove(&id);
                }
            }
            Ok(responses)
        })?;
        requests.send(packet(PacketFin, 0));
        responses.finish()
    }
}

/// Reads small files of a directory; `None` for those that it doesn't have.
pub(crate) fn read<const N: usize>(
    session: &Session,
    directory: &str,
    names: [String; N],
) -> io::Result<[Option<String>; N]> {
    let (transfer, entries) = Transfer::start(session, directory, &names, &Ignore::default())?;
    let found = names.map(|name| resolve(&entries, &name));
    let mut texts: HashMap<_, Vec<u8>> =
        found.iter().flatten().map(|id| (*id, Vec::new())).collect();
    transfer.finish(&texts.keys().copied().collect::<Vec<_>>(), |id, data| {
        let text = texts.entry(id).or_default();
        text.extend(data);
        match text.len() {
            0 => complete(&entries[id], 0),
            1..=MAX_TEXT => Ok(()),
            _ => Err(io::Error::other(format!(
                "{} is too large",
                entries[id].path
            ))),
        }
    })?;
    Ok(found.map(|id| Some(String::from_utf8_lossy(&texts[&id?]).into_owned())))
}

/// The position of the regular file that a path leads to.
fn resolve(entries: &[Stat], path: &str) -> Option<usize> {
    let mut path = dockerfile::path::clean(path);
    for _ in 0..MAX_LINKS {
        let Some(link) = entries
            .iter()
            .find(|entry| !entry.linkname.is_empty() && Path::new(&path).starts_with(&entry.path))
        else {
            return entries
                .iter()
                .position(|entry| entry.path == path && has_content(entry));
        };
        let start = if is_hard_link(link) || link.linkname.starts_with('/') {
            ""
        } else {
            parent(link)
        };
        path = dockerfile::path::clean(&format!(
            "{start}/{}{}",
            link.linkname,
            &path[link.path.len()..]
        ));
    }
    None
}

/// Brings the copy in `cache` up to date, and returns where its files are.
pub(crate) fn receive(
    session: &Session,
    directory: &str,
    paths: &[String],
    ignore: &Ignore,
    cache: &Path,
) -> io::Result<PathBuf> {
    let (transfer, entries) = Transfer::start(session, directory, paths, ignore)?;
    update(cache, entries, |wanted, write| {
        transfer.finish(wanted, write)
    })
}

/// Has the next [`receive`] ask for every file.
pub(crate) fn forget(cache: &Path) -> io::Result<()> {
    files::remove(&cache.join(INDEX))?;
    Ok(())
}

type Writer<'a> = &'a mut dyn FnMut(usize, &[u8]) -> io::Result<()>;

fn update(
    cache: &Path,
    entries: Vec<Stat>,
    fetch: impl FnOnce(&[usize], Writer<'_>) -> io::Result<()>,
) -> io::Result<PathBuf> {
    let root = cache.join("files");
    let index = cache.join(INDEX);
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    let old = if_there(fs::read(&index))?
        .and_then(|bytes| Index::decode(&bytes[..]).ok())
        .filter(|index| index.boot == boot);
    let old = old.map_or(Vec::new(), |index| index.entries);
    let kept = kept(&old, &entries);
    if !old.is_empty() && old == entries && kept.len() == entries.len() {
        return fetch(&[], &mut |_, _| Ok(())).map(|()| root);
    }
    files::remove(&index)?;
    if old.is_empty() {
        files::remove_tree(&root)?;
        fs::create_dir(&root)?;
        fs::set_permissions(&root, Permissions::from_mode(0o755))?;
    }
    for entry in old
        .iter()
        .rev()
        .filter(|entry| !kept.contains(&*entry.path))
    {
        files::remove_tree(&root.join(&entry.path))?;
    }
    let new: Vec<_> = (0..entries.len())
        .filter(|id| !kept.contains(&*entries[*id].path))
        .collect();
    let on_each = |entries: &mut dyn Iterator<Item = &Stat>,
                   act: &dyn Fn(&Stat, &Path) -> io::Result<()>| {
        for entry in entries {
            act(entry, &root.join(&entry.path)).map_err(at(Path::new(&entry.path)))?;
        }
        Ok::<_, io::Error>(())
    };
    let added = new.iter().map(|id| &entries[*id]);
    on_each(
        &mut added
            .clone()
            .filter(|entry| !has_content(entry) && !is_hard_link(entry)),
        &create,
    )?;
    let mut open = HashMap::new();
    fetch(
        &new.iter()
            .copied()
            .filter(|id| has_content(&entries[*id]))
            .collect::<Vec<_>>(),
        &mut |id, data| {
            let (file, size) = match open.entry(id) {
                hash_map::Entry::Occupied(file) => file.into_mut(),
                hash_map::Entry::Vacant(place) => {
                    place.insert((File::create_new(root.join(&entries[id].path))?, 0))
                }
            };
            *size += data.len();
            match data {
                [] => complete(&entries[id], *size).map(|()| drop(open.remove(&id))),
                _ => file.write_all(data),
            }
        },
    )?;
    on_each(
        &mut added.filter(|entry| is_hard_link(entry)),
        &|entry, path| fs::hard_link(root.join(&entry.linkname), path),
    )?;
    let changed = |entry: &&Stat| kind(entry.mode) == libc::S_IFDIR || !kept.contains(&*entry.path);
    on_each(
        &mut entries
            .iter()
            .rev()
            .filter(changed)
            .filter(|entry| !is_hard_link(entry)),
        &set_attributes,
    )?;
    files::replace(
        &index,
        &Index { boot, entries }.encode_to_vec(),
        Durable::No,
    )
    .map(|()| root)
}

/// Refuses a list in which a path could lead outside, or through a link.
fn check(entries: &[Stat]) -> io::Result<()> {
    let mut kinds = HashMap::from([("", libc::S_IFDIR)]);
    for entry in entries {
        let is_sound = !entry
            .path
            .split('/')
            .any(|name| matches!(name, "" | "." | ".."))
            && kinds.get(parent(entry)) == Some(&libc::S_IFDIR)
            && (!is_hard_link(entry)
                || kind(entry.mode) != libc::S_IFDIR
                    && kinds.get(&*entry.linkname) == Some(&kind(entry.mode)));
        if !is_sound || kinds.insert(&entry.path, kind(entry.mode)).is_some() {
            return Err(io::Error::other(format!(
                "the client has listed the invalid path {:?}",
                entry.path
            )));
        }
    }
    Ok(())
}

/// The paths that can stay as they are.
fn kept<'a>(old: &[Stat], new: &'a [Stat]) -> HashSet<&'a str> {
    let old: HashMap<_, _> = old.iter().map(|entry| (&*entry.path, entry)).collect();
    let mut kept = HashSet::new();
    for entry in new {
        let is_same = old
            .get(&*entry.path)
            .is_some_and(|old| match kind(entry.mode) {
                libc::S_IFDIR => (old.mode, &old.xattrs) == (entry.mode, &entry.xattrs),
                _ if is_hard_link(entry) => *old == entry && kept.contains(&*entry.linkname),
                // A time in whole seconds was set by a program such as tar, and says nothing about
                // the content.
                libc::S_IFREG => *old == entry && entry.mod_time % NANOSECONDS != 0,
                _ => *old == entry,
            });
        if is_same && (parent(entry).is_empty() || kept.contains(parent(entry))) {
            kept.insert(&*entry.path);
        }
    }
    kept
}

/// A client sends a file that it can't open as an empty one.
fn complete(entry: &Stat, size: usize) -> io::Result<()> {
    if size == 0 && entry.size > 0 {
        Err(io::Error::other(format!(
            "the client can't read {}; check its permissions, or add it to .dockerignore",
            entry.path
        )))
    } else {
        Ok(())
    }
}

fn create(entry: &Stat, path: &Path) -> io::Result<()> {
    match kind(entry.mode) {
        libc::S_IFDIR => fs::create_dir(path),
        libc::S_IFLNK => symlink(&entry.linkname, path),
        other => Ok(mknod(
            path,
            SFlag::from_bits_truncate(other),
            Mode::empty(),
            makedev(
                entry.devmajor.cast_unsigned(),
                entry.devminor.cast_unsigned(),
            ),
        )?),
    }
}

fn set_attributes(entry: &Stat, path: &Path) -> io::Result<()> {
    if kind(entry.mode) != libc::S_IFLNK {
        for (name, value) in entry
            .xattrs
            .iter()
            .filter(|(name, _)| builder::is_image_attribute(name.as_bytes()))
        {
            sys::attributes::set(path, &CString::new(&**name)?, value)?;
        }
        fs::set_permissions(path, Permissions::from_mode(permissions(entry.mode)))?;
    }
    let time = TimeSpec::new(
        entry.mod_time.div_euclid(NANOSECONDS),
        entry.mod_time.rem_euclid(NANOSECONDS),
    );
    Ok(utimensat(
        AT_FDCWD,
        path,
        &time,
        &time,
        UtimensatFlags::NoFollowSymlink,
    )?)
}

fn parent(entry: &Stat) -> &str {
    entry.path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

fn is_hard_link(entry: &Stat) -> bool {
    kind(entry.mode) != libc::S_IFLNK && !entry.linkname.is_empty()
}

fn has_content(entry: &Stat) -> bool {
    kind(entry.mode) == libc::S_IFREG && entry.linkname.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `d/` is a directory, `a>b` a symbolic link, `a=b` a hard link, and `f@7` a file of that
    /// time.
    fn entries(list: &str) -> Vec<Stat> {
        let entry = |text: &str| {
            let stat = |path: &str, mode: u32, link: &str, mod_time| Stat {
                path: path.into(),
                mode: mode | 0o755,
                linkname: link.into(),
                mod_time,
                ..Stat::default()
            };
            match text.split_once(['>', '=', '@']) {
                Some((path, link)) if text.contains('>') => stat(path, 1 << 27, link, 1),
                Some((path, link)) if text.contains('=') => stat(path, 0, link, 1),
                Some((path, time)) => stat(path, 0, "", time.parse().unwrap()),
                None => stat(text.trim_end_matches('/'), 1 << 31, "", 1),
            }
        };
        list.split_whitespace().map(entry).collect()
    }

    #[test]
    fn no_path_leads_outside() {
        check(&entries("d/ d/f@1 l>d h=d/f")).unwrap();
        for list in [
            "../f@1",
            "/f@1",
            "d/f@1",
            "l>d l/f@1",
            "h=f",
            "l>d h=l",
            "l>d l/",
            "d/ d/../",
        ] {
            assert!(check(&entries(list)).is_err(), "{list}");
        }
    }

    #[test]
    fn links_to_a_dockerfile_are_followed() {
        let list = entries("d/ d/f@1 d/l>../h h=d/f e>/d round>round");
        assert_eq!(
            ["e/l", "round", "d"].map(|path| resolve(&list, path)),
            [Some(1), None, None]
        );
    }

    #[test]
    fn only_what_may_have_changed_is_fetched() {
        let cache = tempfile::tempdir().unwrap();
        for (list, expected) in [
            ("d/ d/f@1 g@1 h=g", Some(&[1, 2][..])),
            ("d/ d/f@1 g@1 h=g", Some(&[])),
            ("d/ d/f@1 g@2 h=g", Some(&[2])),
            ("d>g g@2", Some(&[])),
            ("d/ d/f@1 g@2", None),
            ("d/ d/f@1 g@2", Some(&[1, 2])),
            ("g@0", Some(&[0])),
            ("g@0", Some(&[0])),
            ("", Some(&[])),
        ] {
            let all = entries(list);
            let updated = update(cache.path(), all.clone(), |wanted, write| {
                assert_eq!(wanted, expected.ok_or_else(unexpected)?, "{list}");
                wanted
                    .iter()
                    .try_for_each(|id| write(*id, list.as_bytes()).and(write(*id, b"")))
            });
            assert_eq!(updated.is_ok(), expected.is_some(), "{list}: {updated:?}");
            let Ok(root) = updated else { continue };
            let top = all
                .iter()
                .map(|entry| &*entry.path)
                .filter(|path| !path.contains('/'));
            assert_eq!(files::names(&root).unwrap(), top.collect::<Vec<_>>());
            if let Ok(linked) = fs::read(root.join("h")) {
                assert_eq!(linked, fs::read(root.join("g")).unwrap());
            }
        }
    }
}
