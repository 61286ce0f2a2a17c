//! Keeps the [lineage](safeguards::lineage) of volumes, and the replicas that they don't descend
//! from.

use std::sync::OnceLock;

use rustix::fs::RenameFlags;
use safeguards::lineage::Relation;
use spec::Timestamp;
use sys::files::Durable;

use super::capture::Capture;
use super::snapshot::{DIVERGED, snapshot_name};
use super::store::{CopyInfo, Origin, Place, read_info, write_info};
use crate::copies::handle::Copies;
use crate::error::Result;
use crate::record::records;
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::Volume;

/// The file in the directory of a live volume that has the instant of the last capture for its
/// replicas.
const CAPTURED: &str = "captured";

impl Copies<'_> {
    /// Returns the generation and the lineage of a volume; `None` if this host doesn't have it.
    pub fn live_info(&self, volume: &Volume) -> Result<Option<CopyInfo>> {
        if self.live(volume)?.is_none() {
            return Ok(None);
        }
        read_info(&self.directory_of(volume, &Place::Live)?).map(Some)
    }

    /// Whether the container with this ID mounts a volume, or writes to the directory that the
    /// volume stands for.
    pub fn is_used_by(&self, volume: &Volume, container_id: &str) -> Result<bool> {
        let record = records::read(&self.base.layout, container_id)?;
        Ok(record.is_some_and(|record| {
            record.mounts_volume(&volume.name) || volume.is_written_by(&record)
        }))
    }

    /// Adds a mark to the lineage of a volume that has just been copied.
    pub fn mark(&self, volume: &Volume) -> Result<()> {
        let run = run()?;
        self.change_info(volume, |info| {
            info.lineage.advance(info.live_generation, run);
        })
    }

    /// Marks volumes that were captured for their replicas at an instant. If the clock has gone
    /// back since the last capture, they begin a new generation, so that their older replicas don't
    /// pass for newer ones.
    pub fn note_capture(&self, volumes: &[Volume], at: Timestamp) -> Result<()> {
        for volume in volumes {
            let note = self.directory_of(volume, &Place::Live)?.join(CAPTURED);
            // If a power cut has left it empty, the last capture may have been at any time.
            let last_at = json::read_text(&note)?
                .map(|text| text.parse().map_or(Timestamp::MAX, Timestamp::from_millis));
            if last_at.is_some_and(|last_at| last_at > at) {
                self.change_info(volume, |info| info.live_generation += 1)?;
            }

            json::write(&note, &at, Durable::No)?;
            self.mark(volume)?;
        }
        Ok(())
    }

    /// Notes the checksums of the last capture before a shutdown. If the volumes fail over to that
    /// capture, [`Copies::retire`] can then prove that no write was left behind.
    pub fn note_final_capture(&self, capture: &Capture, at: Timestamp) -> Result<()> {
        for (volume, (_, mirror)) in capture.volumes.iter().zip(&capture.copies) {
            self.change_info(volume, |info| {
                info.taken_at = Some(at);
                info.checksum = mirror.checksum().map(str::to_owned);
                info.generation = info.live_generation;
            })?;
        }
        Ok(())
    }

    /// Turns the complete replica of a volume into a snapshot, because it has writes that the
    /// volume lacks. Does nothing if there is none.
    pub fn keep_diverged(&self, volume: &Volume) -> Result<()> {
        if !json::exists(&self.directory_of(volume, &Place::Replica)?)? {
            return Ok(());
        }

        for replica in self.open_copies(std::slice::from_ref(volume), &Place::Replica)? {
            let Some(taken_at) = replica.info.taken_at else {
                continue;
            };
            let info = CopyInfo {
                origin: Origin::Diverged,
                ..replica.info.clone()
            };
            let snapshot = Place::Snapshot(snapshot_name(DIVERGED, taken_at));

            write_info(&replica.directory, &info)?;
            self.rename_copy(
                &replica.directory,
                &self.directory_of(volume, &snapshot)?,
                RenameFlags::NOREPLACE,
            )?;
        }
        Ok(())
    }

    /// Takes the replica of a volume out of the way of other files. It is only deleted if these
    /// descend from it.
    pub(super) fn make_room_for_replica(&self, volume: &Volume, next: &CopyInfo) -> Result<()> {
        let replica = read_info(&self.directory_of(volume, &Place::Replica)?)?;
        if let Some(mark) = replica.lineage.last()
            && next.lineage.relation(next.generation, mark) != Relation::Ancestor
        {
            self.keep_diverged(volume)?;
        }
        self.remove(volume, &Place::Replica)
    }

    /// Changes what is known about a live volume. [`Copies::list`] shows the change only when it is
    /// on the disk, so no other host learns of a mark that a power cut could take back.
    pub(super) fn change_info(
        &self,
        volume: &Volume,
        edit: impl FnOnce(&mut CopyInfo),
    ) -> Result<()> {
        let live = self.directory_of(volume, &Place::Live)?;
        let _guard = Lock::wait(&self.base.layout.volumes())?;

        let mut info = read_info(&live)?;
        edit(&mut info);
        write_info(&live, &info)
    }
}

/// Returns the random number that this process puts in its marks.
fn run() -> Result<u64> {
    static RUN: OnceLock<u64> = OnceLock::new();

    let drawn = u64::from_ne_bytes(crate::record::id::random()?);
    Ok(*RUN.get_or_init(|| drawn))
}
