//! Garbage collection: deletes unreachable objects, and says why the others are kept.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crate::digest::Digest;
use crate::reference::Reference;
use crate::store::{
    BUILD_CACHE, Image, RefRecord, Store, StoreError, StoreLock, StoreResult, disk_size, is_locked,
    names_in, parse_digest,
};

/// Returns a reason if an image is to be kept.
pub type KeepImage<'a> = &'a dyn Fn(&Image) -> Option<String>;

/// What to collect besides unreachable objects.
#[derive(Default)]
pub struct GcOptions<'a> {
    /// Whether to only report what would be removed.
    pub dry_run: bool,
    /// Whether to remove untagged images that no container uses.
    pub untagged: bool,
    /// Whether to remove tagged images that no container uses.
    pub unused: bool,
    /// Asked about each image that would be removed. It is called under the store's lock.
    pub keep: Option<KeepImage<'a>>,
    /// Keep images that can't be read, and that `keep` therefore can't be asked about.
    pub keep_damaged: bool,
    /// The canonical names that containers were created with. If they are given, `unused` also
    /// removes the other names of an image in use, but never its last one.
    pub names_in_use: Option<BTreeSet<String>>,
    /// If set, partial downloads that were not written to for this long are removed.
    pub downloads_older_than: Option<Duration>,
    /// If set, the snapshots of containers for which this returns false are removed. It is called
    /// under the store's lock, which is needed to create a snapshot too. So containers are safe if
    /// they are recorded before their snapshot is created.
    pub container_exists: Option<&'a dyn Fn(&str) -> bool>,
}

/// All objects of the store, sorted by kind and name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GcReport {
    /// Every object of the store.
    pub items: Vec<GcItem>,
}

impl GcReport {
    /// Bytes that were freed, or would be with `dry_run`.
    pub fn freed(&self) -> u64 {
        self.items
            .iter()
            .filter(|item| item.outcome == GcOutcome::Removed)
            .map(|item| item.size)
            .sum()
    }
}

/// One object of the store.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GcItem {
    /// The kind of object.
    pub kind: GcKind,
    /// A name, digest, or container.
    pub name: String,
    /// Bytes on the disk; 0 for names.
    pub size: u64,
    /// Whether it is kept.
    pub outcome: GcOutcome,
}

/// Kinds of objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GcKind {
    /// A name of an image, or an image kept without one.
    Image,
    /// A container's writable layer.
    Snapshot,
    /// An unpacked layer.
    Layer,
    /// A blob from a registry.
    Blob,
    /// A download that is not complete.
    Download,
}

/// Whether an object is kept.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum GcOutcome {
    /// It is kept, for this reason.
    Kept(KeepReason),
    /// It is removed.
    Removed,
}

/// Why an object is kept.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeepReason {
    /// The container with this ID uses it.
    Container(String),
    /// These images, containers or leases need the layer or blob.
    NeededBy(Vec<String>),
    /// The answer of [`GcOptions::keep`].
    Requested(String),
    /// The image can't be read.
    Damaged,
    /// Images with names were not to be removed.
    Named,
    /// Images without names were not to be removed.
    Untagged,
    /// The download is running.
    Downloading,
    /// The download was interrupted.
    Resumable,
}

impl fmt::Display for KeepReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Container(id) => write!(f, "container {id}"),
            Self::NeededBy(users) => f.write_str(&users.join(", ")),
            Self::Requested(reason) => f.write_str(reason),
            Self::Damaged => f.write_str("it is damaged"),
            Self::Named => f.write_str("it has a name"),
            Self::Untagged => f.write_str("only a collection of untagged images takes it"),
            Self::Downloading => f.write_str("it is being downloaded"),
            Self::Resumable => f.write_str("a later pull can resume it"),
        }
    }
}

/// Objects that are reachable from names, snapshots and leases, with the reasons.
#[derive(Debug, Default)]
pub(crate) struct Reachable {
    pub(crate) images: BTreeSet<Digest>,
    pub(crate) blobs: BTreeMap<Digest, Vec<String>>,
    pub(crate) layers: BTreeMap<Digest, Vec<String>>,
}

