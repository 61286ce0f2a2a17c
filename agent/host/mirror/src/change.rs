//! The changes that make a copy equal to its original, and their encoding.

use std::ffi::CString;
use std::fs::File;
use std::io::{self, Read, Write};

use serde::{Deserialize, Serialize, Serializer};

/// The deepest nesting of directories. Each level needs a descriptor.
pub(crate) const MAX_DEPTH: usize = 256;

/// The size of the largest encoded record, in bytes.
const MAX_RECORD: usize = 4 << 20;

/// The metadata of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// Permissions, with the setuid, setgid and sticky bits.
    pub mode: u32,
    /// The numeric owner.
    pub uid: u32,
    /// The numeric group.
    pub gid: u32,
    /// Seconds since 1970 (UTC), and nanoseconds.
    pub modified: (i64, i64),
    /// Extended attributes, which include ACLs and capabilities.
    pub extended: Vec<(CString, Vec<u8>)>,
}

/// A name without content of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Special {
    /// A symbolic link with this target.
    Symlink(CString),
    /// A further name of the regular file at this path, which starts at the top of the tree.
    HardLink(Vec<CString>),
    /// A named pipe.
    Fifo,
    /// A character device with this number.
    CharacterDevice(u64),
    /// A block device with this number.
    BlockDevice(u64),
}

/// One step of an update. An update begins in the top directory, and ends by leaving it. Names are
/// those of the current directory. An update that was interrupted can be applied again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change<'a> {
    /// Goes into a directory, which is created if it is missing.
    Enter(CString),
    /// Sets the attributes of the current directory, and goes back up.
    Leave(Attributes),
    /// Removes a name, and all that is below it.
    Remove(CString),
    /// Creates or replaces a name.
    Create(CString, Special, Attributes),
    /// Opens or creates a regular file, and sets its length.
    Open(CString, u64),
    /// Writes to the open file at this offset.
    Write(u64, #[serde(serialize_with = "as_bytes")] &'a [u8]),
    /// Makes a hole in the open file: its offset and its length.
    Zero(u64, u64),
    /// Sets the attributes of the open file, and closes it.
    Close(Attributes),
    /// Works like `Open`, for a file that another copy may share. If one does, this copy gets a
    /// file of its own first.
    OpenShared(CString, u64),
}

fn as_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

/// Takes the changes of an update.
pub trait Sink {
    /// Takes the next change.
    fn apply(&mut self, change: &Change<'_>) -> io::Result<()>;

    /// Whether [`Sink::reflink`] works for this file.
    fn can_reflink(&self, _original: &File) -> bool {
        false
    }

    /// Prepares [`Sink::reflink`], without blocking the writers of the original for long.
    fn reflink_in_parts(&mut self, _original: &File) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Lets the open file share the blocks of its original (ioctl_ficlone(2)). It is empty, or has
    /// the same length.
    fn reflink(&mut self, _original: &File) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Writes changes for [`decode`].
pub struct Encoder<'a>(pub &'a mut dyn Write);

impl Sink for Encoder<'_> {
    fn apply(&mut self, change: &Change<'_>) -> io::Result<()> {
        write_record(self.0, change)
    }
}

/// Reads exactly one update, and hands its changes to `sink`.
///
/// # Errors
/// If the input is invalid or ends early, and those of the sink.
pub fn decode(input: &mut dyn Read, sink: &mut dyn Sink) -> io::Result<()> {
    let mut buffer = Vec::new();
    let mut depth = 1_u64;
    while depth > 0 {
        let change = read_record(input, &mut buffer)?;
        sink.apply(&change)?;
        match change {
            Change::Enter(_) => depth += 1,
            Change::Leave(_) => depth -= 1,
            _ => {}
        }
    }
    Ok(())
}

/// Writes a length of four bytes, and the record in postcard's format.
pub(crate) fn write_record(output: &mut dyn Write, record: &impl Serialize) -> io::Result<()> {
    let bytes = postcard::to_vec(record).map_err(io::Error::other)?;
    if bytes.len() > MAX_RECORD {
        return Err(invalid("its extended attributes are too large"));
    }
    output.write_all(&(bytes.len() as u32).to_le_bytes())?;
    output.write_all(&bytes)
}

pub(crate) fn read_record<'a, T: Deserialize<'a>>(
    input: &mut dyn Read,
    buffer: &'a mut Vec<u8>,
) -> io::Result<T> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > MAX_RECORD {
        return Err(invalid("a record is too large"));
    }
    buffer.resize(length, 0);
    input.read_exact(buffer)?;
    postcard::from_bytes(buffer).map_err(|_| invalid("a record is damaged"))
}

pub(crate) fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}
