//! Groups of tasks that replicate their data among themselves, such as the members of an etcd or a
//! Galera cluster. Too many of them must never be away at once.
//!
//! Nothing here knows a product. [`of_application`] finds the groups by the shape of their
//! services, and [`may_stop`] is asked before an update or a move stops a member.

mod hold;
mod stop;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use model::{DataAccess, GROUP_LABEL, MountSpec, Service, ServiceMode, ServiceSpec, pinning};
use store::View;

use crate::data;
pub(crate) use hold::Hold;
pub(crate) use stop::{has_turn, may_stop, next_check, waits_for_turn};

/// The value of [`GROUP_LABEL`] for a service that is in no group.
const NO_GROUP: &str = "false";

/// Fewer members have no majority that could do without one of them.
const SMALLEST_QUORUM_GROUP: u64 = 3;

/// The services whose slots are the members of one group.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Group<'a> {
    pub(crate) services: Vec<&'a ServiceSpec>,
}

impl<'a> Group<'a> {
    /// Returns the group of a service, if it has one.
    pub(crate) fn of(view: &'a View, service: &'a Service) -> Option<Group<'a>> {
        let spec = &service.spec;
        if name(spec).is_none() && own_data(spec).next().is_none() {
            return None;
        }

        let application: Vec<&ServiceSpec> = if service.stack_id.is_empty() {
            vec![spec]
        } else {
            let services = view.deployed_services_of(&service.stack_id);
            services
                .filter(|other| !other.removing)
                .map(|other| &other.spec)
                .collect()
        };
        of_application(&application)
            .into_iter()
            .find(|group| group.services.iter().any(|one| one.name == spec.name))
    }

    fn size(&self) -> u64 {
        self.services.iter().copied().map(replicas).sum()
    }

    /// Whether its members surely depend on each other. Two that were only guessed may be
    /// unrelated, so all that may happen to them is a slower update.
    pub(crate) fn is_certain(&self) -> bool {
        self.size() >= SMALLEST_QUORUM_GROUP || name(self.services[0]).is_some()
    }

    /// Returns the number of members that have their data on a node.
    pub(crate) fn members_on(&self, view: &View, node_id: &str) -> usize {
        let services = self.services.iter();
        services.map(|spec| slots_on(view, spec, node_id)).sum()
    }
}

/// Returns the number of slots of a service that have their data on a node.
pub(crate) fn slots_on(view: &View, spec: &ServiceSpec, node_id: &str) -> usize {
    let slots: BTreeSet<u64> = view
        .claims_of(&spec.name)
        .filter(|claim| claim.access() == DataAccess::Owner && claim.slot <= replicas(spec))
        .filter(|claim| data::node_of(view, claim) == node_id)
        .map(|claim| claim.slot)
        .collect();
    slots.len()
}

/// Returns the groups among the services of one application. Each has at least two members.
///
/// Without a [`name`], a group consists of the slots that run the same image, in any version, and
/// each write to data of their own at the same path.
pub(crate) fn of_application<'a>(application: &[&'a ServiceSpec]) -> Vec<Group<'a>> {
    let mut named = BTreeMap::<&str, Vec<&ServiceSpec>>::new();
    let mut alike = BTreeMap::<(&str, &str), Vec<(&ServiceSpec, &str)>>::new();
    for &spec in application.iter().filter(|spec| replicas(spec) > 0) {
        if let Some(name) = name(spec) {
            named.entry(name).or_default().push(spec);
        }

        let repository = pinning::repository(&spec.task.container.image);
        for mount in own_data(spec) {
            let writers = alike.entry((repository, &mount.target)).or_default();
            writers.push((spec, &mount.source));
        }
    }

    let mut groups: Vec<Group<'_>> = named
        .into_values()
        .map(|services| Group { services })
        .filter(|group| group.size() > 1)
        .collect();

    let mut taken = BTreeSet::new();
    for writers in alike.into_values() {
        let is_shared = |source| writers.iter().filter(|(_, other)| *other == source).count() > 1;
        let services = writers
            .iter()
            .filter(|(spec, source)| !is_shared(*source) && !taken.contains(&spec.name))
            .map(|(spec, _)| *spec)
            .collect();

        let group = Group { services };
        if group.size() > 1 {
            taken.extend(group.services.iter().map(|spec| &spec.name));
            groups.push(group);
        }
    }
    groups
}

/// Returns the name of the group that a service is put in by `x-group`.
pub(crate) fn name(spec: &ServiceSpec) -> Option<&str> {
    let label = spec.labels.get(GROUP_LABEL);
    label.map(String::as_str).filter(|name| *name != NO_GROUP)
}

/// Returns the mounts from which a group may be guessed: those to which only one slot writes.
fn own_data(spec: &ServiceSpec) -> impl Iterator<Item = &MountSpec> {
    let is_guessed = !spec.labels.contains_key(GROUP_LABEL) && !spec.task.placement.stateless;
    let mounts = spec.task.container.mounts.iter();
    mounts.filter(move |mount| {
        let is_of_one_slot = replicas(spec) == 1 || mount.source.contains(".Task.Slot");
        is_guessed && is_of_one_slot && mount.is_written_data()
    })
}

/// Jobs and global services have no members.
fn replicas(spec: &ServiceSpec) -> u64 {
    match spec.mode {
        Some(ServiceMode::Replicated(mode)) => mode.replicas,
        _ => 0,
    }
}
