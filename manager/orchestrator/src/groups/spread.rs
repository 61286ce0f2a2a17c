//! Counts the members of a group on each node.

use model::{DataAccess, DataClaim, Node, Service, ServiceSpec};
use store::View;

use super::group::{Group, replicas};
use crate::data;
use crate::service::slots::{NodeCondition, condition_of, node_name};

/// A node whose loss would take the majority of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crowding {
    /// Says which node holds how many members.
    pub cause: String,
    /// Says what ends the problem.
    pub advice: String,
}

/// Returns the node that holds at least half of a service's group, if members could be on another
/// one. Only the first service of a group gets this answer, so that it is reported once.
pub fn crowding(view: &View, service: &Service) -> Option<Crowding> {
    let group = Group::certain(view, service)?;
    let first = group.services.iter().map(|spec| &spec.name).min()?;
    let count_on = |node: &Node| members_on(view, &group, &node.id);
    let crowded = view.nodes().iter().max_by_key(|node| count_on(node))?;
    let count = count_on(crowded);
    if *first != service.spec.name || count < 2 || 2 * count < group.size() {
        return None;
    }

    let (member, slot) = group
        .members(view)
        .filter(|(member, slot)| node_of(view, member, *slot) == Some(&crowded.id))
        .last()?;
    let emptiest = view
        .nodes()
        .iter()
        .filter(|node| node.id != crowded.id && !node.spec.is_witness())
        .filter(|node| condition_of(node) != NodeCondition::Gone)
        .filter(|node| data::suits(&member.spec.task, node))
        .min_by_key(|node| (count_on(node), condition_of(node) != NodeCondition::Active))?;

    let target = node_name(view, &emptiest.id);
    let claim = own_claim(view, &member.spec, slot);
    let remedy = match claim.filter(|claim| !data::is_path(&claim.source)) {
        _ if count_on(emptiest) + 1 >= count => "add a node, and move a member there".to_owned(),
        _ if condition_of(emptiest) == NodeCondition::Down => {
            format!("bring {target} back, or add a node for one of them")
        }
        _ if condition_of(emptiest) != NodeCondition::Active => {
            format!("make {target} active again, or add a node for one of them")
        }
        Some(claim) => format!("run `minictl volume move {} {target}`", claim.source),
        None => format!("move {}.{slot} to {target}", member.spec.name),
    };
    Some(Crowding {
        cause: format!(
            "{} holds {count} of the {} members of its group, which has no majority without that node",
            node_name(view, &crowded.id),
            group.size()
        ),
        advice: format!("{remedy}; if they are unrelated, set `x-group: false`"),
    })
}

/// Returns the number of a group's members that are on a node, or on their way there.
pub(crate) fn members_on(view: &View, group: &Group<'_>, node_id: &str) -> u64 {
    let services = group.stored(view);
    services
        .map(|service| slots_on(view, service, node_id))
        .sum()
}

/// Returns the number of a service's slots that are on a node, or on their way there.
pub(crate) fn slots_on(view: &View, service: &Service, node_id: &str) -> u64 {
    let slots = 1..=replicas(&service.spec);
    let here = slots.filter(|slot| node_of(view, service, *slot) == Some(node_id));
    here.count() as u64
}

/// Returns the ID of the node that has or gets the data of a slot. Without data, it is that of its
/// newest task.
fn node_of<'a>(view: &'a View, service: &Service, slot: u64) -> Option<&'a str> {
    let Some(claim) = own_claim(view, &service.spec, slot) else {
        let tasks = view.tasks_of(&service.id);
        let wanted = tasks.filter(|task| task.slot == slot && task.is_wanted());
        return Some(&wanted.max_by_key(|task| task.meta.created_at)?.node_id);
    };

    let home = data::node_of(view, claim);
    let relocation = view.operations().iter().find(|operation| {
        let mut volumes = view.volumes_named(&claim.source);
        operation.kind().relocates()
            && !operation.has_ended()
            && operation.from == home
            && volumes.any(|volume| operation.volume_ids.contains(&volume.id))
    });
    Some(relocation.map_or(home, |operation| &operation.to))
}

fn own_claim<'a>(view: &'a View, spec: &ServiceSpec, slot: u64) -> Option<&'a DataClaim> {
    view.claims_of(&spec.name)
        .map(AsRef::as_ref)
        .find(|claim: &&DataClaim| claim.slot == slot && claim.access() == DataAccess::Owner)
}
