//! What the managers do about volumes without being asked.

use std::time::Duration;

use super::obstacle::Obstacle;
use model::volume::{BackupHistory, FormerNode, LEASE, LocalCopies, ReplicationPolicy};
use model::{DataClaim, OperationKind, Volume, VolumeOperation, VolumeRequest};
use safeguards::backup::History;
use spec::Timestamp;
use spec::duration::rough;
use store::{Change, View};

use super::descent::is_eligible;
use super::group::{
    Group, has_broken_disk, is_claimed, is_up, on_node, operations_on, relocation_of,
};
use super::lease::is_awaited;
use super::newest::{Newest, former, generation, is_lost, newest};
use super::policy::Policies;
use super::progress::advance;
use super::request::{create, plan, unfenced, was_lost_without_leases};
use super::{backup_jobs, before_release, members, recovery, rollback};
use crate::Acks;
use crate::data;
use crate::plan::{Ids, Plan};
use crate::service::slots::{NodeCondition, may_live, node_condition, node_name};

/// How long the result of an operation can be asked for.
const KEEP_FOR: Duration = Duration::from_mins(10);

/// How often the time limits of operations are checked.
const TICK: Duration = Duration::from_secs(1);

/// The pause after a failover that has failed.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Plans one step, whose changes must be committed in one transaction. Call it again after every
/// change of the state, and at [`Plan::next_check`].
pub fn reconcile(view: &View, acks: &Acks, now: Timestamp, ids: Ids<'_>) -> Plan {
    let mut plan = before_release::step(view, now, &mut *ids);
    if plan.is_empty() {
        let mut pending = crate::stack::releasing(view).map(|(deployment, _)| deployment);
        let changes =
            pending.find_map(|deployment| rollback::step(view, deployment, now, &mut *ids));
        plan.changes = changes.unwrap_or_default();
    }
    if !plan.is_empty() {
        return plan;
    }

    for operation in view.operations().iter() {
        let age = now - operation.phase_since;
        plan.changes = if operation.has_ended() {
            Vec::from_iter((age >= KEEP_FOR).then(|| Change::remove(&**operation)))
        } else {
            advance(view, acks, operation, now)
        };
        let is_watched = !operation.has_ended() || age < RETRY_AFTER;
        plan.recheck_at(if is_watched {
            now + TICK
        } else {
            operation.phase_since + KEEP_FOR
        });
        if !plan.is_empty() {
            return plan;
        }
    }
    if view.volumes().is_empty() {
        return plan;
    }
    let policies = Policies::of(view);
    plan.changes = view
        .volumes()
        .iter()
        .flat_map(|volume| tidy(view, &policies, volume, now))
        .collect();
    if plan.is_empty()
        && let Some(operation) = next_operation(view, &policies, now, &mut plan)
    {
        plan.changes = create(
            view,
            VolumeOperation {
                id: ids(),
                automatic: true,
                ..operation
            },
        );
    }
    plan
}

fn next_operation(
    view: &View,
    policies: &Policies<'_>,
    now: Timestamp,
    timers: &mut Plan,
) -> Option<VolumeOperation> {
    let mut replicated = policies.replicated.iter();
    let failed_over =
        replicated.find_map(|(group, policy)| failover(view, policies, group, policy, now)?.ok());
    failed_over
        .or_else(|| {
            let mut volumes = view.volumes().iter();
            volumes.find_map(|volume| evacuation(view, policies, volume, now)?.ok())
        })
        .or_else(|| next_return(view, policies, now))
        .or_else(|| recovery::next(view, policies, now, timers))
        .or_else(|| backup_jobs::next(view, policies, now, timers))
}

/// Returns a move that undoes what a drain has done to the spread of a group.
fn next_return(view: &View, policies: &Policies<'_>, now: Timestamp) -> Option<VolumeOperation> {
    view.volumes().iter().find_map(|volume| {
        let request = VolumeRequest {
            to: members::due_return(view, volume)?.to_owned(),
            ..request(OperationKind::Move, volume)
        };
        plan(view, policies, volume, &request, now).ok()
    })
}

pub(super) fn request(kind: OperationKind, volume: &Volume) -> VolumeRequest {
    VolumeRequest {
        kind: kind.into(),
        volume: volume.name.clone(),
        ..VolumeRequest::default()
    }
}

