//! Node numbers, which identify nodes in packet marks.

use std::collections::BTreeSet;

use model::Node;
use store::{Change, View};

use crate::Plan;

/// The maximum number of nodes that get a number in one plan. Nodes often change, and each change
/// in between makes the plan void.
const MAX_PER_PLAN: usize = 200;

/// Gives the lowest free numbers to nodes without one, oldest first.
pub(super) fn allocate(view: &View, plan: &mut Plan) {
    let mut taken = BTreeSet::new();
    let mut missing = Vec::new();
    for node in view.nodes().iter() {
        if node.number == 0 || !taken.insert(node.number) {
            missing.push(node);
        }
    }
    missing.sort_by_key(|node| (node.meta.created_at, &node.id));
    let mut free = (1..).filter(|number| !taken.contains(number));
    for (node, number) in missing.into_iter().take(MAX_PER_PLAN).zip(&mut free) {
        plan.changes.push(Change::update(Node {
            number,
            ..Node::clone(node)
        }));
    }
}
