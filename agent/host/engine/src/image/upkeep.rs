//! Keeps the image store in order: removes unused images, and repairs damage.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use images::{
    Damage, Digest, GcKind, GcOptions, GcOutcome, Image, KeepReason, Reference, VerifyOptions,
};

use crate::error::Result;
use crate::events::{self, Event, EventKind};
use crate::image::Images;
use crate::image::copy::is_cluster_copy;
use crate::prune_condition::PruneCondition;
use crate::record::records;

/// How long an interrupted download is kept for a later pull to resume it.
const STALE_DOWNLOAD: Duration = Duration::from_secs(24 * 3600);

/// The options for removing images. Images that containers use always stay.
#[derive(Default)]
pub struct ImagePrune<'a> {
    /// Whether to also remove images that have a name.
    pub all: bool,
    /// Whether to only report what would be removed.
    pub dry_run: bool,
    /// Remove only as many images as it takes to have this many bytes free, first those that have
    /// been on the host the longest.
    pub min_free_space: Option<u64>,
    /// Remove only images that meet all of these.
    pub conditions: &'a [PruneCondition],
}

impl ImagePrune<'_> {
    fn reason_to_keep(&self, image: &Image) -> Option<String> {
        // Other nodes get it from this host. The daemon removes it when the cluster no longer needs
        // it here.
        match &image.reference {
            Some(name) if is_cluster_copy(name) => Some("it was pushed to the cluster".to_owned()),
            _ => PruneCondition::keeps_image(self.conditions, image),
        }
    }
}

/// What became of each name of an image, and of each image without one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImagePruneReport {
    /// The names that were removed, and the IDs of the images that are gone.
    pub removed: Vec<String>,
    /// The names and images that stay, each with the reason.
    pub kept: Vec<(String, KeepReason)>,
    /// Bytes that were freed.
    pub space: u64,
}

impl Images<'_> {
    /// Removes unused images, and all content that nothing refers to.
    pub fn prune(&self, prune: &ImagePrune<'_>) -> Result<ImagePruneReport> {
        let needed = prune
            .min_free_space
            .map(|bytes| self.in_the_way(bytes, prune));
        let needed = needed.transpose()?;
        let keep = |image: &Image| {
            let is_spared = needed
                .as_ref()
                .is_some_and(|needed| !needed.contains(&image.id));
            let reason = prune.reason_to_keep(image);
            reason.or_else(|| is_spared.then(|| "enough space is free".to_owned()))
        };
        let before = self.list()?;
        let collected = self.base.store()?.gc(&GcOptions {
            dry_run: prune.dry_run,
            untagged: true,
            unused: prune.all,
            keep: Some(&keep),
            keep_damaged: !prune.conditions.is_empty() || needed.is_some(),
            names_in_use: self.names_in_use(),
            downloads_older_than: Some(STALE_DOWNLOAD),
            container_exists: Some(&|id| self.base.layout.container(id).exists()),
        })?;
        let mut report = ImagePruneReport {
            space: collected.freed(),
            ..ImagePruneReport::default()
        };
        for item in collected.items {
            match (item.kind, item.outcome) {
                (GcKind::Image, GcOutcome::Removed) => report.removed.push(item.name),
                (GcKind::Image, GcOutcome::Kept(reason)) => report.kept.push((item.name, reason)),
                _ => {}
            }
        }
        let mut ids = BTreeMap::new();
        for image in before.iter().filter(|image| !image.references.is_empty()) {
            let id = image.id.to_string();
            let names: Vec<String> = image.references.iter().map(Reference::canonical).collect();
            // An image with names can have a record without one too.
            report.removed.retain(|name| *name != id);
            if names.iter().all(|name| report.removed.contains(name)) {
                report.removed.push(id.clone());
            }
            ids.extend(names.into_iter().map(|name| (name, id.clone())));
        }
        if !prune.dry_run {
            for name in &report.removed {
                events::record(
                    self.base,
                    match ids.get(name) {
                        Some(id) => Event::image("untag", id, name),
                        None => Event::image("delete", name, name),
                    },
                );
            }
            events::record(self.base, Event::prune(EventKind::Image, report.space));
        }
        Ok(report)
    }

    /// Checks all images against their digests. With `repair`, damaged layers are unpacked again,
    /// unless a running container uses them.
    pub fn verify(&self, repair: bool) -> Result<Vec<Damage>> {
        let running = records::list(self.base, false)?;
        let running = running
            .iter()
            .map(|container| container.id().to_owned())
            .collect();
        Ok(self
            .base
            .store()?
            .verify(&VerifyOptions { repair, running })?)
    }

    /// The names that containers were created with; `None` if a record can't be read.
    fn names_in_use(&self) -> Option<BTreeSet<String>> {
        let records = records::all(&self.base.layout).ok()?;
        let names = records
            .iter()
            .filter_map(|record| record.image.parse::<Reference>().ok());
        Some(names.map(|name| name.canonical()).collect())
    }

    /// The images that have to go so that `bytes` are free.
    fn in_the_way(&self, bytes: u64, prune: &ImagePrune<'_>) -> Result<BTreeSet<Digest>> {
        let store = self.base.store()?;
        let missing = bytes.saturating_sub(store.free_space()?);
        let mut candidates = self.list()?;
        candidates.retain(|summary| {
            let is_kept = |image: Image| prune.reason_to_keep(&image).is_some();
            (prune.all || summary.references.is_empty())
                && !self.get(&summary.id.to_string()).is_ok_and(is_kept)
        });
        candidates.sort_by_key(|summary| summary.stored);
        let candidates = candidates.into_iter().map(|summary| summary.id);
        Ok(store.disk_usage()?.images_to_free(missing, candidates))
    }
}
