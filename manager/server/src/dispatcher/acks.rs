//! Which versions of service endpoints the nodes have programmed.

use std::collections::BTreeMap;
use std::time::Instant;

use orchestrator::Acks;
use store::View;

use crate::manager::Manager;

/// Returns for each node the version up to which it has nothing left to program. A node that hasn't
/// reported yet has programmed nothing. Nodes that wait for approval and nodes that have missed
/// their deadline are ignored.
pub(crate) fn covered(manager: &Manager, view: &View) -> Acks {
    if view.networks().is_empty() {
        *manager.sessions().lagging_nodes() = Default::default();
        return Acks::all();
    }
    let looked = manager.dispatcher().looked();
    let mut versions: BTreeMap<String, u64> = manager.sessions().covered(looked);
    for node in view.nodes().iter() {
        if node.pending {
            versions.insert(node.id.clone(), u64::MAX);
        }
    }
    let mut sessions = manager.sessions();
    let now = Instant::now();
    sessions.lagging_nodes().note(&versions, looked, now);
    versions.extend(
        sessions
            .lagging_nodes()
            .overdue(now)
            .map(|node| (node.clone(), u64::MAX)),
    );
    Acks::new(versions)
}
