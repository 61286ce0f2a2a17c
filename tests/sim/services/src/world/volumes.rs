//! Runs a world whose nodes move and replicate volumes, and whose tasks write all the time.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use model::{OperationKind, StepReport, VolumeOperation, VolumeOrders, VolumeRequest};
use orchestrator::volumes::{self, Fences, VolumeRequestError};
use spec::Timestamp;

use super::World;
use crate::leader::new_id;
use crate::volumes::{Content, NodeVolumes};

const TICK: Duration = Duration::from_millis(500);

/// A world with volumes. It panics if a volume gets two writers, or if a task finds that a write is
/// missing which is not later than the copy of a failover.
pub struct VolumeWorld {
    world: World,
    nodes: BTreeMap<String, NodeVolumes>,
    /// A term, and the fences of its leader.
    fences: (u64, Fences),
    /// The writes that must be there, and those that a failover has left behind, by volume.
    written: BTreeMap<String, (Content, Content)>,
    /// How rarely steps fail: one in this many; 0 for none.
    pub failing: u64,
}

impl Deref for VolumeWorld {
    type Target = World;

    fn deref(&self) -> &World {
        &self.world
    }
}

impl DerefMut for VolumeWorld {
    fn deref_mut(&mut self) -> &mut World {
        &mut self.world
    }
}

impl VolumeWorld {
    /// Takes over a world.
    pub fn new(world: World) -> VolumeWorld {
        VolumeWorld {
            world,
            nodes: BTreeMap::new(),
            fences: Default::default(),
            written: BTreeMap::new(),
            failing: 0,
        }
    }

    /// Begins an operation; `to` may be empty.
    pub fn begin(
        &mut self,
        kind: OperationKind,
        volume: &str,
        to: &str,
    ) -> Result<(), VolumeRequestError> {
        let world = &mut self.world;
        let request = VolumeRequest {
            kind: kind.into(),
            volume: volume.into(),
            to: to.into(),
            ..VolumeRequest::default()
        };
        let operation = volumes::begin(&world.state, &request, world.now)?;
        let id = new_id(&mut world.rng);
        world.commit(volumes::create(
            &world.state,
            VolumeOperation { id, ..operation },
        ));
        Ok(())
    }

    /// Lets some time pass.
    pub fn run_for(&mut self, duration: Duration) {
        for _ in 0..duration.as_millis() / TICK.as_millis() {
            self.world.run_for(TICK);
            self.note_failovers();
            let world = &mut self.world;
            if self.fences.0 != world.term {
                self.fences = (world.term, Fences::default());
            }
            world.commit(self.fences.1.check(&world.state, world.now.since_epoch()));
            let mut orders = volumes::orders(&world.state);
            for id in world.machines.keys().cloned().collect::<Vec<_>>() {
                let mut node = self.nodes.remove(&id).unwrap_or_default();
                self.tick(&id, &mut node, orders.remove(&id).unwrap_or_default());
                self.nodes.insert(id, node);
            }
        }
    }

    fn note_failovers(&mut self) {
        for volume in self
            .world
            .state
            .volumes()
            .iter()
            .filter(|volume| volume.rewound_to.is_some())
        {
            let (kept, left) = self.written.entry(volume.name.clone()).or_default();
            let first_lost = volume.rewound_to.unwrap_or_default() + Duration::from_millis(1);
            left.extend(kept.extract_if(
                first_lost..volume.moved_at.unwrap_or_default().max(first_lost),
                |_| true,
            ));
        }
    }

