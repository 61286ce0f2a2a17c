//! Stores what a node says about its volumes.

use std::collections::BTreeMap;

use model::volume::{Holding, Inheritance};
use model::{STACK_LABEL, StepReport, Volume, VolumeOperation};
use store::{Change, View};

use crate::service::slots::node_name;

/// The changes for a complete report of a node, in which each volume has one holding. A node only
/// speaks for itself: about what it has, and about steps in which it is its turn.
pub fn report(view: &View, node_id: &str, volumes: &[Volume], steps: &[StepReport]) -> Vec<Change> {
    let holding = |volume: &Volume| {
        Some(Holding {
            node_id: node_id.to_owned(),
            ..volume.holdings.first()?.clone()
        })
    };
    let valid = volumes.iter().filter(|volume| {
        [&volume.id, &volume.name]
            .iter()
            .all(|text| spec::mount::volume_name(text).is_ok())
    });
    let mut reported: BTreeMap<&str, &Volume> = valid.map(|volume| (&*volume.id, volume)).collect();
    let mut changes = Vec::new();
    for known in view.volumes().iter() {
        let described = reported.remove(&*known.id);
        let now = described.and_then(holding);
        // The volumes of a project get this label when it becomes a stack.
        let new_stack = described
            .filter(|_| known.node_id == node_id && !known.labels.contains_key(STACK_LABEL))
            .and_then(|volume| volume.labels.get(STACK_LABEL));
        // The volume itself is here, so this cluster has taken the place of the earlier one.
        let is_confirmed = known.inheritance() == Inheritance::Unconfirmed
            && now.as_ref().is_some_and(|holding| holding.live);
        if known.on(node_id) != now.as_ref() || is_confirmed || new_stack.is_some() {
            let mut volume = Volume::clone(known);
            if let Some(stack) = new_stack {
                volume.labels.insert(STACK_LABEL.to_owned(), stack.clone());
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
            holdings: vec![holding(new)?],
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
