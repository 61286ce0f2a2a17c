//! Stops, starts and removes the containers that a project has. The order comes from their labels, so no compose file is needed.

use std::collections::{BTreeMap, BTreeSet};

use compose::Project;
use engine::{Container, ErrorKind, MountKind};
use model::{GateSpec, ServiceSpec};
use spec::network::NetworkAttach;

use crate::error::Result;
use crate::labels;
use crate::runner::{Runner, is_active, try_in_parallel};

/// Options of [`Runner::down`].
#[derive(Clone, Debug, Default)]
pub struct DownOptions {
    /// Only these services; empty for all.
    pub services: Vec<String>,
    /// Also remove anonymous volumes, and the named volumes that the project has created.
    pub volumes: bool,
    /// Also remove the images of the services.
    pub images: Option<RemoveImages>,
    /// The names of networks and volumes that are external now. They stay even if the project has once created them.
    pub external: Vec<String>,
    /// Also remove the containers of services that are not in the files.
    pub remove_orphans: bool,
    /// Seconds between the stop signal and SIGKILL; `None` for those of each container.
    pub stop_timeout: Option<i64>,
}

/// Which images [`Runner::down`] removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoveImages {
    /// Those that were built for a service without `image`.
    Local,
    /// All that the services use.
    All,
}

impl DownOptions {
    fn includes(&self, service: &str) -> bool {
        self.services.is_empty() || self.services.iter().any(|name| name == service)
    }
}