impl Store {
    /// Collects garbage. Deletion itself happens after the store's lock is released.
    ///
    /// # Errors
    /// I/O errors. Objects that are only reachable through a damaged manifest are collected, so run
    /// `verify` first.
    pub fn gc(&self, options: &GcOptions<'_>) -> StoreResult<GcReport> {
        let locked = self.lock()?;
        let mut report = GcReport::default();
        let mut to_delete: Vec<PathBuf> = Vec::new();
        self.collect_snapshots(options, &mut report, &mut to_delete)?;
        let images = self.collect_images(&locked, options, &mut report)?;
        let reachable = self.reachable_from(&locked, &images, &|container| {
            options
                .container_exists
                .is_none_or(|exists| exists(container))
        })?;
        self.collect_objects(
            "layers",
            GcKind::Layer,
            &reachable.layers,
            &mut report,
            &mut to_delete,
        )?;
        self.collect_objects(
            "blobs/sha256",
            GcKind::Blob,
            &reachable.blobs,
            &mut report,
            &mut to_delete,
        )?;
        self.collect_downloads(options, &mut report, &mut to_delete)?;
        if options.dry_run {
            return Ok(report);
        }
        let mut trash = Vec::new();
        for path in to_delete {
            trash.extend(self.to_trash(&locked, &path)?);
        }
        self.sweep_half_written(&locked)?;
        self.write_index(&locked)?;
        drop(locked);
        for path in trash {
            self.delete(&path)?;
        }
        Ok(report)
    }

    /// Everything that is reachable from names, snapshots and active leases.
    pub(crate) fn reachable(&self, locked: &StoreLock) -> StoreResult<Reachable> {
        let records = self
            .ref_records()?
            .into_iter()
            .map(|(_, record)| record)
            .collect::<Vec<_>>();
        self.reachable_from(locked, &records, &|_| true)
    }

    /// What each name or untagged image keeps, and what is kept apart from them.
    pub(crate) fn holders(&self) -> StoreResult<(Vec<Reachable>, Reachable)> {
        let locked = self.lock()?;
        let mut images = Vec::new();
        for (_, record) in self.ref_records()? {
            let mut reachable = Reachable::default();
            self.mark_image(&mut reachable, &record, "image")?;
            self.mark_blobs_of_layers(&mut reachable);
            images.push(reachable);
        }
        Ok((images, self.reachable_from(&locked, &[], &|_| true)?))
    }

    fn reachable_from(
        &self,
        locked: &StoreLock,
        records: &[RefRecord],
        container_exists: &dyn Fn(&str) -> bool,
    ) -> StoreResult<Reachable> {
        let mut reachable = Reachable::default();
        for record in records {
            let reason = match &record.reference {
                Some(name) => match name.parse::<Reference>() {
                    Ok(short) => format!("image {short}"),
                    Err(_) => format!("image {name}"),
                },
                None => "untagged image".to_owned(),
            };
            self.mark_image(&mut reachable, record, &reason)?;
        }
        for container in names_in(&self.root().join("active"))? {
            if !container_exists(&container) {
                continue;
            }
            let Ok(Some(record)) = self.snapshot_record(&container) else {
                continue;
            };
            let reason = format!("container {container}");
            for digest in record
                .images()
                .flat_map(|image| [&image.image, &image.manifest])
            {
                mark(
                    &mut reachable.blobs,
                    parse_digest("snapshot", digest)?,
                    &reason,
                );
            }
            for chain in record.images().flat_map(|image| &image.layers) {
                mark(
                    &mut reachable.layers,
                    parse_digest("snapshot", chain)?,
                    &reason,
                );
            }
        }
        self.mark_build_cache(&mut reachable)?;
        for (digest, purpose) in self.leased(locked)? {
            let Ok(digest) = digest.parse::<Digest>() else {
                continue;
            };
            mark(&mut reachable.blobs, digest.clone(), &purpose);
            mark(&mut reachable.layers, digest, &purpose);
        }
        self.mark_blobs_of_layers(&mut reachable);
        Ok(reachable)
    }

