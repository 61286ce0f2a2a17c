//! Which containers, volumes, networks and images a command acts on. Pure.
//!
//! With compose files, a command sees only the services of the enabled profiles and what those use.
//! With only the name of a project, it sees everything that has the project's label.

use std::collections::{BTreeMap, BTreeSet};

use compose::{Project, Service};
use engine::{Container, Status};
use model::Dependency;

use crate::error::Result;
use crate::{desired, labels};

/// The services that a command line selects.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// The compose files; `None` if the project is given by its name alone.
    pub files: Option<Project>,
    /// The services that are named; empty for all.
    pub names: Vec<String>,
    /// Whether `down` and `kill` also act on orphans.
    pub orphans: bool,
}

/// The commands, as far as they differ in what they act on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Acts on the named services alone, as do `rm`, `pause`, `unpause` and `restart --no-deps`.
    Stop,
    /// Acts on the named services, including their containers of `compose run`.
    Kill,
    /// Acts on the named services, and on those that they depend on.
    Start,
    /// Acts on the named services, and on those that are restarted with them.
    Restart,
    /// Acts on the named services, and on those that depend on them; with files, only if a named
    /// one needs those.
    Down,
}

/// The images that `down` removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoveImages {
    /// The images that were built for a service without `image`.
    Local,
    /// All images that the services use.
    All,
}

/// The facts about a container that the rules need.
#[derive(Clone, Debug)]
pub(crate) struct Member<'a> {
    service: &'a str,
    image: &'a str,
    is_one_off: bool,
    has_exited: bool,
    dependencies: Vec<Dependency>,
}

impl<'a> Member<'a> {
    pub(crate) fn of(container: &'a Container) -> Self {
        Member {
            service: labels::service(container),
            image: labels::image_name(container),
            is_one_off: labels::is_one_off(container),
            has_exited: container.state.status == Status::Exited,
            dependencies: labels::dependencies(container),
        }
    }

    /// Whether no profile of the files has its service, or it is left over from `compose run`.
    pub(crate) fn is_orphan(&self, files: Option<&Project>) -> bool {
        if self.is_one_off {
            return self.has_exited;
        }
        files.is_some_and(|project| {
            let enabled = project.services.iter().map(|service| &service.name);
            !enabled
                .chain(&project.disabled)
                .any(|name| name == self.service)
        })
    }
}

/// The dependencies of each service, by its name.
pub(crate) type Graph = BTreeMap<String, Vec<Dependency>>;

/// The services of the files, or else those of the containers. The files come first, because a
/// change of `depends_on` replaces no container, and so no label.
pub(crate) fn graph(files: Option<&Project>, members: &[Member<'_>]) -> Graph {
    match files {
        Some(project) => (project.services.iter())
            .map(|one| (one.name.clone(), desired::dependencies(project, one)))
            .collect(),
        None => (members.iter().filter(|one| !one.is_one_off))
            .map(|one| (one.service.to_owned(), one.dependencies.clone()))
            .collect(),
    }
}

/// The objects that one command acts on.
pub(crate) struct Scope<'a> {
    verb: Verb,
    selection: &'a Selection,
    /// The services that it acts on.
    pub(crate) services: Graph,
}