impl Runner<'_> {
    /// Stops and removes the containers of the project, then its networks. Without its `files`, no container counts as an orphan.
    pub fn down(&self, files: Option<&Project>, options: &DownOptions) -> Result<()> {
        let _lock = self.lock()?;
        let mut containers = self.containers()?;
        containers.retain(|one| options.includes(labels::service(one)));
        if let Some(project) = files
            && options.services.is_empty()
            && !options.remove_orphans
        {
            self.orphans(project, &containers, false);
            containers.retain(|container| !is_orphan(project, container));
        }
        self.stop(&containers, options.stop_timeout)?;
        self.remove_all(&containers, options.volumes)?;
        self.remove_unused_files()?;
        if options.services.is_empty() {
            self.remove_networks(&options.external)?;
        }
        if options.volumes {
            self.remove_volumes(files, options)?;
        }
        if options.images.is_some() {
            self.remove_images(files, &containers, options)?;
        }
        Ok(())
    }

    /// Stops containers: those that depend on others first, and independent ones at the same time.
    pub fn stop(&self, containers: &[Container], timeout: Option<i64>) -> Result<()> {
        for wave in waves(containers).into_iter().rev() {
            try_in_parallel(wave.into_iter().filter(|one| is_active(one)), |container| {
                self.stop_container(container, timeout)?;
                self.tell("Container", container.name(), "Stopped");
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Starts containers. Each waits for the conditions of those of its dependencies that are among them.
    pub fn start(&self, containers: &[Container]) -> Result<()> {
        let _lock = self.lock()?;
        self.start_in_order(containers)
    }

    /// Stops containers and starts them again. With `dependents`, also those that depend on them with `restart: true`.
    pub fn restart(
        &self,
        services: &[String],
        dependents: bool,
        timeout: Option<i64>,
    ) -> Result<()> {
        let _lock = self.lock()?;
        let mut containers = self.replicas(&[])?;
        let is_named = |name: &str| services.is_empty() || services.iter().any(|one| one == name);
        containers.retain(|container| {
            let dependencies = labels::dependencies(container);
            let follows = dependencies
                .iter()
                .any(|on| on.restart && is_named(&on.service));
            is_named(labels::service(container)) || (dependents && follows)
        });
        self.stop(&containers, timeout)?;
        self.start_in_order(&containers)
    }

    fn start_in_order(&self, containers: &[Container]) -> Result<()> {
        for wave in waves(containers) {
            try_in_parallel(wave, |container| {
                let service = labels::service(container);
                let started = self.start_after_dependencies(container, containers);
                started.map_err(|error| error.of_service(service))
            })?;
        }
        Ok(())
    }

    fn start_after_dependencies(&self, container: &Container, all: &[Container]) -> Result<()> {
        if self.engine.container(container.id())?.is_alive() {
            return Ok(());
        }
        for on in labels::dependencies(container) {
            let others = all.iter().filter(|one| labels::service(one) == on.service);
            let others: Vec<Container> = others.cloned().collect();
            let other = (others.as_slice(), &GateSpec::default());
            self.wait_for_dependency(labels::service(container), &on, other, None)?;
        }
        self.start_container(container.id())?;
        self.tell("Container", container.name(), "Started");
        Ok(())
    }

    /// Removes containers at the same time, and with `volumes` their anonymous volumes.
    pub fn remove_all(&self, containers: &[Container], volumes: bool) -> Result<()> {
        try_in_parallel(containers, |container| {
            self.remove(container, None, volumes)
        })?;
        // The engine has left those that are inherited, or shared with another of these containers.
        for name in containers.iter().filter(|_| volumes).flat_map(own_volumes) {
            self.unless_in_use(self.engine.remove_volume(name, true))?;
        }
        Ok(())
    }

    pub(crate) fn remove(
        &self,
        container: &Container,
        timeout: Option<i64>,
        volumes: bool,
    ) -> Result<()> {
        self.remove_container(container, timeout, volumes)?;
        self.tell("Container", container.name(), "Removed");
        Ok(())
    }

    /// With `remove`, returns the containers whose services are not in the files. Otherwise warns about them.
    pub(crate) fn orphans<'c>(
        &self,
        project: &Project,
        containers: &'c [Container],
        remove: bool,
    ) -> Vec<&'c Container> {
        let orphans = containers.iter().filter(|one| is_orphan(project, one));
        if remove {
            return orphans.collect();
        }
        let names: Vec<&str> = orphans.map(Container::name).collect();
        if !names.is_empty() {
            self.warn(&format!(
                "the compose files have no service for {}; use --remove-orphans to remove such containers",
                names.join(", ")
            ));
        }
        Vec::new()
    }

    /// Keeps the networks that containers need at their next start.
    fn remove_networks(&self, external: &[String]) -> Result<()> {
        let left = self.engine.containers(true)?;
        for network in self.engine.networks()? {
            let mut attached = left.iter().flat_map(|one| &one.record.spec.networks);
            let is_needed = attached.any(
                |attach| matches!(attach, NetworkAttach::Network(on) if on.network == network.name),
            );
            if !self.owns(&network.labels) || external.contains(&network.name) {
                continue;
            }
            if is_needed {
                self.tell("Network", &network.name, "Kept, still in use");
            } else if self.unless_in_use(self.engine.remove_network(&network.name))? {
                self.tell("Network", &network.name, "Removed");
            }
        }
        Ok(())
    }

    /// Removes the volumes that the project has created, except external ones. With files, only those that they declare; with
    /// services, only those that these mount.
    fn remove_volumes(&self, files: Option<&Project>, options: &DownOptions) -> Result<()> {
        let services = &options.services;
        let is_meant = |name: &str| {
            let Some(project) = files else {
                return services.is_empty();
            };
            let named = project
                .services
                .iter()
                .filter(|one| services.contains(&one.name));
            let mut mounts = named.flat_map(|one| &one.spec.task.container.mounts);
            project.volumes.iter().any(|volume| volume.name == name)
                && (services.is_empty() || mounts.any(|mount| mount.source == name))
        };
        for volume in self.engine.volumes()? {
            if self.owns(&volume.labels)
                && is_meant(&volume.name)
                && !options.external.contains(&volume.name)
                && self.unless_in_use(self.engine.remove_volume(&volume.name, true))?
            {
                self.tell("Volume", &volume.name, "Removed");
            }
        }
        Ok(())
    }

    /// Removes the images of the services in the files, and those that the `removed` containers had.
    fn remove_images(
        &self,
        files: Option<&Project>,
        removed: &[Container],
        options: &DownOptions,
    ) -> Result<()> {
        let services = files.iter().flat_map(|project| &project.services);
        let of_files = services.map(|one| (&*one.name, &one.spec.task.container.image));
        let of_containers = removed
            .iter()
            .map(|one| (labels::service(one), &one.record.spec.container.image));
        let is_meant = |(service, image): &(&str, &String)| {
            let is_local = **image == compose::built_image(self.name, service);
            options.includes(service) && (is_local || options.images == Some(RemoveImages::All))
        };
        let meant = of_files.chain(of_containers).filter(is_meant);
        for image in meant.map(|(_, image)| image).collect::<BTreeSet<_>>() {
            if self.engine.image(image).is_ok()
                && self.unless_in_use(self.engine.remove_image(image, false).map(drop))?
            {
                self.tell("Image", image, "Removed");
            }
        }
        Ok(())
    }

    /// Whether something was removed. It is only a warning that other containers still use it.
    fn unless_in_use(&self, removed: engine::Result<()>) -> Result<bool> {
        match removed {
            Err(error) if error.kind() == ErrorKind::Conflict => {
                self.warn(&error.to_string());
                Ok(false)
            }
            other => Ok(other.map(|()| true)?),
        }
    }
}

fn is_orphan(project: &Project, container: &Container) -> bool {
    let name = labels::service(container);
    let enabled = project.services.iter().map(|service| &service.name);
    enabled.chain(&project.disabled).all(|known| known != name)
}

/// Groups containers so that each depends only on those of earlier groups. Labels of different times can form a cycle; then there is one
/// group.
fn waves(containers: &[Container]) -> Vec<Vec<&Container>> {
    let mut by_service: BTreeMap<&str, Vec<&Container>> = BTreeMap::new();
    for container in containers {
        by_service
            .entry(labels::service(container))
            .or_default()
            .push(container);
    }
    let spec = |(name, own): (&&str, &Vec<&Container>)| ServiceSpec {
        name: (*name).to_owned(),
        depends_on: own
            .iter()
            .flat_map(|one| labels::dependencies(one))
            .collect(),
        ..ServiceSpec::default()
    };
    let specs: Vec<ServiceSpec> = by_service.iter().map(spec).collect();
    let Ok(waves) = orchestrator::stack::waves(&specs) else {
        return vec![containers.iter().collect()];
    };
    let members = |wave: Vec<usize>| {
        let services = wave
            .into_iter()
            .map(|index| &by_service[&*specs[index].name]);
        services.flatten().copied().collect()
    };
    waves.into_iter().map(members).collect()
}

/// The anonymous volumes that were created for a container or its predecessors. Volumes that it mounts by name are left out.
fn own_volumes(container: &Container) -> impl Iterator<Item = &str> {
    let created = container
        .record
        .mounts
        .iter()
        .filter_map(|mount| match &mount.kind {
            MountKind::Volume {
                name,
                anonymous: true,
            } => Some(name.as_str()),
            _ => None,
        });
    created.chain(labels::get(container, labels::INHERITED).split_terminator(','))
}
