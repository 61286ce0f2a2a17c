//! What only the leader knows of a node.

use std::time::Duration;

use api::v1::NodeView;
use model::{Node, NodeState};

use super::problems::Problems;
use crate::manager::Manager;

/// A manager that has not answered the leader for this long is unreachable.
pub(super) const UNREACHABLE_AFTER: Duration = Duration::from_secs(2);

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
    let reachable = place.is_some_and(|place| {
        leader
            || place
                .silent_for
                .is_some_and(|silent| silent < UNREACHABLE_AFTER)
    });
    NodeView {
        node: Some(node.clone()),
        leader,
        reachable,
        suspected: is_suspected(node, manager),
        problems: problems.of_node(&node.id),
        data: Vec::new(),
        alerts: Vec::new(),
    }
}
