//! What the nodes have to confirm before a task stops: that they have programmed the endpoints of
//! its service, and that they carry no long transfer of it.

use std::collections::{BTreeMap, BTreeSet};

use model::{Node, NodeState, ResponseCounts};
use store::View;

/// The last counters of the nodes, by task ID and then by node ID.
pub type TaskResponses = BTreeMap<String, BTreeMap<String, ResponseCounts>>;

/// The version of the view up to which each node has programmed the endpoints of services.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acks {
    /// The version that each node has programmed, by node ID; `None` when everything counts as
    /// programmed.
    covered: Option<BTreeMap<String, u64>>,
    /// The IDs of the tasks that have a long upload or download through any ingress.
    transferring: BTreeSet<String>,
}

impl Acks {
    /// Every node has programmed everything.
    pub fn all() -> Self {
        Acks {
            covered: None,
            transferring: BTreeSet::new(),
        }
    }

    /// `covered` has, for each node ID, the version up to which the node has nothing left to
    /// program. A node that isn't in it has programmed nothing.
    pub fn new(covered: BTreeMap<String, u64>) -> Self {
        Acks {
            covered: Some(covered),
            transferring: BTreeSet::new(),
        }
    }

    /// Adds the transfers in the last counters of the nodes.
    pub fn note_transfers(&mut self, answers: &TaskResponses) {
        for (task_id, by_node) in answers {
            if by_node.values().any(|answers| answers.has_transfers) {
                self.transferring.insert(task_id.clone());
            }
        }
    }

    pub(crate) fn has_transfers(&self, task_id: &str) -> bool {
        self.transferring.contains(task_id)
    }

    /// The sorted names of the nodes that have not programmed a version yet. Nodes that are down
    /// are ignored.
    pub fn missing(&self, view: &View, version: u64) -> Vec<String> {
        let mut names: Vec<String> = self
            .lagging(view, version)
            .map(|node| match node.description.hostname.as_str() {
                "" => node.id.clone(),
                name => name.to_owned(),
            })
            .collect();
        names.sort();
        names
    }

    /// Whether every node has programmed a version.
    pub fn cover(&self, view: &View, version: u64) -> bool {
        self.lagging(view, version).next().is_none()
    }

    /// The newest version that every node has programmed, except those that are down.
    pub(crate) fn of_all(&self, view: &View) -> u64 {
        self.lowest(self.lagging(view, u64::MAX))
    }

    /// Returns the newest version that every node has programmed, except those that are down or
    /// have stopped answering.
    pub fn of_reachable(&self, view: &View) -> u64 {
        self.lowest(
            self.lagging(view, u64::MAX)
                .filter(|node| node.status.gets_traffic()),
        )
    }

    fn lowest<'v>(&self, nodes: impl Iterator<Item = &'v Node>) -> u64 {
        let version = |node: &Node| self.covered.as_ref()?.get(&node.id).copied();
        nodes
            .map(|node| version(node).unwrap_or(0))
            .min()
            .unwrap_or(u64::MAX)
    }

    fn lagging<'v>(&self, view: &'v View, version: u64) -> impl Iterator<Item = &'v Node> {
        let covered = self.covered.as_ref();
        let nodes = view.nodes().iter().map(AsRef::as_ref);
        nodes.filter(move |node: &&Node| {
            let is_behind = |covered: &BTreeMap<String, u64>| {
                covered.get(&node.id).is_none_or(|known| *known < version)
            };
            node.status.state() == NodeState::Ready && covered.is_some_and(is_behind)
        })
    }
}

#[cfg(test)]
mod tests {
    use store::{Change, State, Transaction};

    use super::*;

    #[test]
    fn nodes_that_answer_are_waited_for() {
        let check = |state: NodeState, acked: Option<u64>, missing: &[&str]| {
            let mut node = Node {
                id: "n1".into(),
                ..Node::default()
            };
            node.description.hostname = "berlin".into();
            node.status.state = state.into();
            let mut view = State::default();
            view.advance(1, 1);
            let changes = vec![Change::create(node)];
            let applied = view.apply(Transaction {
                changes,
                ..Transaction::default()
            });
            assert_eq!(applied.reply.refusal, None);
            let acks = Acks::new(
                acked
                    .map(|acked| ("n1".to_owned(), acked))
                    .into_iter()
                    .collect(),
            );
            assert_eq!(acks.missing(&view, 7), missing, "{state:?} {acked:?}");
            assert_eq!(acks.cover(&view, 7), missing.is_empty());
            assert!(Acks::all().cover(&view, 7));
        };
        check(NodeState::Ready, None, &["berlin"]);
        check(NodeState::Ready, Some(6), &["berlin"]);
        check(NodeState::Ready, Some(7), &[]);
        check(NodeState::Ready, Some(8), &[]);
        check(NodeState::Down, Some(6), &[]);
        check(NodeState::Unknown, None, &[]);
    }
}
