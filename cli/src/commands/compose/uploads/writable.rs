//! Brings the caller's edits into the copies that containers can write to.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use compose::{SentFiles, Service};
use engine::merge::{Comparison, FileOrigin, WritableCopy};
use project::labels;
use remote::binds::binds;
use remote::tree;
use safeguards::merge::{below, spare, subtree};
use sys::files::remove_tree;

use super::{Access, STAGING, Upload, Uploads, checksum};
use crate::failure::Failure;

impl Uploads {
    /// Makes the writable files of a service a part of its settings. An edit then replaces the
    /// containers that can see it, and a rollback finds the earlier files.
    pub(super) fn note_files(&self, service: &mut Service) -> Result<(), Failure> {
        let mut visible = Vec::new();
        let mut sent_files = Vec::new();
        for upload in self
            .needed(&[service])
            .filter(|upload| upload.access == Access::Write)
        {
            let mounted = self.mounted_in(upload);
            let mut files = tree::for_merge(&upload.wanted);
            spare(&mut files, &self.copy(upload.name()).sent()?, &mounted);

            let place = self.base.join(upload.name());
            for mount in binds([&*service]) {
                if let Ok(inside) = Path::new(&mount.source).strip_prefix(&place) {
                    visible.push((mount.target.clone(), subtree(&files, inside)));
                }
            }
            if !upload.wanted.is_empty() {
                sent_files.push(SentFiles {
                    copy: upload.writable_name.clone(),
                    version: upload.version.clone(),
                    mounted,
                });
            }
        }

        service.host.sent_files = sent_files;
        visible.retain(|(_, files)| !files.is_empty());
        visible.sort_by(|(one, _), (other, _)| one.cmp(other));
        if !visible.is_empty() {
            let own = &mut service.spec.task.container.labels;
            own.insert(labels::SENT_FILES.to_owned(), checksum(&visible)?);
        }
        Ok(())
    }

    /// Compares a copy with the caller's files, and fails if one has changed on both sides.
    pub(super) fn compare(&self, upload: &Upload) -> Result<Comparison, Failure> {
        let wanted = tree::for_merge(&upload.wanted);
        let comparison = self
            .copy(upload.name())
            .compare(wanted, &self.mounted_in(upload))?;
        match comparison.refusal(&upload.source) {
            Some(refusal) => Err(Failure::new(format!(
                "{refusal}. The server has them in {}",
                self.base.join(upload.name()).display()
            ))),
            None => Ok(comparison),
        }
    }

    /// Creates or updates a copy from the version that has arrived.
    pub(super) fn update_copy(&self, upload: &Upload) -> Result<(), Failure> {
        let copy = self.copy(upload.name());
        let version = self.base.join(&upload.version);
        if self.base.join(upload.name()).try_exists()? {
            return Ok(copy.update(&self.compare(upload)?, &version)?);
        }

        let staging = self.base.join(STAGING);
        let duplicate =
            |name: &&PathBuf| fs::copy(below(&version, name), below(&staging, name)).map(drop);
        remove_tree(&staging)?;
        if let Err(error) = tree::update(&staging, &upload.wanted, |names| {
            names.iter().try_for_each(duplicate)
        }) {
            // Half a copy may have filled the disk.
            remove_tree(&staging)?;
            return Err(format!("send {} to the server: {error}", upload.source.display()).into());
        }

        let files = tree::for_merge(&upload.wanted);
        self.copy(Path::new(STAGING))
            .seal(&files, FileOrigin::Sent)?;
        copy.record(&files)?;
        Ok(self.publish(upload.name())?)
    }

    pub(super) fn copy(&self, name: &Path) -> WritableCopy {
        WritableCopy::new(&self.base, name)
    }

    /// Returns the paths in a copy that are sources of mounts. The empty path is one of them.
    fn mounted_in(&self, upload: &Upload) -> Vec<PathBuf> {
        let top = self.base.join(upload.name());
        let inside = self
            .places
            .iter()
            .filter_map(|place| place.strip_prefix(&top).ok());
        let sorted: BTreeSet<&Path> = inside.collect();
        sorted.into_iter().map(Path::to_owned).collect()
    }
}