    /// Marks the blobs that the layers were unpacked from. An image that shares a layer may list it
    /// with another compression, and is then pushed and saved with this blob.
    fn mark_blobs_of_layers(&self, reachable: &mut Reachable) {
        for (chain, reasons) in &reachable.layers {
            let meta = self.layer_meta(chain).ok().flatten();
            let Some(blob) = meta.and_then(|meta| meta.blob.parse::<Digest>().ok()) else {
                continue;
            };
            for reason in reasons {
                mark(&mut reachable.blobs, blob.clone(), reason);
            }
        }
    }

    /// Marks the layer of each cached step, and the layers below it, without which it could not be
    /// repaired.
    fn mark_build_cache(&self, reachable: &mut Reachable) -> StoreResult<()> {
        let mut seen = BTreeSet::new();
        for (_, step) in self.steps()? {
            mark(&mut reachable.blobs, step.layer.blob, BUILD_CACHE);
            let mut next = Some(step.layer.chain_id);
            while let Some(chain) = next.filter(|chain| seen.insert(chain.clone())) {
                let meta = self.layer_meta(&chain).ok().flatten();
                next = meta.and_then(|meta| meta.parent?.parse().ok());
                mark(&mut reachable.layers, chain, BUILD_CACHE);
            }
        }
        Ok(())
    }

    /// Marks an image and all its content. If its manifest is missing or damaged, only the digests
    /// in the record are marked.
    fn mark_image(
        &self,
        reachable: &mut Reachable,
        record: &RefRecord,
        reason: &str,
    ) -> StoreResult<()> {
        let manifest_digest = parse_digest("a reference's record", &record.manifest)?;
        mark(
            &mut reachable.blobs,
            parse_digest("a reference's record", &record.target)?,
            reason,
        );
        mark(&mut reachable.blobs, manifest_digest.clone(), reason);
        let Some(manifest) = unless_damaged(self.manifest(&manifest_digest))? else {
            return Ok(());
        };
        for descriptor in std::iter::once(&manifest.config).chain(&manifest.layers) {
            mark(
                &mut reachable.blobs,
                parse_digest("manifest", &descriptor.digest)?,
                reason,
            );
        }
        if let Some(image) = unless_damaged(self.image(record))? {
            for chain in image.layers {
                mark(&mut reachable.layers, chain, reason);
            }
            reachable.images.insert(image.id);
        }
        Ok(())
    }

    /// Removes names, and returns those that are kept.
    fn collect_images(
        &self,
        locked: &StoreLock,
        options: &GcOptions<'_>,
        report: &mut GcReport,
    ) -> StoreResult<Vec<RefRecord>> {
        let mut kept = Vec::new();
        let users = self.users(options.container_exists.unwrap_or(&|_| true))?;
        let mut records = VecDeque::from(self.ref_records()?);
        while let Some((file, record)) = records.pop_front() {
            let others = kept.iter().chain(records.iter().map(|(_, other)| other));
            let user = users
                .get(&record.manifest)
                .filter(|_| !is_spare(&record, others, options));
            let outcome = match (user, &record.reference) {
                (Some(container), _) => GcOutcome::Kept(KeepReason::Container(container.clone())),
                (None, name) if options.unused || (name.is_none() && options.untagged) => {
                    let reason = match unless_damaged(self.image(&record))? {
                        Some(image) => options
                            .keep
                            .and_then(|keep| keep(&image))
                            .map(KeepReason::Requested),
                        None => options.keep_damaged.then_some(KeepReason::Damaged),
                    };
                    reason.map_or(GcOutcome::Removed, GcOutcome::Kept)
                }
                (None, Some(_)) => GcOutcome::Kept(KeepReason::Named),
                (None, None) => GcOutcome::Kept(KeepReason::Untagged),
            };
            // A damaged image has no ID.
            let id = || match self.image(&record) {
                Ok(image) => image.id.to_string(),
                Err(_) => record.manifest.clone(),
            };
            let name = record.reference.clone().unwrap_or_else(id);
            report.items.push(GcItem {
                kind: GcKind::Image,
                name,
                size: 0,
                outcome: outcome.clone(),
            });
            match outcome {
                GcOutcome::Kept(_) => kept.push(record),
                GcOutcome::Removed if !options.dry_run => self.remove_ref(locked, &file)?,
                GcOutcome::Removed => {}
            }
        }
        Ok(kept)
    }

