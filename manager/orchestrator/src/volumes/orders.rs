//! What each node has to do about volumes.

use std::collections::BTreeMap;

use model::OperationKind::{Drill, Move, Remove, Restore};
use model::OperationPhase::{Activate, Copy, Finish, Prepare, Start, Stop};
use model::volume::{
    BackupAccess, ExpectedMarks, IncomingVolumes, LocalCopies, NestedMount, ReplicationOrder,
    ReplicationPolicy, Retirement, StandbyImage, StepOrder, StoredLineage, VolumePeer,
};
use model::{ClaimState, ContainerSpec, Service, Volume, VolumeOperation, VolumeOrders};
use safeguards::lineage::Relation;
use store::View;

use super::coverage::nested;
use super::descent::{expected_marks, relation};
use super::group::{Group, has_broken_disk, is_claimed, on_node, relocation_of};
use super::newest::{Newest, earlier_volume, former, freshness, is_ahead, is_lost, newest};
use super::policy::{Policies, drill_tasks};
use super::provenance;
use super::target::holders;
use crate::service::slots::node_name;

/// The orders of all nodes that have any, by node ID.
pub fn orders(view: &View) -> BTreeMap<String, VolumeOrders> {
    let mut orders = Orders {
        view,
        by_node: BTreeMap::new(),
    };
    if view.volumes().is_empty() {
        return orders.by_node;
    }
    let policies = Policies::of(view);
    for operation in view
        .operations()
        .iter()
        .filter(|operation| !operation.has_ended())
    {
        orders.operation(&policies, operation);
    }
    for (group, policy) in &policies.replicated {
        orders.replication(group, *policy);
        orders.failover(group, *policy);
    }
    for volume in view.volumes().iter() {
        let has_user = crate::data::has_user(view, &volume.name, &volume.node_id);
        if has_user {
            orders.of(&volume.node_id).needed.push(volume.id.clone());
        }
        if volume.is_outdated() || (has_user && can_be_brought_back(view, volume)) {
            orders.of(&volume.node_id).held.push(volume.name.clone());
        }
        if let Some(order) = provenance::order(view, volume) {
            orders.of(&volume.node_id).provenances.push(order);
        }
        let marks = expected_marks(view, volume);
        if !marks.is_empty() {
            orders.of(&volume.node_id).expected.push(ExpectedMarks {
                volume: volume.identity(),
                marks,
            });
        }
        for holding in &volume.holdings {
            // A second live volume may be the newer one, or have writes that the first lacks.
            // The snapshots of a needed volume only expire when the managers say so.
            let has_files = holding.live || !holding.snapshots.is_empty();
            if has_user && has_files && holding.node_id != volume.node_id {
                orders.of(&holding.node_id).needed.push(volume.id.clone());
            }
            if let Some(retirement) = retirement(view, volume, holding) {
                orders.of(&holding.node_id).retirements.push(retirement);
            } else if has_diverged(view, volume, holding) {
                orders.of(&holding.node_id).diverged.push(volume.identity());
            } else if is_surplus(view, &policies, volume, holding) {
                orders.of(&holding.node_id).surplus.push(volume.identity());
            }
        }
    }
    orders.by_node
}

/// Whether a node has lost a volume that slots have used, and a copy or a backup of it is left.
fn can_be_brought_back(view: &View, volume: &Volume) -> bool {
    let home = &volume.node_id;
    let mut claims = view.claims_to(&volume.name);
    let mut holdings = volume.holdings.iter();

    !volume.is_live_on(home)
        && on_node(view, &volume.name, home).is_some_and(|current| current.id == volume.id)
        && claims.any(|claim| claim.node_id == *home && claim.state() == ClaimState::Used)
        && (volume.backups.last_good.is_some() || holdings.any(|holding| holding.replica.is_some()))
}

/// The images that a node needs for the tasks that come with volumes, or would at a failover.
pub(crate) fn upcoming_images<'a>(
    view: &'a View,
    node_id: &'a str,
) -> impl Iterator<Item = &'a str> {
    let coming = view.operations().iter().filter(move |operation| {
        operation.to == node_id && operation.kind().relocates() && !operation.has_ended()
    });
    let users = coming.flat_map(move |operation| {
        Group::of(
            view,
            operation,
            if operation.phase() < Start {
                &operation.from
            } else {
                &operation.to
            },
        )
        .users
    });
    let replicated = Policies::of(view).replicated.into_iter();
    let held = replicated.filter(move |(group, policy)| {
        let holders = holders(view, group, policy.copies);
        holders.iter().any(|node| node.id == node_id)
    });
    let users = users.chain(held.flat_map(|(group, _)| group.users));
    users.flat_map(|user| user.service.spec.task.container.named_images())
}

