//! The volumes and copies of a simulated host. The methods follow those of `Engine`.

use std::collections::BTreeMap;

use super::node_error::NodeError;
use model::volume::{
    FormerNode, LocalCopies, Replica, StepOrder, StoredMark, StoredProvenance, VolumeSnapshot,
};
use model::{NodeStorage, Volume, VolumeOrders};
use safeguards::lineage::{Lineage, Mark, Relation};
use scenario::{Node, Role, Row};
use spec::Timestamp;

pub(super) struct Disk {
    node: Node,
    pub(super) state: scenario::Disk,
    pub(super) copies: Vec<Directory>,
    /// The copies at the time of its last image.
    pub(super) image: Vec<Directory>,
    /// The number that its daemon puts in marks. It changes with each boot.
    pub(super) run: u64,
}

/// The files of a volume, and what is known about them.
#[derive(Clone)]
pub(super) struct Directory {
    /// The volume, of which only the identity is set.
    pub(super) volume: Volume,
    pub(super) role: Role,
    pub(super) content: Content,
    /// The instant that it shows; `None` if it is incomplete.
    pub(super) taken_at: Option<Timestamp>,
    /// The generation that its volume had at that instant.
    pub(super) generation: u64,
    /// The generation of a live volume.
    pub(super) live_generation: u64,
    pub(super) lineage: Lineage,
    /// The instant of the last capture of a live volume for its replicas.
    pub(super) captured_at: Timestamp,
    pub(super) origin: Origin,
    /// Whether it has a checksum that its rows still match.
    pub(super) matches_checksum: bool,
}

/// Everything that a copy takes from its volume.
#[derive(Clone, Default)]
pub(super) struct Content {
    pub(super) rows: Vec<Row>,
    /// The version of the last migration.
    pub(super) schema: u32,
    pub(super) provenance: Option<StoredProvenance>,
}

/// Why a copy exists.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Requested,
    Replicated,
    Diverged,
}

impl Directory {
    pub(super) fn new(
        volume: &Volume,
        role: Role,
        content: Content,
        taken_at: Option<Timestamp>,
    ) -> Directory {
        Directory {
            volume: volume.clone(),
            role,
            content,
            taken_at,
            generation: 0,
            live_generation: 0,
            lineage: Lineage::default(),
            captured_at: Timestamp::EPOCH,
            origin: Origin::Requested,
            matches_checksum: false,
        }
    }

    fn missing_marks(&self, orders: &VolumeOrders) -> Vec<StoredMark> {
        orders.missing_marks(&self.volume.id, &self.lineage, self.live_generation)
    }
}

impl Disk {
    pub(super) fn new(node: Node) -> Disk {
        Disk {
            node,
            state: scenario::Disk::Good,
            copies: Vec::new(),
            image: Vec::new(),
            run: (node.index() as u64) << 32,
        }
    }

    pub(super) fn require_writable(&self) -> Result<(), NodeError> {
        match self.state {
            scenario::Disk::Good => Ok(()),
            scenario::Disk::Full => Err(NodeError::DiskFull),
            scenario::Disk::ReadOnly => Err(NodeError::ReadOnly),
        }
    }

    /// Returns the volume that containers mount under this name.
    pub(super) fn live(&self, name: &str) -> Option<&Directory> {
        let mut copies = self.copies.iter();
        copies.find(|copy| copy.role == Role::Live && copy.volume.name == name)
    }

    /// Returns a copy of this very volume, and not of another one with its name.
    pub(super) fn get(&self, volume: &Volume, role: &Role) -> Result<&Directory, NodeError> {
        let mut copies = self.copies.iter();
        let found = copies.find(|copy| copy.role == *role && copy.volume.id == volume.id);
        found.ok_or_else(|| NodeError::NoCopy {
            node: self.node.to_string(),
            role: format!("{role:?}"),
            volume: volume.name.clone(),
        })
    }

    pub(super) fn create(&mut self, name: &str, clock: Timestamp) {
        let volume = Volume {
            id: format!("{name}-{}-{}", self.node, clock.as_millis()),
            name: name.to_owned(),
            created_ns: clock.as_millis() * 1_000_000,
            ..Volume::default()
        };
        let empty = Directory::new(&volume, Role::Live, Content::default(), None);
        self.copies.push(empty);
    }

