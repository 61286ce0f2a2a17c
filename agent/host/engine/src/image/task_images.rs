//! The images that this host has pulled for tasks and projects, and those that it has built for
//! a service that has a newer build. Only these are removed automatically: any other image may
//! exist nowhere else.
//!
//! Each has a record, whose modification time is that of its last use. The lock on their directory
//! keeps an image from being removed between a task's search for it and the creation of its
//! container.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use images::{Digest, Image, Progress, PullOptions, Reference, StoreError};
use serde::{Deserialize, Serialize};
use spec::disk::CacheLimits;
use sys::files::Durable;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::image::{Images, parse};
use crate::record::records;
use crate::state::json;
use crate::state::layout::Layout;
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

/// The names or IDs of the images that a cluster may still run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageUses {
    /// A task or a service names them, or a rollback by one step leads to them.
    pub needed: Vec<String>,
    /// An older deployment names them.
    pub in_history: Vec<String>,
}

#[derive(Default, Serialize, Deserialize)]
struct PullRecord {
    /// The canonical names that pulls and outdated builds have given to the image.
    pulled: BTreeSet<String>,
    /// The names in tasks, as they were written.
    requested: BTreeSet<String>,
    /// The canonical names that it has as the newest build of a service, by `PROJECT/SERVICE`.
    #[serde(default)]
    newest_builds: BTreeMap<String, BTreeSet<String>>,
    /// Whether it was built for a service, but was not given the name of that service's image.
    #[serde(default)]
    is_unnamed_build: bool,
    /// The canonical names under which applications have pulled it, each with the services that
    /// are to be updated to it, as `APPLICATION/SERVICE`.
    #[serde(default)]
    updates: BTreeMap<String, BTreeSet<String>>,
}