/// Returns only those parts of a service's container that are needed to pull its images.
fn image_of(service: &Service) -> ContainerSpec {
    let container = &service.spec.task.container;
    ContainerSpec {
        image: container.image.clone(),
        mounts: container
            .mounts
            .iter()
            .filter(|mount| mount.image().is_some())
            .cloned()
            .collect(),
        pull: container.pull.clone(),
        registry_auth: container.registry_auth.clone(),
        ..ContainerSpec::default()
    }
}

struct Orders<'a> {
    view: &'a View,
    by_node: BTreeMap<String, VolumeOrders>,
}

impl Orders<'_> {
    fn of(&mut self, node_id: &str) -> &mut VolumeOrders {
        self.by_node.entry(node_id.to_owned()).or_default()
    }

    fn peer(&self, node_id: &str) -> VolumePeer {
        let address = self
            .view
            .nodes()
            .get(node_id)
            .map(|node| node.status.address.clone());
        VolumePeer {
            node_id: node_id.to_owned(),
            name: node_name(self.view, node_id),
            address: address.unwrap_or_default(),
        }
    }

    fn operation(&mut self, policies: &Policies<'_>, operation: &VolumeOperation) {
        let VolumeOperation {
            id,
            from,
            to,
            request,
            ..
        } = operation;
        let view = self.view;
        let kind = operation.kind();
        let phase = operation.phase();
        let group = Group::of(view, operation, from);
        let volumes: Vec<_> = group
            .volumes
            .iter()
            .map(|volume| volume.identity())
            .collect();
        for node in [from, to] {
            self.of(node).operations.push(id.clone());
            // A node waits for the last containers of a volume only if that is not needed.
            if kind != Remove {
                self.of(node)
                    .needed
                    .extend_from_slice(&operation.volume_ids);
            }
        }
        if kind == Move && matches!(phase, Copy | Stop | Finish) {
            self.of(to).incoming.push(IncomingVolumes {
                from: from.clone(),
                operation: id.clone(),
                volumes: volumes.clone(),
            });
        }
        let is_arriving = phase == Prepare && kind.relocates() && from != to;
        // What the target has from earlier is put aside first.
        let is_retiring = |volume: &&Volume| {
            volume
                .on(to)
                .is_some_and(|on| on.error.is_empty() && retirement(view, volume, on).is_some())
        };
        let Some(actor) = operation
            .actor()
            .filter(|_| !(is_arriving && group.volumes.iter().any(is_retiring)))
        else {
            return;
        };
        let users = group
            .users
            .iter()
            .filter(|user| is_arriving && user.should_run());
        let containers = users.map(|user| image_of(user.service));
        let sources = operation.source_ids.iter();
        let sources: Vec<&Volume> = sources
            .filter_map(|id| Some(&**view.volumes().get(id)?))
            .collect();
        let backups = if request.uses_backups() && phase == Prepare {
            backups(view, policies, operation, &group.volumes, &sources)
        } else {
            Vec::new()
        };
        let step = StepOrder {
            operation: id.clone(),
            phase: phase.into(),
            request: request.clone(),
            generation: group
                .volumes
                .iter()
                .map(|volume| volume.generation)
                .max()
                .unwrap_or(0),
            volumes,
            taken_at: operation.taken_at,
            reuses_volumes: operation.reuses_volumes,
            target: self.peer(to),
            containers: containers.collect(),
            backups,
            sources: sources.iter().map(|source| source.identity()).collect(),
            automatic: operation.automatic,
            keeps_volumes: operation.keeps_volumes(),
            lineages: replaced_lineages(view, operation, &group.volumes),
        };
        self.of(actor).steps.push(step);
    }

    /// Prepares the nodes for the loss of a group's node.
    fn failover(&mut self, group: &Group<'_>, policy: ReplicationPolicy) {
        if policy.failover_age_ms > 0 {
            let ids = group.volumes.iter().map(|volume| volume.id.clone());
            self.of(group.node_id).leased.extend(ids);
        }
        for node in holders(self.view, group, policy.copies) {
            let images = group.users.iter().map(|user| StandbyImage {
                volume_id: group.volumes[0].id.clone(),
                container: image_of(user.service),
            });
            self.of(&node.id).standby.extend(images);
        }
    }

    fn replication(&mut self, group: &Group<'_>, policy: ReplicationPolicy) {
        let view = self.view;
        // After a restore or a failover, the replicas stay as they are until the tasks work.
        if !group.is_available(view)
            || group
                .relocation(view)
                .is_some_and(|operation| operation.phase() >= Stop)
        {
            return;
        }
        let mut volumes: Vec<_> = group
            .volumes
            .iter()
            .map(|volume| volume.identity())
            .collect();
        volumes.sort_by(|one, other| one.name.cmp(&other.name));
        let mut peers = Vec::new();
        for node in holders(view, group, policy.copies) {
            // What the node has to keep is put aside first.
            let is_in_the_way = |volume: &&Volume| {
                let holding = volume.on(&node.id);
                holding.is_some_and(|holding| holding.live || has_diverged(view, volume, holding))
            };
            if !group.volumes.iter().any(is_in_the_way) {
                peers.push(self.peer(&node.id));
                let from = group.node_id.to_owned();
                self.of(&node.id).incoming.push(IncomingVolumes {
                    from,
                    operation: String::new(),
                    volumes: volumes.clone(),
                });
            }
        }
        peers.sort_by(|one, other| one.name.cmp(&other.name));
        self.of(group.node_id).replications.push(ReplicationOrder {
            volumes,
            policy,
            peers,
        });
    }
}

