//! The volumes of simulated nodes. Orders and reports are late at random, and steps fail at random.
//! The content of a volume is the times of all writes to it, and its ID is its name.

use std::collections::{BTreeMap, BTreeSet};

use model::volume::{LocalCopies, Replica, Retirement, StepOrder, VolumeSnapshot};
use model::{OperationKind, OperationPhase, StepReport, Volume, VolumeOrders};
use spec::Timestamp;

pub(crate) type Content = BTreeSet<Timestamp>;

/// What one node has, by the name of the volume.
#[derive(Default)]
pub(crate) struct NodeVolumes {
    pub(crate) live: BTreeMap<String, Content>,
    /// The copies with their instants, by operation and name. Replicas have no operation.
    pub(crate) copies: BTreeMap<(String, String), (Content, Timestamp)>,
    /// What the live volumes were when they last came or left.
    pub(crate) unchanged: BTreeMap<String, (Content, Timestamp)>,
    pub(crate) diverged: Vec<(String, Content)>,
    pub(crate) orders: VolumeOrders,
    pub(crate) steps: Vec<StepReport>,
}

fn key(operation: &str, volume: &Volume) -> (String, String) {
    (operation.to_owned(), volume.name.clone())
}

impl NodeVolumes {
    pub(crate) fn report(&self) -> Vec<Volume> {
        let mut all = BTreeMap::<&String, LocalCopies>::new();
        for name in self.live.keys() {
            all.entry(name).or_default().live = true;
        }
        for ((_, name), (_, taken_at)) in self
            .copies
            .iter()
            .filter(|((operation, _), _)| operation.is_empty())
        {
            all.entry(name).or_default().replica = Some(Replica {
                taken_at: Some(*taken_at),
                ..Replica::default()
            });
        }
        for (name, _) in &self.diverged {
            all.entry(name).or_default().snapshots.push(VolumeSnapshot {
                diverged: true,
                ..VolumeSnapshot::default()
            });
        }
        let volume = |(name, holding): (&String, LocalCopies)| Volume {
            id: name.clone(),
            name: name.clone(),
            holdings: vec![holding],
            ..Volume::default()
        };
        all.into_iter().map(volume).collect()
    }

    /// Gives up volumes that are not `in_use`, and deletes copies.
    pub(crate) fn tidy(&mut self, in_use: &BTreeSet<String>) {
        let orders = &self.orders;
        for Retirement { volume, former } in orders
            .retirements
            .iter()
            .filter(|retirement| !in_use.contains(&retirement.volume.name))
        {
            match (
                self.live.remove(&volume.name),
                self.unchanged.remove(&volume.name),
            ) {
                (Some(now), Some(then)) if now == then.0 && Some(then.1) <= former.copied_at => {
                    drop(self.copies.insert(key("", volume), then))
                }
                (now, _) => self
                    .diverged
                    .extend(now.map(|now| (volume.name.clone(), now))),
            }
        }
        self.copies
            .retain(|(operation, name), _| match operation.as_str() {
                "" => orders.surplus.iter().all(|volume| volume.name != *name),
                _ => orders.operations.contains(operation),
            });
        self.steps.retain(|done| {
            orders
                .steps
                .iter()
                .any(|step| step.operation == done.operation && step.phase == done.phase)
        });
    }

    pub(crate) fn accepts(&self, from: &str, operation: &str, volumes: &[Volume]) -> bool {
        self.orders.incoming.iter().any(|permit| {
            permit.from == from && permit.operation == operation && permit.volumes == volumes
        })
    }

    pub(crate) fn send(
        &self,
        to: &mut NodeVolumes,
        operation: &str,
        volumes: &[Volume],
        now: Timestamp,
    ) -> Option<()> {
        let copies = volumes.iter().map(|volume| {
            Some((
                key(operation, volume),
                (self.live.get(&volume.name)?.clone(), now),
            ))
        });
        to.copies.extend(copies.collect::<Option<Vec<_>>>()?);
        Some(())
    }

    /// Returns the instant of its copies, or `None` if it fails. It doesn't look whether the
    /// volumes are in use, as real nodes do, so that nothing hides a mistake of the managers.
    pub(crate) fn step(
        &mut self,
        order: &StepOrder,
        target: Option<&mut NodeVolumes>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let is_failover = order.request.kind() == OperationKind::Failover;
        let keys = order
            .volumes
            .iter()
            .map(|volume| key(if is_failover { "" } else { &order.operation }, volume));
        match order.phase() {
            _ if order.reuses_volumes => {
                let mut volumes = order.volumes.iter();
                let has_all = volumes.all(|volume| self.live.contains_key(&volume.name));
                has_all.then_some(Timestamp::EPOCH)
            }
            OperationPhase::Finish if order.request.kind() != OperationKind::Move => {
                Some(Timestamp::EPOCH)
            }
            OperationPhase::Prepare if is_failover => {
                keys.map(|key| Some(self.copies.get(&key)?.1)).min()?
            }
            OperationPhase::Prepare => Some(now),
            OperationPhase::Activate => {
                for key in keys {
                    if self.live.contains_key(&key.1)
                        && Some(self.unchanged.get(&key.1)?.1) == order.taken_at
                    {
                        continue;
                    }
                    self.copies
                        .get(&key)
                        .filter(|copy| Some(copy.1) == order.taken_at)?;
                    let copy = self.copies.remove(&key)?;
                    self.live.insert(key.1.clone(), copy.0.clone());
                    self.unchanged.insert(key.1, copy);
                }
                Some(Timestamp::EPOCH)
            }
            _ => {
                self.send(target?, &order.operation, &order.volumes, now)?;
                self.unchanged
                    .extend(keys.map(|(_, name)| (name.clone(), (self.live[&name].clone(), now))));
                Some(now)
            }
        }
    }
}
