//! Finds the room that the tasks of volumes with `failover` need on nodes where they don't run yet.

use model::{Node, Resources, TaskState};
use store::View;

use super::policy::Policies;
use super::target::holders;
use crate::data::User;
use crate::scheduler::shortage;

/// The reservation of a slot on a node that has its volume, or a copy of it.
pub(crate) struct Standby<'a> {
    pub(crate) service_id: &'a str,
    /// The ID of the node that has the volume.
    pub(crate) home_id: &'a str,
    /// The ID of the node that needs the room. That is the home itself while the slot has no task
    /// there, as at the end of a failover.
    pub(crate) node_id: &'a str,
    pub(crate) needs: Resources,
}

/// Lists the reservations for all volumes that fail over.
pub(crate) fn standbys<'a>(view: &'a View, policies: &Policies<'a>) -> Vec<Standby<'a>> {
    let mut standbys = Vec::new();
    for (group, policy) in &policies.replicated {
        for user in group
            .users
            .iter()
            .filter(|user| user.should_run() && user.follows_data())
        {
            let needs = user.service.spec.task.resources.reservations;
            if policy.failover_age_ms == 0 || needs == Resources::default() {
                continue;
            }

            let holders = holders(view, group, policy.copies);
            let node_ids = holders
                .into_iter()
                .map(|node| node.id.as_str())
                .chain([group.node_id]);
            for node_id in node_ids.filter(|id| !has_task_on(view, user, id)) {
                standbys.push(Standby {
                    service_id: &user.service.id,
                    home_id: group.node_id,
                    node_id,
                    needs,
                });
            }
        }
    }
    standbys
}

/// Says why a node with copies could not take all tasks that fail over to it from one other node.
pub(super) fn lack_of_room(
    view: &View,
    standbys: &[Standby<'_>],
    home_id: &str,
    node: &Node,
) -> Option<String> {
    let needs = standbys
        .iter()
        .filter(|standby| standby.home_id == home_id && standby.node_id == node.id)
        .map(|standby| standby.needs)
        .reduce(Resources::plus)?;
    let reserved = view
        .tasks_on(&node.id)
        .filter(|task| !task.status.state().is_final())
        .filter_map(|task| view.revision(&task.service_id, task.revision))
        .map(|revision| revision.task.resources.reservations)
        .fold(Resources::default(), Resources::plus);

    let why = shortage(needs, reserved, node.description.resources)?;
    Some(format!(
        "{} has no room for all tasks that would fail over to it ({why}); lower their reservations, or move other tasks away from it",
        node.description.hostname
    ))
}

fn has_task_on(view: &View, user: &User<'_>, node_id: &str) -> bool {
    view.tasks_of(&user.service.id).any(|task| {
        let state = task.status.state();
        task.slot == user.slot
            && task.node_id == node_id
            && state >= TaskState::Assigned
            && !state.is_final()
    })
}