/// Returns the access to the backups of each of an operation's `volumes` that has any, or else to
/// those of the volume that it is restored from.
fn backups(
    view: &View,
    policies: &Policies<'_>,
    operation: &VolumeOperation,
    volumes: &[&Volume],
    sources: &[&Volume],
) -> Vec<BackupAccess> {
    let access = |(source, volume): (&&Volume, &&Volume)| {
        let mut access = policies.access(view, source)?;
        if operation.kind() == Drill {
            access.drill_task_ids = drill_tasks(view, volume, &access.policy);
        }
        let mut inner = nested(view, volume, &access.policy.without);
        if operation.kind() == Restore {
            inner.retain(|nested| operation.volume_ids.contains(&nested.volume.id));
        }
        access.nested.extend(inner.iter().map(|nested| NestedMount {
            path: nested.path.display().to_string(),
            volume: nested.volume.identity(),
        }));
        Some(access)
    };
    let owners = if operation.request.source.is_empty() {
        volumes
    } else {
        sources
    };
    owners.iter().zip(volumes).filter_map(access).collect()
}

/// Returns the lineages of the files that a restore replaces, unless these are lost.
fn replaced_lineages(
    view: &View,
    operation: &VolumeOperation,
    volumes: &[&Volume],
) -> BTreeMap<String, StoredLineage> {
    if operation.kind() != Restore || is_lost(view, &operation.from) {
        return BTreeMap::new();
    }

    let lineage = |volume: &&Volume| {
        let lineage = volume.on(&operation.from)?.lineage.clone()?;
        Some((volume.id.clone(), lineage))
    };
    volumes.iter().filter_map(lineage).collect()
}

fn retirement(view: &View, volume: &Volume, holding: &LocalCopies) -> Option<Retirement> {
    let node = view
        .nodes()
        .get(&holding.node_id)
        .filter(|_| holding.live)?;
    let former = former(volume, node)?.clone();
    let is_taking_over = relocation_of(view, volume).is_some_and(|operation| {
        operation.to == node.id
            && (operation.reuses_volumes || (Copy..=Activate).contains(&operation.phase()))
    });
    let is_needed = is_taking_over
        || is_claimed(view, &volume.name, &node.id)
        || !volume.is_live_on(&volume.node_id)
        || newest(view, volume) == Newest::LiveOn(&node.id)
        || is_ahead(view, volume, &node.id)
        // These files may be the best copy that is left.
        || (is_lost(view, &volume.node_id) && earlier_volume(view, volume, &node.id).is_some());
    (!is_needed).then(|| Retirement {
        volume: volume.identity(),
        former,
    })
}

/// Whether a replica has writes that were given up, so that it becomes a snapshot. While the volume
/// is not in good order, it may still be needed for a failover.
fn has_diverged(view: &View, volume: &Volume, holding: &LocalCopies) -> bool {
    relation(view, volume, holding) == Relation::Diverged
        && newest(view, volume) == Newest::AtHome
        && relocation_of(view, volume).is_none()
}

fn is_surplus(
    view: &View,
    policies: &Policies<'_>,
    volume: &Volume,
    holding: &LocalCopies,
) -> bool {
    let Some(replica) = holding.replica else {
        return false;
    };
    let answers = view
        .nodes()
        .get(&volume.node_id)
        .is_some_and(|node| !node.status.unreachable);
    if !answers
        || relation(view, volume, holding) != Relation::Ancestor
        || has_broken_disk(view, &volume.node_id)
        || newest(view, volume) != Newest::AtHome
        || relocation_of(view, volume).is_some()
    {
        return false;
    }
    match policies.replication(volume) {
        _ if holding.node_id == volume.node_id => true,
        Some((group, policy)) => {
            let mut others = holders(view, group, policy.copies);
            others.retain(|other| {
                other.id != holding.node_id
                    && group.replica_time(&other.id).is_some()
                    && group.freshness(view, &other.id) >= freshness(view, volume, &holding.node_id)
            });
            others.len() >= policy.copies as usize
        }
        None if !replica.replicated => true,
        // The copies of a stack that was removed stay, like its volumes.
        None => {
            let users = Group::around(view, volume).users;
            let wants_none = |user: &crate::data::User<'_>| {
                !user.service.removing
                    && user
                        .service
                        .spec
                        .volumes
                        .iter()
                        .all(|policy| policy.replication.is_none())
            };
            !users.is_empty() && users.iter().all(wants_none)
        }
    }
}
