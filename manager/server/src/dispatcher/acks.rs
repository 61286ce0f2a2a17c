//! Which versions of service endpoints the nodes have programmed.

use std::collections::BTreeMap;

use orchestrator::{Acks, allocator};
use store::View;

use crate::manager::Manager;

/// For each node, the version up to which it has nothing left to program. A node that hasn't reported yet has programmed nothing. Nodes of
/// old versions and nodes that wait for approval are ignored.
pub(crate) fn covered(manager: &Manager, view: &View) -> Acks {
    if !allocator::supports_slices(view) || view.networks().is_empty() {
        return Acks::all();
    }
    let looked = manager.dispatcher().looked();
    let mut versions: BTreeMap<String, u64> = manager.sessions().covered(looked);
    for node in view.nodes().iter() {
        if node.pending || node.description.feature_level < allocator::SLICES_LEVEL {
            versions.insert(node.id.clone(), u64::MAX);
        }
    }
    Acks::new(versions)
}