/// The failover for a group whose node is lost, or why there is none; `None` if none is due.
pub(super) fn failover<'a>(
    view: &'a View,
    policies: &Policies<'_>,
    group: &Group<'a>,
    policy: &ReplicationPolicy,
    now: Timestamp,
) -> Option<Result<VolumeOperation, Obstacle>> {
    let volume = group.volumes[0];
    let is_needed =
        is_lost(view, group.node_id) && group.users.iter().any(|user| user.should_run());
    if policy.failover_age_ms == 0 || !is_needed || group.relocation(view).is_some() {
        return None;
    }
    let mut failovers =
        operations_on(view, volume).filter(|operation| operation.kind() == OperationKind::Failover);
    if let Some(failed) = failovers
        .find(|earlier| !earlier.error.is_empty() && now - earlier.phase_since < RETRY_AFTER)
    {
        return Some(Err(Obstacle::Earlier(failed.error.clone())));
    } else if volume.left_behind {
        return Some(Err(Obstacle::LeftBehind {
            node: volume.node_name.clone(),
            volume: volume.name.clone(),
        }));
    } else if let Some(slot) = unfenced(view, group) {
        return Some(Err(Obstacle::Unfenced { slot: slot.clone() }));
    } else if !is_up(view, group.node_id) && was_lost_without_leases(view, group) {
        return Some(Err(Obstacle::LostWithoutLeases {
            node: volume.node_name.clone(),
            volume: volume.name.clone(),
        }));
    } else if !is_up(view, group.node_id) && group.tasks(view).any(|(_, task)| may_live(view, task))
    {
        return Some(Err(Obstacle::LeasesRun));
    } else if view
        .nodes()
        .get(group.node_id)
        .is_some_and(|node| is_awaited(node))
    {
        // A short outage must not cost data just because a move or an update had stopped the tasks.
        return Some(Err(Obstacle::NodeAwaited));
    }
    let planned = plan(
        view,
        policies,
        volume,
        &request(OperationKind::Failover, volume),
        now,
    );
    Some(planned.and_then(|operation| {
        // Nothing was written after the leases had expired, so a late failover loses no more.
        let last_write = volume
            .lost_at
            .map_or(now, |lost_at| now.min(lost_at + LEASE));
        let copy_time = group.copy_time(view, &operation.to).unwrap_or_default();
        if last_write.abs_diff(copy_time) <= Duration::from_millis(policy.failover_age_ms) {
            Ok(operation)
        } else {
            Err(Obstacle::CopyTooOld {
                age: rough(last_write - copy_time),
            })
        }
    }))
}

/// The move for a volume whose node is drained, or that fails over and is on a read-only disk. Or
/// why there is none; `None` if none is due.
pub(super) fn evacuation(
    view: &View,
    policies: &Policies<'_>,
    volume: &Volume,
    now: Timestamp,
) -> Option<Result<VolumeOperation, Obstacle>> {
    let fails_over = || {
        let replication = policies.replication(volume);
        replication.is_some_and(|(_, policy)| policy.failover_age_ms > 0)
    };
    let must_leave = node_condition(view, &volume.node_id) == NodeCondition::Draining
        || (has_broken_disk(view, &volume.node_id)
            && !is_lost(view, &volume.node_id)
            && fails_over());
    if !must_leave || !has_followers(view, volume) {
        return None;
    }
    let group = Group::around(view, volume);
    // People and other programs use a project's folder too, so only a person takes data out of it.
    if group.relocation(view).is_some() || group.folders().next().is_some() {
        return None;
    }
    // Each attempt stops the tasks, so only a person begins another one.
    Some(
        match group
            .volumes
            .iter()
            .find(|volume| !volume.stay_reason.is_empty())
        {
            Some(staying) => Err(Obstacle::Earlier(staying.stay_reason.clone())),
            None => plan(
                view,
                policies,
                volume,
                &request(OperationKind::Move, volume),
                now,
            ),
        },
    )
}

/// Whether a volume is on its node, and slots there would go wherever it goes.
pub(super) fn has_followers(view: &View, volume: &Volume) -> bool {
    let is_needed = is_claimed(view, &volume.name, &volume.node_id)
        || view.volumes_named(&volume.name).count() == 1;
    is_needed
        && volume.is_live_on(&volume.node_id)
        && !volume.has_options
        && match &Group::around(view, volume).users[..] {
            [] => data::has_future_user(view, &volume.name),
            users => users.iter().any(data::User::follows_data),
        }
}

