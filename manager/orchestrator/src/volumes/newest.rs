//! Decides which copy of a volume has the newest data, from what the nodes report.
//!
//! Whatever activates, overwrites, prunes or misses a copy asks [`newest`] first. The managers' own
//! record is not enough: after a restore from a backup, it may name a node that the volume has
//! left. Nor is a report, because a node may lie, or may have been restored from an image.

use model::volume::{FormerNode, LocalCopies};
use model::{Node, Volume};
use spec::Timestamp;
use store::View;

use super::descent::{is_eligible, is_from_old_image};
use super::group::{is_claimed, is_up};
use crate::data::{self, DataWait};

/// Where the newest data of a volume is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Newest<'a> {
    /// The node in the record has it, and can read it.
    AtHome,
    /// The node with this ID has it as a live volume. The record is out of date.
    LiveOn(&'a str),
    /// No node that answers has the current volume. This one has the best copy: a replica, an
    /// [earlier volume](earlier_volume), or an [unknown one](has_unknown_volume).
    CopyOn(&'a str),
    /// No node that answers has it.
    Unavailable,
}

/// Finds the newest data of a volume.
pub(super) fn newest<'a>(view: &View, volume: &'a Volume) -> Newest<'a> {
    if let Some(node_id) = newer_live(view, volume) {
        return Newest::LiveOn(node_id);
    }
    let is_readable = !is_lost(view, &volume.node_id) && volume.is_live_on(&volume.node_id);
    let is_at_home = is_readable && !volume.is_outdated();

    let usable = volume.holdings.iter().filter(|holding| {
        offers_replica(view, &holding.node_id)
            && (!is_readable || is_ahead(view, volume, &holding.node_id))
    });
    let best = usable
        .filter_map(|holding| {
            Some((
                freshness(view, volume, &holding.node_id)?,
                &*holding.node_id,
            ))
        })
        .max();

    match best {
        Some((_, node_id)) => Newest::CopyOn(node_id),
        None if is_at_home => Newest::AtHome,
        None => Newest::Unavailable,
    }
}

/// Whether the copy of a node is newer than the files on the volume's own node: that node has gone
/// back in time, or the managers have forgotten a relocation.
pub(super) fn is_ahead(view: &View, volume: &Volume, node_id: &str) -> bool {
    let is_of_later_generation =
        |copy: Freshness| copy.is_eligible && copy.generation > generation(volume);

    volume.newer_copies().any(|newer| newer == node_id)
        || freshness(view, volume, node_id).is_some_and(is_of_later_generation)
}

/// Describes the choice that a person has, if the node of a volume has it but other files are
/// newer.
pub(super) fn dispute(view: &View, volume: &Volume) -> Option<DataWait> {
    if is_lost(view, &volume.node_id) || !volume.is_live_on(&volume.node_id) {
        return None;
    }

    match newest(view, volume) {
        Newest::AtHome | Newest::LiveOn(_) => None,
        Newest::CopyOn(node_id) if !volume.is_outdated() => {
            Some(data::unknown_copy(view, volume, node_id))
        }
        Newest::CopyOn(_) | Newest::Unavailable => Some(data::outdated(view, volume)),
    }
}

/// How new a copy is. The greater one is newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Freshness {
    /// Whatever a node says that may not have the volume, it stands in the way of no other.
    is_eligible: bool,
    /// Instants can only be compared within a generation, because that has one clock.
    generation: u64,
    taken_at: Timestamp,
}

/// Says how new the copy of a node is; `None` if it has no complete one.
pub(super) fn freshness(view: &View, volume: &Volume, node_id: &str) -> Option<Freshness> {
    let holding = volume.on(node_id)?;
    let (generation, taken_at) = if has_unknown_volume(view, volume, node_id) {
        // A volume is newer than its own replicas.
        (holding.generation, Timestamp::MAX)
    } else if earlier_volume(view, volume, node_id).is_some() {
        (holding.generation, copy_time(view, volume, node_id)?)
    } else {
        (holding.replica?.generation, volume.replica_time(node_id)?)
    };

    Some(Freshness {
        is_eligible: node_id == volume.node_id || is_eligible(view, volume, node_id),
        generation,
        taken_at,
    })
}

