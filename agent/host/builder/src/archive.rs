//! Recognises tar archives by their content, and extracts them.

use std::fs::File;
use std::io;
use std::os::fd::BorrowedFd;
use std::path::Path;

use images::layer::{Extractor, Owner, expand_xz_or_bzip2, is_archive};

use crate::error::{Error, Result};

/// A file that is a tar archive, compressed or not.
pub(crate) struct Archive(Box<dyn io::Read + Send>);

impl Archive {
    /// `None` if the file is something else. It is opened twice; `name` is for errors.
    pub(crate) fn open(
        name: &Path,
        open: impl Fn() -> io::Result<File>,
    ) -> Result<Option<Archive>> {
        let expanded = || {
            let reader = open().and_then(expand_xz_or_bzip2);
            reader.map_err(Error::io("read", name))
        };
        if is_archive(expanded()?) {
            Ok(Some(Archive(expanded()?)))
        } else {
            Ok(None)
        }
    }

    /// Extracts it to a directory. That is the root for its links, so nothing is written outside.
    pub(crate) fn extract(self, directory: BorrowedFd<'_>, owner: Owner) -> Result<()> {
        Extractor::new(directory, Path::new("/"), owner).extract(self.0)?;
        Ok(())
    }
}
