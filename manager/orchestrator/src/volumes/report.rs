//! Stores what a node says about its volumes.

use std::collections::BTreeMap;

use model::volume::{Inheritance, LocalCopies};
use model::{STACK_LABEL, StepReport, Volume, VolumeOperation};
use spec::volume::FOLDER_LABEL;
use store::{Change, View};

use super::descent::is_eligible;
use super::provenance::undo_vanished;
use crate::service::slots::node_name;

/// How far a reported generation can be ahead of the known one. Generations follow the time in
/// milliseconds, and this is a thousand years.
const MAX_LEAP: u64 = 1 << 45;

/// The changes for a complete report of a node, in which each volume has one holding. A node only
/// speaks for itself: about what it has, and about steps in which it is its turn.
pub fn report(view: &View, node_id: &str, volumes: &[Volume], steps: &[StepReport]) -> Vec<Change> {
    let valid = volumes.iter().filter(|volume| {
        [&volume.id, &volume.name]
            .iter()
            .all(|text| spec::mount::volume_name(text).is_ok())
    });
    let mut reported: BTreeMap<&str, &Volume> = valid.map(|volume| (&*volume.id, volume)).collect();
    let mut changes = undo_vanished(view, node_id, volumes);
    for known in view.volumes().iter() {
        let described = reported.remove(&*known.id);
        let now = described.and_then(|volume| holding(node_id, volume, known.generation));
        // The volumes of a project get this label when it becomes a stack.
        let new_stack = described
            .filter(|_| known.node_id == node_id && !known.labels.contains_key(STACK_LABEL))
            .and_then(|volume| volume.labels.get(STACK_LABEL));
        // The project of a folder has moved.
        let new_folder = described
            .filter(|_| known.node_id == node_id && known.folder().is_some())
            .and_then(Volume::first_folder)
            .filter(|path| known.first_folder() != Some(path));
        // The volume itself is here, so this cluster has taken the place of the earlier one.
        let is_confirmed = known.inheritance() == Inheritance::Unconfirmed
            && now.as_ref().is_some_and(|holding| holding.live)
            && (node_id == known.node_id || is_eligible(view, known, node_id));
        let has_arrived = |holding: &LocalCopies| {
            holding.live && holding.generation > known.generation && node_id != known.node_id
        };
        let is_ruled_out = known.possible_nodes.iter().any(|id| id == node_id)
            && !now.as_ref().is_some_and(has_arrived);
        let has_news = is_confirmed || is_ruled_out || new_stack.is_some() || new_folder.is_some();
        if known.on(node_id) != now.as_ref() || has_news {
            let mut volume = Volume::clone(known);
            if is_ruled_out {
                volume.possible_nodes.retain(|id| id != node_id);
            }
            if let Some(stack) = new_stack {
                volume.labels.insert(STACK_LABEL.to_owned(), stack.clone());
            }
            if let Some(path) = new_folder {
                volume
                    .labels
                    .insert(FOLDER_LABEL.to_owned(), path.to_owned());
            }
            if is_confirmed {
                volume.set_inheritance(Inheritance::None);
            }
            volume.holdings.retain(|holding| holding.node_id != node_id);
            volume.holdings.extend(now);
            volume
                .holdings
                .sort_by(|one, other| one.node_id.cmp(&other.node_id));
            changes.push(Change::update(volume));
        }
    }
    changes.extend(reported.into_values().filter_map(|new| {
        Some(Change::create(Volume {
            node_id: node_id.to_owned(),
            node_name: node_name(view, node_id),
            holdings: vec![holding(node_id, new, 0)?],
            ..new.identity()
        }))
    }));

    let waiting = view
        .operations()
        .iter()
        .filter(|operation| operation.actor() == Some(node_id) && !operation.report.done);
    changes.extend(waiting.filter_map(|known| {
        let report = steps
            .iter()
            .find(|step| step.operation == known.id && step.phase == known.phase)?;
        (*report != known.report).then(|| {
            Change::update(VolumeOperation {
                report: report.clone(),
                ..VolumeOperation::clone(known)
            })
        })
    }));
    changes
}

/// Returns what a node says it has of a volume. A generation that no manager can have begun counts
/// as 0, so that a higher one is always left to overrule it.
fn holding(node_id: &str, described: &Volume, known_generation: u64) -> Option<LocalCopies> {
    let mut holding = described.holdings.first()?.clone();
    node_id.clone_into(&mut holding.node_id);

    let highest = known_generation.saturating_add(MAX_LEAP);
    if holding.generation > highest {
        holding.generation = 0;
    }
    if let Some(replica) = &mut holding.replica {
        if replica.generation > highest {
            replica.generation = 0;
        }
        if let Some(mark) = &mut replica.mark {
            mark.generation = mark.generation.min(replica.generation);
        }
    }
    for mark in holding
        .lineage
        .iter_mut()
        .flat_map(|lineage| &mut lineage.marks)
    {
        mark.generation = mark.generation.min(holding.generation);
    }
    Some(holding)
}
