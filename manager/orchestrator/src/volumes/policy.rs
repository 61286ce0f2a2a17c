//! Finds the volumes that the policies of services are about.

use std::collections::{BTreeMap, BTreeSet};

use model::volume::{BackupAccess, BackupPolicy, ReplicationPolicy};
use model::{Service, Volume, VolumePolicy};
use store::View;

use super::group::{Group, named};
use crate::data;

/// The policies in force, by the ID of the volume.
pub struct Policies<'a> {
    pub(super) backups: BTreeMap<&'a str, (&'a Volume, &'a BackupPolicy)>,
    /// A policy of one volume holds for its whole group, because the tasks need all of it.
    pub(super) replicated: Vec<(Group<'a>, ReplicationPolicy)>,
    /// The volumes that are left out because they have the name of an older volume with a policy.
    pub(super) left_out: BTreeSet<&'a str>,
}

impl<'a> Policies<'a> {
    /// Collects the policies of all services. Of several volumes with one name, the oldest keeps
    /// its policy.
    pub fn of(view: &'a View) -> Policies<'a> {
        let mut policies = Policies {
            backups: BTreeMap::new(),
            replicated: Vec::new(),
            left_out: BTreeSet::new(),
        };
        let all = view.services().iter().flat_map(|service| {
            let policies = of_service(service).into_iter();
            policies.map(move |(name, policy)| (service, name, policy))
        });
        for (service, name, policy) in all {
            let mut found = named(view, &name);
            found.retain(|volume| may_hold(view, service, volume));
            found.sort_by_key(|volume| volume.created_ns);
            if let [volume, ref later @ ..] = found[..]
                && !volume.is_stored_elsewhere()
            {
                policies
                    .left_out
                    .extend(later.iter().map(|volume| &*volume.id));
                policies.backups.extend(
                    policy
                        .backup
                        .as_ref()
                        .map(|backup| (&*volume.id, (volume, backup))),
                );
                if let Some(replication) = policy.replication {
                    policies.replicate(view, volume, replication);
                }
            }
        }
        policies
    }

    fn replicate(&mut self, view: &'a View, volume: &'a Volume, wanted: ReplicationPolicy) {
        let mut groups = self.replicated.iter_mut();
        match groups.find(|(group, _)| group.volumes.iter().any(|member| member.id == volume.id)) {
            None => self.replicated.push((Group::around(view, volume), wanted)),
            // The stricter one wins, and a volume without failover allows none.
            Some((_, known)) => {
                *known = ReplicationPolicy {
                    copies: known.copies.max(wanted.copies),
                    every_ms: known.every_ms.min(wanted.every_ms),
                    failover_age_ms: known.failover_age_ms.min(wanted.failover_age_ms),
                    bandwidth: known.bandwidth.min(wanted.bandwidth),
                };
            }
        }
    }

    pub(super) fn backup(&self, volume: &Volume) -> Option<&'a BackupPolicy> {
        self.backups.get(&*volume.id).map(|(_, policy)| *policy)
    }

    /// Returns what a node needs to reach the backups of a volume, without its nested volumes.
    pub(super) fn access(&self, view: &View, volume: &Volume) -> Option<BackupAccess> {
        let policy = self.backup(volume)?;
        let history = Some(&volume.backups).filter(|history| history.to == policy.to);
        Some(BackupAccess {
            secret: view.secrets().named(&policy.secret)?.spec.clone(),
            policy: policy.clone(),
            volume: volume.identity(),
            history: history.cloned().unwrap_or_default(),
            nested: Vec::new(),
            owner_id: volume.backup_owner().to_owned(),
            drill_task_ids: Vec::new(),
        })
    }

    pub(super) fn replication(&self, volume: &Volume) -> Option<&(Group<'a>, ReplicationPolicy)> {
        self.replicated
            .iter()
            .find(|(group, _)| group.volumes.iter().any(|member| member.id == volume.id))
    }
}

/// Returns the tasks whose containers the drill of a volume may copy. Its check is a command, so it
/// only gets the secrets and rights that were deployed together with it: not those of another
/// writer, or of an earlier revision.
pub(super) fn drill_tasks(view: &View, volume: &Volume, policy: &BackupPolicy) -> Vec<String> {
    let authors = view.services().iter().filter(|service| {
        let own = of_service(service).remove(&volume.name);
        own.is_some_and(|own| own.backup.as_ref() == Some(policy))
    });
    let tasks = authors.flat_map(|service| {
        view.tasks_of(&service.id)
            .filter(|task| task.revision == service.revision && task.node_id == volume.node_id)
    });
    tasks.map(|task| task.id.clone()).collect()
}

/// Returns whether a volume can be that of a service. Any node can report a volume with any name,
/// and a policy would give it the secret of the backups. So the leader must have placed a task with
/// it, or the service must be allowed on its node.
fn may_hold(view: &View, service: &Service, volume: &Volume) -> bool {
    let node = view.nodes().get(&volume.node_id);
    // A claim also follows a host that joins under the name of its node, which proves nothing.
    let mut claims = view.claims_to(&volume.name);
    claims.any(|claim| claim.node_id == volume.node_id)
        || node.is_none_or(|node| data::suits(&service.spec.task, node))
}

/// The policies of a service, by the name of the volume. Each slot may have a volume of its own.
pub(super) fn of_service(service: &Service) -> BTreeMap<String, &VolumePolicy> {
    let policies = service.spec.volumes.iter().filter(|_| !service.removing);
    let of_slots = policies.flat_map(|policy| {
        let slots = if data::has_placeholder(&policy.source) {
            data::slot_count(service)
        } else {
            1
        };
        (1..=slots.max(1))
            .filter_map(move |slot| Some((data::expand(&policy.source, service, slot)?, policy)))
    });
    of_slots.collect()
}