/// Brings the record of a volume in line with nodes, claims and policies.
fn tidy(view: &View, policies: &Policies<'_>, known: &Volume, now: Timestamp) -> Vec<Change> {
    if relocation_of(view, known).is_some() {
        return Vec::new();
    }
    let mut volume = known.clone();
    volume
        .holdings
        .retain(|holding| view.nodes().get(&holding.node_id).is_some());
    volume
        .possible_nodes
        .retain(|id| view.nodes().get(id).is_some());
    // A volume that is lost but still wanted can be restored.
    let is_wanted = || {
        is_claimed(view, &known.name, &known.node_id)
            && on_node(view, &known.name, &known.node_id)
                .is_some_and(|current| current.id == known.id)
    };
    if volume.holdings.is_empty()
        && !is_wanted()
        && !recovery::is_for_global_service(view, policies, known)
        && operations_on(view, known).all(|operation| operation.has_ended())
    {
        return vec![Change::remove(known)];
    }
    let mut changes = Vec::new();
    if let Newest::LiveOn(node_id) = newest(view, known) {
        changes = adopt(view, &mut volume, node_id, now);
    }
    volume.generation = generation(&volume);
    dismiss_excluded(view, &mut volume, now);
    volume.lost_at = is_lost(view, &volume.node_id).then(|| volume.lost_at.unwrap_or(now));
    if let Some(node) = view.nodes().get(&volume.node_id) {
        volume.left_behind = node.leaving_since.is_some();
    }
    let condition = node_condition(view, &volume.node_id);
    if matches!(condition, NodeCondition::Active | NodeCondition::Paused)
        && !has_broken_disk(view, &volume.node_id)
    {
        volume.stay_reason.clear();
    }
    // The drain is reported as failed, so it must not go on by itself when that member is back.
    if let Some(Err(Obstacle::Held(hold))) = evacuation(view, policies, known, now) {
        volume.stay_reason = format!("its move was refused ({hold})");
    }
    if let Some(policy) = policies
        .backup(known)
        .filter(|backup| backup.to != known.backups.to)
    {
        volume.backups = BackupHistory::new(policy.to.clone(), History::since(now));
        volume.backup_mark = None;
    }
    changes.extend((volume != *known).then(|| Change::update(volume)));
    changes
}

/// Tells the nodes that may not have a volume to give it up, if they report it in a generation that
/// the managers don't know. Their files become snapshots, which are reported as problems.
fn dismiss_excluded(view: &View, volume: &mut Volume, now: Timestamp) {
    let is_unknown =
        |holding: &&LocalCopies| holding.live && holding.generation > volume.generation;
    let unknown = volume.holdings.iter().filter(is_unknown);
    let excluded = unknown
        .filter(|holding| !is_eligible(view, volume, &holding.node_id))
        .filter_map(|holding| view.nodes().get(&holding.node_id));

    let dismissed: Vec<FormerNode> = excluded
        .filter(|node| former(volume, node).is_none())
        .map(|node| FormerNode::overruled(node.description.hostname.clone(), volume, now))
        .collect();
    volume.former_nodes.extend(dismissed);
}

/// Gives a volume to the node that has its newest data. Returns the changes that let its slots
/// follow.
fn adopt(view: &View, volume: &mut Volume, node_id: &str, now: Timestamp) -> Vec<Change> {
    let name = node_name(view, node_id);
    let was_relocated = volume
        .on(node_id)
        .is_some_and(|holding| holding.generation > generation(volume));
    if was_relocated {
        // What the old node still has becomes a snapshot.
        volume
            .former_nodes
            .retain(|former| former.name != volume.node_name);
        let old_node = FormerNode::overruled(volume.node_name.clone(), volume, now);
        volume.former_nodes.push(old_node);
    }
    volume.former_nodes.retain(|former| former.name != name);
    // Another volume with this name may have taken its place on the old node.
    let is_replaced =
        on_node(view, &volume.name, &volume.node_id).is_some_and(|current| current.id != volume.id);
    let claims = view.claims_to(&volume.name);
    let following =
        claims.filter(|claim| !is_replaced && data::node_of(view, claim) == volume.node_id);
    let changes = following
        .map(|claim| {
            Change::update(DataClaim {
                node_id: node_id.to_owned(),
                node_name: name.clone(),
                ..DataClaim::clone(claim)
            })
        })
        .collect();
    volume.possible_nodes.retain(|id| id != node_id);
    volume.node_id = node_id.to_owned();
    volume.node_name = name;
    changes
}
