//! Decides whose word about a volume counts, and which copies the volume descends from.
//!
//! The reports of two nodes arrive in any order, so a replica may look newer than its volume for a
//! moment. The leader therefore doesn't conclude that a volume has gone back in time. It sends the
//! [`expected_marks`] to the volume's node, which compares them with its disk.

use model::volume::{LocalCopies, StoredMark};
use model::{Service, Volume};
use safeguards::lineage::{Lineage, Relation};
use store::View;

use crate::data;

/// Whether the constraints of a volume's services allow a node. Any node can report anything, but
/// only such a node could have been given the volume or a copy of it.
pub(super) fn is_eligible(view: &View, volume: &Volume, node_id: &str) -> bool {
    view.nodes().get(node_id).is_some_and(|node| {
        let mut services = data::services_of(view, volume).into_iter();
        services.all(|service| data::suits(&service.spec.task, node))
    })
}

/// Returns the marks of a volume's copies and of its last backup. If the volume lacks one, its
/// tasks wait for a person.
pub(super) fn expected_marks(view: &View, volume: &Volume) -> Vec<StoredMark> {
    let of_copies = volume.holdings.iter().filter_map(|holding| {
        let mark = volume.mark_of_copy(holding)?;
        can_stop_tasks(view, volume, &holding.node_id).then_some(mark)
    });
    of_copies.chain(volume.backup_mark).collect()
}

/// Says how the replica of a node is related to the volume, by the last reports. A replica
/// without marks counts as an ancestor.
pub(super) fn relation(view: &View, volume: &Volume, holding: &LocalCopies) -> Relation {
    let home = volume.on(&volume.node_id);
    let mark = holding.replica.and_then(|replica| replica.mark);
    let (Some(home), Some(mark)) = (home, mark) else {
        return Relation::Ancestor;
    };
    let Some(lineage) = home.lineage.as_ref().map(Lineage::from) else {
        return Relation::Ancestor;
    };

    match lineage.relation(home.generation, mark.into()) {
        Relation::Ahead if !can_stop_tasks(view, volume, &holding.node_id) => Relation::Diverged,
        relation => relation,
    }
}

/// Whether the files of a node that the volume has left are older than those that it had then.
pub(super) fn is_from_old_image(volume: &Volume, holding: &LocalCopies) -> bool {
    let home = volume.on(&volume.node_id);
    let (Some(current), Some(own)) = (
        home.and_then(|home| home.lineage.as_ref()),
        &holding.lineage,
    ) else {
        return false;
    };

    let reached = own.marks.last().map_or(0, |mark| mark.number);
    let mut marks = current.marks.iter();
    marks.any(|mark| mark.generation == holding.generation && mark.number > reached)
}

/// Whether a newer copy on a node stops the tasks of a volume. Only a node that is trusted with its
/// replicas can do that. The copy of any other is kept and reported, but the tasks run on.
fn can_stop_tasks(view: &View, volume: &Volume, node_id: &str) -> bool {
    // Once a person was asked, no deployment answers for them.
    if volume.newer_copies().any(|newer| newer == node_id) {
        return true;
    }

    let replicates = |service: &&Service| {
        let mut policies = service.spec.volumes.iter();
        policies.any(|policy| policy.replication.is_some())
    };
    let services = data::services_of(view, volume);

    (services.is_empty() || services.iter().any(replicates)) && is_eligible(view, volume, node_id)
}
