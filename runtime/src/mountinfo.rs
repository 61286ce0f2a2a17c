//! The mounts of a mount namespace, as `/proc/self/mountinfo` lists them (proc(5)).

use std::path::{Path, PathBuf};
use std::{fs, io};

/// A mount point at or below `directory`, if there is one.
///
/// # Errors
/// If the directory doesn't exist, or the mounts can't be read.
pub fn mount_below(directory: &Path) -> io::Result<Option<PathBuf>> {
    let directory = fs::canonicalize(directory)?;
    find_mount(|target| target.starts_with(&directory))
}

/// Finds a mount like [`mount_below`], but the directory itself may be a mount point.
pub fn mount_inside(directory: &Path) -> io::Result<Option<PathBuf>> {
    let directory = fs::canonicalize(directory)?;
    find_mount(|target| target.starts_with(&directory) && *target != directory)
}

/// Returns the mount points inside a directory, relative to it.
pub(crate) fn all_inside(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let table = fs::read("/proc/thread-self/mountinfo")?;
    let table = String::from_utf8_lossy(&table);
    let mounts = table.lines().filter_map(Mount::parse);
    let paths = mounts.filter_map(|mount| Some(mount.target.strip_prefix(directory).ok()?.into()));
    Ok(paths.filter(|path| path != Path::new("")).collect())
}

fn find_mount(is_wanted: impl Fn(&PathBuf) -> bool) -> io::Result<Option<PathBuf>> {
    let table = fs::read("/proc/thread-self/mountinfo")?;
    let table = String::from_utf8_lossy(&table);
    let mut targets = table
        .lines()
        .filter_map(Mount::parse)
        .map(|mount| mount.target);
    Ok(targets.find(is_wanted))
}

/// The fields of a line that we use.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Mount<'a> {
    /// The mounted directory of the file system; `/` for all of it.
    pub(crate) root: &'a str,
    /// The mount point.
    pub(crate) target: PathBuf,
    /// The type of the file system.
    pub(crate) kind: &'a str,
    /// The options of the file system.
    pub(crate) options: &'a str,
}

impl Mount<'_> {
    /// Parses a line; `None` if it is invalid.
    pub(crate) fn parse(line: &str) -> Option<Mount<'_>> {
        let (left, right) = line.split_once(" - ")?;
        let mut left = left.split(' ').skip(3);
        let root = left.next()?;
        let target = left.next()?;
        let mut right = right.split(' ');
        let kind = right.next()?;
        let options = right.nth(1)?;
        Some(Mount {
            root,
            target: unescape(target),
            kind,
            options,
        })
    }
}

/// Decodes spaces, tabs, newlines and backslashes, which are written in octal.
fn unescape(field: &str) -> PathBuf {
    let mut parts = field.split('\\');
    let mut path = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part
            .get(..3)
            .and_then(|digits| u8::from_str_radix(digits, 8).ok())
        {
            Some(byte) => path.push(char::from(byte)),
            None => path.push('\\'),
        }
        path.push_str(part.get(3..).unwrap_or_default());
    }
    PathBuf::from(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn targets_may_have_spaces() {
        assert_eq!(unescape("/mnt/a\\040b"), Path::new("/mnt/a b"));
        assert_eq!(unescape("/plain"), Path::new("/plain"));
    }
}
