//! Chooses the nodes that get volumes and their replicas.

use std::cmp::Reverse;

use super::obstacle::{Obstacle, Unsuitable};
use model::{Node, Volume};
use store::View;

use super::group::{Group, is_up};
use super::newest::{former, has_unknown_volume};
use crate::groups;
use crate::scheduler::{fits, has_room_for};
use crate::service::slots::{NodeCondition, condition_of, node_name};

/// Fails if a node can't take over a group now. The error continues a sentence about the node.
pub(super) fn suits(view: &View, group: &Group<'_>, node: &Node) -> Result<(), Unsuitable> {
    can_run(view, group, node)?;
    for user in group
        .users
        .iter()
        .filter(|user| user.slot > 0 && user.should_run())
    {
        if let Some(revision) = view.revision(&user.service.id, user.service.revision) {
            has_room_for(view, revision, user.slot, node).map_err(|why| Unsuitable::CannotRun {
                slot: user.name(),
                why,
            })?;
        }
    }

    match name_taken(view, group, node) {
        Some(name) => Err(Unsuitable::NameTaken {
            name: name.to_owned(),
            node: node.description.hostname.clone(),
        }),
        None => Ok(()),
    }
}

/// The name of a volume of a group that is taken on a node.
pub(super) fn name_taken<'a>(view: &View, group: &Group<'a>, node: &Node) -> Option<&'a str> {
    let is_coming = |other: &Volume| {
        super::relocation_of(view, other).is_some_and(|operation| operation.to == node.id)
    };
    let taken = group.volumes.iter().find(|volume| {
        view.volumes_named(&volume.name).any(|other| {
            if other.id == volume.id {
                other.is_live_on(&node.id)
                    && former(other, node).is_none()
                    && !has_unknown_volume(view, other, &node.id)
            } else {
                other.is_live_on(&node.id) || is_coming(other)
            }
        })
    });
    taken.map(|volume| &*volume.name)
}

/// Fails if a node can't run the users of a group.
fn can_run(view: &View, group: &Group<'_>, node: &Node) -> Result<(), Unsuitable> {
    match condition_of(node) {
        NodeCondition::Gone => return Err(Unsuitable::Gone),
        _ if !node.status.gets_traffic() => return Err(Unsuitable::Silent),
        _ if node.disk_fault().is_some() => return Err(Unsuitable::NoDisk),
        NodeCondition::Active => {}
        _ => return Err(Unsuitable::Inactive),
    }

    let has = |node: &Node, source: &str| node.has_data(source) || node.has_empty_directory(source);
    let source = view.nodes().get(group.node_id);
    let arrived = with_volumes(node, group);
    for user in group.users.iter().filter(|user| user.slot > 0) {
        if let Some(revision) = view.revision(&user.service.id, user.service.revision) {
            fits(view, revision, &arrived).map_err(|why| Unsuitable::CannotRun {
                slot: user.name(),
                why,
            })?;
        }
        let limit = user.service.spec.task.placement.max_replicas_per_node;
        let slots = groups::slots_on(view, user.service, &node.id);
        if node.id != group.node_id && limit > 0 && slots >= limit {
            return Err(Unsuitable::CannotRun {
                slot: user.name(),
                why: format!("max_replicas_per_node is {limit}"),
            });
        }
        let new_home = |name: &str| user.new_home(view, name, group.node_id);
        if user
            .sources
            .iter()
            .any(|(name, _)| new_home(name).is_some_and(|home| home != node.id))
        {
            return Err(Unsuitable::SlotElsewhere { slot: user.name() });
        }
        let mut others = user
            .sources
            .iter()
            .map(|(name, _)| name)
            .filter(|name| !group.has(name) && new_home(name).is_none());
        if let Some(name) =
            others.find(|name| source.is_some_and(|source| has(source, name)) && !has(node, name))
        {
            return Err(Unsuitable::LacksMount {
                name: name.to_owned(),
                slot: user.name(),
            });
        }
    }
    Ok(())
}

/// A node as it would be with the volumes of a group, which some users may mount as external.
fn with_volumes(node: &Node, group: &Group<'_>) -> Node {
    let mut node = node.clone();
    node.storage = node.storage.map(|mut storage| {
        let sources = group.volumes.iter().flat_map(|volume| volume.sources());
        storage.local.extend(sources.map(str::to_owned));
        storage.sorted()
    });
    node
}

