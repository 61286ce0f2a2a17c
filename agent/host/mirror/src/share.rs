//! Begins a copy with hard links to the files of an earlier one, as `rsync --link-dest` does.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{AtFlags, Mode, linkat, mkdirat};
use sys::files::if_there;

use crate::change::{Attributes, MAX_DEPTH, invalid};
use crate::index::{Entry, Index, IndexReader, IndexWriter, Kind};
use crate::source::pin;
use crate::writer::{Writer, open_directory};

/// No file has this mode, so the next update sets the attributes of a directory that has it.
const UNKNOWN_MODE: u32 = u32::MAX;

/// A complete copy of the same original, on the same file system.
#[derive(Debug)]
pub struct EarlierCopy {
    /// Its top directory.
    pub top: File,
    /// The index of its last update.
    pub index: Index,
    /// Whether the host has run since that update. If not, the times of the original's files prove
    /// nothing, and the next update reads all of them.
    pub is_from_this_boot: bool,
}

/// Links the regular files of an earlier copy into an empty directory, and returns its index.
pub(crate) fn link_files(earlier: EarlierCopy, copy: &Path) -> io::Result<Index> {
    let mut linker = Linker {
        earlier: IndexReader::new(Some(earlier.index))?,
        index: IndexWriter::new(copy)?,
        keeps_stamps: earlier.is_from_this_boot,
    };
    linker.children(&earlier.top, Writer::new(copy)?.directory(), 0)?;
    linker.index.finish(&Attributes::default())
}

struct Linker {
    earlier: IndexReader,
    index: IndexWriter,
    keeps_stamps: bool,
}

impl Linker {
    fn children(&mut self, from: &File, to: &File, depth: usize) -> io::Result<()> {
        if depth >= MAX_DEPTH {
            return Err(invalid("directories are nested too deeply"));
        }
        while let Some(entry) = self.earlier.entry(|_| true)? {
            match entry.kind {
                Kind::Directory => self.directory(from, to, entry, depth)?,
                Kind::File(length) | Kind::SharedFile(length) => {
                    self.file(from, to, entry, length)?;
                }
                Kind::Reflink | Kind::Special(_) => self.earlier.skip(&entry)?,
            }
        }
        self.earlier.end_directory()?;
        self.index.end_directory()
    }

    fn directory(&mut self, from: &File, to: &File, entry: Entry, depth: usize) -> io::Result<()> {
        let Some(from) = if_there(open_directory(from, &entry.name))? else {
            return self.earlier.skip(&entry);
        };
        mkdirat(to, &entry.name, Mode::RWXU)?;
        let to = open_directory(to, &entry.name)?;

        self.index.entry(Entry {
            attributes: Attributes {
                mode: UNKNOWN_MODE,
                ..Attributes::default()
            },
            ..entry
        })?;
        self.children(&from, &to, depth + 1)
    }

    fn file(&mut self, from: &File, to: &File, entry: Entry, length: u64) -> io::Result<()> {
        // Skip a file that was edited in the earlier copy, or later copies would inherit the edit.
        let status = pin(from, &entry.name)?.map(|pinned| pinned.metadata());
        let is_intact = status.transpose()?.is_some_and(|status| {
            let known = &entry.attributes;
            status.is_file()
                && status.len() == length
                && (status.mtime(), status.mtime_nsec()) == known.modified
                && (status.mode() & 0o7777, status.uid(), status.gid())
                    == (known.mode, known.uid, known.gid)
        });
        if !is_intact {
            return self.earlier.skip(&entry);
        }

        linkat(from, &entry.name, to, &entry.name, AtFlags::empty())?;
        self.index.entry(Entry {
            kind: Kind::SharedFile(length),
            stamp: entry.stamp.filter(|_| self.keeps_stamps),
            ..entry
        })?;
        while let Some(window) = self.earlier.window(u64::MAX)? {
            self.index.window(window)?;
        }
        Ok(())
    }
}