impl Images<'_> {
    /// Looks for the image of a task, and records its use.
    ///
    /// # Errors
    /// [`Error::NoImage`] if it has to be pulled.
    pub fn find_for_task(&self, name: &str) -> Result<()> {
        let _lock = Lock::wait(&self.base.layout.task_images())?;
        let path = self.pull_record(&self.get(name)?.id);
        match json::read::<PullRecord>(&path)? {
            None => Ok(()),
            Some(mut record) => {
                if record.requested.insert(name.to_owned()) {
                    json::write(&path, &record, Durable::Yes)
                } else {
                    touch(&path)
                }
            }
        }
    }

    /// Pulls the image of a task. Unless the host had it before, it may be removed again.
    pub fn pull_for_task(
        &self,
        name: &str,
        options: &PullOptions,
        progress: &dyn Progress,
    ) -> Result<()> {
        let before = self.list()?;
        let Image { id, reference, .. } = self.pull(name, options, progress)?;
        let all = self.base.layout.task_images();
        let path = self.pull_record(&id);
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

    /// Notes that a service has asked for the image that a name means now.
    pub fn request_update(&self, application: &str, service: &str, name: &str) -> Result<()> {
        let all = self.base.layout.task_images();
        private_directory(&all).map_err(Error::io("make", &all))?;
        let _lock = Lock::wait(&all)?;

        let path = self.pull_record(&self.get(name)?.id);
        let mut record: PullRecord = json::read(&path)?.unwrap_or_default();
        let services = record.updates.entry(parse(name)?.canonical()).or_default();
        services.insert(format!("{application}/{service}"));
        json::write(&path, &record, Durable::Yes)
    }

    /// Returns whether a name refers to an image that was built for a service of a project.
    pub fn is_built(&self, name: &str) -> Result<bool> {
        let Some(id) = self.id_of(name)? else {
            return Ok(false);
        };
        let record = json::read::<PullRecord>(&self.pull_record(&self.get(&id)?.id))?;
        Ok(record.is_some_and(|record| !record.newest_builds.is_empty()))
    }

    /// Returns whether the image with this ID was built for a service without getting a name.
    pub fn is_unnamed_build(&self, id: &Digest) -> Result<bool> {
        let record = json::read::<PullRecord>(&self.pull_record(id))?;
        Ok(record.is_some_and(|record| record.is_unnamed_build))
    }

    /// Returns whether an image has got its name by a pull that this service has not asked for.
    pub fn is_pulled_for_others(
        &self,
        application: &str,
        service: &str,
        image: &Image,
    ) -> Result<bool> {
        let record = json::read::<PullRecord>(&self.pull_record(&image.id))?;
        let (Some(record), Some(name)) = (record, &image.reference) else {
            return Ok(false);
        };
        let services = record.updates.get(&name.canonical());
        Ok(
            services
                .is_some_and(|services| !services.contains(&format!("{application}/{service}"))),
        )
    }

    /// Notes that an image was built for a service of a project or a stack, and has got these
    /// `names`. `wanted` is the name in the service's files. The service's earlier builds may be
    /// removed from now on, also if each has a tag of its own.
    pub fn note_built(
        &self,
        project: &str,
        service: &str,
        id: &Digest,
        wanted: &str,
        names: &[String],
    ) -> Result<()> {
        let owner = format!("{project}/{service}");
        let all = self.base.layout.task_images();
        private_directory(&all).map_err(Error::io("make", &all))?;
        let _lock = Lock::wait(&all)?;

        for image in self.list()? {
            let path = self.pull_record(&image.id);
            if let Some(mut record) = json::read::<PullRecord>(&path)?
                && let Some(outdated) = record.newest_builds.remove(&owner)
            {
                record.pulled.extend(outdated);
                json::write(&path, &record, Durable::Yes)?;
            }
        }

        let path = self.pull_record(id);
        let mut record: PullRecord = json::read(&path)?.unwrap_or_default();
        let canonical = names.iter().map(|name| Ok(parse(name)?.canonical()));
        record
            .newest_builds
            .insert(owner, canonical.collect::<Result<_>>()?);
        record.requested.extend(names.iter().cloned());
        record.is_unnamed_build |= names.iter().all(|name| name != wanted);
        json::write(&path, &record, Durable::Yes)
    }

    /// Removes those of the [unused images](Self::unused_task_images) that are too old, and then
    /// more while the disk is short of room. Returns the images that it has removed.
    pub fn remove_old<'a>(
        &self,
        unused: &'a [TaskImage],
        uses: &ImageUses,
        limits: CacheLimits,
    ) -> Result<Vec<&'a TaskImage>> {
        let mut removed = Vec::new();
        for (removal, image) in plan(unused, uses, limits.oldest(SystemTime::now())) {
            let is_due = removal == Removal::Expired || self.missing_space(limits)? > 0;
            if is_due && self.remove_task_image(image)? {
                removed.push(image);
            }
        }
        Ok(removed)
    }

    /// Returns how many bytes have to be freed on the disk of the images.
    pub fn missing_space(&self, limits: CacheLimits) -> Result<u64> {
        let free = self.base.store()?.free_space()?;
        Ok(limits.min_free_bytes.saturating_sub(free))
    }

    /// The images that may be removed. Records the use of those that containers have.
    pub fn unused_task_images(&self) -> Result<Vec<TaskImage>> {
        let all = self.base.layout.task_images();
        let Some(_lock) = Lock::wait(&all)? else {
            return Ok(Vec::new());
        };

        let used: BTreeSet<_> = records::all(&self.base.layout)?
            .iter()
            .flat_map(|record| record.image_ids().map(str::to_owned))
            .collect();
        let images = self.list()?;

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
    fn remove_task_image(&self, image: &TaskImage) -> Result<bool> {
        let _lock = Lock::wait(&self.base.layout.task_images())?;
        let found = self
            .list()?
            .into_iter()
            .find(|stored| stored.id == image.id);
        let current = found.map(|stored| self.task_image(&stored)).transpose()?;
        if current.flatten().as_ref() != Some(image) {
            return Ok(false);
        }
        let stored = self.get(&image.id.to_string())?;
        match self.base.store()?.remove(&image.id) {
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
                .map(Reference::canonical)
                .all(|name| {
                    record.pulled.contains(&name)
                        && record
                            .newest_builds
                            .values()
                            .all(|names| !names.contains(&name))
                })
        };
        let Some(record) = json::read(&path)?.filter(has_all_names) else {
            return Ok(None);
        };
        // No name protects the image that a deployment has just built, and is about to use.
        if record.is_unnamed_build && !record.newest_builds.is_empty() {
            return Ok(None);
        }

        let mut names = Vec::new();
        for name in record.requested {
            if self
                .id_of(&name)?
                .is_none_or(|id| id == image.id.to_string())
            {
                names.push(name);
            }
        }

        let last_used = path.metadata().and_then(|metadata| metadata.modified());
        Ok(Some(TaskImage {
            id: image.id.clone(),
            names,
            last_used: last_used.map_err(Error::io("examine", &path))?,
        }))
    }

    fn pull_record(&self, id: &Digest) -> PathBuf {
        self.base.layout.task_images().join(id.hex())
    }
}

