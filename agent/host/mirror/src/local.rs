//! A copy on the same host.

use std::io;
use std::path::{Path, PathBuf};

use crate::compare::{Pass, compare, scan};
use crate::index::Index;
use crate::writer::Writer;

/// A directory that follows another one, with reflinks where the file system has them. It is not
/// synced to the disk.
#[derive(Debug)]
pub struct Mirror {
    copy: PathBuf,
    /// `None` before the first update, and after one has failed.
    index: Option<Index>,
}

impl Mirror {
    /// Takes over an existing directory.
    pub fn new(copy: PathBuf) -> Mirror {
        Mirror { copy, index: None }
    }

    /// Copies what differs.
    ///
    /// # Errors
    /// I/O errors, also if the disk is nearly full. The next update repairs the copy.
    pub fn update(&mut self, source: &Path, pass: Pass) -> io::Result<()> {
        let known = self
            .index
            .take()
            .map_or_else(|| scan(&self.copy, &self.copy), Ok)?;
        let mut writer = Writer::new(&self.copy)?.reflinking(source);
        self.index = Some(compare(source, Some(known), &self.copy, pass, &mut writer)?);
        Ok(())
    }

    /// Returns the checksum of the mirror's index, if it has one. See [`Index::checksum`].
    pub fn checksum(&self) -> Option<&str> {
        self.index.as_ref()?.checksum()
    }
}
