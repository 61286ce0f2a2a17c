//! Gives a slot another node, without its data.

use std::collections::BTreeSet;

use model::volume::Inheritance;
use model::{ClaimState, DataAccess, DataClaim, Node, Service, Volume};
use spec::Timestamp;
use store::{Change, Transaction, View};

use super::advice::volume_on;
use super::claims::{new_claim, put};
use super::users::leaving;
use super::{DataMount, Locator, Source, mounts, node_of, own_claim, slot_count, user_of};
use crate::groups::{self, Group, Hold};
use crate::scheduler;
use crate::service::rerun;
use crate::service::slots::{NodeCondition, node_condition, node_name};

/// The result of [`move_slot`].
#[derive(Debug, Default)]
pub struct SlotMove {
    /// The changes, to be committed together; empty if the slot is on that node already.
    pub changes: Vec<Change>,
    /// What stays behind, for people.
    pub warnings: Vec<String>,
}

/// Why a slot can't be moved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MoveError {
    /// The service has several slots, and none was named.
    #[error("service `{0}` has {1} slots: name the one to move, such as `{0}.1`")]
    SlotNeeded(String, u64),
    /// The service has no slot with this number.
    #[error("there is no slot {0}; see `minictl service ps`")]
    NoSlot(String),
    /// The slot writes to no volume or directory of a node.
    #[error("{0} keeps no data of its own on a node; use a constraint to choose its node")]
    NoData(String),
    /// The slot does not write to the volume or the path that was named.
    #[error("{0} does not write to {1}")]
    NoSuchData(String, String),
    /// The slot would lose a volume that is about to be restored.
    #[error(
        "volume {0} is coming back from its backups; to give it up all the same, add `--only {0}`"
    )]
    AwaitsRestore(String),
    /// The slot is a member of a group that can't do without it now.
    #[error("{0}; then repeat the command")]
    Held(#[from] Hold),
    /// The node can't run the service.
    #[error("{node} can't run {slot}: {reason}")]
    Unsuitable {
        /// The name of the slot.
        slot: String,
        /// The name of the node.
        node: String,
        /// The reason why the node is unsuitable.
        reason: String,
    },
}

/// Assigns a slot to a node. Its next task uses what that node has under the same names, and gets
/// empty volumes and directories otherwise. Nothing is copied or deleted. `slot` may be `None` if
/// the service has at most one. If `only` names volumes or paths, the slot keeps its other data.
pub fn move_slot(
    view: &View,
    service: &Service,
    slot: Option<u64>,
    node: &Node,
    only: &[String],
    now: Timestamp,
) -> Result<SlotMove, MoveError> {
    let name = &service.spec.name;
    let slot = match (slot, slot_count(service)) {
        (None, count @ 2..) => return Err(MoveError::SlotNeeded(name.clone(), count)),
        (slot, _) => slot.unwrap_or(1),
    };
    let slot_name = format!("{name}.{slot}");
    let mut written = mounts(view, service, &service.spec.task, slot);
    // A reader follows its writer. But data on a node that was removed can only be given up.
    let is_gone = |mount: &DataMount| {
        let claim = own_claim(view, service, slot, &mount.source);
        claim.is_some_and(|claim| view.nodes().get(&claim.node_id).is_none())
    };
    written.retain(|mount| mount.access != DataAccess::Reader || is_gone(mount));
    let has_claim = written
        .iter()
        .any(|mount| own_claim(view, service, slot, &mount.source).is_some());
    if written.is_empty() || service.spec.is_global() {
        return Err(MoveError::NoData(name.clone()));
    } else if slot == 0 || (slot > slot_count(service).max(1) && !has_claim) {
        return Err(MoveError::NoSlot(slot_name));
    }
    let unsuitable = |reason: String| MoveError::Unsuitable {
        slot: slot_name.clone(),
        node: node_name(view, &node.id),
        reason,
    };
    if let Some(revision) = view.revision(&service.id, service.revision) {
        scheduler::fits(view, revision, node).map_err(unsuitable)?;
        scheduler::has_room_for(view, revision, slot, node).map_err(unsuitable)?;
    }
    if let Some(unknown) = only
        .iter()
        .find(|source| written.iter().all(|mount| mount.source != **source))
    {
        return Err(MoveError::NoSuchData(slot_name, unknown.clone()));
    }

    let claims = written
        .iter()
        .filter_map(|mount| own_claim(view, service, slot, &mount.source));
    let elsewhere = claims.filter(|claim| node_of(view, claim) != node.id);
    let kept = kept_claims(view, elsewhere.collect(), only)?;
    for claim in &kept {
        if let Some(home) = next_node(view, claim).filter(|home| *home != node.id) {
            return Err(unsuitable(format!(
                "it keeps {} on {}; name that node",
                Source(&claim.source),
                node_name(view, home)
            )));
        }
    }
    written.retain(|mount| kept.iter().all(|claim| claim.source != mount.source));

    let mut moved = SlotMove::default();
    let locator = Locator::new(view);
    let mut staying = BTreeSet::new();
    for mount in &written {
        let known = own_claim(view, service, slot, &mount.source);
        if known.is_some_and(|claim| node_of(view, claim) == node.id) {
            continue;
        }
        let claim = new_claim(view, service, slot, mount, &node.id, ClaimState::Reserved);
        moved.changes.push(put(view, claim));
        let Some(known) = known else {
            continue;
        };
        let source = Source(&known.source);
        let old_node = &known.node_name;
        moved.warnings.push(format!(
            "{source} stays on {old_node}, and {slot_name} no longer uses it there"
        ));
        let reads =
            |mount: &DataMount| mount.access == DataAccess::Reader && mount.source == known.source;
        for (other, mounts) in locator.others(name) {
            if !other.spec.is_job() && mounts.iter().any(reads) {
                let reader = &other.spec.name;
                staying.insert(format!(
                    "tasks of {reader} on {old_node} still read the old {source}; they follow after `minictl service update --force {reader}`"
                ));
            }
        }
        let others = view.claims_to(&known.source);
        for other in others.filter(|other| other.node_id == known.node_id && other.id != known.id) {
            if user_of(view, other).is_none() {
                // Otherwise, it would return to the old copy when it mounts this again.
                moved.changes.push(Change::remove(&**other));
            } else if other.access() == DataAccess::Owner {
                staying.insert(format!(
                    "{}.{} still uses {source} on {old_node}; move it too if they must share it",
                    other.service_name, other.slot
                ));
            }
        }
    }
    moved.warnings.extend(staying);
    if !moved.changes.is_empty() {
        groups::may_stop(view, service, slot, now)?;
        if Group::certain(view, service).is_some() {
            moved.warnings.push(groups::rewind_warning(&slot_name));
        }

        let undone = rerun::undo_all(view, &[service]);
        moved.changes.extend(undone.changes);
        moved.warnings.extend(undone.warnings);
    }
    for claim in &kept {
        moved.warnings.push(format!(
            "{slot_name} keeps {}, and starts when that is restored",
            Source(&claim.source)
        ));
    }

    let mut after = view.clone();
    let applied = after.apply(Transaction {
        changes: moved.changes.clone(),
        ..Transaction::default()
    });
    debug_assert_eq!(
        applied.reply.refusal, None,
        "the changes are based on this view"
    );
    let location = locator.locate(&after, service, &service.spec.task, slot);
    if location.allows(&node.id) || !kept.is_empty() {
        Ok(moved)
    } else {
        Err(unsuitable(format!(
            "it follows the data of another service: {}",
            location.explain(|_| None)
        )))
    }
}

