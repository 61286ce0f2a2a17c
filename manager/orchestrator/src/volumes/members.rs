//! What the [groups] of a volume's users mean for its moves and restores.

use model::Volume;
use spec::Timestamp;
use store::View;

use super::group::{Group, has_broken_disk};
use crate::groups::{self, Hold};
use crate::service::slots::{NodeCondition, node_condition, node_name};

/// Decides whether the users of some volumes may stop for a move.
pub(super) fn may_stop(view: &View, volumes: &Group<'_>, now: Timestamp) -> Result<(), Hold> {
    // Data on a broken disk is in more danger than the group.
    if has_broken_disk(view, volumes.node_id) {
        return Ok(());
    }

    let users = volumes.users.iter();
    let holds = users.filter_map(|user| groups::may_stop(view, user.service, user.slot, now).err());
    holds.max().map_or(Ok(()), Err)
}

/// Returns the warning for volumes that bring a member to a node which has another one.
pub(super) fn crowding_warning(view: &View, volumes: &Group<'_>, to: &str) -> Option<String> {
    volumes.users.iter().find_map(|user| {
        let group = groups::Group::certain(view, user.service)?;
        let others = groups::members_on(view, &group, to);
        (others > 0).then(|| {
            format!(
                "with {}, {} holds {} of the {} members of a group",
                user.name(),
                node_name(view, to),
                others + 1,
                group.size()
            )
        })
    })
}

/// Whether a node has several members of a user's group, counting those that are on their way.
pub(super) fn is_crowded(view: &View, volumes: &Group<'_>, node_id: &str) -> bool {
    volumes
        .users
        .iter()
        .filter_map(|user| groups::Group::certain(view, user.service))
        .any(|group| groups::members_on(view, &group, node_id) > 1)
}

/// Returns the warnings for the members whose data goes back in time without that of their peers.
pub(super) fn rewind_warnings(view: &View, volumes: &Group<'_>) -> Vec<String> {
    volumes
        .users
        .iter()
        .filter(|user| groups::Group::certain(view, user.service).is_some())
        .map(|user| groups::rewind_warning(&user.name()))
        .collect()
}

/// Returns the ID of the node that a volume [returns to](Volume::returns_to), if that is active
/// again, and the move would still spread a group.
pub(super) fn due_return<'a>(view: &'a View, volume: &'a Volume) -> Option<&'a str> {
    let home = volume.returns_to.as_deref()?;
    let volumes = Group::around(view, volume);
    let spreads = |group: groups::Group<'_>| {
        let members_on = |node_id| groups::members_on(view, &group, node_id);
        members_on(&volume.node_id) > members_on(home) + 1
    };

    let users = volumes.users.iter();
    let mut groups = users.filter_map(|user| groups::Group::certain(view, user.service));
    (node_condition(view, home) == NodeCondition::Active && groups.any(spreads)).then_some(home)
}
