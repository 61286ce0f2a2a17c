//! The images that this host has pulled for tasks. Only these are removed automatically: any other
//! image may have been built or loaded here, and may exist nowhere else.
//!
//! Each has a record, whose modification time is that of its last use. The lock on their directory
//! keeps an image from being removed between a task's search for it and the creation of its
//! container.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use images::{Digest, Image, Progress, PullOptions, Reference, StoreError};
use serde::{Deserialize, Serialize};
use sys::files::Durable;

use crate::container::records;
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::state::json;
use crate::state::lock::Lock;
use crate::state::private::private_directory;

/// An image that was pulled for a task, and that no container uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskImage {
    /// The digest of its configuration.
    pub id: Digest,
    /// The names by which tasks have asked for it, except tags that have moved to another image.
    pub names: Vec<String>,
    /// When a container last had it.
    pub last_used: SystemTime,
}

#[derive(Default, Serialize, Deserialize)]
struct PullRecord {
    /// The canonical names that pulls have given to the image.
    pulled: BTreeSet<String>,
    /// The names in tasks, as they were written.
    requested: BTreeSet<String>,
}

impl Engine {
    /// Looks for the image of a task, and records its use.
    ///
    /// # Errors
    /// [`Error::NoImage`] if it has to be pulled.
    pub fn find_for_task(&self, name: &str) -> Result<()> {
        let _lock = Lock::wait(&self.layout.task_images())?;
        let path = self.pull_record(&self.image(name)?.id);
        match json::read::<PullRecord>(&path)? {
            None => Ok(()),
            Some(mut record) => match record.requested.insert(name.to_owned()) {
                true => json::write(&path, &record, Durable::Yes),
                false => touch(&path),
            },
        }
    }

    /// Pulls the image of a task. Unless the host had it before, it may be removed again.
    pub fn pull_for_task(
        &self,
        name: &str,
        options: &PullOptions,
        progress: &dyn Progress,
    ) -> Result<()> {
        let before = self.images()?;
        let Image { id, reference, .. } = self.pull(name, options, progress)?;
        let (all, path) = (self.layout.task_images(), self.pull_record(&id));
        private_directory(&all).map_err(Error::io("make", &all))?;
        let _lock = Lock::wait(&all)?;
        let is_new = before.iter().all(|image| image.id != id);
        let Some(mut record) = json::read(&path)?.or(is_new.then(PullRecord::default)) else {
            return Ok(());
        };
        record
            .pulled
            .extend(reference.as_ref().map(Reference::canonical));
        record.requested.insert(name.to_owned());
        json::write(&path, &record, Durable::Yes)
    }

    /// The images that may be removed. Records the use of those that containers have.
    pub fn unused_task_images(&self) -> Result<Vec<TaskImage>> {
        let all = self.layout.task_images();
        let Some(_lock) = Lock::wait(&all)? else {
            return Ok(Vec::new());
        };
        let used = BTreeSet::from_iter(
            records::all(&self.layout)?
                .into_iter()
                .map(|it| it.image_id),
        );
        let images = self.images()?;
        let mut unused = Vec::new();
        for file in json::names(&all)? {
            let path = all.join(&file);
            match images.iter().find(|image| image.id.hex() == file) {
                None => json::remove(&path)?,
                Some(image) if used.contains(&image.id.to_string()) => touch(&path)?,
                Some(image) => unused.extend(self.task_image(image)?),
            }
        }
        Ok(unused)
    }

    /// Removes one of the [unused images](Self::unused_task_images). Returns false if it was used
    /// or renamed since they were listed.
    pub fn remove_task_image(&self, image: &TaskImage) -> Result<bool> {
        let _lock = Lock::wait(&self.layout.task_images())?;
        let found = self.images()?.into_iter().find(|it| it.id == image.id);
        let current = found.map(|it| self.task_image(&it)).transpose()?;
        if current.flatten().as_ref() != Some(image) {
            return Ok(false);
        }
        let stored = self.image(&image.id.to_string())?;
        match self.store()?.remove(&image.id) {
            Err(StoreError::InUse { .. }) => return Ok(false),
            removed => self.record_removal(&stored, &removed?),
        }
        json::remove(&self.pull_record(&image.id)).map(|()| true)
    }

    /// `None` if it was not pulled for a task, or if a person has given it another name.
    fn task_image(&self, image: &images::ImageSummary) -> Result<Option<TaskImage>> {
        let path = self.pull_record(&image.id);
        let has_all_names = |record: &PullRecord| {
            image
                .references
                .iter()
                .all(|name| record.pulled.contains(&name.canonical()))
        };
        let Some(record) = json::read(&path)?.filter(has_all_names) else {
            return Ok(None);
        };
        let mut names = Vec::new();
        for name in record.requested {
            if self
                .image_id(&name)?
                .is_none_or(|id| id == image.id.to_string())
            {
                names.push(name);
            }
        }
        let last_used = path.metadata().and_then(|it| it.modified());
        Ok(Some(TaskImage {
            id: image.id.clone(),
            names,
            last_used: last_used.map_err(Error::io("examine", &path))?,
        }))
    }

    fn pull_record(&self, id: &Digest) -> PathBuf {
        self.layout.task_images().join(id.hex())
    }
}

fn touch(path: &Path) -> Result<()> {
    File::open(path)
        .and_then(|file| file.set_modified(SystemTime::now()))
        .map_err(Error::io("touch", path))
}
