//! How a simulated worker follows its orders about volumes.

use std::collections::BTreeMap;
use std::time::Duration;

use super::node_error::NodeError;
use model::volume::{IncomingVolumes, ReplicationOrder, StepOrder, VolumePeer};
use model::{OperationKind, OperationPhase, StepReport, Volume, VolumeOrders};
use scenario::Role;
use spec::Timestamp;

use super::Simulation;
use super::disk::{Content, Directory, Origin};
use super::jobs::Progress;

/// How long a step of an operation takes.
const STEP: Duration = Duration::from_millis(200);

impl Simulation {
    /// Does what is due of a host's orders, and returns whether it has something to report.
    pub(super) fn obey(&mut self, index: usize) -> bool {
        let orders = self.hosts[index].jobs.orders.clone();
        let mut errors = BTreeMap::new();
        let mut has_news = self.tidy(index, &orders, &mut errors);
        for order in &orders.provenances {
            if let Ok(live) = self.hosts[index].disk.writable_live(&order.volume) {
                let known = live.content.provenance.replace(order.provenance.clone());
                has_news |= known != live.content.provenance;
            }
        }
        for order in &orders.steps {
            has_news |= self.advance_step(index, order);
        }
        for order in &orders.replications {
            let known = &self.hosts[index].jobs.errors;
            let earlier = order
                .volumes
                .iter()
                .find_map(|volume| known.get(&volume.id));
            let error = earlier.cloned();
            let error = self
                .replicate(index, order)
                .map_or(error, |result| result.err().map(String::from));
            for volume in &order.volumes {
                errors.extend(error.clone().map(|error| (volume.id.clone(), error)));
            }
        }
        let mut image_errors = BTreeMap::new();
        for order in &orders.standby {
            if let Err(error) = self.hosts[index].pull(&order.container, self.is_registry_away) {
                image_errors.insert(order.volume_id.clone(), error.to_string());
            }
        }
        let jobs = &mut self.hosts[index].jobs;
        has_news |= jobs.errors != errors || jobs.image_errors != image_errors;
        jobs.errors = errors;
        jobs.image_errors = image_errors;
        has_news
    }

    /// Gives up volumes and deletes copies. Returns whether it has changed the disk.
    fn tidy(
        &mut self,
        index: usize,
        orders: &VolumeOrders,
        errors: &mut BTreeMap<String, String>,
    ) -> bool {
        let host = &mut self.hosts[index];
        let mut has_changed = false;
        let mut note = |volume: &Volume, result: Result<(), NodeError>| match result {
            Ok(()) => has_changed = true,
            Err(error) => drop(errors.insert(volume.id.clone(), error.to_string())),
        };
        for retirement in &orders.retirements {
            let volume = &retirement.volume;
            if host.writes_to(&volume.name) {
                note(volume, Err(NodeError::InUse));
            } else if host.disk.get(volume, &Role::Live).is_ok() {
                note(volume, host.disk.retire(volume, &retirement.former));
            }
        }
        for volume in &orders.surplus {
            if host.disk.get(volume, &Role::Replica).is_ok() {
                note(volume, host.disk.remove(volume, &Role::Replica));
            }
        }
        for volume in &orders.diverged {
            if host.disk.get(volume, &Role::Replica).is_ok() {
                note(volume, host.disk.keep_diverged(volume));
            }
        }
        host.disk.copies.retain(|copy| match &copy.role {
            Role::Staged(operation) => orders.operations.contains(operation),
            _ => true,
        });
        has_changed
    }

