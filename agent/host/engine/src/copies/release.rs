//! The snapshots before releases. Most of one is copied while the old version runs, and the rest
//! just before the new one starts. A rollback renames it, and so needs no room.

use std::time::{Duration, Instant};

use rustix::fs::statfs;

use super::capture::{Capture, CaptureTiming};
use super::sharing::store_index;
use super::store::{Place, sync_file_system};
use crate::copies::handle::Copies;
use crate::error::{Error, Result};
use crate::volume::Volume;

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
}
