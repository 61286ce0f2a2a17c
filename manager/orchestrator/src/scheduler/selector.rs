//! Chooses the best node for the next task of a group. The nodes are in a tree of the values that
//! tasks are spread over, with heaps as leaves, so that a choice doesn't look at every node.
//!
//! Nodes come last if the service failed there recently, their paths are broken, or they are short
//! of memory. Then the spread preferences decide, level by level: the value with the fewest tasks
//! of the same revision wins. Then the node with the fewest tasks of the service, then the fewest
//! tasks at all, then the lowest ID.
//!
//! A task that is being replaced doesn't count for its service. Otherwise a start-first update
//! would push each new task away from the node that is about to have one fewer.

use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::time::Duration;

use model::{Node, Resources};
use spec::Timestamp;

use super::filter::{CAPACITY_FILTERS, STATIC_FILTERS, leaves_room, passes};
use super::group::Group;
use super::node_set::{NodeInfo, NodeSet};

/// A node with this many recent failures of a service is only used if there is no other.
const MAX_FAILURES: usize = 5;
/// How long a failure counts.
const FAILURE_WINDOW: Duration = Duration::from_mins(5);

/// Chooses nodes for the tasks of one group. The caller adds each choice to the [`NodeSet`].
pub(super) struct NodeSelector {
    nodes: Vec<Candidate>,
    tree: Branch,
    /// Whether nodes of last resort, and the room for failovers, are still left out.
    is_selective: bool,
}

#[derive(Clone, Copy)]
struct Candidate {
    place: usize,
    fit: bool,
    failing: bool,
    /// Tasks of the service that stay on it.
    staying: u32,
}

enum Branch {
    /// The nodes: whether the service fails there, its tasks, all tasks, and the index.
    Leaf(BinaryHeap<Reverse<(bool, u32, u32, usize)>>),
    Split(Split),
}

struct Split {
    max_skew: u32,
    /// The number of tasks of the smallest value that can't take more.
    floor: u32,
    /// The values that can take more tasks: their tasks, and the index of the branch.
    open: BinaryHeap<Reverse<(u32, usize)>>,
    branches: Vec<Branch>,
}

impl NodeSelector {
    /// `replaced` has the number of tasks that are being replaced, by the place of their node.
    pub(super) fn new(
        node_set: &NodeSet,
        group: &Group,
        allows: &dyn Fn(&Node) -> bool,
        replaced: &HashMap<usize, u32>,
        now: Timestamp,
    ) -> Self {
        let nodes: Vec<_> = node_set
            .nodes()
            .map(|(place, node, info)| Candidate {
                place,
                fit: allows(node) && passes(STATIC_FILTERS, group, info),
                failing: is_last_resort(group, info, now),
                staying: info.wanted(group) - replaced.get(&place).unwrap_or(&0),
            })
            .collect();
        let keeps_room =
            |node: &Candidate| node_set.at(node.place).kept.spare != Resources::default();
        let is_selective = nodes
            .iter()
            .any(|node| node.fit && (node.failing || keeps_room(node)));
        let tree = build_tree(node_set, group, &nodes, !is_selective);
        NodeSelector {
            nodes,
            tree,
            is_selective,
        }
    }

    /// The place of the best node.
    pub(super) fn next(&mut self, node_set: &NodeSet, group: &Group) -> Option<usize> {
        let nodes = &self.nodes;
        let mut fits =
            |rank: usize| passes(CAPACITY_FILTERS, group, node_set.at(nodes[rank].place));
        let mut found = self.tree.take(&mut |rank| {
            fits(rank) && (!self.is_selective || leaves_room(group, node_set.at(nodes[rank].place)))
        });
        if found.is_none() && self.is_selective {
            self.is_selective = false;
            self.tree = build_tree(node_set, group, nodes, true);
            found = self.tree.take(&mut fits);
        }
        found.map(|rank| nodes[rank].place)
    }
}

