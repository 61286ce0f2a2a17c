//! What the managers do about volumes without being asked.

use model::volume::{BackupHistory, ReplicationPolicy};
use model::{OperationKind, Volume, VolumeOperation, VolumeRequest};
use spec::backup::History;
use spec::duration::rough;
use spec::schedule::Schedule;
use store::{Change, View};

use super::group::{Group, is_claimed, is_up, on_node, operations_on, relocation_of};
use super::lease::is_awaited;
use super::policy::Policies;
use super::progress::advance;
use super::request::{create, plan, unfenced};
use super::target::former;
use crate::plan::{Ids, Plan};
use crate::service::slots::{NodeCondition, may_live, node_condition, node_name};

/// How long the result of an operation can be asked for.
const KEEP_MS: i64 = 10 * 60_000;

/// How often the time limits of operations are checked.
const TICK_MS: i64 = 1000;

/// The pause after a promotion that has failed.
const RETRY_MS: i64 = 5000;

/// Plans one step, whose changes must be committed in one transaction. Call it again after every
/// change of the state, and at [`Plan::recheck_ms`].
pub fn reconcile(view: &View, now_ms: i64, ids: Ids<'_>) -> Plan {
    let mut plan = Plan::default();
    for operation in view.operations().iter() {
        let age_ms = now_ms - operation.phase_ms;
        plan.changes = match operation.has_ended() {
            false => advance(view, operation, now_ms),
            true => Vec::from_iter((age_ms >= KEEP_MS).then(|| Change::remove(&**operation))),
        };
        let is_watched = !operation.has_ended() || age_ms < RETRY_MS;
        plan.recheck_at(if is_watched {
            now_ms + TICK_MS
        } else {
            operation.phase_ms + KEEP_MS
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
        .filter_map(|it| tidy(view, &policies, it, now_ms))
        .collect();
    if plan.is_empty()
        && let Some(operation) = next_operation(view, &policies, now_ms, &mut plan)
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
    now_ms: i64,
    timers: &mut Plan,
) -> Option<VolumeOperation> {
    let mut replicated = policies.replicated.iter();
    let promotion = replicated
        .find_map(|(group, policy)| failover(view, policies, group, policy, now_ms)?.ok());
    let drained = || {
        view.volumes()
            .iter()
            .find_map(|it| evacuation(view, policies, it, now_ms)?.ok())
    };
    promotion.or_else(drained).or_else(|| {
        policies.backups.values().find_map(|(volume, policy)| {
            // A new destination is tried at once, so that a mistake doesn't wait for the schedule.
            if volume.backups.tried_ms == 0
                && is_up(view, &volume.node_id)
                && operations_on(view, volume).all(VolumeOperation::has_ended)
            {
                let check = request(OperationKind::ListBackups, volume);
                return plan(view, policies, volume, &check, now_ms).ok();
            }
            let due_ms =
                History::from(&volume.backups).due_ms(&Schedule::parse(&policy.schedule).ok()?)?;
            if due_ms > now_ms {
                timers.recheck_at(due_ms);
                return None;
            }
            // If it can't begin for long, it is reported as late.
            plan(
                view,
                policies,
                volume,
                &request(OperationKind::Backup, volume),
                now_ms,
            )
            .ok()
        })
    })
}

fn request(kind: OperationKind, volume: &Volume) -> VolumeRequest {
    VolumeRequest {
        kind: kind.into(),
        volume: volume.name.clone(),
        ..VolumeRequest::default()
    }
}

/// The promotion for a group whose node is lost, or why there is none; `None` if none is due.
pub(super) fn failover<'a>(
    view: &'a View,
    policies: &Policies<'_>,
    group: &Group<'a>,
    policy: &ReplicationPolicy,
    now_ms: i64,
) -> Option<Result<VolumeOperation, String>> {
    let volume = group.volumes[0];
    let is_needed = !is_up(view, group.node_id) && group.users.iter().any(|it| it.should_run());
    if policy.failover_age_ms == 0 || !is_needed || group.relocation(view).is_some() {
        return None;
    }
    let mut promotions =
        operations_on(view, volume).filter(|it| it.kind() == OperationKind::Promote);
    if let Some(failed) =
        promotions.find(|it| !it.error.is_empty() && now_ms - it.phase_ms < RETRY_MS)
    {
        return Some(Err(failed.error.clone()));
    } else if let Some(slot) = unfenced(view, group) {
        return Some(Err(format!(
            "{slot} has no lease, and may still be running"
        )));
    } else if group.tasks(view).any(|(_, task)| may_live(view, task)) {
        return Some(Err(
            "the leases of its tasks have not expired yet".to_owned()
        ));
    } else if view
        .nodes()
        .get(group.node_id)
        .is_some_and(|it| is_awaited(it))
    {
        // A short outage must not cost data just because a move or an update had stopped the tasks.
        return Some(Err("its node may still come back".to_owned()));
    }
    let promotion = plan(
        view,
        policies,
        volume,
        &request(OperationKind::Promote, volume),
        now_ms,
    );
    Some(promotion.and_then(|promotion| {
        let age_ms = now_ms - group.replica_ms(&promotion.to).unwrap_or_default();
        match age_ms.unsigned_abs() <= policy.failover_age_ms {
            true => Ok(promotion),
            false => Err(format!(
                "its newest copy is {} old, which is more than `max-age`",
                rough(age_ms)
            )),
        }
    }))
}

/// The move for a volume whose node is drained, or why there is none; `None` if none is due.
pub(super) fn evacuation(
    view: &View,
    policies: &Policies<'_>,
    volume: &Volume,
    now_ms: i64,
) -> Option<Result<VolumeOperation, String>> {
    if node_condition(view, &volume.node_id) != NodeCondition::Draining
        || !volume.is_live_on(&volume.node_id)
        || volume.has_options
    {
        return None;
    }
    let group = Group::around(view, volume);
    let is_needed = is_claimed(view, &volume.name, group.node_id)
        || view.volumes_named(&volume.name).count() == 1;
    if !is_needed
        || group.relocation(view).is_some()
        || !group.users.iter().any(|it| it.follows_data())
    {
        return None;
    }
    // Each attempt stops the tasks, so only a person begins another one.
    Some(
        match group.volumes.iter().find(|it| !it.stay_reason.is_empty()) {
            Some(staying) => Err(staying.stay_reason.clone()),
            None => plan(
                view,
                policies,
                volume,
                &request(OperationKind::Move, volume),
                now_ms,
            ),
        },
    )
}

/// Brings the record of a volume in line with nodes, claims and policies.
fn tidy(view: &View, policies: &Policies<'_>, known: &Volume, now_ms: i64) -> Option<Change> {
    if relocation_of(view, known).is_some() {
        return None;
    }
    let mut volume = known.clone();
    volume
        .holdings
        .retain(|it| view.nodes().get(&it.node_id).is_some());
    // A volume that is lost but still wanted can be restored.
    let is_wanted = || {
        is_claimed(view, &known.name, &known.node_id)
            && on_node(view, &known.name, &known.node_id).is_some_and(|it| it.id == known.id)
    };
    if volume.holdings.is_empty()
        && !is_wanted()
        && operations_on(view, known).all(|it| it.has_ended())
    {
        return Some(Change::remove(known));
    }
    if let Some(node_id) = true_node(view, known) {
        (volume.node_id, volume.node_name) = (node_id.to_owned(), node_name(view, node_id));
        volume.former_nodes.retain(|it| it.name != volume.node_name);
    }
    if matches!(
        node_condition(view, &volume.node_id),
        NodeCondition::Active | NodeCondition::Paused
    ) {
        volume.stay_reason.clear();
    }
    if let Some(policy) = policies
        .backup(known)
        .filter(|it| it.to != known.backups.to)
    {
        volume.backups = BackupHistory {
            to: policy.to.clone(),
            since_ms: now_ms,
            ..BackupHistory::default()
        };
    }
    (volume != *known).then(|| Change::update(volume))
}

/// The node that a volume really belongs to, if the record names another one: its host has joined
/// again, or a person has sent its slots to an older copy.
fn true_node<'a>(view: &View, volume: &'a Volume) -> Option<&'a str> {
    if is_claimed(view, &volume.name, &volume.node_id) {
        return None;
    }
    let is_missing = !is_up(view, &volume.node_id) || !volume.is_live_on(&volume.node_id);
    let others = volume
        .holdings
        .iter()
        .filter(|it| it.live && it.node_id != volume.node_id);
    others.map(|it| &*it.node_id).find(|id| {
        let is_current = view
            .nodes()
            .get(id)
            .is_some_and(|node| former(volume, node).is_none());
        is_claimed(view, &volume.name, id) || (is_missing && is_current && is_up(view, id))
    })
}
