//! Decides what happens to a member that doesn't work. Without a majority it fails through no fault
//! of its own, and it has to be there when its peers return.

use std::time::Duration;

use model::restart::DEFAULT_DELAY;
use model::{Health, Membership, Service, ServiceSpec, Task, TaskState, VolumePolicy};
use spec::Timestamp;
use store::View;

use super::group::{Group, of_application};
use super::stop::{ready_task, tasks};

/// How long a member may stay unhealthy although its peers are there. Its health check has to
/// notice that they are back, and the managers that they are gone.
pub(crate) const RECOVERY_TIME: Duration = Duration::from_mins(1);

/// Returns the state that a task of a group's service should have now.
pub(crate) fn membership(
    view: &View,
    group: &Group<'_>,
    task: &Task,
    now: Timestamp,
) -> Membership {
    if !task.is_live() || task.status.health() != Health::Unhealthy {
        return Membership::default();
    }

    let has_served = task.status.state() == TaskState::Running;
    let are_ready =
        peers(view, group, task).all(|(peer, slot)| ready_task(view, peer, slot).is_some());
    // Members that all fail their first check would wait for each other forever.
    let all_run =
        peers(view, group, task).all(|(peer, slot)| running_task(view, peer, slot).is_some());
    if !are_ready && (has_served || !all_run) {
        return Membership::default();
    }

    let known = task.membership.and_then(|known| known.unhealthy_since);
    let since = known.unwrap_or(now);
    Membership {
        unhealthy_since: Some(since),
        must_fail: (are_ready && !has_served) || now >= since + RECOVERY_TIME,
    }
}

/// Whether a peer has returned while a task waits for its restart, so that it may work now. A peer
/// that keeps failing doesn't count, or the two would restart each other without a pause.
pub(crate) fn has_returned_peer(view: &View, group: &Group<'_>, task: &Task) -> bool {
    peers(view, group, task)
        .filter_map(|(peer, slot)| running_task(view, peer, slot))
        .filter(|peer| Duration::from_millis(peer.delay_ms) <= DEFAULT_DELAY)
        .any(|peer| peer.meta.updated_at > task.meta.created_at)
}

/// Returns the warning for a member whose data goes back in time, or is given up.
pub(crate) fn rewind_warning(member: &str) -> String {
    format!(
        "{member} is a member of a group, and the others keep their data; a member that has forgotten what it acknowledged may not start, or may lose the group's writes, unless all members go back to the same time, or the database has been told to replace this one"
    )
}

/// Returns a warning for each group of an application that goes back to its snapshots. Each node
/// takes those of its own volumes.
pub(crate) fn snapshot_warnings(application: &[ServiceSpec]) -> Vec<String> {
    let application: Vec<&ServiceSpec> = application.iter().collect();
    of_application(&application)
        .into_iter()
        .filter(Group::is_certain)
        .map(|group| {
            let names: Vec<&str> = group.services.iter().map(|spec| &*spec.name).collect();
            format!(
                "the snapshots of the members of {} may be some seconds apart; check with the database's own tools that they agree",
                names.join(", ")
            )
        })
        .collect()
}

/// Returns a warning for each member whose volume fails over. It would go back in time alone.
pub(crate) fn failover_warnings(application: &[ServiceSpec]) -> Vec<String> {
    let application: Vec<&ServiceSpec> = application.iter().collect();
    of_application(&application)
        .into_iter()
        .filter(Group::is_certain)
        .flat_map(|group| group.services)
        .filter(|spec| spec.volumes.iter().any(VolumePolicy::fails_over))
        .map(|spec| {
            format!(
                "service `{}` is in a group that replicates by itself, and after a failover one member would have older data than it has acknowledged; remove `failover` from its `x-replicate`",
                spec.name
            )
        })
        .collect()
}

fn peers<'a>(
    view: &'a View,
    group: &Group<'_>,
    task: &Task,
) -> impl Iterator<Item = (&'a Service, u64)> {
    let members = group.members(view);
    members.filter(|(service, slot)| service.id != task.service_id || *slot != task.slot)
}

fn running_task<'a>(view: &'a View, service: &Service, slot: u64) -> Option<&'a Task> {
    tasks(view, service, slot).find(|task| {
        let node = view.nodes().get(&task.node_id);
        task.is_live() && node.is_some_and(|node| node.status.gets_traffic())
    })
}