    pub(super) fn append(&mut self, name: &str, row: Row) {
        let mut copies = self.copies.iter_mut();
        let live = copies.find(|copy| copy.role == Role::Live && copy.volume.name == name);
        if self.state == scenario::Disk::Good {
            let live = live.expect("a mounted volume exists");
            live.content.rows.push(row);
            live.matches_checksum = false;
        }
    }

    /// Stores a copy in place of the one with its role.
    pub(super) fn put(&mut self, copy: Directory) -> Result<(), NodeError> {
        self.require_writable()?;
        self.remove(&copy.volume, &copy.role)?;
        self.copies.push(copy);
        Ok(())
    }

    pub(super) fn remove(&mut self, volume: &Volume, role: &Role) -> Result<(), NodeError> {
        if self.state == scenario::Disk::ReadOnly && self.get(volume, role).is_ok() {
            return self.require_writable();
        }
        self.copies
            .retain(|copy| copy.role != *role || copy.volume.id != volume.id);
        Ok(())
    }

    /// Notes that the live volume was sent completely at this instant, if the disk allows that.
    pub(super) fn mark_handed_over(&mut self, volume: &Volume, at: Timestamp) {
        if let Ok(live) = self.writable_live(volume) {
            live.taken_at = Some(at);
            live.generation = live.live_generation;
            live.matches_checksum = true;
        }
    }

    /// Notes the instant of a capture for replicas, which needs room on this disk.
    pub(super) fn note_capture(&mut self, volume: &Volume, at: Timestamp) -> Result<(), NodeError> {
        let live = self.writable_live(volume)?;
        if std::mem::replace(&mut live.captured_at, at) > at {
            live.live_generation += 1;
        }
        self.mark(volume)
    }

    /// Adds a mark to the lineage of a volume that has just been copied.
    pub(super) fn mark(&mut self, volume: &Volume) -> Result<(), NodeError> {
        let run = self.run;
        let live = self.writable_live(volume)?;
        live.lineage.advance(live.live_generation, run);
        Ok(())
    }

    /// Fails if the volume with this name lacks a mark that the orders expect.
    pub(super) fn require_current(
        &self,
        name: &str,
        orders: &VolumeOrders,
    ) -> Result<(), NodeError> {
        match self.live(name) {
            Some(live) if !live.missing_marks(orders).is_empty() => Err(NodeError::Outdated),
            _ => Ok(()),
        }
    }

    /// Returns the latest mark of the replica of a volume.
    pub(super) fn replica_mark(&self, volume: &Volume) -> Option<Mark> {
        self.get(volume, &Role::Replica).ok()?.lineage.last()
    }

    /// Turns the replica of a volume into a snapshot.
    pub(super) fn keep_diverged(&mut self, volume: &Volume) -> Result<(), NodeError> {
        let replica = self.get(volume, &Role::Replica)?.clone();
        let taken_at = replica.taken_at.unwrap_or_default();
        self.put(Directory {
            role: Role::Snapshot(format!("diverged-{}", taken_at.as_millis())),
            origin: Origin::Diverged,
            ..replica
        })?;
        self.remove(volume, &Role::Replica)
    }

    /// Lets a volume that it was about to give up begin a new generation.
    pub(super) fn resume(&mut self, volume: &Volume, generation: u64) -> Result<(), NodeError> {
        self.writable_live(volume)?.live_generation = generation;
        Ok(())
    }

    pub(super) fn writable_live(&mut self, volume: &Volume) -> Result<&mut Directory, NodeError> {
        self.require_writable()?;
        let mut copies = self.copies.iter_mut();
        let live = copies.find(|copy| copy.role == Role::Live && copy.volume.id == volume.id);
        live.ok_or_else(|| NodeError::NoVolume {
            volume: volume.name.clone(),
        })
    }

