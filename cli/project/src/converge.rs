//! The part of `up` that each service does in its own thread: it waits for its dependencies, and
//! updates its replicas.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use compose::{Project, Service};
use engine::{Container, Status};

use crate::desired;
use crate::error::{Error, Result};
use crate::labels::{self, of_service};
use crate::options::{Recreate, UpOptions};
use crate::pre_start::PreStart;
use crate::replica::{Replica, Rules};
use crate::runner::{Runner, try_in_parallel};
use crate::scope;

/// One run of `up`.
pub(crate) struct Run<'a> {
    runner: &'a Runner<'a>,
    project: &'a Project,
    options: &'a UpOptions,
    /// The containers at its beginning.
    existing: Vec<Container>,
    directory: PathBuf,
    /// The result of each service, once it is done: its containers, or `None` if it failed.
    results: BTreeMap<&'a str, OnceLock<Option<Vec<Container>>>>,
}

impl<'a> Run<'a> {
    pub(crate) fn new(
        runner: &'a Runner<'a>,
        project: &'a Project,
        services: &[&'a Service],
        options: &'a UpOptions,
    ) -> Result<Self> {
        Ok(Run {
            runner,
            project,
            options,
            existing: runner.replicas(&[])?,
            directory: runner.directory(),
            results: services
                .iter()
                .map(|service| (&*service.name, OnceLock::new()))
                .collect(),
        })
    }

    /// Brings up a service, and tells those that wait for it.
    pub(crate) fn bring_up(&self, service: &Service) -> Result<()> {
        let result = self.converge(service);
        let containers = result.as_ref().ok().cloned();
        self.results[&*service.name].get_or_init(|| containers);
        result
            .map(drop)
            .map_err(|error| error.of_service(&service.name))
    }

    /// The containers of a service; none if it failed. Waits until it is done, if it is part of
    /// this `up`.
    pub(crate) fn containers_of(&self, name: &str) -> Vec<Container> {
        match self.results.get(name) {
            Some(result) => result.wait().clone().unwrap_or_default(),
            None => of_service(&self.existing, name),
        }
    }

    fn converge(&self, service: &Service) -> Result<Vec<Container>> {
        let runner = self.runner;
        let options = self.options;
        let existing = of_service(&self.existing, &service.name);
        let containers_of = |name: &str| self.containers_of(name);
        let (template, image_volumes) =
            runner.template(self.project, service, &self.directory, containers_of)?;

        let is_current = |container: &Container, matches: bool| match &options.recreate {
            Recreate::Never => true,
            Recreate::Also(names) if names.contains(&service.name) => {
                existing.iter().all(|old| old.id() != container.id())
            }
            _ => matches,
        };

        // The first replica that needs it waits for all of them.
        let is_open = Mutex::new(false);
        let pass_gate = || {
            let mut is_open = is_open.lock().unwrap_or_else(PoisonError::into_inner);
            if !*is_open {
                self.pass_gate(service)?;
                *is_open = true;
            }
            Ok(())
        };

        let rules = Rules {
            template,
            image_volumes,
            is_current: &is_current,
            needs_restart: &|container| self.needs_restart(service, container),
            pass_gate: &pass_gate,
            pre_start: PreStart::default(),
            start: !options.no_start,
            keeps_anonymous_volumes: !options.renew_anonymous_volumes,
            stop_timeout: options.stop_timeout,
        };

        let containers = self.update_replicas(service, &rules, &existing)?;
        if rules.start && !containers.is_empty() {
            // A service that runs unchanged is still not up if its dependency has failed.
            pass_gate()?;
            if let Some(paused) = containers
                .iter()
                .find(|container| container.state.status == Status::Paused)
            {
                return Err(Error::Paused(paused.name().to_owned()));
            }
        }
        Ok(containers)
    }

    /// Creates, replaces and removes replicas, and returns their containers by number.
    fn update_replicas(
        &self,
        service: &Service,
        rules: &Rules<'_>,
        existing: &[Container],
    ) -> Result<Vec<Container>> {
        let runner = self.runner;

        let mut present = BTreeMap::new();
        for number in existing
            .iter()
            .map(labels::number)
            .filter(|number| *number > 0)
        {
            let replica = Replica::new(runner, rules, number, existing)?;
            present.insert(number, replica.is_outdated());
            if replica.is_up() {
                rules.pre_start.skip();
            }
        }

        let count = self.replica_count(service, present.len());
        let numbers = scope::replica_numbers(&present, count);
        let mut replicas = Vec::new();
        for &number in &numbers {
            replicas.push(Replica::new(runner, rules, number, existing)?);
        }
        let surplus: Vec<&Container> = existing
            .iter()
            .filter(|container| !numbers.contains(&labels::number(container)))
            .collect();

        let mut containers = try_in_parallel(replicas, Replica::converge)?;
        try_in_parallel(surplus, |container| {
            runner.remove(container, self.options.stop_timeout, false)
        })?;

        containers.sort_by_key(labels::number);
        Ok(containers)
    }

    fn replica_count(&self, service: &Service, present: usize) -> u64 {
        let options = self.options;
        if options.keep_other_scales && !options.scale.contains_key(&service.name) && present > 0 {
            present as u64
        } else {
            options.replicas(service)
        }
    }

    /// Waits for the conditions of those dependencies that are part of this `up`.
    fn pass_gate(&self, service: &Service) -> Result<()> {
        let given = Some(service.spec.gate.timeout_ms).filter(|ms| *ms > 0);
        let timeout = given
            .map(Duration::from_millis)
            .or(self.options.wait_timeout);

        for on in desired::dependencies(self.project, service) {
            let other = self
                .project
                .services
                .iter()
                .find(|other| other.name == on.service);
            let (Some(other), Some(result)) = (other, self.results.get(&*on.service)) else {
                continue;
            };

            let result = result.wait();
            self.runner.check_cancelled()?;
            match result {
                None => self
                    .runner
                    .dependency_failed(&service.name, &on, "it is not up")?,
                Some(containers) => {
                    if given.is_some() {
                        self.runner.wait_for_recovery(
                            &on,
                            containers,
                            self.options.wait_timeout,
                        )?;
                    }
                    let other = (containers.as_slice(), &other.spec.gate);
                    self.runner
                        .wait_for_dependency(&service.name, &on, other, timeout)?;
                }
            }
        }
        Ok(())
    }

    /// Whether a container is older than the replacement of a dependency with `restart: true`, or
    /// than the namespaces that it is to share.
    fn needs_restart(&self, service: &Service, container: &Container) -> bool {
        let started = container.state.started_at;
        let dependencies = desired::dependencies(self.project, service).into_iter();
        let mut watched = dependencies
            .filter(|on| on.restart)
            .flat_map(|on| self.containers_of(&on.service))
            .filter(|other| !labels::get(other, labels::REPLACES).is_empty());
        let shares = service.spec.task.shares.iter();
        let mut owners =
            shares
                .filter(|share| share.is_namespace())
                .filter_map(|share| match share.service() {
                    Some(name) => {
                        let name = self.project.short_name(name);
                        self.containers_of(name).into_iter().next()
                    }
                    None => self.runner.engine.containers().get(&share.owner).ok(),
                });
        watched.any(|other| Some(other.record.created) > started)
            || owners.any(|owner| owner.state.started_at > started)
    }
}

impl Runner<'_> {
    /// Waits until the containers that the dependencies of a service have meet its conditions.
    pub fn wait_for_dependencies(&self, project: &Project, service: &Service) -> Result<()> {
        let existing = self.replicas(&[])?;
        let run = Run {
            runner: self,
            project,
            options: &UpOptions::default(),
            results: (project.services.iter())
                .map(|other| {
                    (
                        &*other.name,
                        Some(of_service(&existing, &other.name)).into(),
                    )
                })
                .collect(),
            existing,
            directory: self.directory(),
        };

        run.pass_gate(service)
            .map_err(|error| error.of_service(&service.name))
    }
}