    /// Runs a round of replication if one is due, and returns its result.
    fn replicate(
        &mut self,
        index: usize,
        order: &ReplicationOrder,
    ) -> Option<Result<(), NodeError>> {
        let now = self.now;
        let host = &mut self.hosts[index];
        let rounds = &mut host.jobs.rounds;
        if rounds
            .iter()
            .any(|(known, due_at)| known == order && *due_at > now)
        {
            return None;
        }
        rounds.retain(|(known, _)| known != order);
        rounds.push((
            order.clone(),
            now + Duration::from_millis(order.policy.every_ms),
        ));
        if order.peers.is_empty() {
            return Some(Ok(()));
        }
        host.has_news = true;
        for volume in &order.volumes {
            let current = host.disk.require_current(&volume.name, &host.jobs.orders);
            if let Err(error) =
                current.and_then(|()| host.disk.note_capture(volume, host.clock(now)))
            {
                return Some(Err(error));
            }
        }
        let mut result = Ok(());
        for peer in &order.peers {
            result = result.and(self.send(index, peer, &order.volumes, None));
        }
        Some(result)
    }

    /// Sends volumes for a move, or as replicas if `operation` is `None`.
    fn send(
        &mut self,
        index: usize,
        peer: &VolumePeer,
        volumes: &[Volume],
        operation: Option<&str>,
    ) -> Result<(), NodeError> {
        let mut hosts = self.hosts.iter();
        let target = hosts.position(|host| host.session() == Some(&peer.node_id));
        let target = target.ok_or_else(|| NodeError::Unreachable {
            node: peer.name.clone(),
        })?;
        let accepts = |incoming: &IncomingVolumes| {
            self.hosts[index].id.as_ref() == Some(&incoming.from)
                && incoming.operation == operation.unwrap_or_default()
        };
        let incoming = &self.hosts[target].jobs.orders.incoming;
        let is_expected = |volume| {
            let mut accepted = incoming.iter().filter(|incoming| accepts(incoming));
            accepted.any(|incoming| incoming.volumes.contains(volume))
        };
        if !volumes.iter().all(is_expected) {
            return Err(NodeError::Unexpected {
                node: peer.name.clone(),
            });
        }
        let (role, origin) = match operation {
            Some(id) => (Role::Staged(id.to_owned()), Origin::Requested),
            None => (Role::Replica, Origin::Replicated),
        };
        for volume in volumes {
            let live = self.hosts[index].disk.get(volume, &Role::Live)?;
            if let Some(mark) = self.hosts[target].disk.replica_mark(volume)
                && role == Role::Replica
                && !live.lineage.may_overwrite(mark)
            {
                return Err(NodeError::CopyIsAhead);
            }
            let copy = Directory {
                origin,
                lineage: live.lineage.clone(),
                generation: live.live_generation,
                matches_checksum: true,
                ..Directory::new(
                    volume,
                    role.clone(),
                    live.content.clone(),
                    Some(self.clock(index)),
                )
            };
            self.hosts[target].disk.put(copy)?;
            self.hosts[target].has_news = true;
        }
        Ok(())
    }

    fn clock(&self, index: usize) -> Timestamp {
        self.hosts[index].clock(self.now)
    }

    /// Begins or ends a step, and returns whether it has just ended.
    fn advance_step(&mut self, index: usize, order: &StepOrder) -> bool {
        let key = (order.operation.clone(), order.phase);
        let begun = Progress::EndsAt(self.now + STEP);
        let progress = self.hosts[index]
            .jobs
            .steps
            .entry(key.clone())
            .or_insert(begun);
        if !matches!(progress, Progress::EndsAt(time) if *time <= self.now) {
            return false;
        }
        let mut report = StepReport::default();
        for volume in &order.volumes {
            match self.step(index, order, volume) {
                Ok(taken_at) => report.taken_at = taken_at,
                Err(error) => report.error = error.to_string(),
            }
        }
        let is_prepared = order.phase() == OperationPhase::Prepare && report.error.is_empty();
        if is_prepared && order.request.uses_backups() {
            let clock = self.clock(index);
            report = (self.repositories).step(order, &mut self.hosts[index].disk, clock);
        }
        let report = StepReport {
            operation: order.operation.clone(),
            phase: order.phase,
            done: true,
            ..report
        };
        let steps = &mut self.hosts[index].jobs.steps;
        steps.insert(key, Progress::Ended(report));
        true
    }

