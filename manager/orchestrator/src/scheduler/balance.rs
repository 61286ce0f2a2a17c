//! Finds a node from which a task can be moved so that the service is spread more evenly.

use std::cmp::Reverse;
use std::collections::HashMap;

use model::{Node, Revision};
use spec::Timestamp;
use store::View;

use super::filter::{CAPACITY_FILTERS, STATIC_FILTERS, leaves_room, passes};
use super::group::Group;
use super::node_set::{NodeInfo, NodeSet};
use super::selector::{NodeSelector, is_last_resort};
use super::{Scheduler, room};
use crate::data::{self, Location, Locator};

/// Returns the node with too many tasks of a revision, if the node for the next task has at least
/// two fewer. If tasks are spread over labels, the labels are compared first. Returns `None` if no
/// move helps, or if tasks stay with their data.
///
/// Each move makes the spread more even, so there is always a last one.
pub(crate) fn crowded_node(view: &View, revision: &Revision, now: Timestamp) -> Option<String> {
    let group = Group::known(view, revision);
    let service = view.services().get(&revision.service_id);
    let location = service.map_or_else(Location::default, |service| {
        Locator::new(view).locate(view, service, &revision.task, 1)
    });
    if service.is_some_and(|service| data::has_own_data(view, service)) {
        return None;
    }
    let mut node_set = Scheduler::new(view).node_set;
    room::keep(&mut node_set, view, &group);
    let allows = |node: &model::Node| location.allows(&node.id);
    let to = NodeSelector::new(&node_set, &group, &allows, &HashMap::new(), now)
        .next(&node_set, &group)?;
    let target = node_set.at(to);
    let to = target.node.as_deref()?;
    if is_last_resort(&group, target, now) || !leaves_room(&group, target) {
        return None;
    }
    let may_leave = |node: &Node, info: &NodeInfo| {
        info.wanted(&group) > 0
            && passes(STATIC_FILTERS, &group, info)
            && improves_spread(&node_set, &group, node, to)
    };
    node_set
        .nodes()
        .filter(|(_, node, info)| may_leave(node, info))
        .max_by_key(|(place, node, info)| {
            let values = sums(&node_set, &group, node).map(|(sum, _)| sum);
            let crowd: Vec<u32> = values.chain([info.wanted(&group)]).collect();
            (crowd, info.tasks, Reverse(*place))
        })
        .map(|(_, node, _)| node.id.clone())
}

impl Scheduler {
    /// Whether a node could take another task of a revision, beside all that it runs.
    pub(crate) fn has_room(&self, view: &View, revision: &Revision, node_id: &str) -> bool {
        let group = Group::known(view, revision);
        self.node_set.find(node_id).is_some_and(|place| {
            let info = self.node_set.at(place);
            passes(STATIC_FILTERS, &group, info) && passes(CAPACITY_FILTERS, &group, info)
        })
    }
}

/// Whether moving a task improves the spread, at the first level at which the nodes differ.
fn improves_spread(node_set: &NodeSet, group: &Group, from: &Node, to: &Node) -> bool {
    let pairs = sums(node_set, group, from).zip(sums(node_set, group, to));
    for ((here, value), (there, other)) in pairs {
        if value != other {
            return here >= there + 2;
        }
    }
    let wanted = |node: &Node| {
        let place = node_set.find(&node.id);
        place.map_or(0, |place| node_set.at(place).wanted(group))
    };
    wanted(from) >= wanted(to) + 2
}

/// Returns for each spread preference the node's value, and the number of tasks on nodes with the
/// same values up to this level.
fn sums<'a>(
    node_set: &'a NodeSet,
    group: &'a Group,
    node: &'a Node,
) -> impl Iterator<Item = (u32, &'a str)> {
    (0..group.spread.len()).map(move |level| {
        let is_alike = |other: &Node| {
            group.spread[..=level]
                .iter()
                .all(|spread| spread.over.value(other) == spread.over.value(node))
        };
        let sum = node_set
            .nodes()
            .filter(|(_, other, _)| is_alike(other))
            .map(|(_, _, info)| info.wanted_of_revision(group))
            .sum();
        (sum, group.spread[level].over.value(node))
    })
}
