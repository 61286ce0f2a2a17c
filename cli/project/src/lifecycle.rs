//! Stops, starts and removes the containers that a project has. `scope` decides which.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use compose::Project;
use engine::{Container, ErrorKind, Status};
use model::{Dependency, DependencyCondition, GateSpec, ServiceSpec};
use spec::network::NetworkAttach;

use crate::error::{Error, Result};
use crate::inherit::own_volumes;
use crate::labels::of_service;
use crate::pre_start::PreStart;
use crate::runner::{Runner, has_files, is_active, try_in_parallel};
use crate::scope::{self, Graph, Member, RemoveImages, Scope, Selection, Verb};
use crate::{desired, labels};

/// Options of [`Runner::down`].
#[derive(Clone, Debug, Default)]
pub struct DownOptions {
    /// Whether to also remove anonymous volumes, and the named volumes that the project has
    /// created.
    pub volumes: bool,
    /// The images of the services that are removed too, if any.
    pub images: Option<RemoveImages>,
    /// The names of networks and volumes that are external now. They stay even if the project has
    /// once created them.
    pub external: Vec<String>,
    /// Seconds between the stop signal and SIGKILL; `None` for those of each container.
    pub stop_timeout: Option<i64>,
}

impl Runner<'_> {
    /// The containers that a command acts on, in any state.
    pub fn select(&self, verb: Verb, selection: &Selection) -> Result<Vec<Container>> {
        Ok(self.scope(verb, selection)?.1)
    }

    pub(crate) fn scope<'s>(
        &self,
        verb: Verb,
        selection: &'s Selection,
    ) -> Result<(Scope<'s>, Vec<Container>)> {
        // A container whose record is damaged may belong to this project, and may still run.
        if let Some(damaged) = self.engine.containers().damaged()?.pop() {
            return Err(damaged.into());
        }
        let mut containers = self.containers()?;
        let scope = Scope::new(verb, selection, &members(&containers))?;
        containers.retain(|one| scope.has_container(&Member::of(one)));
        Ok((scope, containers))
    }

    /// Stops and removes the containers of services, then their networks.
    pub fn down(&self, selection: &Selection, options: &DownOptions) -> Result<()> {
        let _lock = self.lock()?;
        let (scope, containers) = self.scope(Verb::Down, selection)?;
        let files = selection.files.as_ref();
        self.remove_hook_containers(|service| scope.services.contains_key(service))?;
        self.stop(files, &containers, options.stop_timeout)?;
        // A project must be removable from a disk that is full.
        if let Err(error) = self.remember_volume_groups(&containers) {
            self.warn(&sys::error::chain(&error));
        }
        let (own, orphans): (Vec<_>, Vec<_>) =
            (containers.iter().cloned()).partition(|one| scope.has_service_of(&Member::of(one)));
        self.remove_all(&orphans, false)?;
        self.remove_all(&own, options.volumes)?;
        self.remove_unused_files()?;
        self.remove_networks(&scope, &options.external)?;
        if options.volumes {
            self.remove_volumes(&scope, &options.external)?;
        }
        if let Some(which) = options.images {
            for image in scope.images(self.name, which, &members(&containers)) {
                if self.unless_in_use(self.engine.images().remove(&image, false).map(drop))? {
                    self.tell("Image", &image, "Removed");
                }
            }
        }
        if selection.names.is_empty() {
            for left in self.containers()? {
                let is_extra = labels::is_one_off(&left) || Member::of(&left).is_orphan(files);
                let text = if is_extra && !selection.orphans {
                    "Kept; use --remove-orphans to remove it"
                } else {
                    "Kept, its service is not enabled"
                };
                self.tell("Container", left.name(), text);
            }
        }
        Ok(())
    }

    /// Lets the volumes of containers that are about to be removed remember which of them belong
    /// together, so that `volume restore --all` finds them afterwards.
    fn remember_volume_groups(&self, containers: &[Container]) -> Result<()> {
        for container in containers {
            for volume in self.engine.volumes().written_by(&container.record)? {
                self.engine.copies().remember_group(&volume)?;
            }
        }
        Ok(())
    }

    /// Stops containers: those that depend on others first, and independent ones at the same time.
    pub fn stop(
        &self,
        files: Option<&Project>,
        containers: &[Container],
        timeout: Option<i64>,
    ) -> Result<()> {
        let graph = scope::graph(files, &members(containers));
        for wave in waves(&graph, containers).into_iter().rev() {
            try_in_parallel(wave.into_iter().filter(|one| is_active(one)), |container| {
                self.stop_container(container, timeout)?;
                self.tell("Container", container.name(), "Stopped");
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Starts the containers of services and of their dependencies, each when its conditions are
    /// met. `wait` and `timeout` are as for `up`.
    pub fn start(
        &self,
        selection: &Selection,
        wait: bool,
        timeout: Option<Duration>,
    ) -> Result<()> {
        let lock = self.lock()?;
        let containers = self.start_locked(selection, timeout)?;
        drop(lock);

        let names: BTreeSet<&str> = containers.iter().map(labels::service).collect();
        let ready =
            |name: &&str| self.wait_until_ready(name, &of_service(&containers, name), timeout);
        try_in_parallel(names.iter().filter(|_| wait), ready).map(drop)
    }

    /// Starts services and their dependencies, and returns their containers.
    fn start_locked(
        &self,
        selection: &Selection,
        timeout: Option<Duration>,
    ) -> Result<Vec<Container>> {
        let (scope, containers) = self.scope(Verb::Start, selection)?;
        if containers.is_empty() && !(scope.services.is_empty() && selection.files.is_some()) {
            return Err(Error::NothingToStart);
        }
        let mut hooks: BTreeMap<&str, PreStart> = BTreeMap::new();
        for container in &containers {
            let own = hooks.entry(labels::service(container)).or_default();
            if is_active(container) {
                own.skip();
            }
        }
        self.in_order(
            selection,
            &scope.services,
            &containers,
            |_| true,
            timeout,
            |container| {
                match self.engine.containers().get(container.id())?.state.status {
                    Status::Paused => return Err(Error::Paused(container.name().to_owned())),
                    Status::Running
                        if !self.engine.containers().is_terminating(container.id())? =>
                    {
                        return Ok(());
                    }
                    _ => hooks[labels::service(container)].start(self, container)?,
                }
                self.tell("Container", container.name(), "Started");
                Ok(())
            },
        )?;
        Ok(containers)
    }

    /// Restarts the containers of services, and with `dependents` those that restart with them.
    /// Each runs until its turn has come, so a dependency that fails leaves nothing else stopped.
    pub fn restart(
        &self,
        selection: &Selection,
        dependents: bool,
        timeout: Option<i64>,
    ) -> Result<()> {
        let _lock = self.lock()?;
        let verb = if dependents {
            Verb::Restart
        } else {
            Verb::Stop
        };
        let (scope, containers) = self.scope(verb, selection)?;
        self.in_order(
            selection,
            &scope.services,
            &containers,
            |on| on.restart,
            None,
            |container| {
                self.restart_container(container, timeout)?;
                self.tell("Container", container.name(), "Restarted");
                Ok(())
            },
        )
    }

    /// Calls `work` for each container, after its dependencies among `services`. Those that
    /// `is_awaited` accepts must also meet their conditions.
    fn in_order(
        &self,
        selection: &Selection,
        services: &Graph,
        containers: &[Container],
        is_awaited: fn(&Dependency) -> bool,
        timeout: Option<Duration>,
        work: impl Fn(&Container) -> Result<()> + Sync,
    ) -> Result<()> {
        let wait = |service: &str, on: &Dependency| {
            let mut defined = selection.files.iter().flat_map(|files| &files.services);
            let other = defined.find(|one| one.name == on.service);
            let others = containers
                .iter()
                .filter(|one| labels::service(one) == on.service);
            let others: Vec<Container> = others.cloned().collect();
            if others.is_empty() && other.is_some_and(|one| desired::replicas(one) > 0) {
                return self.dependency_failed(
                    service,
                    on,
                    "it has no container; use `minictl up -d`",
                );
            }
            self.wait_for_dependency(service, on, (&others, &GateSpec::default()), timeout)
        };
        for wave in waves(services, containers) {
            try_in_parallel(wave, |container| {
                let service = labels::service(container);
                (services[service].iter())
                    .filter(|on| on.condition() != DependencyCondition::Started)
                    .filter(|on| is_awaited(on) && services.contains_key(&on.service))
                    .try_for_each(|on| wait(service, on))
                    .and_then(|()| work(container))
                    .map_err(|error| error.of_service(service))
            })?;
        }
        Ok(())
    }

    /// Removes containers at the same time, and with `volumes` their anonymous volumes.
    pub fn remove_all(&self, containers: &[Container], volumes: bool) -> Result<()> {
        try_in_parallel(containers, |container| {
            self.remove(container, None, volumes)
        })?;
        // The engine has left those that are inherited, or shared with another of these containers.
        for name in containers.iter().filter(|_| volumes).flat_map(own_volumes) {
            self.unless_in_use(self.engine.volumes().remove(name, true))?;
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
        if !volumes && !labels::is_one_off(container) {
            self.warn_of_anonymous_volumes(container);
        }
        Ok(())
    }

    /// Names the volumes with files that no later container of a removed one's service will get.
    fn warn_of_anonymous_volumes(&self, container: &Container) {
        for name in own_volumes(container) {
            if self
                .engine
                .volumes()
                .get(name)
                .is_ok_and(|volume| has_files(&volume.path))
            {
                self.warn(&format!(
                    "the files of {} stay in the anonymous volume {name}; a new container starts without them",
                    container.name()
                ));
            }
        }
    }

    /// Returns the orphans among the containers if `remove` is set. Otherwise warns about them.
    pub(crate) fn orphans<'c>(
        &self,
        project: &Project,
        containers: &'c [Container],
        remove: bool,
    ) -> Vec<&'c Container> {
        let orphans = containers
            .iter()
            .filter(|one| Member::of(one).is_orphan(Some(project)));
        if remove {
            return orphans.collect();
        }
        let names: Vec<&str> = orphans
            .filter(|one| !labels::is_one_off(one))
            .map(Container::name)
            .collect();
        if !names.is_empty() {
            self.warn(&format!(
                "the compose files have no service for {}; use --remove-orphans to remove such containers",
                names.join(", ")
            ));
        }
        Vec::new()
    }

    /// Keeps the networks that containers need at their next start.
    fn remove_networks(&self, scope: &Scope<'_>, external: &[String]) -> Result<()> {
        let left = self.engine.containers().list(true)?;
        for network in self.engine.networks().list()? {
            let is_needed = left.iter().any(|one| is_on(one, &network.name));
            if !self.owns(&network.labels)
                || !scope.has_network(&network.name)
                || external.contains(&network.name)
            {
                continue;
            }
            if is_needed {
                self.tell("Network", &network.name, "Kept, still in use");
            } else if self.unless_in_use(self.engine.networks().remove(&network.name))? {
                self.tell("Network", &network.name, "Removed");
            }
        }
        Ok(())
    }

    fn remove_volumes(&self, scope: &Scope<'_>, external: &[String]) -> Result<()> {
        for volume in self.engine.volumes().list()? {
            if self.owns(&volume.labels)
                && scope.has_volume(&volume.name)
                && !external.contains(&volume.name)
                && self.unless_in_use(self.engine.volumes().remove(&volume.name, true))?
            {
                self.tell("Volume", &volume.name, "Removed");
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
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            other => Ok(other.map(|()| true)?),
        }
    }
}

/// Whether a container is on a network, or will be at its next start.
pub fn is_on(container: &Container, network: &str) -> bool {
    let mut attached = container.record.spec.networks.iter();
    attached.any(|attach| matches!(attach, NetworkAttach::Network(on) if on.network == network))
}

pub(crate) fn members(containers: &[Container]) -> Vec<Member<'_>> {
    containers.iter().map(Member::of).collect()
}

/// Groups containers so that each depends only on those of earlier groups. Labels of different
/// times can form a cycle; then there is one group.
pub(crate) fn waves<'c>(graph: &Graph, containers: &'c [Container]) -> Vec<Vec<&'c Container>> {
    let mut by_service: BTreeMap<&str, Vec<&Container>> = BTreeMap::new();
    for container in containers {
        by_service
            .entry(labels::service(container))
            .or_default()
            .push(container);
    }
    let spec = |name: &&str| ServiceSpec {
        name: (*name).to_owned(),
        depends_on: graph.get(*name).cloned().unwrap_or_default(),
        ..ServiceSpec::default()
    };
    let specs: Vec<ServiceSpec> = by_service.keys().map(spec).collect();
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
