//! Tells the leader which volumes and copies this node has.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use api::v1::VolumeReport;
use engine::Engine;
use engine::copies::{Origin, Place, StoredCopy};
use model::VolumeOrders;
use model::volume::{LocalCopies, Replica, VolumeSnapshot};
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::state::{StoredCopies, VolumeActivity, VolumeSize, Volumes};
use crate::distribution::lock;

/// How often the disk is looked at, for what people have done on this host.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// A report is repeated after this time, in case an older one has overtaken it.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A volume is measured at most this often, and for at most a hundredth of the time.
const MEASURE_INTERVAL: Duration = Duration::from_secs(10);

impl Volumes {
    /// Reports now, and not at the next look at the disk.
    pub(crate) fn report_at_once(&self) {
        self.changed.notify_one();
    }

    pub(super) async fn keep_reporting(&self) {
        let mut link = self.link.subscribe();
        let mut sent = None;
        loop {
            if let Ok(Err(status)) = timeout(CALL_TIMEOUT, self.report(&mut sent)).await {
                tracing::debug!(error = status.message(), "can't report volumes");
            }
            tokio::select! {
                () = self.changed.notified() => {}
                _ = link.changed() => sent = None,
                () = sleep(LOOK_INTERVAL) => {}
            }
        }
    }

    async fn report(&self, sent: &mut Option<(VolumeReport, Instant)>) -> Result<(), Status> {
        // The orders and the steps come first, so that the disk shows all that they mention.
        let Some(orders) = self.orders.borrow().clone() else {
            return Ok(());
        };
        let news = lock(&self.news).clone();
        let sizes = news.sizes.clone();
        let stored = self.stored_copies.clone();
        let seen = self
            .blocking(move |engine| LocalVolumes::on(engine, &stored, sizes))
            .await;
        let seen = seen.map_err(|failure| Status::internal(failure.to_string()))?;
        let report = describe(seen, news, &orders);
        sent.take_if(|(known, at)| *known != report || at.elapsed() > REPEAT_INTERVAL);
        if sent.is_none() {
            self.link()?.leader.report(report.clone()).await?;
            *sent = Some((report, Instant::now()));
        }
        Ok(())
    }

    pub(super) async fn keep_measuring(&self) {
        loop {
            let began = Instant::now();
            let stored = self.stored_copies.clone();
            if let Ok(sizes) = self.blocking(move |engine| measure(engine, &stored)).await {
                lock(&self.news).sizes = sizes;
            }
            sleep(MEASURE_INTERVAL.max(began.elapsed() * 100)).await;
        }
    }
}

/// Returns the sizes of the named volumes, by their IDs.
fn measure(engine: &Engine, stored: &StoredCopies) -> engine::Result<BTreeMap<String, VolumeSize>> {
    let copies = engine.copies();
    let mut sizes = BTreeMap::new();
    for copy in stored.list(engine)? {
        if copy.place != Place::Live || !is_named(&copy) {
            continue;
        }

        // A volume is only compared with its last snapshot if a full copy would not fit.
        let bytes = engine::size_of_tree(&copy.volume.path);
        let next_snapshot = if bytes < copies.room_for_snapshots()? {
            bytes
        } else {
            copies.size_of_next_snapshot(&copy.volume)?
        };
        let size = VolumeSize {
            bytes,
            next_snapshot,
        };
        sizes.insert(copy.volume.id(), size);
    }
    Ok(sizes)
}

fn is_named(copy: &StoredCopy) -> bool {
    copy.volume.anonymous_of.is_none() && !matches!(copy.place, Place::Staged(_))
}

/// What the host has.
struct LocalVolumes {
    copies: Vec<StoredCopy>,
    /// The result of the engine's `Volumes::fenced`.
    fenced: BTreeSet<String>,
    /// The result of the engine's `Volumes::unleased_writers`.
    unleased: BTreeMap<String, String>,
    /// The IDs of the volumes for whose snapshot the disk has no room.
    too_large: BTreeSet<String>,
}

impl LocalVolumes {
    fn on(
        engine: &Engine,
        stored: &StoredCopies,
        mut sizes: BTreeMap<String, VolumeSize>,
    ) -> engine::Result<LocalVolumes> {
        if !sizes.is_empty() {
            let room = engine.copies().room_for_snapshots()?;
            sizes.retain(|_, size| size.next_snapshot >= room);
        }

        Ok(LocalVolumes {
            too_large: sizes.into_keys().collect(),
            copies: stored.list(engine)?,
            fenced: engine.volumes().fenced()?,
            unleased: engine.volumes().unleased_writers()?,
        })
    }
}

fn describe(seen: LocalVolumes, mut news: VolumeActivity, orders: &VolumeOrders) -> VolumeReport {
    let mut volumes = BTreeMap::new();
    for StoredCopy {
        volume,
        place,
        info,
    } in seen.copies.into_iter().filter(is_named)
    {
        let is_folder = volume.folder.is_some();
        let described = volumes
            .entry(volume.id())
            .or_insert_with_key(|id| model::Volume {
                id: id.clone(),
                name: volume.name,
                created_ns: volume.created.as_nanosecond() as i64,
                labels: volume.labels,
                has_options: !volume.options.is_empty(),
                holdings: vec![LocalCopies {
                    error: news.errors.remove(id).unwrap_or_default(),
                    image_error: (news.image_errors.iter())
                        .find(|((volume_id, _), _)| volume_id == id)
                        .map(|(_, error)| error.clone()),
                    ..LocalCopies::default()
                }],
                ..model::Volume::default()
            });
        let holding = &mut described.holdings[0];
        let taken_at = info.taken_at;
        match place {
            Place::Live => {
                holding.live = true;
                holding.is_folder = is_folder;
                holding.provenance = info.provenance.map(Into::into);
                holding.lacks_room = seen.too_large.contains(&described.id);
                holding.bytes = news.sizes.remove(&described.id).unwrap_or_default().bytes;
                holding.generation = info.live_generation;
                holding.lineage = Some((&info.lineage).into());
                holding.missing_marks =
                    orders.missing_marks(&described.id, &info.lineage, info.live_generation);
                holding.unleased_writer = seen.unleased.get(&described.name).cloned();
                holding.requires_leases = Some(seen.fenced.contains(&described.id));
            }
            Place::Replica => {
                holding.replica = Some(Replica {
                    taken_at,
                    damaged: info.damaged,
                    replicated: info.origin == Origin::Replicated,
                    generation: info.generation,
                    mark: info.lineage.last().map(Into::into),
                })
            }
            Place::Snapshot(name) => holding.snapshots.push(VolumeSnapshot {
                name,
                taken_at,
                group: info.group,
                provenance: info.provenance.map(Into::into),
                diverged: info.origin == Origin::Diverged,
            }),
            Place::Staged(_) => {}
        }
    }
    VolumeReport {
        volumes: volumes.into_values().collect(),
        steps: news.steps.into_values().collect(),
    }
}
