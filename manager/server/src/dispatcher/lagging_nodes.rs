//! The deadline for a node to program what it was sent. Pure.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// After this time, updates no longer wait for a node. One broken node must not stop all of them.
pub(crate) const ACK_DEADLINE: Duration = Duration::from_secs(30);

/// The nodes that are behind, each with the version that it has to reach, and since when. A new
/// session doesn't give a node more time.
#[derive(Debug, Default)]
pub(crate) struct LaggingNodes(BTreeMap<String, (u64, Instant)>);

impl LaggingNodes {
    /// Notes the version that each node has programmed, while `newest` is the latest.
    pub(crate) fn note(&mut self, programmed: &BTreeMap<String, u64>, newest: u64, now: Instant) {
        self.0
            .retain(|node, (goal, _)| programmed.get(node).is_some_and(|version| version < goal));
        for (node, _) in programmed.iter().filter(|(_, version)| **version < newest) {
            self.0.entry(node.clone()).or_insert((newest, now));
        }
    }

    /// The IDs of the nodes that have missed the deadline, and have not caught up.
    pub(crate) fn overdue(&self, now: Instant) -> impl Iterator<Item = &String> {
        let late = self
            .0
            .iter()
            .filter(move |(_, (_, since))| now - *since >= ACK_DEADLINE);
        late.map(|(node, _)| node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_overdue_while_it_is_stuck_but_not_while_it_follows() {
        let mut lagging_nodes = LaggingNodes::default();
        let start = Instant::now();
        let mut overdue = |seconds, busy, stuck, newest| {
            let now = start + Duration::from_secs(seconds);
            lagging_nodes.note(
                &[("busy".to_owned(), busy), ("stuck".to_owned(), stuck)].into(),
                newest,
                now,
            );
            lagging_nodes.overdue(now).cloned().collect::<Vec<_>>()
        };
        assert!(overdue(0, 1, 1, 2).is_empty());
        assert!(overdue(29, 2, 1, 3).is_empty());
        assert_eq!(overdue(30, 2, 0, 4), ["stuck"]);
        assert!(overdue(31, 4, 4, 4).is_empty());
    }
}
