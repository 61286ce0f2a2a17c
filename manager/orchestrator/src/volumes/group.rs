//! The volumes that have to stay together, because the same tasks use them.

use std::collections::BTreeSet;

use super::obstacle::Obstacle;
use model::volume::Inheritance;
use model::{Task, TaskState, Volume, VolumeOperation};
use spec::Timestamp;
use store::View;

use super::newest::{
    Freshness, Newest, copy_time, earlier_volume, freshness, has_unknown_volume, is_lost, newest,
    offers_replica,
};
use crate::data::{self, User};
use crate::service::slots::{NodeCondition, may_live, node_condition, node_name};

pub(super) struct Group<'a> {
    pub(super) node_id: &'a str,
    /// Beginning with the one that it was formed around.
    pub(super) volumes: Vec<&'a Volume>,
    pub(super) users: Vec<User<'a>>,
}

impl<'a> Group<'a> {
    pub(super) fn around(view: &'a View, volume: &'a Volume) -> Group<'a> {
        let mut group = Group {
            node_id: &volume.node_id,
            volumes: vec![volume],
            users: Vec::new(),
        };
        let mut others = data::users_on(view, group.node_id);
        while let Some(at) = others
            .iter()
            .position(|other| other.sources.iter().any(|(name, _)| group.has(name)))
        {
            let user = others.remove(at);
            for (name, writes) in &user.sources {
                // Of a volume that is only read and that other nodes have too, any copy will do.
                let is_needed = (*writes || view.volumes_named(name).count() == 1)
                    && user.new_home(view, name, group.node_id).is_none();
                let found = on_node(view, name, group.node_id)
                    .filter(|volume| !volume.is_stored_elsewhere());
                group
                    .volumes
                    .extend(found.filter(|_| is_needed && !group.has(name)));
            }
            group.users.push(user);
        }
        group
    }

    /// Exactly the volumes of an operation, with their users on one of its nodes.
    pub(super) fn of(view: &'a View, operation: &VolumeOperation, node_id: &'a str) -> Group<'a> {
        let volumes = operation
            .volume_ids
            .iter()
            .filter_map(|id| view.volumes().get(id));
        let group = Group {
            node_id,
            volumes: volumes.map(AsRef::as_ref).collect(),
            users: Vec::new(),
        };
        let mut users = data::users_on(view, node_id);
        users.retain(|user| user.sources.iter().any(|(name, _)| group.has(name)));
        Group { users, ..group }
    }

    /// Whether one of its volumes has this name, or stands for this path.
    pub(super) fn has(&self, source: &str) -> bool {
        let mut own = self.volumes.iter().flat_map(|volume| volume.sources());
        own.any(|own| own == source)
    }

    /// Whether the cluster was restored without its node.
    pub(super) fn awaits_restore(&self) -> bool {
        let mut volumes = self.volumes.iter();
        volumes.any(|volume| volume.inheritance() == Inheritance::AwaitsRestore)
    }

    /// Whether its node answers, and has the newest data of all its volumes.
    pub(super) fn is_available(&self, view: &View) -> bool {
        self.volumes
            .iter()
            .all(|volume| volume.node_id == self.node_id && newest(view, volume) == Newest::AtHome)
    }

    /// Whether its node has data that is newer than any replica, and can still send it. A node with
    /// a read-only disk counts until a move has failed.
    pub(super) fn can_move(&self, view: &View) -> bool {
        let has_failed = self
            .volumes
            .iter()
            .any(|volume| !volume.stay_reason.is_empty());
        self.is_available(view) && !(has_failed && has_broken_disk(view, self.node_id))
    }

    /// Fails if a node that answers has newer data than the copies of `node_id`.
    pub(super) fn require_newest(&self, view: &View, node_id: &str) -> Result<(), Obstacle> {
        for volume in &self.volumes {
            if let Newest::LiveOn(other) = newest(view, volume) {
                return Err(Obstacle::NewerOriginal {
                    node: node_name(view, other),
                });
            }
        }
        let Some(first) = self.volumes.first() else {
            return Ok(());
        };
        let mut others = first.holdings.iter().map(|holding| &holding.node_id);
        let newer = others.find(|other| {
            offers_replica(view, other)
                && self.freshness(view, other) > self.freshness(view, node_id)
        });
        newer.map_or(Ok(()), |other| {
            Err(Obstacle::NewerCopy {
                node: node_name(view, other),
                volume: first.name.clone(),
            })
        })
    }

    /// Says how new the copies of a node are, if it has all and they agree.
    pub(super) fn freshness(&self, view: &View, node_id: &str) -> Option<Freshness> {
        self.copy_time(view, node_id)?;
        let volumes = self.volumes.iter();
        volumes
            .filter_map(|volume| freshness(view, volume, node_id))
            .max()
    }

    /// Whether the copies of a node are live volumes, and no replicas.
    pub(super) fn was_on(&self, view: &View, node_id: &str) -> bool {
        let mut volumes = self.volumes.iter();
        volumes.all(|volume| {
            earlier_volume(view, volume, node_id).is_some()
                || has_unknown_volume(view, volume, node_id)
        })
    }

    /// Whether its node answers and has all its volumes, although a copy or a backup of one is
    /// newer. A person has to choose then.
    pub(super) fn is_disputed(&self, view: &View) -> bool {
        let is_here = |volume: &&Volume| {
            volume.is_live_on(self.node_id) && !matches!(newest(view, volume), Newest::LiveOn(_))
        };
        !is_lost(view, self.node_id) && self.volumes.iter().all(is_here) && !self.is_available(view)
    }

    pub(super) fn relocation(&self, view: &'a View) -> Option<&'a VolumeOperation> {
        self.volumes
            .iter()
            .find_map(|volume| relocation_of(view, volume))
    }

    /// The tasks of its users on its node that have not ended.
    pub(super) fn tasks(&self, view: &'a View) -> impl Iterator<Item = (&User<'a>, &'a Task)> {
        self.users.iter().flat_map(move |user| {
            let tasks = view.tasks_of(&user.service.id).map(AsRef::as_ref);
            let own =
                tasks.filter(move |task| task.slot == user.slot && task.node_id == self.node_id);
            own.filter(|task| !task.status.state().is_final())
                .map(move |task| (user, task))
        })
    }

    /// Returns those of the group's [tasks](Group::tasks) that can write to one of its volumes.
    pub(super) fn writers(&self, view: &'a View) -> impl Iterator<Item = (&User<'a>, &'a Task)> {
        self.tasks(view).filter(|(user, _)| {
            user.sources
                .iter()
                .any(|(name, writes)| *writes && self.has(name))
        })
    }

    /// The name of a container that is no task, and writes to one of its volumes without a lease.
    pub(super) fn unleased_container(&self) -> Option<&'a str> {
        let mut holdings = self
            .volumes
            .iter()
            .filter_map(|volume| volume.on(self.node_id));
        holdings.find_map(|holding| holding.unleased_writer.as_deref())
    }

    /// A job is not interrupted for a relocation.
    pub(super) fn running_job(&self, view: &'a View) -> Option<String> {
        let found = self.tasks(view).find(|(user, task)| {
            user.service.spec.is_job()
                && task.desired_state() == TaskState::Running
                && may_live(view, task)
        });
        found.map(|(user, _)| user.name())
    }

    /// The instant that a node's replicas show, if it has all and they agree.
    pub(super) fn replica_time(&self, node_id: &str) -> Option<Timestamp> {
        self.common_instant(|volume| volume.replica_time(node_id))
    }

    /// The instant that a node's copies show, if it has all and they agree.
    pub(super) fn copy_time(&self, view: &View, node_id: &str) -> Option<Timestamp> {
        self.common_instant(|volume| copy_time(view, volume, node_id))
    }

    fn common_instant(
        &self,
        instant_of: impl Fn(&Volume) -> Option<Timestamp>,
    ) -> Option<Timestamp> {
        let mut instants = self.volumes.iter().map(|volume| instant_of(volume));
        let first = instants.next()??;
        instants.all(|other| other == Some(first)).then_some(first)
    }

    /// Returns its volumes that are folders of a project, each with its path.
    pub(super) fn folders(&self) -> impl Iterator<Item = (&'a Volume, &'a str)> {
        let volumes = self.volumes.iter().copied();
        volumes.filter_map(|volume| Some((volume, volume.folder()?)))
    }

    /// Fails unless all users can be stopped, and then start again where the volumes are.
    pub(super) fn require_followers(&self) -> Result<(), Obstacle> {
        match self.users.iter().find(|user| !user.follows_data()) {
            Some(user) => Err(Obstacle::WouldNotFollow { slot: user.name() }),
            None => Ok(()),
        }
    }

    /// Fails unless a move or a failover can take its users elsewhere with all their data. Only a
    /// restore writes to the directories of another node.
    pub(super) fn require_portable(&self, view: &View) -> Result<(), Obstacle> {
        self.require_complete(view)?;
        match self.volumes.iter().find_map(|volume| volume.directory()) {
            Some(path) => Err(Obstacle::Directory {
                path: path.to_owned(),
            }),
            None => Ok(()),
        }
    }

    /// Fails if the users would leave data behind on this node.
    pub(super) fn require_complete(&self, view: &View) -> Result<(), Obstacle> {
        self.require_followers()?;
        let is_remote = |name: &str| {
            view.nodes()
                .get(self.node_id)
                .is_some_and(|node| node.has_remote_volume(name))
        };
        for user in &self.users {
            let mut sources = user
                .sources
                .iter()
                .filter(|(name, _)| user.new_home(view, name, self.node_id).is_none());
            if let Some((source, _)) =
                sources.find(|(name, writes)| *writes && !self.has(name) && !is_remote(name))
            {
                let advice = if data::is_path(source) {
                    "; mount it read-only, or use a volume"
                } else {
                    ""
                };
                return Err(Obstacle::OtherData {
                    slot: user.name(),
                    data: source.to_owned(),
                    advice,
                });
            }
        }
        Ok(())
    }
}