/// Returns whether a node is only used if there is no other: the service has failed there too often
/// recently, it is short of memory, or the packets of its tasks would be lost. That is no filter,
/// because a task that belongs to the node or to its data is better there than nowhere.
pub(super) fn is_last_resort(group: &Group, node: &NodeInfo, now: Timestamp) -> bool {
    let after = now - FAILURE_WINDOW;
    let is_cut_off = node.node.as_ref().is_some_and(|node| node.status.cut_off);
    let is_short = node
        .node
        .as_ref()
        .is_some_and(|node| node.status.short_of_memory);
    node.failures_after(group, after) >= MAX_FAILURES
        || is_short
        || (is_cut_off && !group.subnets.is_empty())
}

fn build_tree(
    node_set: &NodeSet,
    group: &Group,
    nodes: &[Candidate],
    with_failing: bool,
) -> Branch {
    let ranks: Vec<usize> = (0..nodes.len()).collect();
    let take = |node: &Candidate| node.fit && (with_failing || !node.failing);
    branch(node_set, group, nodes, &take, &ranks, 0)
}

fn branch(
    node_set: &NodeSet,
    group: &Group,
    nodes: &[Candidate],
    take: &dyn Fn(&Candidate) -> bool,
    ranks: &[usize],
    level: usize,
) -> Branch {
    let Some(spread) = group.spread.get(level) else {
        let known = |rank: &usize| {
            let node = &nodes[*rank];
            let info = node_set.at(node.place);
            take(node).then_some(Reverse((node.failing, node.staying, info.tasks, *rank)))
        };
        return Branch::Leaf(ranks.iter().filter_map(known).collect());
    };
    let mut values = BTreeMap::<&str, Vec<usize>>::new();
    for rank in ranks {
        if let Some(node) = &node_set.at(nodes[*rank].place).node {
            values
                .entry(spread.over.value(node))
                .or_default()
                .push(*rank);
        }
    }
    let mut split = Split {
        max_skew: spread.max_skew,
        floor: u32::MAX,
        open: BinaryHeap::new(),
        branches: Vec::new(),
    };
    for ranks in values.into_values() {
        // Tasks on full nodes count for their value. A value without suitable nodes is ignored.
        if !ranks.iter().any(|rank| nodes[*rank].fit) {
            continue;
        }
        let tasks = ranks
            .iter()
            .map(|rank| node_set.at(nodes[*rank].place).wanted_of_revision(group))
            .sum();
        split.open.push(Reverse((tasks, split.branches.len())));
        split
            .branches
            .push(branch(node_set, group, nodes, take, &ranks, level + 1));
    }
    Branch::Split(split)
}

impl Branch {
    /// Returns the best node that still fits, and counts one more task for it. A node that doesn't
    /// fit is dropped.
    fn take(&mut self, fits: &mut dyn FnMut(usize) -> bool) -> Option<usize> {
        match self {
            Branch::Leaf(nodes) => loop {
                let mut best = nodes.peek_mut()?;
                let Reverse((_, of_service, tasks, rank)) = &mut *best;
                let rank = *rank;
                if fits(rank) {
                    *of_service += 1;
                    *tasks += 1;
                    return Some(rank);
                }
                PeekMut::pop(best);
            },
            Branch::Split(split) => split.take(fits),
        }
    }
}

impl Split {
    fn take(&mut self, fits: &mut dyn FnMut(usize) -> bool) -> Option<usize> {
        loop {
            let mut best = self.open.peek_mut()?;
            let Reverse((tasks, at)) = &mut *best;
            // The minimum only grows if this value does, so a value that is above it stays too
            // large.
            let most = self.floor.min(*tasks).saturating_add(self.max_skew);
            if self.max_skew > 0 && *tasks >= most {
                return None;
            }
            if let Some(rank) = self.branches[*at].take(fits) {
                *tasks += 1;
                return Some(rank);
            }
            self.floor = self.floor.min(*tasks);
            PeekMut::pop(best);
        }
    }
}
