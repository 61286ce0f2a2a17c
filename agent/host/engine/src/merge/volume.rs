//! Keeps a volume of a stack at the version of the project's files that its tasks have.
//!
//! The version is an attribute of the volume's directory, so it travels with the data. The record
//! doesn't travel: it counts only if it is about that version, or else is rebuilt from the image.

use std::collections::BTreeMap;
use std::ffi::CStr;
use std::path::{Path, PathBuf};

use safeguards::merge::{Files, FilesVersion};

use super::disk::{FileOrigin, list, read_attribute, write_attribute};
use super::{Comparison, Record, WritableCopy};
use crate::error::{Error, Result};
use crate::image::Images;

const VERSION: &CStr = c"user.mini.version";

/// How many versions a volume remembers, which is more than a stack keeps deployments.
const KEPT_VERSIONS: usize = 32;

/// The files of a project in a volume.
#[derive(Debug)]
pub struct VolumeFiles<'a> {
    images: Images<'a>,
    data: PathBuf,
    copy: WritableCopy,
}

impl<'a> VolumeFiles<'a> {
    /// Describes the volume whose files are in the directory `data`.
    ///
    /// # Errors
    /// The volume stands for a directory of the host, beside which nothing may be stored.
    pub fn new(images: Images<'a>, data: &Path) -> Result<Self> {
        let top = Path::new("_data");
        let base = data
            .parent()
            .filter(|_| data.ends_with(top))
            .ok_or_else(|| {
                Error::Invalid(format!(
                    "{} is not the directory of a plain volume",
                    data.display()
                ))
            })?;
        Ok(VolumeFiles {
            images,
            data: data.to_owned(),
            copy: WritableCopy::new(base, top),
        })
    }

    /// Returns the version that the volume has; `None` if it has none, or only half of one.
    pub fn version(&self) -> Result<Option<FilesVersion>> {
        read_attribute(&self.data, VERSION).map_err(Error::io("examine", &self.data))
    }

    /// Returns whether the volume is at this version.
    pub fn has(&self, version: &FilesVersion) -> Result<bool> {
        Ok(self
            .version()?
            .is_some_and(|own| own.checksum == version.checksum))
    }

    /// Notes that a new volume starts with these files.
    pub fn begin(&self, version: &FilesVersion, files: &Files, origin: FileOrigin) -> Result<()> {
        self.copy.seal(files, origin)?;
        self.finish(Record::default(), version, files)
    }

    /// Returns the image from which the record has to be rebuilt, as after a move or a restore.
    pub fn image_for_record(&self) -> Result<Option<String>> {
        let record = self.copy.read_record()?;
        let version = self.version()?;
        Ok(version
            .filter(|own| record.versions.first() != Some(&own.checksum))
            .and_then(|own| own.image))
    }

    /// Works like [`WritableCopy::compare`].
    pub fn compare(&self, wanted: Files, absent: &[PathBuf]) -> Result<Comparison> {
        self.copy.compare_with(&self.record()?, wanted, absent)
    }

    /// Brings the volume to a version whose image this host has. Returns the paths that stay as a
    /// container has left them: a rollback, a restore and a failover don't fail at a conflict.
    ///
    /// # Errors
    /// Any other update has a conflict, and changes nothing.
    pub fn update(&self, version: &FilesVersion) -> Result<Vec<PathBuf>> {
        let image = match &version.image {
            Some(image) if !self.has(version)? => image,
            _ => return Ok(Vec::new()),
        };

        let mut record = self.record()?;
        self.images.with_project_files(image, |source| {
            let comparison = self
                .copy
                .compare_with(&record, list(source)?, &version.absent)?;
            let is_new =
                !record.versions.is_empty() && !record.versions.contains(&version.checksum);
            if is_new && let Some(refusal) = comparison.refusal(&version.directory) {
                return Err(Error::Invalid(refusal));
            }

            // Data from elsewhere was restored here, and must not be mixed with these files.
            if comparison.sent.is_empty() && !comparison.plan.conflicts.is_empty() {
                self.finish(record, version, &comparison.wanted)?;
                return Ok(comparison.plan.conflicts);
            }

            // Any record counts while the volume has no version, so a stale one must go first.
            self.copy
                .write_record(&mut record, &comparison.sent, BTreeMap::new())?;
            self.set_version(None)?;
            self.copy.apply(&mut record, &comparison, source)?;
            self.finish(record, version, &comparison.wanted)?;
            Ok(comparison.plan.conflicts)
        })
    }

    fn record(&self) -> Result<Record> {
        let stored = self.copy.read_record()?;
        let version = self.version()?;
        let Some(version) = version.filter(|own| stored.versions.first() != Some(&own.checksum))
        else {
            return Ok(stored);
        };

        let mut record = Record::default();
        // A container can forge the version, and must not learn about the images of others.
        if let Some(image) = &version.image
            && image.contains("@sha256:")
            && self.images.id_of(image)?.is_some()
        {
            for (path, entry) in self.images.with_project_files(image, list)? {
                record.files.insert(self.copy.top.join(path), entry);
            }
        }
        Ok(record)
    }

    fn finish(&self, mut record: Record, version: &FilesVersion, files: &Files) -> Result<()> {
        record.versions.retain(|other| *other != version.checksum);
        record.versions.insert(0, version.checksum.clone());
        record.versions.truncate(KEPT_VERSIONS);
        self.copy
            .write_record(&mut record, files, BTreeMap::new())?;
        self.set_version(Some(version))
    }

    fn set_version(&self, version: Option<&FilesVersion>) -> Result<()> {
        write_attribute(&self.data, VERSION, &version)
            .and_then(|()| sys::files::sync_directory(&self.data))
            .map_err(Error::io("mark", &self.data))
    }
}