pub(super) fn is_up(view: &View, node_id: &str) -> bool {
    !node_id.is_empty()
        && !matches!(
            node_condition(view, node_id),
            NodeCondition::Down | NodeCondition::Gone
        )
}

/// Whether the disk of a node is read-only or has failed.
pub(super) fn has_broken_disk(view: &View, node_id: &str) -> bool {
    view.nodes()
        .get(node_id)
        .is_some_and(|node| node.has_broken_disk())
}

/// Whether a slot expects a volume with this name on a node.
pub(super) fn is_claimed(view: &View, name: &str, node_id: &str) -> bool {
    view.claims_to(name)
        .any(|claim| data::node_of(view, claim) == node_id)
}

/// The volume that a name stands for on a node. Others with that name were removed before.
pub(super) fn on_node<'a>(view: &'a View, name: &str, node_id: &str) -> Option<&'a Volume> {
    let here = view
        .volumes_named(name)
        .filter(|volume| volume.node_id == node_id);
    here.max_by_key(|volume| (volume.is_live_on(node_id), volume.created_ns))
        .map(AsRef::as_ref)
}

/// The volumes that a name can stand for: those that slots use, or else those that still exist.
pub(super) fn named<'a>(view: &'a View, name: &str) -> Vec<&'a Volume> {
    let nodes: BTreeSet<_> = view
        .volumes_named(name)
        .map(|volume| &volume.node_id)
        .collect();
    let mut found: Vec<_> = nodes
        .into_iter()
        .filter_map(|id| on_node(view, name, id))
        .collect();
    let rank = |volume: &&Volume| {
        let claims = view
            .claims_to(name)
            .filter(|claim| data::node_of(view, claim) == volume.node_id);
        let is_active = claims.map(|claim| data::is_active(view, claim)).max();
        (
            is_active,
            is_active.is_some() || volume.is_live_on(&volume.node_id),
        )
    };
    let best = found.iter().map(rank).max();
    found.retain(|volume| Some(rank(volume)) == best);
    found
}

/// The operations on a volume, also those that have ended.
pub(super) fn operations_on<'a>(
    view: &'a View,
    volume: &Volume,
) -> impl Iterator<Item = &'a VolumeOperation> {
    view.operations()
        .iter()
        .map(AsRef::as_ref)
        .filter(|operation| operation.volume_ids.contains(&volume.id))
}

/// The move, failover or restore of a volume that is under way.
pub fn relocation_of<'a>(view: &'a View, volume: &Volume) -> Option<&'a VolumeOperation> {
    operations_on(view, volume)
        .find(|operation| operation.kind().relocates() && !operation.has_ended())
}