    /// Carries out a step for one volume, and returns the instant of the copy that it has made.
    fn step(
        &mut self,
        index: usize,
        order: &StepOrder,
        volume: &Volume,
    ) -> Result<Option<Timestamp>, NodeError> {
        let clock = self.clock(index);
        let phase = order.phase();
        let is_release_snapshot =
            order.request.kind() == OperationKind::Snapshot && order.request.release.is_some();
        let needs_stop = !is_release_snapshot
            && matches!(phase, OperationPhase::Finish | OperationPhase::Activate);
        let host = &self.hosts[index];
        if needs_stop && !order.keeps_volumes && host.writes_to(&volume.name) {
            return Err(NodeError::InUse);
        }
        if matches!(
            order.request.kind(),
            OperationKind::Move | OperationKind::Backup
        ) {
            host.disk.require_current(&volume.name, &host.jobs.orders)?;
        }
        match phase {
            OperationPhase::Prepare if is_release_snapshot => Ok(None),
            OperationPhase::Finish if is_release_snapshot => self.prepare(index, order, volume),
            OperationPhase::Finish if order.request.kind() != OperationKind::Move => Ok(None),
            OperationPhase::Activate if order.reuses_volumes => {
                self.hosts[index].disk.resume(volume, order.generation)?;
                Ok(None)
            }
            OperationPhase::Copy | OperationPhase::Finish => {
                let volumes = std::slice::from_ref(volume);
                self.send(index, &order.target, volumes, Some(&order.operation))?;
                if phase == OperationPhase::Copy {
                    return Ok(None);
                }
                self.hosts[index].disk.mark_handed_over(volume, clock);
                Ok(Some(clock))
            }
            OperationPhase::Activate => {
                let from = match order.request.kind() {
                    OperationKind::Failover => Role::Replica,
                    _ => Role::Staged(order.operation.clone()),
                };
                let disk = &mut self.hosts[index].disk;
                disk.activate(volume, &from, order, clock)?;
                Ok(None)
            }
            _ => self.prepare(index, order, volume),
        }
    }

    fn prepare(
        &mut self,
        index: usize,
        order: &StepOrder,
        volume: &Volume,
    ) -> Result<Option<Timestamp>, NodeError> {
        let clock = self.clock(index);
        let host = &mut self.hosts[index];
        for container in &order.containers {
            host.pull(container, self.is_registry_away)?;
        }
        let is_mounted = host.mounts(&volume.name);
        let disk = &mut host.disk;
        let staged = Role::Staged(order.operation.clone());
        let snapshot = Role::Snapshot(order.request.snapshot.clone());
        match order.request.kind() {
            OperationKind::Move => {
                disk.put(Directory::new(volume, staged, Content::default(), None))?
            }
            OperationKind::Failover if order.reuses_volumes => {}
            OperationKind::Failover => return Ok(disk.get(volume, &Role::Replica)?.taken_at),
            OperationKind::Restore if !order.request.uses_backups() => {
                let copy = disk.get(volume, &snapshot)?;
                let content = copy.content.clone();
                let taken_at = copy.taken_at;
                disk.put(Directory::new(volume, staged, content, taken_at))?;
                return Ok(taken_at);
            }
            OperationKind::Snapshot => {
                let content = disk.get(volume, &Role::Live)?.content.clone();
                disk.put(Directory::new(volume, snapshot, content, Some(clock)))?;
                return Ok(Some(clock));
            }
            OperationKind::Remove if is_mounted && disk.get(volume, &Role::Live).is_ok() => {
                return Err(NodeError::Mounted);
            }
            OperationKind::Remove => {
                disk.remove(volume, &Role::Live)?;
                disk.remove(volume, &Role::Replica)?;
            }
            OperationKind::RemoveSnapshot => disk.remove(volume, &snapshot)?,
            // The repositories do the rest.
            OperationKind::ListBackups
            | OperationKind::Backup
            | OperationKind::Verify
            | OperationKind::Drill
            | OperationKind::Restore => {}
        }
        Ok(None)
    }
}
