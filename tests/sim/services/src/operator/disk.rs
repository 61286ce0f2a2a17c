//! The volumes and copies of a simulated host. The methods follow those of `Engine`.

use std::collections::BTreeMap;

use model::volume::{FormerNode, Holding, Replica, VolumeSnapshot};
use model::{NodeStorage, Volume};
use scenario::{Node, Role, Row};

pub(super) struct Disk {
    node: Node,
    pub(super) state: scenario::Disk,
    pub(super) copies: Vec<Directory>,
}

/// The files of a volume, and what is known about them.
#[derive(Clone)]
pub(super) struct Directory {
    /// Only its identity is set.
    pub(super) volume: Volume,
    pub(super) role: Role,
    pub(super) rows: Vec<Row>,
    /// The instant that it shows; 0 if it is incomplete.
    pub(super) taken_ms: i64,
    pub(super) origin: Origin,
    /// Whether it has a checksum that its rows still match.
    pub(super) matches_checksum: bool,
}

/// Why a copy exists.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Requested,
    Replicated,
    Diverged,
}

impl Directory {
    pub(super) fn new(volume: &Volume, role: Role, rows: Vec<Row>, taken_ms: i64) -> Directory {
        Directory {
            volume: volume.clone(),
            role,
            rows,
            taken_ms,
            origin: Origin::Requested,
            matches_checksum: false,
        }
    }
}

impl Disk {
    pub(super) fn new(node: Node) -> Disk {
        Disk {
            node,
            state: scenario::Disk::Good,
            copies: Vec::new(),
        }
    }

    pub(super) fn require_writable(&self) -> Result<(), String> {
        match self.state {
            scenario::Disk::Good => Ok(()),
            scenario::Disk::Full => Err("no space left on device".to_owned()),
            scenario::Disk::ReadOnly => Err("read-only file system".to_owned()),
        }
    }

    /// Returns the volume that containers mount under this name.
    pub(super) fn live(&self, name: &str) -> Option<&Directory> {
        let mut copies = self.copies.iter();
        copies.find(|copy| copy.role == Role::Live && copy.volume.name == name)
    }

    /// Returns a copy of this very volume, and not of another one with its name.
    pub(super) fn get(&self, volume: &Volume, role: &Role) -> Result<&Directory, String> {
        let mut copies = self.copies.iter();
        let found = copies.find(|copy| copy.role == *role && copy.volume.id == volume.id);
        found.ok_or_else(|| format!("{} has no {role:?} of {}", self.node, volume.name))
    }

    pub(super) fn create(&mut self, name: &str, clock_ms: i64) {
        let volume = Volume {
            id: format!("{name}-{}-{clock_ms}", self.node),
            name: name.to_owned(),
            created_ns: clock_ms * 1_000_000,
            ..Volume::default()
        };
        let empty = Directory::new(&volume, Role::Live, Vec::new(), 0);
        self.copies.push(empty);
    }

    pub(super) fn append(&mut self, name: &str, row: Row) {
        let mut copies = self.copies.iter_mut();
        let live = copies.find(|copy| copy.role == Role::Live && copy.volume.name == name);
        if self.state == scenario::Disk::Good {
            let live = live.expect("a mounted volume exists");
            live.rows.push(row);
            live.matches_checksum = false;
        }
    }

    /// Stores a copy in place of the one with its role.
    pub(super) fn put(&mut self, copy: Directory) -> Result<(), String> {
        self.require_writable()?;
        self.remove(&copy.volume, &copy.role)?;
        self.copies.push(copy);
        Ok(())
    }

    pub(super) fn remove(&mut self, volume: &Volume, role: &Role) -> Result<(), String> {
        if self.state == scenario::Disk::ReadOnly && self.get(volume, role).is_ok() {
            return self.require_writable();
        }
        self.copies
            .retain(|copy| copy.role != *role || copy.volume.id != volume.id);
        Ok(())
    }

    /// Notes that the live volume was sent completely at this instant.
    pub(super) fn mark_handed_over(&mut self, volume: &Volume, at_ms: i64) -> Result<(), String> {
        let rows = self.get(volume, &Role::Live)?.rows.clone();
        self.put(Directory {
            matches_checksum: true,
            ..Directory::new(volume, Role::Live, rows, at_ms)
        })
    }

    /// Makes a copy the volume. What that had is kept as a snapshot.
    pub(super) fn activate(
        &mut self,
        volume: &Volume,
        from: &Role,
        taken_ms: i64,
        clock_ms: i64,
    ) -> Result<(), String> {
        let copy = self.get(volume, from)?.clone();
        if copy.taken_ms != taken_ms || taken_ms == 0 {
            return Err("its copy has changed since it was checked".to_owned());
        }
        if let Some(live) = self.live(&volume.name) {
            if live.volume.id != volume.id {
                return Err("this host has another volume with that name".to_owned());
            }
            let role = Role::Snapshot(format!("before-restore-{clock_ms}"));
            self.put(Directory::new(volume, role, live.rows.clone(), clock_ms))?;
        }
        self.put(Directory {
            role: Role::Live,
            ..copy
        })?;
        self.remove(volume, from)
    }

    /// Gives up a volume. It becomes a replica if its successor has all of it, or else a snapshot.
    pub(super) fn retire(&mut self, volume: &Volume, former: &FormerNode) -> Result<(), String> {
        let Ok(live) = self.get(volume, &Role::Live).cloned() else {
            return Ok(());
        };
        let snapshot = |prefix: &str, origin| {
            let role = Role::Snapshot(format!("{prefix}-{}", former.since_ms));
            Directory {
                origin,
                ..Directory::new(volume, role, live.rows.clone(), former.since_ms)
            }
        };
        let kept = if live.matches_checksum && (1..=former.copied_ms).contains(&live.taken_ms) {
            Directory {
                role: Role::Replica,
                ..live
            }
        } else if former.copied_ms == 0 {
            snapshot("before-restore", Origin::Requested)
        } else {
            snapshot("diverged", Origin::Diverged)
        };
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

    /// Returns its volumes as a worker reports them. `errors` is by the ID of the volume.
    pub(super) fn report(&self, errors: &BTreeMap<String, String>) -> Vec<Volume> {
        let mut volumes = BTreeMap::new();
        for copy in &self.copies {
            if matches!(copy.role, Role::Staged(_)) {
                continue;
            }
            let id = &copy.volume.id;
            let volume = volumes.entry(id).or_insert_with(|| Volume {
                holdings: vec![Holding {
                    error: errors.get(id).cloned().unwrap_or_default(),
                    ..Holding::default()
                }],
                ..copy.volume.clone()
            });
            let holding = &mut volume.holdings[0];
            match &copy.role {
                Role::Live => holding.live = true,
                Role::Replica => {
                    holding.replica = Some(Replica {
                        taken_ms: copy.taken_ms,
                        damaged: false,
                        replicated: copy.origin == Origin::Replicated,
                    });
                }
                Role::Snapshot(name) => holding.snapshots.push(VolumeSnapshot {
                    name: name.clone(),
                    taken_ms: copy.taken_ms,
                    group: vec![id.clone()],
                    diverged: copy.origin == Origin::Diverged,
                }),
                Role::Staged(_) => {}
            }
        }
        volumes.into_values().collect()
    }
}
