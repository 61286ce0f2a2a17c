//! Reports what `up` and `down` would do. Nothing here changes anything.

use std::collections::BTreeMap;

use compose::{Project, Service};
use engine::{Container, ErrorKind};

use crate::error::{Error, Result};
use crate::inherit::own_volumes;
use crate::labels::of_service;
use crate::lifecycle::{DownOptions, members};
use crate::options::{Recreate, UpOptions};
use crate::runner::{Runner, is_active};
use crate::scope::{self, Member, Selection, Verb};
use crate::{desired, labels, resources};

impl Runner<'_> {
    /// Reports what [`Runner::up`] would do with the images that this host has now. Returns whether
    /// it would change anything.
    pub fn dry_up(
        &self,
        project: &Project,
        services: &[&Service],
        options: &UpOptions,
    ) -> Result<bool> {
        let mut has_changes = false;
        let mut change = |kind: &str, name: &str, text: &str| {
            has_changes = true;
            self.tell(kind, name, text);
        };
        self.check(project, services, options)?;
        self.outdated_writers(project, services, options)?;

        let networks = self.engine.networks().list()?;
        let volumes = self.engine.volumes().list()?;
        let networks = project
            .networks_of(services)
            .filter(|new| networks.iter().all(|old| old.name != new.name))
            .map(|new| ("Network", &new.name, new.external));
        let volumes = project
            .volumes_of(services)
            .filter(|new| volumes.iter().all(|old| old.name != new.name))
            .map(|new| ("Volume", &new.name, new.external));
        for (kind, name, external) in networks.chain(volumes) {
            if external {
                return Err(resources::missing(&kind.to_lowercase(), name));
            }
            change(kind, name, "Would be created");
        }
        for orphan in self.orphans(project, &self.containers()?, options.remove_orphans) {
            change("Container", orphan.name(), "Would be removed");
        }
        for (network, _) in self.changed_networks(project, services, options)? {
            let text = "Would be created again, and its containers restarted";
            change("Network", &network.name, text);
        }
        for service in services {
            self.dry_service(project, service, options, &mut change)?;
        }
        Ok(has_changes)
    }

    /// Calls `change` with the kind and the name of each object that would change, and how.
    fn dry_service(
        &self,
        project: &Project,
        service: &Service,
        options: &UpOptions,
        change: &mut impl FnMut(&str, &str, &str),
    ) -> Result<()> {
        let all = self.replicas(&[])?;
        let existing = of_service(&all, &service.name);
        let outdated = self.outdated(project, service, &all, &options.recreate)?;
        let numbers = scope::replica_numbers(&outdated, options.replicas(service));
        for container in &existing {
            let text = match labels::number(container) {
                number if !numbers.contains(&number) => "Would be removed",
                number if outdated[&number] => "Would be replaced",
                _ if is_active(container) || options.no_start => {
                    self.tell("Container", container.name(), "Up to date");
                    continue;
                }
                _ => "Would be started",
            };
            change("Container", container.name(), text);
        }
        for number in numbers.iter().filter(|one| !outdated.contains_key(one)) {
            let name = desired::container_name(project, service, *number);
            change("Container", &name, "Would be created");
        }
        Ok(())
    }

    /// Returns whether a service has containers that its files don't describe: with other settings,
    /// or more of them.
    pub fn differs_from_files(&self, project: &Project, service: &Service) -> Result<bool> {
        let options = UpOptions::default();
        let outdated = self.outdated(project, service, &self.replicas(&[])?, &options.recreate)?;
        let kept = scope::replica_numbers(&outdated, options.replicas(service));
        Ok(outdated
            .iter()
            .any(|(number, is_outdated)| *is_outdated || !kept.contains(number)))
    }

    /// Returns for the number of each replica of a service whether it would be replaced. `all` are
    /// the replicas of the whole project.
    pub(crate) fn outdated(
        &self,
        project: &Project,
        service: &Service,
        all: &[Container],
        recreate: &Recreate,
    ) -> Result<BTreeMap<u64, bool>> {
        let directory = self.directory();
        let template =
            match self.template(project, service, &directory, |name| of_service(all, name)) {
                // Its image, or a container that it shares with, would be new.
                Err(Error::NotReady(_)) => None,
                Err(Error::Engine(error)) if error.kind() == ErrorKind::NotFound => None,
                other => Some(other?.0),
            };
        let mut outdated = BTreeMap::new();
        for container in &of_service(all, &service.name) {
            let number = labels::number(container);
            let is_current = match (recreate, &template) {
                (Recreate::Never, _) => true,
                (Recreate::Also(names), _) if names.contains(&service.name) => false,
                (_, Some(template)) => template.matches(&template.replica(number)?, container),
                (_, None) => false,
            };
            outdated.insert(number, !is_current);
        }
        Ok(outdated)
    }

    /// Reports what [`Runner::down`] would remove.
    pub fn dry_down(&self, selection: &Selection, options: &DownOptions) -> Result<()> {
        let (scope, containers) = self.scope(Verb::Down, selection)?;
        let tell =
            |kind, name: &str| self.tell(kind, name, "Would be removed, unless still in use");
        let is_own =
            |labels: &_, name: &String| self.owns(labels) && !options.external.contains(name);
        for container in &containers {
            self.tell("Container", container.name(), "Would be removed");
            if options.volumes && scope.has_service_of(&Member::of(container)) {
                own_volumes(container).for_each(|name| tell("Volume", name));
            }
        }
        for network in self.engine.networks().list()? {
            if is_own(&network.labels, &network.name) && scope.has_network(&network.name) {
                tell("Network", &network.name);
            }
        }
        for volume in self
            .engine
            .volumes()
            .list()?
            .iter()
            .filter(|_| options.volumes)
        {
            if is_own(&volume.labels, &volume.name) && scope.has_volume(&volume.name) {
                tell("Volume", &volume.name);
            }
        }
        if let Some(which) = options.images {
            for image in scope.images(self.name, which, &members(&containers)) {
                tell("Image", &image);
            }
        }
        Ok(())
    }
}
