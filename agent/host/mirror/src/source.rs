//! Reads a tree that a container may be changing at the same time.

use std::ffi::{CStr, CString};
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::time::SystemTime;

use rustix::fs::{Dir, Mode, OFlags, fstatfs, openat};
use serde::{Deserialize, Serialize};
use sys::files::if_there;

use crate::change::Attributes;

/// The times of a file change when a write begins, and only with the tick of a coarse clock. So
/// they say nothing about a file that has changed in the last seconds.
pub(crate) const SETTLE_SECONDS: i64 = 2;

/// ext4, xfs and btrfs (statfs(2)). They change the times of a file when a clean page is written
/// through a mapping. On others, such as tmpfs, each pass reads every file.
const WITH_RELIABLE_TIMES: [u32; 3] = [0xef53, XFS, 0x9123_683e];
const XFS: u32 = 0x5846_5342;

/// Whether a second reflink of a file skips the extents that the first one still shares.
pub(crate) fn reflinks_incrementally(file: &File) -> io::Result<bool> {
    Ok(fstatfs(file)?.f_type as u32 == XFS)
}

/// Changes whenever a file does, if [`Stamp::is_reliable`] and its pages have been written out.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stamp {
    inode: (u64, u64),
    length: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl Stamp {
    pub(crate) fn of(status: &Metadata) -> Stamp {
        Stamp {
            inode: (status.dev(), status.ino()),
            length: status.len(),
            modified: (status.mtime(), status.mtime_nsec()),
            changed: (status.ctime(), status.ctime_nsec()),
        }
    }

    pub(crate) fn is_reliable(&self, file: &File) -> io::Result<bool> {
        let now = SystemTime::UNIX_EPOCH.elapsed().map_err(io::Error::other)?;
        let settled = (
            now.as_secs().cast_signed() - SETTLE_SECONDS,
            i64::from(now.subsec_nanos()),
        );
        Ok(self.changed < settled && WITH_RELIABLE_TIMES.contains(&(fstatfs(file)?.f_type as u32)))
    }
}

/// Holds on to what has this name, without following a link or opening a device. Returns `None` if
/// it is gone.
pub(crate) fn pin(directory: &File, name: &CStr) -> io::Result<Option<File>> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let pinned = openat(directory, name, flags, Mode::empty());
    if_there(pinned.map(File::from).map_err(io::Error::from))
}

/// Opens a regular file or a directory that is pinned.
pub(crate) fn reopen(pinned: &File) -> io::Result<File> {
    let path = format!("/proc/self/fd/{}", pinned.as_raw_fd());
    let flags = OFlags::NOATIME | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
}

pub(crate) fn attributes(status: &Metadata, mut extended: Vec<(CString, Vec<u8>)>) -> Attributes {
    extended.retain(|(name, _)| is_portable(name));
    Attributes {
        mode: status.mode() & 0o7777,
        uid: status.uid(),
        gid: status.gid(),
        modified: (status.mtime(), status.mtime_nsec()),
        extended,
    }
}

/// Whether an extended attribute belongs to the data, and not to its host or file system.
pub(crate) fn is_portable(name: &CStr) -> bool {
    let local = [
        "security.selinux",
        "security.ima",
        "security.evm",
        "btrfs.",
        "trusted.SGI_ACL_",
    ];
    !local
        .iter()
        .any(|prefix| name.to_bytes().starts_with(prefix.as_bytes()))
}

/// The sorted names in a directory. They share one buffer, because there may be millions.
pub(crate) struct Names {
    bytes: Vec<u8>,
    starts: Vec<u32>,
}

impl Names {
    pub(crate) fn of(directory: &File) -> io::Result<Names> {
        let mut bytes = Vec::new();
        let mut starts = Vec::new();
        for entry in Dir::new(directory.try_clone()?)? {
            let entry = entry?;
            if ![c".", c".."].contains(&entry.file_name()) {
                starts.push(u32::try_from(bytes.len()).map_err(io::Error::other)?);
                bytes.extend(entry.file_name().to_bytes_with_nul());
            }
        }
        starts.sort_unstable_by_key(|start| name_at(&bytes, *start));
        // A name that is removed and created meanwhile can be listed twice.
        starts.dedup_by_key(|start| name_at(&bytes, *start));
        Ok(Names { bytes, starts })
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &CStr> {
        self.starts.iter().map(|start| name_at(&self.bytes, *start))
    }
}

fn name_at(bytes: &[u8], start: u32) -> &CStr {
    CStr::from_bytes_until_nul(&bytes[start as usize..]).expect("each name ends with NUL")
}
