//! Walks a tree beside the index of its copy, and finds what differs.

use std::collections::HashMap;
use std::ffi::{CStr, CString, OsStr};
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{FileType, readlinkat};
use sys::attributes::{all, all_of};
use sys::files::{beneath, if_there, write_out};

use crate::blocks::{BLOCK, BlockReader, HOLE, WINDOW, Window};
use crate::change::{Attributes, Change, MAX_DEPTH, Sink, Special, invalid};
use crate::index::{Entry, Index, IndexReader, IndexWriter, Kind};
use crate::source::{Names, Stamp, attributes, pin, reflinks_incrementally, reopen};

/// The purpose of a pass over a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    /// It leaves as little as possible to the next one. The tree may change meanwhile. If it
    /// doesn't, a copy without reflinks is exact too.
    Early,
    /// It makes the copy exact, if nothing writes to the tree meanwhile. Writers are waiting, so it
    /// does nothing for the next pass.
    Last,
}

/// Hands `sink` the changes that make a copy equal to the tree at `source`, and returns the index
/// of the result, which is stored on the disk of `scratch`. `known` describes the copy; `None`
/// stands for an empty one.
///
/// # Errors
/// I/O errors, with the path in the tree. What the copy contains is then unknown: see [`scan`].
pub fn compare(
    source: &Path,
    known: Option<Index>,
    scratch: &Path,
    pass: Pass,
    sink: &mut dyn Sink,
) -> io::Result<Index> {
    walk(source, known, scratch, Some(pass), sink)
}

/// Reads every byte of a copy, and returns its index.
///
/// # Errors
/// As [`compare`].
pub fn scan(copy: &Path, scratch: &Path) -> io::Result<Index> {
    struct Discard;
    impl Sink for Discard {
        fn apply(&mut self, _: &Change<'_>) -> io::Result<()> {
            Ok(())
        }
    }
    walk(copy, None, scratch, None, &mut Discard)
}

fn walk(
    source: &Path,
    known: Option<Index>,
    scratch: &Path,
    pass: Option<Pass>,
    sink: &mut dyn Sink,
) -> io::Result<Index> {
    let top = File::open(source)?;
    let mut walk = Walk {
        known: IndexReader::new(known)?,
        index: IndexWriter::new(scratch)?,
        blocks: BlockReader::new(),
        links: HashMap::new(),
        path: Vec::new(),
        deferred: Vec::new(),
        pass,
        sink,
    };
    walk.children(&top, true).map_err(|error| {
        let names = walk
            .path
            .iter()
            .map(|name| OsStr::from_bytes(name.to_bytes()));
        sys::error::at(&Path::new("/").join(names.collect::<PathBuf>()))(error)
    })?;
    let attributes = attributes(&top.metadata()?, all_of(&top)?);
    walk.emit(&Change::Leave(attributes.clone()))?;
    walk.index.finish(&attributes)
}

struct Walk<'a> {
    known: IndexReader,
    index: IndexWriter,
    blocks: BlockReader,
    /// The files with several names, by inode: the first path, and how many are still to come.
    links: HashMap<(u64, u64), (Vec<CString>, u64)>,
    path: Vec<CString>,
    /// The `Enter` and `Open` that lead here. They are only sent if something has changed.
    deferred: Vec<Change<'static>>,
    /// `None` for a scan, whose stamps would not be those of the original.
    pass: Option<Pass>,
    sink: &'a mut dyn Sink,
}

