//! Gives a slot another node, without its data.

use std::collections::BTreeSet;

use model::{ClaimState, DataAccess, Node, Service};
use store::{Change, Transaction, View};

use super::claims::{new_claim, put};
use super::{DataMount, Locator, Source, mounts, node_of, own_claim, slot_count, user_of};
use crate::scheduler;
use crate::service::slots::node_name;

/// The result of [`move_slot`].
#[derive(Debug, Default)]
pub struct Moved {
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
/// the service has at most one.
pub fn move_slot(
    view: &View,
    service: &Service,
    slot: Option<u64>,
    node: &Node,
) -> Result<Moved, MoveError> {
    let name = &service.spec.name;
    let slot = match (slot, slot_count(service)) {
        (None, count @ 2..) => return Err(MoveError::SlotNeeded(name.clone(), count)),
        (slot, _) => slot.unwrap_or(1),
    };
    let slot_name = format!("{name}.{slot}");
    let mut written = mounts(view, service, &service.spec.task, slot);
    written.retain(|mount| mount.access != DataAccess::Reader);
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
    }
    let mut moved = Moved::default();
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
    if location.allows(&node.id) {
        Ok(moved)
    } else {
        Err(unsuitable(format!(
            "it follows the data of another service: {}",
            location.explain(|_| None)
        )))
    }
}
