//! Writes tar archives: ustar headers, and PAX records for long names and extended attributes.
//!
//! The same tree always gives the same bytes: entries are sorted, times are whole seconds, and
//! owners are numbers without names.

use std::ffi::OsStr;
use std::io::{self, BufWriter, Read, Write};
use std::os::fd::BorrowedFd;
use std::os::unix::ffi::OsStrExt;

use tar::{EntryType, Header};

use super::archive::{BLOCK, Entry, Kind};
use super::attributes::IdShift;
use super::walk::{HardLinks, Next, WalkEntry, failed, walk};
use crate::store::StoreResult;

const BUFFER: usize = 256 << 10;

/// Writes the content of `directory` to `out` as a tar archive.
///
/// # Errors
/// I/O errors of the tree, or of `out`.
pub fn write_tar(directory: BorrowedFd<'_>, out: impl Write) -> StoreResult<()> {
    write_tar_of(directory, OsStr::new("."), OsStr::new(""), None, out)
}

/// Writes `name` in `directory` and everything below it to `out` as a tar archive, in which it is
/// called `new_name`. Symlinks are not followed, and sockets are left out. `shift` changes the
/// owners in the archive.
///
/// # Errors
/// I/O errors of the tree, or of `out`.
pub fn write_tar_of(
    directory: BorrowedFd<'_>,
    name: &OsStr,
    new_name: &OsStr,
    shift: Option<IdShift>,
    out: impl Write,
) -> StoreResult<()> {
    let mut tar = TarWriter::new(out);
    let mut links = HardLinks::default();
    walk(
        directory,
        name.as_bytes(),
        new_name.as_bytes(),
        &mut |found| {
            if !found.path.is_empty()
                && let Some(mut entry) = found.entry(&mut links)?
            {
                if let Some(shift) = shift {
                    shift.apply(&mut entry.attributes);
                }
                tar.append(&entry, found)?;
            }
            Ok(Next::Enter)
        },
    )?;
    tar.finish()
}

pub(super) struct TarWriter<W: Write> {
    out: BufWriter<W>,
}

impl<W: Write> TarWriter<W> {
    pub(super) fn new(out: W) -> TarWriter<W> {
        TarWriter {
            out: BufWriter::with_capacity(BUFFER, out),
        }
    }

    /// Appends an entry. The content of a file is read from `source`.
    pub(super) fn append(&mut self, entry: &Entry, source: &WalkEntry<'_>) -> StoreResult<()> {
        self.write_entry(entry, source)
            .map_err(failed("archive", &entry.name))
    }

    /// Ends the archive.
    pub(super) fn finish(mut self) -> StoreResult<()> {
        self.zeros(2 * BLOCK)
            .and_then(|()| self.out.flush())
            .map_err(failed("write", b"the archive"))
    }

    fn write_entry(&mut self, entry: &Entry, source: &WalkEntry<'_>) -> io::Result<()> {
        let (header, records) = header(entry)?;
        if !records.is_empty() {
            let size = records.len() as u64;
            let mut extension = blank_header(EntryType::XHeader);
            copy_start(&mut extension.as_old_mut().name, b"PaxHeader");
            extension.set_size(size);
            extension.set_cksum();
            self.out.write_all(extension.as_bytes())?;
            self.out.write_all(&records)?;
            self.zeros(size.next_multiple_of(BLOCK) - size)?;
        }
        self.out.write_all(header.as_bytes())?;
        if let Kind::File { size: size @ 1.. } = entry.kind {
            // A file that shrinks meanwhile is filled up with zeros, like GNU tar does.
            let copied = copy_buffered(source.content()?.take(size), &mut self.out)?;
            self.zeros(size.next_multiple_of(BLOCK) - copied)?;
        }
        Ok(())
    }

    fn zeros(&mut self, count: u64) -> io::Result<()> {
        io::copy(&mut io::repeat(0).take(count), &mut self.out).map(drop)
    }
}

/// Copies through the writer's buffer. If `io::copy` sees two descriptors, it flushes the buffer
/// for each file, however small.
fn copy_buffered(mut from: impl Read, to: &mut BufWriter<impl Write>) -> io::Result<u64> {
    io::copy(&mut from as &mut dyn Read, to)
}

/// The header of an entry, and the PAX records for what does not fit in it.
fn header(entry: &Entry) -> io::Result<(Header, Vec<u8>)> {
    let mut name = entry.name.clone();
    let mut header = blank_header(match entry.kind {
        Kind::File { .. } => EntryType::Regular,
        Kind::Directory => EntryType::Directory,
        Kind::Symlink { .. } => EntryType::Symlink,
        Kind::Hardlink { .. } => EntryType::Link,
        Kind::Character { .. } => EntryType::Char,
        Kind::Block { .. } => EntryType::Block,
        Kind::Fifo => EntryType::Fifo,
        Kind::Sparse { .. } => return Err(io::ErrorKind::Unsupported.into()),
    });
    let mut records = Vec::new();
    match &entry.kind {
        Kind::File { size } => header.set_size(*size),
        Kind::Directory => name.push(b'/'),
        Kind::Symlink { target } | Kind::Hardlink { target } => {
            if !copy_start(&mut header.as_old_mut().linkname, target) {
                records.extend(record(b"linkpath", target));
            }
        }
        Kind::Character { major, minor } | Kind::Block { major, minor } => {
            header.set_device_major(*major)?;
            header.set_device_minor(*minor)?;
        }
        Kind::Fifo | Kind::Sparse { .. } => {}
    }
    if !copy_start(&mut header.as_old_mut().name, &name) {
        records.extend(record(b"path", &name));
    }
    let attributes = &entry.attributes;
    for (key, value) in attributes.portable_xattrs() {
        records.extend(record(&[b"SCHILY.xattr.", key.to_bytes()].concat(), value));
    }
    header.set_mode(attributes.mode);
    header.set_uid(attributes.uid.into());
    header.set_gid(attributes.gid.into());
    header.set_mtime(attributes.mtime.0.max(0) as u64);
    header.set_cksum();
    Ok((header, records))
}

fn blank_header(kind: EntryType) -> Header {
    let mut header = Header::new_ustar();
    header.set_entry_type(kind);
    header.set_size(0);
    header.set_mode(0);
    header.set_uid(0);
    header.set_gid(0);
    header
}

/// Copies as much of `value` as fits in `field`, and returns whether that was all.
fn copy_start(field: &mut [u8], value: &[u8]) -> bool {
    let length = value.len().min(field.len());
    field[..length].copy_from_slice(&value[..length]);
    length == value.len()
}

/// `"LENGTH KEY=VALUE\n"`, where the length counts its own digits too.
fn record(key: &[u8], value: &[u8]) -> Vec<u8> {
    let rest = [b" ", key, b"=", value, b"\n"].concat();
    let digits = |number: usize| number.to_string().len();
    let length = rest.len() + digits(rest.len() + digits(rest.len()));
    [length.to_string().into_bytes(), rest].concat()
}

#[cfg(test)]
mod tests {
    use super::super::pax::Pax;
    use super::*;

    #[test]
    fn records_of_every_length_can_be_parsed() {
        for length in 1..1100 {
            let path = vec![b'a'; length];
            assert_eq!(
                Pax::parse(&record(b"path", &path)).unwrap().path,
                Some(path)
            );
        }
    }
}