impl Walk<'_> {
    fn emit(&mut self, change: &Change<'_>) -> io::Result<()> {
        for deferred in self.deferred.drain(..) {
            self.sink.apply(&deferred)?;
        }
        self.sink.apply(change)
    }

    /// Ends a file or a directory, unless neither it nor its content has changed.
    fn close(&mut self, is_same: bool, change: &Change<'_>) -> io::Result<()> {
        if is_same && self.deferred.pop().is_some() {
            Ok(())
        } else {
            self.emit(change)
        }
    }

    fn remove(&mut self, old: Entry) -> io::Result<()> {
        self.known.skip(&old)?;
        self.emit(&Change::Remove(old.name))
    }

    /// Returns what the copy has under this name if it `fits`, and removes it otherwise.
    fn keep_if(
        &mut self,
        old: Option<Entry>,
        fits: impl FnOnce(&Entry) -> bool,
    ) -> io::Result<Option<Entry>> {
        match old {
            Some(old) if !fits(&old) => self.remove(old).map(|()| None),
            old => Ok(old),
        }
    }

    /// `is_known` says whether the copy has this directory.
    fn children(&mut self, directory: &File, is_known: bool) -> io::Result<()> {
        if self.path.len() >= MAX_DEPTH {
            return Err(invalid("directories are nested too deeply"));
        }
        for name in Names::of(directory)?.iter() {
            while let Some(gone) = self.known.entry(|old| is_known && *old.name < *name)? {
                self.remove(gone)?;
            }
            let old = self.known.entry(|old| is_known && *old.name == *name)?;
            self.path.push(name.to_owned());
            self.child(directory, name, old)?;
            self.path.pop();
        }
        if is_known {
            while let Some(gone) = self.known.entry(|_| true)? {
                self.remove(gone)?;
            }
            self.known.end_directory()?;
        }
        self.index.end_directory()
    }

    fn child(&mut self, directory: &File, name: &CStr, old: Option<Entry>) -> io::Result<()> {
        let Some(pinned) = pin(directory, name)? else {
            return old.map_or(Ok(()), |old| self.remove(old));
        };
        let status = pinned.metadata()?;
        let special = match FileType::from_raw_mode(status.mode()) {
            FileType::Directory => return self.directory(name, &reopen(&pinned)?, &status, old),
            FileType::RegularFile => {
                return match self.first_name(&status) {
                    Some(path) => {
                        self.special(name, Special::HardLink(path), Attributes::default(), old)
                    }
                    None => self.file(name, &pinned, &status, old),
                };
            }
            FileType::Symlink => Special::Symlink(readlinkat(&pinned, c"", Vec::new())?),
            FileType::Fifo => Special::Fifo,
            FileType::CharacterDevice => Special::CharacterDevice(status.rdev()),
            FileType::BlockDevice => Special::BlockDevice(status.rdev()),
            FileType::Socket | FileType::Unknown => {
                return old.map_or(Ok(()), |old| self.remove(old));
            }
        };
        let extended = if_there(all(&beneath(directory, OsStr::from_bytes(name.to_bytes()))))?;
        self.special(
            name,
            special,
            attributes(&status, extended.unwrap_or_default()),
            old,
        )
    }

    /// The path under which this pass has seen the same file before.
    fn first_name(&mut self, status: &Metadata) -> Option<Vec<CString>> {
        let inode = (status.dev(), status.ino());
        let seen = self.links.remove(&inode);
        let left = seen.as_ref().map_or(status.nlink(), |(_, left)| *left);
        let first = seen.map(|(path, _)| path);
        if left > 1 {
            let path = first.as_ref().unwrap_or(&self.path);
            self.links.insert(inode, (path.clone(), left - 1));
        }
        first
    }

    fn directory(
        &mut self,
        name: &CStr,
        directory: &File,
        status: &Metadata,
        old: Option<Entry>,
    ) -> io::Result<()> {
        let old = self.keep_if(old, |old| old.kind == Kind::Directory)?;
        let attributes = attributes(status, all_of(directory)?);
        self.index.entry(Entry {
            name: name.to_owned(),
            kind: Kind::Directory,
            attributes: attributes.clone(),
            stamp: None,
        })?;
        self.deferred.push(Change::Enter(name.to_owned()));
        self.children(directory, old.is_some())?;
        let is_same = old.is_some_and(|old| old.attributes == attributes);
        self.close(is_same, &Change::Leave(attributes))
    }

    fn special(
        &mut self,
        name: &CStr,
        special: Special,
        attributes: Attributes,
        old: Option<Entry>,
    ) -> io::Result<()> {
        let name = name.to_owned();
        let kind = Kind::Special(special.clone());
        if self
            .keep_if(old, |old| old.kind == kind && old.attributes == attributes)?
            .is_none()
        {
            self.emit(&Change::Create(name.clone(), special, attributes.clone()))?;
        }
        self.index.entry(Entry {
            name,
            kind,
            attributes,
            stamp: None,
        })
    }

    /// A regular file is changed in place, so that its other names stay valid. A shared file can't
    /// be changed in place, so it is copied anew when its original gets a second name.
    fn file(
        &mut self,
        name: &CStr,
        pinned: &File,
        status: &Metadata,
        old: Option<Entry>,
    ) -> io::Result<()> {
        let mut old = self.keep_if(old, |old| match old.kind {
            Kind::File(_) | Kind::Reflink => true,
            Kind::SharedFile(_) => status.nlink() == 1,
            Kind::Directory | Kind::Special(_) => false,
        })?;
        let stamp = Stamp::of(status);
        if let Some(unchanged) = old.take_if(|old| old.stamp == Some(stamp)) {
            self.index.entry(unchanged)?;
            while let Some(window) = self.known.window(u64::MAX)? {
                self.index.window(window)?;
            }
            return Ok(());
        }

        let file = reopen(pinned)?;
        let is_reliable = self.pass == Some(Pass::Early) && stamp.is_reliable(&file)?;
        let reflinks = self.sink.can_reflink(&file);
        // A store to a mapped page only changes the times of its file if the page was clean. A
        // reflink has to write the pages out too, and had better not do that in the last pass.
        if is_reliable || reflinks {
            write_out(&file)?;
        }
        let name = name.to_owned();
        let attributes = attributes(status, all_of(&file)?);
        let is_shared = old
            .as_ref()
            .is_some_and(|old| matches!(old.kind, Kind::SharedFile(_)));
        let open = if is_shared {
            Change::OpenShared
        } else {
            Change::Open
        };
        let kind = if reflinks {
            Kind::Reflink
        } else if is_shared {
            Kind::SharedFile(status.len())
        } else {
            Kind::File(status.len())
        };
        let is_same = old
            .as_ref()
            .is_some_and(|old| old.kind == kind && old.attributes == attributes);
        self.index.entry(Entry {
            name: name.clone(),
            kind,
            attributes: attributes.clone(),
            stamp: is_reliable.then_some(stamp),
        })?;

        let is_incremental = reflinks && !is_reliable && reflinks_incrementally(&file)?;
        if is_incremental {
            self.emit(&open(name.clone(), status.len()))?;
        } else if reflinks || old.is_some_and(|old| old.kind == Kind::Reflink) {
            self.emit(&open(name.clone(), 0))?;
        }
        if !reflinks {
            self.deferred.push(open(name, status.len()));
            self.content(&file, status.len())?;
        } else if is_reliable || self.pass == Some(Pass::Last) {
            self.sink.reflink(&file)?;
        } else if is_incremental {
            // Elsewhere, sharing the blocks of a busy file early would only fragment it.
            self.sink.reflink_in_parts(&file)?;
        }
        while self.known.window(u64::MAX)?.is_some() {}
        self.close(is_same, &Change::Close(attributes))
    }

    fn content(&mut self, file: &File, length: u64) -> io::Result<()> {
        let mut blocks = std::mem::take(&mut self.blocks);
        blocks.read(file, length, |window, bytes| self.window(window, bytes))?;
        self.blocks = blocks;
        self.clear_before(length)
    }

    /// Makes holes of the copy's remaining windows before an offset.
    fn clear_before(&mut self, end: u64) -> io::Result<()> {
        while let Some(old) = self.known.window(end)? {
            self.emit(&Change::Zero(old.offset, WINDOW as u64))?;
        }
        Ok(())
    }

    fn window(&mut self, window: Window, bytes: &[u8]) -> io::Result<()> {
        #[derive(PartialEq)]
        enum Block {
            Same,
            Hole,
            Data,
        }
        self.clear_before(window.offset)?;
        let old = self.known.window(window.offset + 1)?.unwrap_or_default();
        let old = old.hashes.into_iter().chain(std::iter::repeat(HOLE));
        let blocks = window.hashes.iter().zip(old).map(|(new, old)| match *new {
            new if new == old => Block::Same,
            HOLE => Block::Hole,
            _ => Block::Data,
        });
        let mut start = 0;
        for run in blocks.collect::<Vec<_>>().chunk_by(Block::eq) {
            let offset = window.offset + start as u64;
            let end = start + run.len() * BLOCK;
            match run[0] {
                Block::Same => {}
                Block::Hole => self.emit(&Change::Zero(offset, (end - start) as u64))?,
                Block::Data => {
                    self.emit(&Change::Write(offset, &bytes[start..end.min(bytes.len())]))?
                }
            }
            start = end;
        }
        self.index.window(window)
    }
}