/// Returns the instant that the copy of a node shows; `None` if it has no complete one.
pub(super) fn copy_time(view: &View, volume: &Volume, node_id: &str) -> Option<Timestamp> {
    match earlier_volume(view, volume, node_id) {
        // The two times are by different clocks, and no replica of these files is later than both.
        Some(former) => Some(former.since).max(former.copied_at),
        // The number of a generation is the time at which it began.
        None if has_unknown_volume(view, volume, node_id) => {
            let began_ms = volume.on(node_id)?.generation.try_into().ok()?;
            Some(Timestamp::from_millis(began_ms))
        }
        None => volume.replica_time(node_id),
    }
}

/// Whether a node that may have the volume reports it as live, in a generation that the managers
/// don't know. Unless something else bears that out, these files only count as a copy.
pub(super) fn has_unknown_volume(view: &View, volume: &Volume, node_id: &str) -> bool {
    let is_unknown =
        |holding: &LocalCopies| holding.live && holding.generation > generation(volume);
    volume.on(node_id).is_some_and(is_unknown) && is_eligible(view, volume, node_id)
}

/// Finds out whether a node still has the files that were the volume before a relocation, for
/// example because its disk is read-only. They count as a copy until it has put them away.
pub(super) fn earlier_volume<'a>(
    view: &View,
    volume: &'a Volume,
    node_id: &str,
) -> Option<&'a FormerNode> {
    let holding = volume.on(node_id)?;
    if !holding.live
        || holding.generation >= generation(volume)
        || is_from_old_image(volume, holding)
    {
        return None;
    }
    former(volume, view.nodes().get(node_id)?).filter(|former| !former.never_used)
}

/// Why a node has to give up a volume, if it has it.
pub(super) fn former<'a>(volume: &'a Volume, node: &Node) -> Option<&'a FormerNode> {
    let mut former = volume
        .former_nodes
        .iter()
        .filter(|_| volume.node_id != node.id);
    former.find(|former| former.name == node.description.hostname)
}

/// The highest generation that the record or the volume's own node knows.
pub(super) fn generation(volume: &Volume) -> u64 {
    let home = volume.on(&volume.node_id).filter(|holding| holding.live);
    volume
        .generation
        .max(home.map_or(0, |holding| holding.generation))
}

/// The highest generation of a volume and of the copies whose nodes may have it.
pub(super) fn highest_generation(view: &View, volume: &Volume) -> u64 {
    let holdings = volume.holdings.iter();
    let eligible = holdings.filter(|holding| is_eligible(view, volume, &holding.node_id));
    eligible
        .map(|holding| {
            holding
                .generation
                .max(holding.replica.unwrap_or_default().generation)
        })
        .fold(generation(volume), u64::max)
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
            holding.node_id != *home && is_eligible(view, volume, &holding.node_id)
        })
    };

    // It was relocated, and the managers have forgotten that. They believe it if they know that
    // they were restored, or if the node in the record agrees.
    let has_left_home = is_up(view, home) && !volume.is_live_on(home);
    let relocated = others()
        .filter(|holding| holding.generation > generation(volume))
        .filter(|holding| has_left_home || volume.possible_nodes.contains(&holding.node_id))
        .max_by_key(|holding| holding.generation);

    // Its host has joined again, or a person has sent its slots to an older copy.
    let is_claimed_at_home = is_claimed(view, &volume.name, home);
    let has_slots = |holding: &&LocalCopies| {
        !is_claimed_at_home && is_claimed(view, &volume.name, &holding.node_id)
    };

    // A node that is down may have newer data, so its slots wait for it.
    let is_missing = has_left_home || (!is_up(view, home) && !is_claimed_at_home);
    let is_current = |holding: &&LocalCopies| {
        let node = view.nodes().get(&holding.node_id);
        is_up(view, &holding.node_id) && node.is_some_and(|node| former(volume, node).is_none())
    };

    let found = relocated
        .or_else(|| others().find(has_slots))
        .or_else(|| others().filter(|_| is_missing).find(is_current));
    found.map(|holding| &*holding.node_id)
}
