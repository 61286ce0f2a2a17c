//! Keeps the [provenance](safeguards::provenance) of volumes.

use std::collections::BTreeMap;

use diagnosis::{Kind, Problem, Subject};
use safeguards::provenance::Provenance;

use super::store::Place;
use crate::copies::handle::Copies;
use crate::error::Result;
use crate::record::records;
use crate::volume::{Volume, Volumes};

impl Copies<'_> {
    /// Returns the provenance of a live volume, if it has one.
    pub fn provenance(&self, volume: &Volume) -> Result<Option<Provenance>> {
        Ok(self.live_info(volume)?.and_then(|info| info.provenance))
    }

    /// Returns the provenances of live volumes, by their IDs.
    pub(super) fn provenances(&self, volumes: &[Volume]) -> Result<BTreeMap<String, Provenance>> {
        let mut found = BTreeMap::new();
        for volume in volumes {
            if let Some(provenance) = self.provenance(volume)? {
                found.insert(volume.id(), provenance);
            }
        }
        Ok(found)
    }

    /// Notes that the files of a volume belong to a deployment, and lack none of its jobs. Does
    /// nothing if this host doesn't have the volume.
    pub fn set_provenance(&self, volume: &Volume, provenance: &Provenance) -> Result<()> {
        let known = self.live_info(volume)?;
        if known.is_none_or(|info| info.provenance.as_ref() == Some(provenance)) {
            return Ok(());
        }

        self.change_info(volume, |info| {
            info.provenance = Some(provenance.clone());
        })
    }

    /// Whether a container shows the [group](Self::volume_group) of a volume, or once has.
    pub fn knows_group(&self, volume: &Volume) -> Result<bool> {
        let is_remembered = self
            .live_info(volume)?
            .is_some_and(|info| !info.group.is_empty());
        let records = records::all(&self.base.layout)?;
        Ok(is_remembered || records.iter().any(|record| volume.is_written_by(record)))
    }

    /// Remembers the [group](Self::volume_group) of a volume, before its containers are removed.
    pub fn remember_group(&self, volume: &Volume) -> Result<()> {
        let group = self.volume_group(&volume.name)?;
        self.change_info(volume, |info| {
            info.group = group.iter().map(Volume::id).collect()
        })
    }

    /// Returns a problem for each volume whose snapshots pile up, except for those of a cluster.
    pub fn problems(&self) -> Result<Vec<Problem>> {
        let stored = self.list()?;
        let of_cluster = Volumes::new(self.base).needed()?;

        let mut snapshots = BTreeMap::<&str, Vec<&str>>::new();
        for copy in &stored {
            if let Place::Snapshot(name) = &copy.place
                && !of_cluster.contains(&copy.volume.id())
            {
                snapshots.entry(&copy.volume.name).or_default().push(name);
            }
        }

        Ok(snapshots
            .into_iter()
            .filter_map(|(volume, names)| spec::volume::piled_up(volume, names, "--local"))
            .map(|cause| Problem::new(Subject::Host, Kind::Volume, cause))
            .collect())
    }
}
