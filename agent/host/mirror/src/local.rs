//! A copy on the same host.

use std::io;
use std::path::{Path, PathBuf};

use crate::compare::{Pass, compare, scan};
use crate::index::Index;
use crate::share::{EarlierCopy, link_files};
use crate::writer::Writer;

/// A directory that follows another one, with reflinks where the file system has them. It is not
/// synced to the disk.
#[derive(Debug)]
pub struct Mirror {
    copy: PathBuf,
    /// `None` before the first update, and after one has failed.
    index: Option<Index>,
    /// Whether files of the copy may be hard links to those of another one.
    shares_files: bool,
}

impl Mirror {
    /// Takes over an existing directory.
    pub fn new(copy: PathBuf) -> Mirror {
        Mirror {
            copy,
            index: None,
            shares_files: false,
        }
    }

    /// Fills the empty directory with hard links to the files of an earlier copy. Updates then only
    /// copy the files that differ from these, and never change the earlier copy. Nothing else may
    /// write to either copy from then on.
    ///
    /// # Errors
    /// I/O errors. The next update begins with an empty directory again.
    pub fn share(&mut self, earlier: EarlierCopy) -> io::Result<()> {
        self.shares_files = true;
        self.index = None;
        self.index = Some(link_files(earlier, &self.copy)?);
        Ok(())
    }

    /// Copies what differs.
    ///
    /// # Errors
    /// I/O errors, also if the disk is nearly full. The next update repairs the copy.
    pub fn update(&mut self, source: &Path, pass: Pass) -> io::Result<()> {
        // Only the lost index knew which files must not be changed in place.
        if self.index.is_none() && self.shares_files {
            sys::files::remove_tree(&self.copy)?;
            std::fs::create_dir(&self.copy)?;
            self.shares_files = false;
        }

        let known = self
            .index
            .take()
            .map_or_else(|| scan(&self.copy, &self.copy), Ok)?;
        let mut writer = Writer::new(&self.copy)?.reflinking(source);
        self.index = Some(compare(source, Some(known), &self.copy, pass, &mut writer)?);
        Ok(())
    }

    /// Returns the description of the copy; `None` before the first update, or after a failed one.
    pub fn index(&self) -> Option<&Index> {
        self.index.as_ref()
    }

    /// Returns the checksum of the mirror's index, if it has one. See [`Index::checksum`].
    pub fn checksum(&self) -> Option<&str> {
        self.index.as_ref()?.checksum()
    }
}
