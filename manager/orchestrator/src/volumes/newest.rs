//! Decides which copy of a volume has the newest data, from what the nodes report.
//!
//! Whatever activates, overwrites, prunes or misses a copy asks [`newest`] first. The managers' own
//! record is not enough: after a restore from a backup, it may name a node that the volume has
//! left.

use model::volume::{FormerNode, Holding};
use model::{Node, Volume};
use spec::Timestamp;
use store::View;

use super::group::{is_claimed, is_up};
use super::target::former;

/// Where the newest data of a volume is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Newest<'a> {
    /// The node in the record has it, and can read it.
    AtHome,
    /// The node with this ID has it as a live volume. The record is out of date.
    LiveOn(&'a str),
    /// No node that answers has the current volume. This one has the best copy: a replica, or an
    /// [earlier volume](earlier_volume).
    CopyOn(&'a str),
    /// No node that answers has it.
    Unavailable,
}

/// Finds the newest data of a volume.
pub(super) fn newest<'a>(view: &View, volume: &'a Volume) -> Newest<'a> {
    if let Some(node_id) = newer_live(view, volume) {
        return Newest::LiveOn(node_id);
    }
    let usable = volume
        .holdings
        .iter()
        .filter(|holding| offers_replica(view, &holding.node_id));
    let best = usable
        .filter_map(|holding| {
            Some((
                freshness(view, volume, &holding.node_id)?,
                &*holding.node_id,
            ))
        })
        .max();
    let is_at_home = !is_lost(view, &volume.node_id) && volume.is_live_on(&volume.node_id);
    match best {
        // A replica is ahead after a relocation that the managers have forgotten.
        Some((best, node_id)) if best.generation > generation(volume) || !is_at_home => {
            Newest::CopyOn(node_id)
        }
        _ if is_at_home => Newest::AtHome,
        _ => Newest::Unavailable,
    }
}

/// How new a copy is. The greater one is newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Freshness {
    /// Instants can only be compared within a generation, because that has one clock.
    generation: u64,
    taken_at: Timestamp,
}

/// Says how new the copy of a node is; `None` if it has no complete one.
pub(super) fn freshness(view: &View, volume: &Volume, node_id: &str) -> Option<Freshness> {
    let holding = volume.on(node_id)?;
    let generation = match earlier_volume(view, volume, node_id) {
        Some(_) => holding.generation,
        None => holding.replica?.generation,
    };
    Some(Freshness {
        generation,
        taken_at: copy_time(view, volume, node_id)?,
    })
}

/// Returns the instant that the copy of a node shows; `None` if it has no complete one.
pub(super) fn copy_time(view: &View, volume: &Volume, node_id: &str) -> Option<Timestamp> {
    match earlier_volume(view, volume, node_id) {
        // The two times are by different clocks, and no replica of these files is later than both.
        Some(former) => Some(former.since).max(former.copied_at),
        None => volume.replica_time(node_id),
    }
}

/// Finds out whether a node still has the files that were the volume before a relocation, for
/// example because its disk is read-only. They count as a copy until it has put them away.
pub(super) fn earlier_volume<'a>(
    view: &View,
    volume: &'a Volume,
    node_id: &str,
) -> Option<&'a FormerNode> {
    let holding = volume.on(node_id)?;
    if !holding.live || holding.generation >= generation(volume) {
        return None;
    }
    former(volume, view.nodes().get(node_id)?).filter(|former| !former.never_used)
}

/// The highest generation that the record or the volume's own node knows.
pub(super) fn generation(volume: &Volume) -> u64 {
    let home = volume.on(&volume.node_id).filter(|holding| holding.live);
    volume
        .generation
        .max(home.map_or(0, |holding| holding.generation))
}

/// Whether a node is down or gone, or can't read its volumes.
pub(super) fn is_lost(view: &View, node_id: &str) -> bool {
    !is_up(view, node_id)
        || view
            .nodes()
            .get(node_id)
            .is_some_and(|node| node.has_failed_disk())
}

/// Whether the replicas of a node count. On a broken disk, they can neither be used nor removed.
pub(super) fn offers_replica(view: &View, node_id: &str) -> bool {
    let answers = |node: &Node| !node.status.unreachable && !node.has_broken_disk();
    is_up(view, node_id) && view.nodes().get(node_id).is_some_and(|node| answers(node))
}

/// The node whose live volume counts, if that is not the one in the record.
fn newer_live<'a>(view: &View, volume: &'a Volume) -> Option<&'a str> {
    let home = &volume.node_id;
    let others = || {
        let live = volume.holdings.iter().filter(|holding| holding.live);
        live.filter(|holding| {
            holding.node_id != *home && view.nodes().get(&holding.node_id).is_some()
        })
    };
    // It was relocated after the backup that the managers were restored from.
    let relocated = others()
        .filter(|holding| holding.generation > generation(volume))
        .max_by_key(|holding| holding.generation);
    // Its host has joined again, or a person has sent its slots to an older copy.
    let is_claimed_at_home = is_claimed(view, &volume.name, home);
    let has_slots = |holding: &&Holding| {
        !is_claimed_at_home && is_claimed(view, &volume.name, &holding.node_id)
    };
    // A node that is down may have newer data, so its slots wait for it.
    let is_missing = if is_up(view, home) {
        !volume.is_live_on(home)
    } else {
        !is_claimed_at_home
    };
    let is_current = |holding: &&Holding| {
        let node = view.nodes().get(&holding.node_id);
        is_up(view, &holding.node_id) && node.is_some_and(|node| former(volume, node).is_none())
    };
    let found = relocated
        .or_else(|| others().find(has_slots))
        .or_else(|| others().filter(|_| is_missing).find(is_current));
    found.map(|holding| &*holding.node_id)
}