/// The [requests](Images::request_update) of one application for newer images. They can be read
/// without opening the engine, which a deployment to a cluster doesn't need.
#[derive(Debug)]
pub struct RequestedUpdates {
    records: PathBuf,
    prefix: String,
}

impl RequestedUpdates {
    /// Finds the requests of a project or a stack.
    pub fn of(config: &Config, application: &str) -> Self {
        RequestedUpdates {
            records: Layout::new(config).task_images(),
            prefix: format!("{application}/"),
        }
    }

    /// Returns the services that have asked.
    pub fn services(&self) -> Result<BTreeSet<String>> {
        let mut services = BTreeSet::new();
        for (_, record) in self.read()? {
            let all = record.updates.values().flatten();
            services.extend(
                all.filter_map(|name| name.strip_prefix(&self.prefix))
                    .map(str::to_owned),
            );
        }
        Ok(services)
    }

    /// Withdraws the requests of the services that `is_settled` accepts.
    pub fn withdraw(&self, is_settled: impl Fn(&str) -> bool) -> Result<()> {
        if !self.services()?.iter().any(|service| is_settled(service)) {
            return Ok(());
        }

        let _lock = Lock::wait(&self.records)?;
        for (path, mut record) in self.read()? {
            let before = record.updates.clone();
            for services in record.updates.values_mut() {
                services.retain(|name| !name.strip_prefix(&self.prefix).is_some_and(&is_settled));
            }
            if record.updates != before {
                json::write(&path, &record, Durable::Yes)?;
            }
        }
        Ok(())
    }

    fn read(&self) -> Result<Vec<(PathBuf, PullRecord)>> {
        let names = match sys::files::names(&self.records) {
            // Other users of a manager deploy stacks too, but can't pull to its store.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => Vec::new(),
            names => names.map_err(Error::io("list", &self.records))?,
        };

        let mut records = Vec::new();
        for name in names.iter().filter(|name| !name.starts_with('.')) {
            let path = self.records.join(name);
            records.extend(json::read(&path)?.map(|record| (path, record)));
        }
        Ok(records)
    }
}

/// Why an image may be removed, in the order of removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Removal {
    /// It was not used for too long.
    Expired,
    /// The image is removed only if space is short.
    ForSpace,
    /// An older deployment names the image, so it is removed only if space is still short.
    LastResort,
}

/// The images that may be removed, in order. Those last used before `oldest` have expired.
fn plan<'a>(
    unused: &'a [TaskImage],
    uses: &ImageUses,
    oldest: SystemTime,
) -> Vec<(Removal, &'a TaskImage)> {
    let mut plan = Vec::new();
    for image in unused {
        let id = image.id.to_string();
        let own = || image.names.iter().chain([&id]);
        let is_in = |names: &[String]| own().any(|name| names.contains(name));
        let removal = match (is_in(&uses.needed), is_in(&uses.in_history)) {
            (true, _) => continue,
            (_, true) => Removal::LastResort,
            _ if image.last_used < oldest => Removal::Expired,
            _ => Removal::ForSpace,
        };
        plan.push((removal, image));
    }
    plan.sort_by_key(|(removal, image)| (*removal, image.last_used));
    plan
}

fn touch(path: &Path) -> Result<()> {
    File::open(path)
        .and_then(|file| file.set_modified(SystemTime::now()))
        .map_err(Error::io("touch", path))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn images_for_rollbacks_stay_or_go_last() {
        let at = |second| SystemTime::UNIX_EPOCH + Duration::from_secs(second);
        let unused = [
            ("previous", 1),
            ("history", 2),
            ("newest", 9),
            ("new", 8),
            ("old", 3),
        ];
        let unused = unused.map(|(name, second)| TaskImage {
            id: Digest::of(name.as_bytes()),
            names: vec![name.to_owned()],
            last_used: at(second),
        });
        let uses = ImageUses {
            needed: vec!["previous".into()],
            in_history: vec!["previous".into(), "history".into()],
        };
        let planned = plan(&unused, &uses, at(5)).into_iter();
        let planned = planned.map(|(why, image)| format!("{} {why:?}", image.names[0]));
        assert_eq!(
            planned.collect::<Vec<_>>(),
            [
                "old Expired",
                "new ForSpace",
                "newest ForSpace",
                "history LastResort"
            ]
        );
    }
}
