//! Finds the groups among the services of an application.

use std::collections::{BTreeMap, BTreeSet};

use model::image::CLUSTER_PREFIX;
use model::{GROUP_LABEL, MountSpec, Service, ServiceMode, ServiceSpec, pinning};
use store::View;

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
        if !may_be_member(spec) {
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

    /// Returns the group of a service, if it has one that [is certain](Group::is_certain).
    pub(crate) fn certain(view: &'a View, service: &'a Service) -> Option<Group<'a>> {
        Group::of(view, service).filter(Group::is_certain)
    }

    /// Returns the number of members.
    pub(crate) fn size(&self) -> u64 {
        self.services.iter().copied().map(replicas).sum()
    }

    /// Whether its members surely depend on each other. Two that were only guessed may be
    /// unrelated, so all that may happen to them is a slower update.
    pub(crate) fn is_certain(&self) -> bool {
        self.size() >= SMALLEST_QUORUM_GROUP || name(self.services[0]).is_some()
    }

    /// Returns its services as they are stored.
    pub(super) fn stored<'v>(&self, view: &'v View) -> impl Iterator<Item = &'v Service> {
        let specs = self.services.iter();
        specs.filter_map(|spec| view.services().named(&spec.name).map(AsRef::as_ref))
    }

    /// Returns the service and the slot of each member.
    pub(super) fn members<'v>(&self, view: &'v View) -> impl Iterator<Item = (&'v Service, u64)> {
        self.stored(view)
            .flat_map(|service| (1..=replicas(&service.spec)).map(move |slot| (service, slot)))
    }
}

/// Returns the services whose slots surely form a group with those of a service, itself included;
/// none if there is no such group.
pub fn member_services<'a>(view: &'a View, service: &'a Service) -> Vec<&'a Service> {
    Group::certain(view, service).map_or_else(Vec::new, |group| group.stored(view).collect())
}

/// Whether a service would be in a group if there were others like it.
pub(crate) fn may_be_member(spec: &ServiceSpec) -> bool {
    replicas(spec) > 0 && (name(spec).is_some() || own_data(spec).next().is_some())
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

        let repository = repository(&spec.task.container.image);
        for mount in own_data(spec) {
            let writers = alike
                .entry((repository, mount.target.trim_end_matches('/')))
                .or_default();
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
        let services = writers
            .iter()
            .filter(|(spec, source)| {
                is_owner(spec, source, &writers) && !taken.contains(&spec.name)
            })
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

/// Whether a service counts as the member that has the data in `source`. If others write there too,
/// such as a backup, it is the one that runs the same program as most writers of other data.
fn is_owner(spec: &ServiceSpec, source: &str, writers: &[(&ServiceSpec, &str)]) -> bool {
    let (sharers, others): (Vec<_>, Vec<_>) =
        writers.iter().copied().partition(|(_, own)| *own == source);
    let likeness = |spec: &ServiceSpec| {
        let alike = others
            .iter()
            .filter(|(other, _)| program(other) == program(spec));
        alike.count()
    };

    sharers
        .iter()
        .all(|(sharer, _)| sharer.name == spec.name || likeness(sharer) < likeness(spec))
}

/// Returns the first words of the entrypoint and the command, and whether there is a health check.
fn program(spec: &ServiceSpec) -> ([Option<&String>; 2], bool) {
    let container = &spec.task.container;
    let lines = [&container.entrypoint, &container.command];
    (
        lines.map(|line| line.as_ref()?.words.first()),
        container.healthcheck.is_some(),
    )
}

/// A stack builds one image for each service, even from the same files. So all of these are alike.
fn repository(image: &str) -> &str {
    if image.starts_with(CLUSTER_PREFIX) {
        CLUSTER_PREFIX
    } else {
        pinning::repository(image)
    }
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
        let is_of_one_slot = replicas(spec) == 1
            || spec.task.placement.max_replicas_per_node == 1
            || mount.source.contains(".Task.Slot");
        is_guessed && is_of_one_slot && mount.is_written_data()
    })
}

/// Jobs and global services have no members.
pub(super) fn replicas(spec: &ServiceSpec) -> u64 {
    match spec.mode {
        Some(ServiceMode::Replicated(mode)) => mode.replicas,
        _ => 0,
    }
}
