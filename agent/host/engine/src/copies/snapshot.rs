//! Snapshots that people take, and that stay until people remove them.

use std::time::Duration;

use spec::Timestamp;
pub use spec::volume::snapshot_name;

use super::capture::{Capture, CaptureTiming};
use super::store::{CopyInfo, Origin, Place, refusal, sync_file_system};
use crate::copies::handle::Copies;
use crate::error::Result;
use crate::record::records;
use crate::volume::{Volume, Volumes};

/// The beginning of the name of a snapshot that has writes which its volume lacks.
pub(super) const DIVERGED: &str = "diverged-";

impl Copies<'_> {
    /// A volume, and after it the others that its containers write to. They only make sense if
    /// they show the same instant, like the tables and the log of a database.
    pub fn volume_group(&self, name: &str) -> Result<Vec<Volume>> {
        let mut group = vec![Volumes::new(self.base).get(name)?];
        let mut records = records::all(&self.base.layout)?;
        if !records.iter().any(|record| group[0].is_written_by(record)) {
            // Its project is down, so the group is that of its last containers.
            let ids = self.live_info(&group[0])?.unwrap_or_default().group;
            let mut others = Volumes::new(self.base).list()?;
            others.retain(|other| other.name != name && ids.contains(&other.id()));
            group.extend(others);
        }

        while let Some(at) = records
            .iter()
            .position(|record| group.iter().any(|volume| volume.is_written_by(record)))
        {
            for other in Volumes::new(self.base).written_by(&records.swap_remove(at))? {
                let is_new = group.iter().all(|known| known.name != other.name);
                if is_new && !other.is_stored_elsewhere() {
                    group.push(other);
                }
            }
        }
        Ok(group)
    }

    /// Takes a snapshot of each volume, all at one instant.
    ///
    /// # Errors
    /// The name is invalid or taken, and as [`Capture::take`].
    pub fn snapshot(
        &self,
        volumes: Vec<Volume>,
        name: &str,
        max_pause: Option<Duration>,
    ) -> Result<CaptureTiming> {
        let stored = self.list()?;
        let place = Place::Snapshot(name.to_owned());
        for volume in &volumes {
            self.directory_of(volume, &place)?;
            if stored
                .iter()
                .any(|copy| copy.volume.name == volume.name && copy.place == place)
                || name == spec::volume::REPLICA
            {
                return Err(refusal(
                    "take a snapshot of",
                    volume,
                    format!("the name {name} is taken; choose another one"),
                ));
            }
        }
        let mut capture = Capture::new(*self, volumes)?;
        let taken = capture.take(*self, max_pause)?;
        self.publish(capture, &place, taken.at)?;
        Ok(taken)
    }

    /// Turns the copies of a capture that was taken at this instant into snapshots.
    pub(super) fn publish(&self, capture: Capture, place: &Place, at: Timestamp) -> Result<()> {
        sync_file_system(&self.base.layout.volumes())?;
        let info = CopyInfo::of(
            at,
            Origin::Requested,
            capture.volumes.iter().map(Volume::id).collect(),
        );
        for ((draft, mirror), volume) in capture.copies.into_iter().zip(&capture.volumes) {
            let checksum = mirror.checksum().map(str::to_owned);
            draft.publish(
                self.base,
                &CopyInfo {
                    checksum,
                    provenance: capture.provenances.get(&volume.id()).cloned(),
                    ..info.clone()
                },
                &self.directory_of(volume, place)?,
            )?;
        }
        Ok(())
    }
}
