//! Whether the nodes have room for both sides of a release.

use std::collections::BTreeMap;

use ipnet::Ipv4Net;
use model::release::{Member, MemberRole};
use model::{Release, Resources, Service, Task};
use store::{Change, Kind, View};

use super::members::roll;
use crate::allocator;
use crate::constraint::Constraint;
use crate::plan::after;
use crate::service::slots::{NodeCondition, condition_of, node_name};
use crate::stack::DeploymentPlan;

/// The memory that is in use and free, in bytes, as far as the nodes have reported it.
#[derive(Clone, Debug, Default)]
pub struct MemoryUse {
    /// What each task uses, by its ID.
    pub tasks: BTreeMap<String, u64>,
    /// What each node can still give to tasks, by its ID.
    pub headroom: BTreeMap<String, u64>,
}

/// What the new side needs of one node.
#[derive(Default)]
struct Needs {
    reserved: Resources,
    memory_bytes: u64,
}

/// Makes the release of a plan a rolling one if its new tasks don't fit beside the old ones. Each
/// new task is expected on the node of an old one, and to need as much memory as that does.
pub fn fit_into(view: &View, plan: &mut DeploymentPlan, memory: &MemoryUse) {
    if !plan.release().is_some_and(Release::has_sides) {
        return;
    }
    let view = after(view, &plan.changes);

    for created in plan.changes.iter_mut().filter_map(Change::created_mut) {
        if let Kind::Deployment(deployment) = created
            && let Some(release) = &mut deployment.release
            && shortage(&view, release, memory).is_some()
        {
            // It is better to do without the probe tasks than without the sides.
            release.probe_tasks.clear();
            let Some(shortage) = shortage(&view, release, memory) else {
                continue;
            };

            for member in &mut release.members {
                member.lacks_room =
                    member.role() == MemberRole::Beside && !fits_once_more(&view, member);
            }
            roll(release, shortage);
        }
    }
}

/// Whether any node can reserve the resources for one more task of a service.
fn fits_once_more(view: &View, member: &Member) -> bool {
    let Some(service) = view.services().named(&member.service) else {
        return true;
    };
    let needs = Needs {
        reserved: service.spec.task.resources.reservations,
        memory_bytes: 0,
    };
    let constraints = service.spec.task.placement.constraints.iter();
    let constraints: Vec<Constraint> = constraints
        .filter_map(|text| Constraint::parse(text).ok())
        .collect();

    view.nodes()
        .iter()
        .filter(|node| condition_of(node) == NodeCondition::Active)
        .filter(|node| {
            constraints
                .iter()
                .all(|constraint| constraint.matches(node))
        })
        .any(|node| lack_of_node(view, &node.id, &needs, &MemoryUse::default()).is_none())
}

fn shortage(view: &View, release: &Release, memory: &MemoryUse) -> Option<String> {
    let mut doubled: Vec<(&Service, &Task)> = release
        .members_with(MemberRole::Beside)
        .filter_map(|member| Some((member, view.services().named(&member.service)?)))
        .flat_map(|(member, service)| {
            view.tasks_of(&service.id)
                .filter(|task| task.is_wanted() && task.revision == member.old_revision)
                .map(|task| (&**service, &**task))
        })
        .collect();
    doubled.extend(release.probe_tasks.iter().filter_map(|probe| {
        let site = view.services().named(&probe.site)?;
        let task = view.tasks_of(&site.id).find(|task| task.is_live())?;
        Some((&**site, &**task))
    }));

    let mut by_node = BTreeMap::<&str, Needs>::new();
    for (service, task) in &doubled {
        let needs = by_node.entry(&task.node_id).or_default();
        needs.reserved = needs
            .reserved
            .plus(service.spec.task.resources.reservations);
        needs.memory_bytes += memory.tasks.get(&task.id).copied().unwrap_or(0);
    }
    let full_node = by_node
        .iter()
        .find_map(|(node_id, needs)| lack_of_node(view, node_id, needs, memory));

    full_node.or_else(|| {
        let name = full_network(view, &doubled)?;
        Some(format!(
            "network {name} has too few addresses for both versions"
        ))
    })
}

fn lack_of_node(view: &View, node_id: &str, needs: &Needs, memory: &MemoryUse) -> Option<String> {
    let capacity = view.nodes().get(node_id)?.description.resources;
    let reserved = view
        .tasks_on(node_id)
        .filter(|task| !task.status.state().is_final())
        .filter_map(|task| view.revision(&task.service_id, task.revision))
        .fold(needs.reserved, |sum, revision| {
            sum.plus(revision.task.resources.reservations)
        });
    let headroom = memory.headroom.get(node_id);

    let lack = if headroom.is_some_and(|free| *free < needs.memory_bytes) {
        "free memory"
    } else if needs.reserved.memory_bytes > 0 && reserved.memory_bytes > capacity.memory_bytes {
        "unreserved memory"
    } else if needs.reserved.nano_cpus > 0 && reserved.nano_cpus > capacity.nano_cpus {
        "unreserved CPU time"
    } else {
        return None;
    };
    let node = node_name(view, node_id);
    Some(format!("{node} has too little {lack} for both versions"))
}

/// Returns a network that would be more than half full. Nodes take their addresses in slices, so
/// not all of the others can be used.
fn full_network<'a>(view: &'a View, doubled: &[(&Service, &Task)]) -> Option<&'a str> {
    let mut added = BTreeMap::<&str, usize>::new();
    for (service, _) in doubled {
        for name in allocator::attached_networks(&service.spec.task) {
            *added.entry(name).or_default() += 1;
        }
    }

    added.into_iter().find_map(|(name, count)| {
        let network = allocator::find_network(view, name)?;
        let size = network.subnet.parse::<Ipv4Net>().ok()?.hosts().count();
        let used = view.tasks().iter().filter(|task| {
            let mut addresses = task.status.addresses.iter();
            task.is_live() && addresses.any(|on| on.network == network.spec.name)
        });
        (used.count() + count > size / 2).then_some(network.spec.name.as_str())
    })
}