/// Returns the claims of a slot that a move leaves alone. Unless `only` names the data to give up,
/// a slot that has lost a part of its data for good gives up that part, and any other gives up all.
fn kept_claims<'a>(
    view: &View,
    mut claims: Vec<&'a DataClaim>,
    only: &[String],
) -> Result<Vec<&'a DataClaim>, MoveError> {
    if !only.is_empty() {
        let is_named = |source: &str| only.iter().any(|named| named == source);
        claims.retain(|claim| {
            !is_named(&claim.source)
                && !volume_of(view, claim).is_some_and(|volume| volume.sources().any(is_named))
        });
        // An anonymous volume is only restored with the one that it is nested in.
        if claims
            .iter()
            .all(|claim| claim.anonymous && awaited_volume(view, claim).is_some())
        {
            claims.clear();
        }
        return Ok(claims);
    }

    let is_lost = |claim: &DataClaim| {
        node_condition(view, node_of(view, claim)) == NodeCondition::Gone
            && awaited_volume(view, claim).is_none()
    };
    if claims.iter().any(|claim| is_lost(claim)) {
        claims.retain(|claim| !is_lost(claim));
        return Ok(claims);
    }

    let mut named = claims.iter().filter(|claim| !claim.anonymous);
    match named.find_map(|claim| awaited_volume(view, claim)) {
        Some(volume) => Err(MoveError::AwaitsRestore(volume.name.clone())),
        None => Ok(Vec::new()),
    }
}

/// Returns the node on which the data of a claim is going to be; `None` if that is still open.
fn next_node<'a>(view: &'a View, claim: &'a DataClaim) -> Option<&'a str> {
    let home = node_of(view, claim);
    if let Some(operation) = leaving(view, &claim.source, home) {
        return Some(&operation.to);
    }
    let is_lost = matches!(
        node_condition(view, home),
        NodeCondition::Down | NodeCondition::Gone
    );
    (!is_lost).then_some(home)
}

fn awaited_volume<'a>(view: &'a View, claim: &DataClaim) -> Option<&'a Volume> {
    volume_of(view, claim).filter(|volume| volume.inheritance() == Inheritance::AwaitsRestore)
}

fn volume_of<'a>(view: &'a View, claim: &DataClaim) -> Option<&'a Volume> {
    let node = (node_of(view, claim).to_owned(), claim.node_name.clone());
    volume_on(view, &claim.source, &[node].into())
}