/// The best node for a group among those that pass `filter`: the one with the newest replica,
/// then with the fewest [peers](groups) of its users, then with the least data. The error says why
/// each one is unsuitable.
pub(super) fn choose<'a>(
    view: &'a View,
    group: &Group<'_>,
    filter: impl Fn(&Node) -> bool,
) -> Result<&'a Node, Obstacle> {
    const MAX_NAMED: usize = 4;
    let others = view
        .nodes()
        .iter()
        .map(AsRef::as_ref)
        .filter(|node| node.id != group.node_id && filter(node));
    let mut suitable = Vec::new();
    let mut reasons = Vec::new();
    for node in others {
        match suits(view, group, node) {
            Ok(()) => suitable.push(node),
            Err(why) => reasons.push(format!("{} {why}", node_name(view, &node.id))),
        }
    }
    let bytes = |node: &Node| {
        view.volumes()
            .iter()
            .filter_map(|volume| volume.on(&node.id))
            .fold(0, |sum: u64, holding| sum.saturating_add(holding.bytes))
    };
    let peers: Vec<groups::Group<'_>> = group
        .users
        .iter()
        .filter_map(|user| groups::Group::of(view, user.service))
        .collect();
    let peers_on = |node: &Node| -> u64 {
        let counts = peers
            .iter()
            .map(|peers| groups::members_on(view, peers, &node.id));
        counts.sum()
    };
    let best = suitable.into_iter().min_by_key(|node| {
        (
            Reverse(group.freshness(view, &node.id)),
            peers_on(node),
            node.status.short_of_memory,
            bytes(node),
        )
    });
    reasons.sort();
    reasons.truncate(MAX_NAMED);
    best.ok_or(if reasons.is_empty() {
        Obstacle::NoOtherNode
    } else {
        Obstacle::NoneSuits(reasons)
    })
}

/// The nodes that should have replicas of a group. Those that have one keep it while they can.
pub(super) fn holders<'a>(view: &'a View, group: &Group<'_>, copies: u32) -> Vec<&'a Node> {
    let has_replica = |node: &Node| {
        group
            .volumes
            .iter()
            .any(|volume| volume.replica_time(&node.id).is_some())
    };
    // It is not worth a whole new copy that a node is silent for a moment, or paused.
    let keeps = |node: &Node| {
        has_replica(node)
            && node.disk_fault().is_none()
            && (node.status.unreachable || condition_of(node) == NodeCondition::Paused)
    };
    let others = view.nodes().iter().map(AsRef::as_ref);
    let mut nodes: Vec<&Node> = others
        .filter(|other| other.id != group.node_id && is_up(view, &other.id))
        .collect();
    // Different groups begin at different nodes.
    let id = group
        .volumes
        .iter()
        .map(|volume| volume.id.as_str())
        .min()
        .unwrap_or_default();
    let first = id.bytes().map(usize::from).sum::<usize>() % nodes.len().max(1);
    nodes.rotate_left(first);
    let is_leaving = |node: &Node| {
        group
            .volumes
            .iter()
            .any(|volume| volume.is_live_on(&node.id))
    };
    // A copy that can't take over until a name is free is still better than none.
    nodes.sort_by_cached_key(|node| {
        (
            name_taken(view, group, node).is_some(),
            !has_replica(node) && !is_leaving(node),
        )
    });
    let able = nodes
        .into_iter()
        .filter(|node| keeps(node) || can_run(view, group, node).is_ok());
    able.take(copies as usize).collect()
}

/// The node that was asked for, or the best one that passes `filter`.
pub(super) fn relocation<'a>(
    view: &'a View,
    group: &Group<'_>,
    to: &str,
    filter: impl Fn(&Node) -> bool,
) -> Result<&'a Node, Obstacle> {
    group.require_portable(view)?;
    destination(view, group, to, filter)
}

/// Returns the node that was asked for, or the best one that passes `filter`, whatever the group's
/// users leave behind.
pub(super) fn destination<'a>(
    view: &'a View,
    group: &Group<'_>,
    to: &str,
    filter: impl Fn(&Node) -> bool,
) -> Result<&'a Node, Obstacle> {
    let Some(node) = view.nodes().get(to) else {
        return choose(view, group, filter)
            .map_err(|why| Obstacle::NoTarget { why: Box::new(why) });
    };
    let suitable = if to == group.node_id {
        Err(Unsuitable::IsSource)
    } else {
        suits(view, group, node)
    };
    suitable
        .map(|()| &**node)
        .map_err(|why| Obstacle::Unsuitable {
            node: node_name(view, to),
            why,
        })
}
