//! The snapshots before releases. Most of one is copied while the old version runs, and the rest
//! just before the new one starts. A rollback renames it, and so needs no room.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rustix::fs::statfs;
use spec::Timestamp;
use spec::volume::{BEFORE_RELEASE, BEFORE_RESTORE};

use super::capture::{Capture, CaptureTiming};
use super::replace::Activation;
use super::sharing::store_index;
use super::store::{Place, StoredCopy, now, sync_file_system};
use crate::copies::handle::Copies;
use crate::error::{Error, Result};
use crate::volume::{Volume, Volumes};

/// The magic numbers of xfs and btrfs, on which a copy shares the blocks of its original.
const SHARING_FILE_SYSTEMS: [u32; 2] = [0x5846_5342, 0x9123_683e];

/// Only after a longer round is a second one worth its time, since it reads all of a database's
/// changed files again.
const LONG_ROUND: Duration = Duration::from_secs(10);

impl Copies<'_> {
    /// Returns the bytes that snapshots may take, so that the volumes still have room to grow.
    pub fn room_for_snapshots(&self) -> Result<u64> {
        let volumes = self.base.layout.volumes();
        let disk =
            statfs(&volumes).map_err(|errno| Error::io("examine", &volumes)(errno.into()))?;
        let block = disk.f_frsize as u64;
        let reserve = spec::disk::snapshot_reserve(disk.f_blocks * block);
        let room = (disk.f_bavail * block).saturating_sub(reserve);

        let shares_blocks = SHARING_FILE_SYSTEMS.contains(&(disk.f_type as u32));
        Ok(if shares_blocks && room > 0 {
            u64::MAX
        } else {
            room
        })
    }

    /// Copies volumes without a pause, so that [`Copies::finish_snapshot`] has little to do.
    pub fn copy_ahead(&self, volumes: Vec<Volume>) -> Result<Capture> {
        let mut capture = Capture::new(*self, volumes)?;
        for (volume, (_, mirror)) in capture.volumes.iter().zip(&mut capture.copies) {
            self.share_last_snapshot(volume, mirror)?;
        }

        // After a long round, a second one takes what was written meanwhile.
        let began = Instant::now();
        self.catch_up(&mut capture)?;
        if began.elapsed() > LONG_ROUND {
            self.catch_up(&mut capture)?;
        }
        Ok(capture)
    }

    fn catch_up(&self, capture: &mut Capture) -> Result<()> {
        capture.pass_to_disk(self.base, mirror::Pass::Early)?;
        sync_file_system(&self.base.layout.volumes())
    }

    /// Makes snapshots of the copies. A volume that has one with this name already keeps that.
    pub fn finish_snapshot(&self, mut capture: Capture, name: &str) -> Result<CaptureTiming> {
        let place = Place::Snapshot(name.to_owned());
        for copy in self.list()?.iter().filter(|copy| copy.place == place) {
            capture.leave_out(&copy.volume);
        }

        let taken = capture.finish(*self)?;
        for (draft, mirror) in &capture.copies {
            store_index(draft, mirror)?;
        }
        self.publish(capture, &place, taken.at)?;
        Ok(taken)
    }

    /// Finds a snapshot, also if an interrupted [`Copies::return_to`] has renamed it.
    pub fn find_snapshot(&self, volume_id: &str, name: &str) -> Result<Option<StoredCopy>> {
        let place = Place::Snapshot(name.to_owned());
        Ok(self.list()?.into_iter().find(|copy| {
            copy.volume.id() == volume_id && (copy.place == place || copy.info.operation == name)
        }))
    }

    /// Makes the snapshot of this instant the volume, and returns the name of the snapshot that
    /// keeps the replaced files. Calling it again completes it, or does nothing.
    pub fn return_to(&self, volume: &Volume, name: &str, taken_at: Timestamp) -> Result<String> {
        let activation = Activation {
            is_move: false,
            from: Place::Snapshot(name.to_owned()),
            taken_at: Some(taken_at),
            operation: name.to_owned(),
            generation: self
                .live_info(volume)?
                .map_or(0, |live| live.live_generation),
            lineages: BTreeMap::new(),
        };
        self.activate(std::slice::from_ref(volume), &activation)?;

        let kept = self
            .snapshot_names(volume, BEFORE_RESTORE)?
            .into_iter()
            .max();
        // An empty directory leaves no snapshot, and a name that none has says so later.
        Ok(kept.unwrap_or_else(|| super::snapshot_name(BEFORE_RESTORE, now())))
    }

    /// Returns the snapshots before releases that are this host's to expire, by the ID of their
    /// volume and their name. The managers look after the volumes that services need.
    pub fn own_release_snapshots(&self) -> Result<BTreeMap<String, BTreeMap<String, StoredCopy>>> {
        let needed = Volumes::new(self.base).needed()?;
        let mut found = BTreeMap::<_, BTreeMap<_, _>>::new();
        for copy in self.list()? {
            if let Place::Snapshot(name) = copy.place.clone()
                && name.starts_with(BEFORE_RELEASE)
                && !needed.contains(&copy.volume.id())
            {
                found
                    .entry(copy.volume.id())
                    .or_default()
                    .insert(name, copy);
            }
        }
        Ok(found)
    }

    fn snapshot_names(&self, volume: &Volume, prefix: &str) -> Result<Vec<String>> {
        let own = self
            .list()?
            .into_iter()
            .filter(|copy| copy.volume.id() == volume.id());
        let names = own.filter_map(|copy| match copy.place {
            Place::Snapshot(name) if name.starts_with(prefix) => Some(name),
            _ => None,
        });
        Ok(names.collect())
    }
}