impl<'a> Scope<'a> {
    /// `members` are all containers of the project. It is an error if the files lack a named
    /// service.
    pub(crate) fn new(
        verb: Verb,
        selection: &'a Selection,
        members: &[Member<'_>],
    ) -> Result<Self> {
        let files = selection.files.as_ref();
        let names = &selection.names;
        if let Some(project) = files {
            desired::select(project, names, false)?;
        }
        let mut services = graph(files, members);
        let edges = || {
            let all = services.iter();
            all.flat_map(|(name, needs)| needs.iter().map(move |on| (name, on)))
        };
        let needed = reachable(names, edges().map(|(name, on)| (name, &on.service)));
        let followed = edges().filter(|(_, on)| on.restart || verb != Verb::Restart);
        let dependents = reachable(names, followed.map(|(name, on)| (&on.service, name)));
        let is_meant = |name: &String| match verb {
            Verb::Stop | Verb::Kill => names.contains(name),
            Verb::Start => needed.contains(name),
            Verb::Restart => dependents.contains(name),
            Verb::Down => dependents.contains(name) && (files.is_none() || needed.contains(name)),
        };
        services.retain(|name, _| names.is_empty() || is_meant(name));
        Ok(Scope {
            verb,
            selection,
            services,
        })
    }

    /// Whether the command acts on a container, if its state allows that.
    pub(crate) fn has_container(&self, member: &Member<'_>) -> bool {
        let Selection {
            files,
            names,
            orphans,
        } = self.selection;
        match self.verb {
            Verb::Kill if *orphans => {
                names.is_empty() || names.iter().any(|name| name == member.service)
            }
            Verb::Kill => self.has_service_of(member),
            Verb::Down if *orphans => {
                self.has_service_of(member) || member.is_orphan(files.as_ref())
            }
            _ => self.has_service_of(member) && !member.is_one_off,
        }
    }

    /// Whether the command acts on the service of a container. Only then does `down -v` remove its
    /// anonymous volumes.
    pub(crate) fn has_service_of(&self, member: &Member<'_>) -> bool {
        self.services.contains_key(member.service)
    }

    /// Whether `down -v` removes a named volume, if the project has created it and nothing uses it.
    pub(crate) fn has_volume(&self, name: &str) -> bool {
        let Some(project) = &self.selection.files else {
            return self.selection.names.is_empty();
        };
        let mut mounts = self
            .definitions()
            .flat_map(|one| &one.spec.task.container.mounts);
        if (project.volumes.iter()).any(|volume| volume.name == name && !volume.external) {
            self.has_unused(project) || mounts.any(|mount| mount.source == name)
        } else {
            mounts.any(|mount| mount.directory_volume.as_deref() == Some(name))
        }
    }

    /// Whether `down` removes a network, on the same conditions.
    pub(crate) fn has_network(&self, name: &str) -> bool {
        let Some(project) = &self.selection.files else {
            return self.selection.names.is_empty() || !self.services.is_empty();
        };
        let mut attachments = self.definitions().flat_map(|one| &one.spec.task.networks);
        (project.networks.iter()).any(|network| network.name == name && !network.external)
            && (self.has_unused(project) || attachments.any(|on| on.network == name))
    }

    /// The images that `down --rmi` removes from the project with this name, if nothing uses them.
    pub(crate) fn images(
        &self,
        project: &str,
        which: RemoveImages,
        members: &[Member<'_>],
    ) -> BTreeSet<String> {
        let is_local = |service, image: &str| image == compose::built_image(project, service);
        let of_files =
            (self.definitions()).map(|one| (&*one.name, &*one.spec.task.container.image));
        let of_containers = (members.iter().filter(|one| self.has_container(one)))
            .filter(|one| self.selection.files.is_none() || is_local(one.service, one.image))
            .map(|one| (one.service, one.image));
        (of_files.chain(of_containers))
            .filter(|(service, image)| which == RemoveImages::All || is_local(service, image))
            .map(|(_, image)| image.to_owned())
            .collect()
    }

    fn has_unused(&self, project: &Project) -> bool {
        project.all_resources && self.selection.names.is_empty()
    }

    fn definitions(&self) -> impl Iterator<Item = &Service> {
        let all = self
            .selection
            .files
            .iter()
            .flat_map(|files| &files.services);
        all.filter(|service| self.services.contains_key(&service.name))
    }
}

/// The names in `from`, and all that a chain of `edges` leads to.
fn reachable<'a>(
    from: &[String],
    edges: impl Iterator<Item = (&'a String, &'a String)> + Clone,
) -> BTreeSet<String> {
    let mut open = from.to_vec();
    let mut reached = BTreeSet::new();
    while let Some(name) = open.pop() {
        if reached.insert(name.clone()) {
            let leaving = edges.clone().filter(|(start, _)| **start == name);
            open.extend(leaving.map(|(_, end)| end.clone()));
        }
    }
    reached
}

/// The numbers of the `count` replicas that a service is to have. `existing` says of each present
/// one whether it is outdated. Those go first, then the highest; new ones follow the highest.
pub(crate) fn replica_numbers(existing: &BTreeMap<u64, bool>, count: u64) -> BTreeSet<u64> {
    let mut kept: Vec<u64> = existing.keys().copied().collect();
    let next = kept.last().map_or(1, |highest| highest + 1);
    kept.sort_by_key(|number| existing[number]);
    let numbers = kept.into_iter().chain(next..).zip(0..count);
    numbers.map(|(number, _)| number).collect()
}

#[cfg(test)]
mod tests;
