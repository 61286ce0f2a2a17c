//! Tells the service that owns the data of a volume from the sidecars that also mount it.

use std::collections::BTreeSet;

use super::job::BackupTarget;
use crate::copies::handle::Backups;
use crate::error::Result;
use crate::record::Container;
use crate::{COMPOSE_SERVICE_LABEL, Images, SERVICE_NAME_LABEL};

/// The signs that a container owns a volume, the strongest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct OwnerEvidence {
    is_replica: bool,
    /// It has not ended by itself, as a job does.
    is_lasting: bool,
    /// Its image declares a volume where it mounts this one.
    expects_data: bool,
    listens: bool,
    /// Another writer depends on it.
    is_needed: bool,
    is_alive: bool,
    has_health_check: bool,
}

impl Container {
    /// Whether its program has ended by itself, with success.
    pub(super) fn has_completed(&self) -> bool {
        let state = &self.state;
        !self.is_alive() && state.exit_code == Some(0) && !state.stopped && !state.stopped_by_host
    }
}

impl Backups<'_> {
    /// Returns a container of the service that owns a volume. If nothing tells several services
    /// apart, it returns one of each.
    pub(super) fn owners(&self, of: &BackupTarget) -> Result<Vec<Container>> {
        let mut writers = self.writers_of(&of.volume)?;
        writers.retain(|writer| of.author.owns(&writer.record));

        let mut ranked = Vec::new();
        for writer in &writers {
            ranked.push((self.signs(of, writer, &writers)?, writer));
        }
        let best = ranked.iter().map(|(signs, _)| *signs).max();

        let mut services = BTreeSet::new();
        let mut owners = Vec::new();
        for (signs, writer) in ranked {
            let service = writer
                .own_label(SERVICE_NAME_LABEL)
                .or(writer.own_label(COMPOSE_SERVICE_LABEL));
            if Some(signs) == best && services.insert(service) {
                owners.push(writer.clone());
            }
        }
        Ok(owners)
    }

    fn signs(
        &self,
        of: &BackupTarget,
        writer: &Container,
        writers: &[Container],
    ) -> Result<OwnerEvidence> {
        let record = &writer.record;
        let declared = Images::new(self.base).declared_volumes(&record.image_id)?;
        let mut mounts = record
            .mounts
            .iter()
            .filter(|mount| of.volume.part_in(mount).is_some());

        Ok(OwnerEvidence {
            is_replica: !record.spec.remove && !record.spec.write_access.is_empty(),
            is_lasting: !writer.has_completed(),
            expects_data: mounts
                .any(|mount| declared.iter().any(|path| path.starts_with(&mount.target))),
            listens: writer
                .open_ports()
                .is_some_and(|ports| !ports.tcp.is_empty()),
            is_needed: writers
                .iter()
                .any(|other| other.condition_on(writer).is_some()),
            is_alive: writer.is_alive(),
            has_health_check: record.health.is_some(),
        })
    }
}
