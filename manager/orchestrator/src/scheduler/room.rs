//! Keeps room for failovers on the nodes that have copies of volumes.
//!
//! While a volume's node is well, other tasks take that room only if they fit nowhere else, so that
//! updates can still start first. The volume then has a problem. Once that node takes no tasks, the
//! room is closed: its stateless tasks are replaced sooner than a volume fails over.

use std::collections::BTreeMap;

use model::Resources;
use store::View;

use super::filter::{Filter, ReadyFilter};
use super::group::Group;
use super::node_set::{FailoverReservation, NodeSet};
use crate::data;
use crate::volumes::{Policies, Standby, standbys};

/// Notes on each node the room that the tasks of a group have to leave free.
pub(super) fn keep(node_set: &mut NodeSet, view: &View, group: &Group) {
    // Tasks without reservations fit everywhere, whatever was noted before.
    if group.needs == Resources::default() {
        return;
    }

    let mut by_node_and_home = BTreeMap::<_, Resources>::new();
    for standby in ahead_of(view, group) {
        let sum = by_node_and_home
            .entry((standby.node_id, standby.home_id))
            .or_default();
        *sum = sum.plus(standby.needs);
    }

    let mut rooms = BTreeMap::<&str, FailoverReservation>::new();
    for ((node_id, home_id), needs) in by_node_and_home {
        let room = rooms.entry(node_id).or_default();
        let home = node_set.find(home_id).map(|place| node_set.at(place));
        let is_well = home.is_some_and(|home| ReadyFilter.check(group, home));
        if node_id != home_id && is_well && !is_freeing_room(view, home_id) {
            // One node is expected to fail at a time.
            room.spare = room.spare.at_least(needs);
        } else {
            room.closed = room.closed.plus(needs);
        }
    }
    node_set.keep_room(&rooms);
}

/// Returns whether tasks are ending on a node, as when it has just come back. Their successors can
/// wait for that room.
fn is_freeing_room(view: &View, node_id: &str) -> bool {
    view.tasks_on(node_id)
        .any(|task| !task.is_wanted() && !task.status.state().is_final())
}

/// Returns the reservations that come before a group's tasks. None does if these have no choice of
/// their node, or if room is kept for them too.
fn ahead_of<'a>(view: &'a View, group: &Group) -> Vec<Standby<'a>> {
    let service = view.services().get(&group.service_id);
    let is_tied = service
        .is_some_and(|service| service.spec.is_global() || data::has_own_data(view, service));
    if is_tied || view.volumes().is_empty() {
        return Vec::new();
    }

    let standbys = standbys(view, &Policies::of(view));
    if standbys
        .iter()
        .any(|standby| standby.service_id == &*group.service_id)
    {
        return Vec::new();
    }
    standbys
}
