//! The description of a tree: its names in order, with the hashes of their blocks.

use std::ffi::CString;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::path::Path;

use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};

use crate::blocks::Window;
use crate::change::{Attributes, Special, invalid, read_record, write_record};
use crate::source::Stamp;

/// Describes what a copy contains. It takes 0.2 % of the copy's size, in a file without a name. Its
/// stamps must not outlive a power cut, after which a file may have new content and its old times.
#[derive(Debug)]
pub struct Index {
    file: File,
    checksum: Option<String>,
}

impl Index {
    /// The BLAKE3 hash of all that the copy contains except times, in hexadecimal. It is `None` if
    /// files were not read, because they were reflinked or the index was received.
    pub fn checksum(&self) -> Option<&str> {
        self.checksum.as_deref()
    }

    /// Writes it for [`Index::receive`].
    pub fn send(&self, output: &mut dyn Write) -> io::Result<()> {
        let mut file = &self.file;
        output.write_all(&file.metadata()?.len().to_le_bytes())?;
        file.rewind()?;
        io::copy(&mut file, output).map(drop)
    }

    /// Reads the index of another host's copy, and stores it on the disk of `scratch`.
    pub fn receive(input: &mut dyn Read, scratch: &Path) -> io::Result<Index> {
        let mut length = [0; 8];
        input.read_exact(&mut length)?;
        let length = u64::from_le_bytes(length);
        let mut file = unnamed_file(scratch)?;
        if io::copy(&mut input.take(length), &mut file)? == length {
            Ok(Index {
                file,
                checksum: None,
            })
        } else {
            Err(io::ErrorKind::UnexpectedEof.into())
        }
    }
}

pub(crate) fn unnamed_file(directory: &Path) -> io::Result<File> {
    let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
    Ok(rustix::fs::open(directory, flags, Mode::RUSR)?.into())
}

/// A file is followed by its windows, and a directory by its entries and `End`.
#[derive(Serialize, Deserialize)]
enum Record {
    Entry(Entry),
    Window(Window),
    End,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) name: CString,
    pub(crate) kind: Kind,
    pub(crate) attributes: Attributes,
    /// While the original has this stamp, it has not changed.
    pub(crate) stamp: Option<Stamp>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Kind {
    Directory,
    /// A regular file of this length.
    File(u64),
    /// A regular file whose blocks are not listed.
    Reflink,
    Special(Special),
    /// A regular file of this length that may be a hard link to a file of another copy. It has only
    /// one name in this copy.
    SharedFile(u64),
}

pub(crate) struct IndexReader {
    input: Option<BufReader<File>>,
    buffer: Vec<u8>,
    next: Option<Record>,
}

impl IndexReader {
    /// Creates a reader for an index. Without an index, it describes an empty tree.
    pub(crate) fn new(index: Option<Index>) -> io::Result<Self> {
        let mut input = index.map(|index| BufReader::new(index.file));
        input.as_mut().map_or(Ok(()), Seek::rewind)?;
        Ok(IndexReader {
            input,
            buffer: Vec::new(),
            next: None,
        })
    }

    fn take(&mut self) -> io::Result<Record> {
        match (self.next.take(), &mut self.input) {
            (Some(record), _) => Ok(record),
            (None, Some(input)) => read_record(input, &mut self.buffer),
            (None, None) => Ok(Record::End),
        }
    }

    /// The next entry of this directory, if it is `wanted`.
    pub(crate) fn entry(
        &mut self,
        wanted: impl FnOnce(&Entry) -> bool,
    ) -> io::Result<Option<Entry>> {
        match self.take()? {
            Record::Entry(entry) if wanted(&entry) => return Ok(Some(entry)),
            other => self.next = Some(other),
        }
        Ok(None)
    }

    /// The next window of this file, if it begins before `end`.
    pub(crate) fn window(&mut self, end: u64) -> io::Result<Option<Window>> {
        match self.take()? {
            Record::Window(window) if window.offset < end => return Ok(Some(window)),
            other => self.next = Some(other),
        }
        Ok(None)
    }

    pub(crate) fn end_directory(&mut self) -> io::Result<()> {
        match self.take()? {
            Record::End => Ok(()),
            _ => Err(invalid("the index of the copy is damaged")),
        }
    }

    /// Skips what belongs to the entry that was read last.
    pub(crate) fn skip(&mut self, entry: &Entry) -> io::Result<()> {
        let mut depth = u64::from(entry.kind == Kind::Directory);
        while depth > 0 {
            match self.take()? {
                Record::Entry(entry) if entry.kind == Kind::Directory => depth += 1,
                Record::End => depth -= 1,
                _ => {}
            }
        }
        while self.window(u64::MAX)?.is_some() {}
        Ok(())
    }
}

pub(crate) struct IndexWriter {
    output: BufWriter<File>,
    checksum: blake3::Hasher,
    has_reflinks: bool,
}

impl IndexWriter {
    pub(crate) fn new(scratch: &Path) -> io::Result<Self> {
        Ok(IndexWriter {
            output: BufWriter::new(unnamed_file(scratch)?),
            checksum: blake3::Hasher::new(),
            has_reflinks: false,
        })
    }

    pub(crate) fn entry(&mut self, entry: Entry) -> io::Result<()> {
        self.has_reflinks |= entry.kind == Kind::Reflink;
        let timeless = Entry {
            kind: match entry.kind {
                Kind::SharedFile(length) => Kind::File(length),
                ref kind => kind.clone(),
            },
            attributes: without_time(&entry.attributes),
            stamp: None,
            ..entry.clone()
        };
        write_record(&mut self.checksum, &Record::Entry(timeless))?;
        write_record(&mut self.output, &Record::Entry(entry))
    }

    pub(crate) fn window(&mut self, window: Window) -> io::Result<()> {
        self.write(&Record::Window(window))
    }

    pub(crate) fn end_directory(&mut self) -> io::Result<()> {
        self.write(&Record::End)
    }

    fn write(&mut self, record: &Record) -> io::Result<()> {
        write_record(&mut self.checksum, record)?;
        write_record(&mut self.output, record)
    }

    pub(crate) fn finish(mut self, top: &Attributes) -> io::Result<Index> {
        write_record(&mut self.checksum, &without_time(top))?;
        Ok(Index {
            file: self.output.into_inner()?,
            checksum: (!self.has_reflinks).then(|| self.checksum.finalize().to_string()),
        })
    }
}

/// File systems round and limit times differently, so these can't be a part of the checksum.
fn without_time(attributes: &Attributes) -> Attributes {
    Attributes {
        modified: (0, 0),
        ..attributes.clone()
    }
}