    fn tick(&mut self, id: &str, node: &mut NodeVolumes, orders: VolumeOrders) {
        let now = self.world.now;
        let world = &mut self.world;
        let machine = world.machines.get_mut(id).expect("there is such a node");
        if machine.crashed {
            // Without orders, a real node deletes nothing.
            node.orders = VolumeOrders {
                operations: node.orders.operations.clone(),
                ..VolumeOrders::default()
            };
            return node.steps.clear();
        }
        let is_heard = machine.reaches() && now >= world.leads_from;
        let in_use = machine.writing(is_heard.then_some(&world.state), now);
        for name in machine.disk.data.clone() {
            let content = node.live.entry(name.clone()).or_default();
            let (kept, _) = self.written.entry(name.clone()).or_default();
            if in_use.contains(&name) {
                if !kept.is_subset(content) || !kept.insert(now) {
                    world.panic(&format!(
                        "{id} writes to {name}, which lacks {:?}",
                        kept.difference(content).last()
                    ));
                }
                content.insert(now);
            }
        }
        if is_heard && !world.rng.roll().is_multiple_of(3) {
            node.orders = orders;
        }
        if !world.rng.roll().is_multiple_of(3) {
            node.tidy(&in_use);
            self.work(id, node);
        }
        let world = &mut self.world;
        world.machine(id).disk.data = node.live.keys().cloned().collect();
        if is_heard && !world.rng.roll().is_multiple_of(3) {
            world.commit(volumes::report(
                &world.state,
                id,
                &node.report(),
                &node.steps,
            ));
        }
    }

    fn work(&mut self, id: &str, node: &mut NodeVolumes) {
        let World {
            machines, rng, now, ..
        } = &mut self.world;
        let reaches = |other: &str| machines[id].reaches() && machines[other].reaches();
        for order in node
            .orders
            .replications
            .iter()
            .filter(|_| rng.roll().is_multiple_of(10))
        {
            for peer in order.peers.iter().filter(|peer| reaches(&peer.node_id)) {
                let peer = self
                    .nodes
                    .get_mut(&peer.node_id)
                    .filter(|node| node.accepts(id, "", &order.volumes));
                peer.and_then(|peer| node.send(peer, "", &order.volumes, *now));
            }
        }
        for order in node.orders.steps.clone() {
            let target = self
                .nodes
                .get_mut(&order.target.node_id)
                .filter(|_| reaches(&order.target.node_id));
            let is_early = target
                .as_ref()
                .is_some_and(|node| !node.accepts(id, &order.operation, &order.volumes));
            if is_early
                || node
                    .steps
                    .iter()
                    .any(|step| step.operation == order.operation)
            {
                continue;
            }
            // A step that reports a failure may have had its effect.
            let taken_at = node
                .step(&order, target, *now)
                .filter(|_| !rng.roll().is_multiple_of(self.failing));
            node.steps.push(StepReport {
                operation: order.operation,
                phase: order.phase,
                done: true,
                taken_at: taken_at.filter(|time| *time != Timestamp::EPOCH),
                error: taken_at.map_or("it has failed", |_| "").to_owned(),
                ..StepReport::default()
            });
        }
    }

    /// The nodes on which containers can mount a volume, and those that have a copy of it.
    pub fn places(&self, name: &str) -> [Vec<&str>; 2] {
        let with = |has: &dyn Fn(&NodeVolumes) -> bool| {
            self.nodes
                .iter()
                .filter(|(_, node)| has(node))
                .map(|(id, _)| &**id)
                .collect()
        };
        [
            with(&|node| node.live.contains_key(name)),
            with(&|node| node.copies.keys().any(|(_, of)| of == name)),
        ]
    }

    /// The writes that failovers have left behind, and that are in no volume or snapshot.
    pub fn destroyed(&self, name: &str) -> Vec<Timestamp> {
        let diverged = self
            .nodes
            .values()
            .flat_map(|node| &node.diverged)
            .filter(|(of, _)| of == name)
            .map(|(_, writes)| writes);
        let all = diverged.chain(self.nodes.values().filter_map(|node| node.live.get(name)));
        self.written[name]
            .1
            .iter()
            .copied()
            .filter(|write| !all.clone().any(|writes| writes.contains(write)))
            .collect()
    }
}
