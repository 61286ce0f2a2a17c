//! What nodes are asked about their volumes and paths, and what follows from their reports.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use model::{DataClaim, MountSpec, Node, NodeStorage, Service, ServiceSpec};
use store::{Change, View};

use super::{expand, has_placeholder, is_path, is_vacated, slot_count, with_spec};

/// The number of slots whose paths nodes look for, if each slot has a path of its own.
const MAX_SLOTS: u64 = 256;

/// The paths that nodes should look for.
pub fn mounted_paths(view: &View) -> BTreeSet<String> {
    let all = view.services().iter().flat_map(|service| sources(service));
    all.filter(|source| is_path(source)).collect()
}

/// The volumes and paths that a service mounts with this specification, but not yet.
pub fn new_sources(view: &View, spec: &ServiceSpec) -> BTreeSet<String> {
    let known = view.services().named(&spec.name);
    &sources(&with_spec(view, spec)) - &known.map(|old| sources(old)).unwrap_or_default()
}

/// Whether a service mounts a volume that no slot has claimed. Only the nodes' reports say where
/// that is, and it may just have been created or moved.
pub fn has_unclaimed_volume(view: &View, service: &Service) -> bool {
    let mut all = sources(service).into_iter();
    all.any(|source| !is_path(&source) && view.claims_to(&source).next().is_none())
}

/// The volumes and paths that the slots of a service mount.
pub(crate) fn sources(service: &Service) -> BTreeSet<String> {
    let mounts = service.spec.task.container.mounts.iter();
    let of_slots =
        |source: String| slots_of(service).filter_map(move |slot| expand(&source, service, slot));
    let all = mounts.flat_map(MountSpec::local_sources).flat_map(of_slots);
    all.filter(|source| !has_placeholder(source)).collect()
}

/// The slots that have to be looked at to find all sources of a service's mounts.
pub(super) fn slots_of(service: &Service) -> RangeInclusive<u64> {
    let mut mounts = service.spec.task.container.mounts.iter();
    let differ = mounts.any(|mount| {
        mount
            .local_source()
            .iter()
            .chain([&mount.source])
            .any(|source| has_placeholder(source))
    });
    let count = if differ { slot_count(service) } else { 1 };
    1..=count.clamp(1, MAX_SLOTS)
}

/// Stores what a node has just reported; `None` if its storage is unknown. A claim on a volume ends
/// when both its slot and the volume have been removed.
pub fn report(view: &View, node_id: &str, storage: Option<NodeStorage>) -> Vec<Change> {
    let Some(known) = view.nodes().get(node_id) else {
        return Vec::new();
    };
    let node = Node {
        storage,
        ..Node::clone(known)
    };
    let has_ended = |claim: &DataClaim| {
        !is_path(&claim.source)
            && !has_placeholder(&claim.source)
            && node.lacks_volume(&claim.source)
            && (view.services().named(&claim.service_name))
                .is_none_or(|service| is_vacated(service, claim.slot))
    };
    let ended = view.claims_on(node_id).filter(|claim| has_ended(claim));
    let mut changes: Vec<Change> = ended.map(|claim| Change::remove(&**claim)).collect();
    if node.storage != known.storage {
        changes.push(Change::update(node));
    }
    changes
}

/// The nodes that have reported a volume or a path. An empty directory only counts if no node has
/// content there.
pub(super) fn holders<'a>(view: &'a View, source: &str) -> Vec<&'a Node> {
    let nodes = || view.nodes().iter().map(AsRef::as_ref);
    let with_data: Vec<&Node> = nodes()
        .filter(|node: &&Node| node.has_data(source))
        .collect();
    if !with_data.is_empty() {
        return with_data;
    }
    nodes()
        .filter(|node| node.has_empty_directory(source))
        .collect()
}

/// Whether a node should have given up its volume with this name, and another one has later files.
pub(super) fn is_superseded(view: &View, name: &str, node: &Node) -> bool {
    view.volumes_named(name).any(|volume| {
        let own = volume.on(&node.id).filter(|holding| holding.live);
        let mut former = volume.former_nodes.iter();
        let mut live = volume.holdings.iter().filter(|holding| holding.live);
        volume.node_id != node.id
            && former.any(|former| former.name == node.description.hostname)
            && own.is_some_and(|own| live.any(|other| other.generation > own.generation))
    })
}