    fn collect_snapshots(
        &self,
        options: &GcOptions<'_>,
        report: &mut GcReport,
        to_delete: &mut Vec<PathBuf>,
    ) -> StoreResult<()> {
        for container in names_in(&self.root().join("active"))? {
            let exists = options
                .container_exists
                .is_none_or(|exists| exists(&container));
            let path = self.active_path(&container);
            let size = disk_size(&path)?;
            let outcome = if exists {
                GcOutcome::Kept(KeepReason::Container(container.clone()))
            } else {
                GcOutcome::Removed
            };
            if !exists {
                to_delete.push(path);
            }
            report.items.push(GcItem {
                kind: GcKind::Snapshot,
                name: container,
                size,
                outcome,
            });
        }
        Ok(())
    }

    fn collect_objects(
        &self,
        directory: &str,
        kind: GcKind,
        reachable: &BTreeMap<Digest, Vec<String>>,
        report: &mut GcReport,
        to_delete: &mut Vec<PathBuf>,
    ) -> StoreResult<()> {
        let directory = self.root().join(directory);
        for name in names_in(&directory)? {
            let path = directory.join(&name);
            let digest = format!("sha256:{name}");
            let reasons = digest
                .parse::<Digest>()
                .ok()
                .and_then(|digest| reachable.get(&digest));
            let outcome = match reasons {
                Some(reasons) => GcOutcome::Kept(KeepReason::NeededBy(reasons.clone())),
                None => {
                    to_delete.push(path.clone());
                    GcOutcome::Removed
                }
            };
            report.items.push(GcItem {
                kind,
                name: digest,
                size: disk_size(&path)?,
                outcome,
            });
        }
        Ok(())
    }

    fn collect_downloads(
        &self,
        options: &GcOptions<'_>,
        report: &mut GcReport,
        to_delete: &mut Vec<PathBuf>,
    ) -> StoreResult<()> {
        let directory = self.root().join("ingest");
        for name in names_in(&directory)? {
            let path = directory.join(&name);
            let outcome = if is_locked(&path) {
                GcOutcome::Kept(KeepReason::Downloading)
            } else if options
                .downloads_older_than
                .is_some_and(|age| idle_for(&path) >= age)
            {
                to_delete.push(path.clone());
                GcOutcome::Removed
            } else {
                GcOutcome::Kept(KeepReason::Resumable)
            };
            report.items.push(GcItem {
                kind: GcKind::Download,
                name: format!("sha256:{name}"),
                size: disk_size(&path)?,
                outcome,
            });
        }
        Ok(())
    }
}

/// Whether an image that containers use can do without this name. `others` are the remaining names.
fn is_spare<'a>(
    record: &RefRecord,
    mut others: impl Iterator<Item = &'a RefRecord>,
    options: &GcOptions<'_>,
) -> bool {
    let (Some(name), Some(in_use)) = (&record.reference, &options.names_in_use) else {
        return false;
    };
    !in_use.contains(name)
        && others.any(|other| other.manifest == record.manifest && other.reference.is_some())
}

/// `None` for what is missing or damaged. An I/O error may pass, and is no reason to delete
/// content.
fn unless_damaged<T>(read: StoreResult<T>) -> StoreResult<Option<T>> {
    match read {
        Err(error @ StoreError::Io { .. }) => Err(error),
        read => Ok(read.ok()),
    }
}

fn mark(marks: &mut BTreeMap<Digest, Vec<String>>, digest: Digest, reason: &str) {
    let reasons = marks.entry(digest).or_default();
    if !reasons.iter().any(|known| known == reason) {
        reasons.push(reason.to_owned());
    }
}

/// Time since a download was last written to.
fn idle_for(directory: &Path) -> Duration {
    let modified = fs::metadata(directory.join("data"))
        .or_else(|_: io::Error| fs::metadata(directory))
        .and_then(|metadata| metadata.modified());
    modified
        .ok()
        .and_then(|modified| SystemTime::now().duration_since(modified).ok())
        .unwrap_or_default()
}
