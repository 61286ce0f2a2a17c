//! Extended attributes (xattr(7)) and inode flags (ioctl_iflags(2)).

use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::AsFd;
use std::path::Path;

use rustix::fs::{
    IFlags, XattrFlags, fgetxattr, flistxattr, fsetxattr, ioctl_getflags, ioctl_setflags,
    lgetxattr, llistxattr, lsetxattr,
};
use rustix::io::Errno;

/// The most that the kernel returns for a value or a list of names: `XATTR_SIZE_MAX`.
const LONGEST: usize = 64 << 10;

/// Sets an attribute of a file. A link is not followed.
pub fn set(path: &Path, name: &CStr, value: &[u8]) -> io::Result<()> {
    Ok(lsetxattr(path, name, value, XattrFlags::empty())?)
}

/// Sets an attribute of an open file.
pub fn set_on(file: impl AsFd, name: &CStr, value: &[u8]) -> io::Result<()> {
    Ok(fsetxattr(file, name, value, XattrFlags::empty())?)
}

/// An attribute of a file; `None` if it is not set, or the file system has none. A link is not
/// followed.
pub fn get(path: &Path, name: &CStr) -> io::Result<Option<Vec<u8>>> {
    fill(|buffer| lgetxattr(path, name, buffer))
}

/// Returns all extended attributes of a file, sorted by name. A link is not followed.
pub fn all(path: &Path) -> io::Result<Vec<(CString, Vec<u8>)>> {
    with_values(fill(|buffer| llistxattr(path, buffer))?, |name| {
        get(path, name)
    })
}

/// Returns all extended attributes of an open file, sorted by name.
pub fn all_of(file: impl AsFd) -> io::Result<Vec<(CString, Vec<u8>)>> {
    with_values(fill(|buffer| flistxattr(&file, buffer))?, |name| {
        fill(|buffer| fgetxattr(&file, name, buffer))
    })
}

/// `names` is the result of listxattr(2).
fn with_values(
    names: Option<Vec<u8>>,
    get: impl Fn(&CStr) -> io::Result<Option<Vec<u8>>>,
) -> io::Result<Vec<(CString, Vec<u8>)>> {
    let mut found = Vec::new();
    for name in names.unwrap_or_default().split_inclusive(|byte| *byte == 0) {
        let name = CStr::from_bytes_with_nul(name).map_err(io::Error::other)?;
        if let Some(value) = get(name)? {
            found.push((name.to_owned(), value));
        }
    }
    found.sort();
    Ok(found)
}

/// Removes the flags "immutable" and "append only", so that the file can be deleted.
pub fn clear_flags(file: impl AsFd) -> io::Result<()> {
    let flags = ioctl_getflags(&file)?;
    let locked = IFlags::IMMUTABLE | IFlags::APPEND;
    if flags.intersects(locked) {
        ioctl_setflags(&file, flags - locked)?;
    }
    Ok(())
}

/// Returns the bytes that `call` writes, retrying once with a larger buffer.
fn fill(call: impl Fn(&mut [u8]) -> rustix::io::Result<usize>) -> io::Result<Option<Vec<u8>>> {
    let mut buffer = vec![0; 1024];
    loop {
        match call(&mut buffer) {
            Ok(length) => {
                buffer.truncate(length);
                return Ok(Some(buffer));
            }
            Err(Errno::NODATA | Errno::OPNOTSUPP) => return Ok(None),
            Err(Errno::RANGE) if buffer.len() < LONGEST => buffer.resize(LONGEST, 0),
            Err(errno) => return Err(errno.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_are_read_as_they_were_set() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let long = vec![b'x'; 3000];
        for (name, value) in [(c"user.b", &long[..]), (c"user.a", &b"1"[..])] {
            match set(file.path(), name, value) {
                // The file system has no attributes, or not such long ones.
                Err(_) => return,
                Ok(()) => assert_eq!(get(file.path(), name).unwrap().as_deref(), Some(value)),
            }
        }
        set_on(file.as_file(), c"user.a", b"2").unwrap();
        let mut found = all(file.path()).unwrap();
        assert_eq!(found, all_of(file.as_file()).unwrap());
        found.retain(|(name, _)| name.to_bytes().starts_with(b"user."));
        assert_eq!(
            found,
            [
                (c"user.a".to_owned(), b"2".to_vec()),
                (c"user.b".to_owned(), long)
            ]
        );
        assert_eq!(get(file.path(), c"user.c").unwrap(), None);
    }
}