    /// Makes a copy the volume. What that had is kept as a snapshot.
    pub(super) fn activate(
        &mut self,
        volume: &Volume,
        from: &Role,
        order: &StepOrder,
        clock: Timestamp,
    ) -> Result<(), NodeError> {
        let mut copy = self.get(volume, from)?.clone();
        if copy.taken_at.is_none() || copy.taken_at != order.taken_at {
            return Err(NodeError::CopyChanged);
        }
        if copy.lineage.last().is_none() {
            let here = self.live(&volume.name).map(|live| live.lineage.clone());
            let elsewhere = order.lineages.get(&volume.id).map(Lineage::from);
            copy.lineage = here.or(elsewhere).unwrap_or_default();
        }
        if let Some(live) = self.live(&volume.name) {
            if live.volume.id != volume.id {
                return Err(NodeError::NameTaken);
            }
            let role = Role::Snapshot(format!("before-restore-{}", clock.as_millis()));
            self.put(Directory::new(
                volume,
                role,
                live.content.clone(),
                Some(clock),
            ))?;
        }
        self.put(Directory {
            role: Role::Live,
            live_generation: order.generation,
            ..copy
        })?;
        self.remove(volume, from)
    }

    /// Gives up a volume. It becomes a replica if its successor has all of it, or else a snapshot.
    pub(super) fn retire(&mut self, volume: &Volume, former: &FormerNode) -> Result<(), NodeError> {
        let Ok(live) = self.get(volume, &Role::Live).cloned() else {
            return Ok(());
        };
        let snapshot = |prefix: &str, origin| {
            let role = Role::Snapshot(format!("{prefix}-{}", former.since.as_millis()));
            Directory {
                origin,
                ..Directory::new(volume, role, live.content.clone(), Some(former.since))
            }
        };
        let kept = if live.matches_checksum
            && live.taken_at.is_some()
            && live.taken_at <= former.copied_at
        {
            Directory {
                role: Role::Replica,
                ..live
            }
        } else if former.copied_at.is_none() {
            snapshot("before-restore", Origin::Requested)
        } else {
            snapshot("diverged", Origin::Diverged)
        };
        if let Some(mark) = self.replica_mark(volume)
            && kept.role == Role::Replica
            && kept.lineage.relation(kept.generation, mark) != Relation::Ancestor
        {
            self.keep_diverged(volume)?;
        }
        self.put(kept)?;
        self.remove(volume, &Role::Live)
    }

    pub(super) fn storage(&self) -> NodeStorage {
        let live = self.copies.iter().filter(|copy| copy.role == Role::Live);
        let fault = match self.state {
            scenario::Disk::Good => "",
            scenario::Disk::Full => "full",
            scenario::Disk::ReadOnly => "read-only",
        };
        let storage = NodeStorage {
            local: live.map(|copy| copy.volume.name.clone()).collect(),
            fault: fault.to_owned(),
            ..NodeStorage::default()
        };
        storage.sorted()
    }

    /// Returns its volumes as a worker reports them. `news` says what the disk doesn't show.
    pub(super) fn report(
        &self,
        orders: &VolumeOrders,
        news: impl Fn(&Volume) -> LocalCopies,
    ) -> Vec<Volume> {
        let mut volumes = BTreeMap::new();
        for copy in &self.copies {
            if matches!(copy.role, Role::Staged(_)) {
                continue;
            }
            let id = &copy.volume.id;
            let volume = volumes.entry(id).or_insert_with(|| Volume {
                holdings: vec![news(&copy.volume)],
                ..copy.volume.clone()
            });
            let holding = &mut volume.holdings[0];
            match &copy.role {
                Role::Live => {
                    holding.live = true;
                    holding.provenance.clone_from(&copy.content.provenance);
                    holding.generation = copy.live_generation;
                    holding.lineage = Some((&copy.lineage).into());
                    holding.missing_marks = copy.missing_marks(orders);
                }
                Role::Replica => {
                    holding.replica = Some(Replica {
                        taken_at: copy.taken_at,
                        damaged: false,
                        replicated: copy.origin == Origin::Replicated,
                        generation: copy.generation,
                        mark: copy.lineage.last().map(Into::into),
                    });
                }
                Role::Snapshot(name) => holding.snapshots.push(VolumeSnapshot {
                    name: name.clone(),
                    taken_at: copy.taken_at,
                    group: vec![id.clone()],
                    provenance: copy.content.provenance.clone(),
                    diverged: copy.origin == Origin::Diverged,
                }),
                Role::Staged(_) => {}
            }
        }
        volumes.into_values().collect()
    }
}
