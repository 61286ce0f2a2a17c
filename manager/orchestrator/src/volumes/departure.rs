//! Takes the volumes of a node elsewhere before it leaves the cluster or is removed.

use model::{Availability, Node, OperationKind, Volume};
use spec::Timestamp;
use store::{Change, View};

use super::automatic::{has_followers, request};
use super::group::{Group, relocation_of};
use super::newest::{Newest, freshness, is_lost, newest, offers_replica};
use super::policy::Policies;
use super::request::plan;
use crate::service::slots::{NodeCondition, condition_of};

/// What has to happen to the volumes of a node before it can go.
#[derive(Debug, Default, PartialEq)]
pub struct EvacuationPlan {
    /// Whether volumes are being moved, or will be once the node is drained.
    pub is_moving: bool,
    /// The changes that drain the node for that; empty if none are needed.
    pub changes: Vec<Change>,
    /// The volumes that can't leave, each with the reason.
    pub stuck: Vec<String>,
}

impl EvacuationPlan {
    /// Why the node has to stay unless a person insists.
    pub fn refusal(&self, node: &Node) -> Option<String> {
        (!self.stuck.is_empty()).then(|| {
            format!(
                "{0} can't hand over its data: {1}. Remove the cause and run `minictl node drain {0}`, or add --without-volumes to leave the data on that host",
                node.description.hostname,
                self.stuck.join("; ")
            )
        })
    }
}

/// Plans the next step of handing over a node's volumes. Call it again until nothing is moving. A
/// node that is lost has nothing to hand over.
pub fn departure(view: &View, node: &Node, now: Timestamp) -> EvacuationPlan {
    let mut departure = EvacuationPlan::default();
    if is_lost(view, &node.id) || condition_of(node) == NodeCondition::Leaving {
        return departure;
    }
    let policies = Policies::of(view);
    for volume in view.volumes().iter() {
        let relocation = relocation_of(view, volume);
        let obstacle = if relocation
            .is_some_and(|operation| [&operation.from, &operation.to].contains(&&node.id))
        {
            departure.is_moving = true;
            continue;
        } else if has_last_copy(view, volume, node) {
            format!(
                "it has the newest copy, and {} is lost; `minictl volume failover {}` uses it",
                volume.node_name, volume.name
            )
        } else if volume.node_id != node.id || !has_followers(view, volume) {
            continue;
        } else if let Some((own, path)) = Group::around(view, volume).folders().next() {
            format!(
                "its tasks write to {path}; `minictl volume move {}` turns that into a volume, and takes it elsewhere",
                own.name
            )
        } else if !volume.stay_reason.is_empty() {
            volume.stay_reason.clone()
        } else if let Err(why) = plan(
            view,
            &policies,
            volume,
            &request(OperationKind::Move, volume),
            now,
        ) {
            why.to_string()
        } else {
            departure.is_moving = true;
            continue;
        };
        departure
            .stuck
            .push(format!("volume {}: {obstacle}", volume.name));
    }
    if departure.is_moving && node.spec.availability() != Availability::Drain {
        let mut drained = node.clone();
        drained.spec.availability = Availability::Drain.into();
        departure.changes.push(Change::update(drained));
    }
    departure
}

/// Marks the volumes of a working node that is being removed. It takes their newest data along, so
/// the managers must not fail over to an older copy by themselves.
pub fn leave_behind(view: &View, node: &Node) -> Vec<Change> {
    if node.leaving_since.is_none() && is_lost(view, &node.id) {
        return Vec::new();
    }
    let own = view
        .volumes()
        .iter()
        .filter(|volume| volume.node_id == node.id);
    own.filter(|volume| !volume.left_behind && volume.is_live_on(&node.id))
        .map(|volume| {
            Change::update(Volume {
                left_behind: true,
                ..Volume::clone(volume)
            })
        })
        .collect()
}

/// Whether a service needs a volume whose newest data only this node has, as a copy.
fn has_last_copy(view: &View, volume: &Volume, node: &Node) -> bool {
    let is_as_new = |other: &str| {
        other != node.id
            && offers_replica(view, other)
            && freshness(view, volume, other) == freshness(view, volume, &node.id)
    };
    newest(view, volume) == Newest::CopyOn(&node.id)
        && !volume
            .holdings
            .iter()
            .any(|holding| is_as_new(&holding.node_id))
        && !Group::around(view, volume).users.is_empty()
}
