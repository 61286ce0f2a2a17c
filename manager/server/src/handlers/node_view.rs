//! What only the leader knows of a node.

use std::time::Instant;

use api::v1::NodeView;
use model::{Node, NodeState};

use super::paths;
use super::problems::Problems;
use crate::manager::Manager;

/// Whether other nodes can't reach a node that is not down yet.
pub(super) fn is_suspected(node: &Node, manager: &Manager) -> bool {
    node.status.state() == NodeState::Ready
        && (node.status.unreachable || manager.suspected().contains(&node.id))
}

/// Returns what the leader knows of a node, without its entries in the list of problems.
pub(super) fn live(node: &Node, problems: &Problems, manager: &Manager) -> NodeView {
    let status = manager.status();
    let place = node.member.as_ref().and_then(|member| {
        status
            .members
            .iter()
            .find(|known| known.id == member.raft_id)
    });
    let leader = place.is_some_and(|place| status.leadership.leader == Some(place.id));
    let reachable = leader || place.is_some_and(|place| place.acknowledges);
    let view = manager.replica().view();
    let paths = paths::of_node(&view, &manager.dispatcher().measurements(), node);
    let usage = manager
        .dispatcher()
        .usages()
        .of_node(&node.id, Instant::now());
    NodeView {
        usage,
        paths,
        node: Some(node.clone()),
        leader,
        reachable,
        catches_up: place.is_some_and(|place| place.catches_up),
        suspected: is_suspected(node, manager),
        problems: problems.of_node(&node.id),
        ..NodeView::default()
    }
}
