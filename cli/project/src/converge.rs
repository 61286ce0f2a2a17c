//! The part of `up` that each service does in its own thread: it waits for its dependencies, and
//! updates its replicas.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use compose::{Project, Service};
use engine::{Container, Release, Status};
use model::http::Site;

use crate::desired::{self, Template};
use crate::error::{Error, Result};
use crate::history::{Deployment, release_of};
use crate::labels::{self, of_service};
use crate::options::{Recreate, UpOptions};
use crate::pre_start::PreStart;
use crate::replica::{Replica, Rules};
use crate::rollback::keeps_job;
use crate::runner::{Runner, try_in_parallel};
use crate::snapshots::Snapshots;
use crate::stopping::RestartQueue;
use crate::{scope, site};

/// One run of `up`.
pub(crate) struct Run<'a> {
    runner: &'a Runner<'a>,
    project: &'a Project,
    options: &'a UpOptions,
    /// The containers at its beginning.
    existing: Vec<Container>,
    /// The containers that earlier runs have left in the background.
    retired: Vec<Container>,
    /// The deployments before it, unless they can't be read. Recording this one then says why.
    history: Option<&'a [Deployment]>,
    pub(crate) snapshots: Snapshots,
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
        history: Option<&'a [Deployment]>,
        snapshots: Snapshots,
    ) -> Result<Self> {
        let (retired, existing) = runner
            .containers()?
            .into_iter()
            .filter(|container| !labels::is_one_off(container))
            .partition(Container::is_retired);

        Ok(Run {
            runner,
            project,
            options,
            existing,
            retired,
            history,
            snapshots,
            directory: runner.directory(),
            results: services
                .iter()
                .map(|service| (&*service.name, OnceLock::new()))
                .collect(),
        })
    }

    /// Brings up a service, and tells those that wait for it.
    pub(crate) fn bring_up(&self, service: &Service) -> Result<()> {
        let result = if self.options.skips(self.project, service) {
            self.skip_job(service)
        } else {
            self.converge(service)
        };
        let containers = result.as_ref().ok().cloned();
        self.results[&*service.name].get_or_init(|| containers);
        result
            .map(drop)
            .map_err(|error| error.of_service(&service.name))
    }

    /// Leaves a job out of a rollback, and returns the containers that it keeps.
    fn skip_job(&self, service: &Service) -> Result<Vec<Container>> {
        let mut containers = of_service(&self.existing, &service.name);
        let version = self.options.earlier.get(&service.name);
        for other in containers.extract_if(.., |container| !keeps_job(container, version)) {
            self.runner.remove(&other, None, false)?;
        }

        if !self.options.no_start {
            let text = "Skipped: a rollback runs no old job";
            self.runner.tell("Service", &service.name, text);
            // Its dependents still rely on it to wait for the database.
            self.pass_gate(service)?;
        }
        Ok(containers)
    }

    pub(crate) fn wait_for_result(&self, service: &Service) -> Result<()> {
        let runner = self.runner;
        let containers = self.containers_of(&service.name);
        runner.wait_for_result(
            self.project,
            service,
            &containers,
            self.options.wait_timeout,
        )?;
        runner
            .check_old_version(self.project, service, &containers, self.options)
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
                self.snapshots.copy_ahead(runner, service)?;
                *is_open = true;
            }
            Ok(())
        };

        let earlier = options.earlier.get(&service.name);
        let rules = Rules {
            reserve: self.reserve(service, &existing),
            restarts: RestartQueue::default(),
            release: self.release(&template, &existing)?,
            template,
            image_volumes,
            is_current: &is_current,
            needs_restart: &|container| self.needs_restart(service, container),
            pass_gate: &pass_gate,
            finish_snapshots: &|| self.snapshots.finish(runner, service),
            pre_start: PreStart::default(),
            passed: OnceLock::new(),
            start: !options.no_start,
            keeps_anonymous_volumes: !options.renew_anonymous_volumes,
            earlier_volumes: earlier.map(|version| &version.anonymous_volumes),
            stop_timeout: options.stop_timeout,
        };

        let containers = self.update_replicas(service, &rules, &existing)?;
        if rules.start && !containers.is_empty() {
            // A service that runs unchanged is still not up if its dependency has failed.
            pass_gate()?;
            self.check_serves(service, &containers)?;
        }
        Ok(containers)
    }

    /// Returns the release that new containers of a service belong to.
    fn release(&self, template: &Template<'_>, existing: &[Container]) -> Result<Option<Release>> {
        let first_replica = template.replica(1)?;
        let unchanged = existing
            .iter()
            .find(|old| template.matches(&first_replica, old));
        if let Some(release) = unchanged.and_then(|old| old.record.spec.release.clone()) {
            return Ok(Some(release));
        }

        let name = &template.service.name;
        let is_recorded = self.options.reason.is_some();
        Ok(self
            .history
            .and_then(|history| release_of(history, name, &first_replica, is_recorded)))
    }

    /// Returns the ID of the container that `keep-old` keeps in reserve, and for how long.
    fn reserve<'c>(
        &self,
        service: &Service,
        existing: &'c [Container],
    ) -> Option<(&'c str, Duration)> {
        // The version that a rollback leaves has failed.
        if self.options.earlier.contains_key(&service.name) || self.options.no_start {
            return None;
        }

        let keep_old = Site::served(&service.spec).first()?.rules.keep_old?;
        let replicas = self.options.replicas(service) as usize;
        let replaced_last = existing.iter().take(replicas).next_back()?;
        Some((replaced_last.id(), keep_old))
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

        let replaces_any = replicas.iter().any(Replica::needs_update);
        let stops_any = replaces_any || !surplus.is_empty();
        let ends_reserve = replaces_any || count == 0;
        runner.remove_retired(&of_service(&self.retired, &service.name), ends_reserve)?;

        let update = || -> Result<Vec<Container>> {
            let containers = runner.roll_out(service.spec.update_config(), replicas)?;
            try_in_parallel(surplus, |container| self.remove_surplus(container))?;
            Ok(containers)
        };
        let mut containers = if stops_any {
            runner.counting_requests(self.project, &service.name, update)?
        } else {
            update()?
        };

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

    fn remove_surplus(&self, container: &Container) -> Result<()> {
        let timeout = self.options.stop_timeout;
        if self.runner.retire(container, timeout)? {
            self.runner.remove(container, timeout, false)?;
        }
        Ok(())
    }

    /// Fails if a container of a service is paused, or if the ingress can't serve its site.
    fn check_serves(&self, service: &Service, containers: &[Container]) -> Result<()> {
        for container in containers {
            if container.state.status == Status::Paused {
                return Err(Error::Paused(container.name().to_owned()));
            }
        }

        if Site::is_served(&service.spec) {
            let site = site::name(self.project, service);
            for problem in self.runner.engine.sites().sync()? {
                if problem.kind == diagnosis::Kind::Site && problem.concerns(&site) {
                    return Err(Error::NotReady(problem.to_string()));
                }
            }
        }
        Ok(())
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
            history: None,
            snapshots: Snapshots::default(),
            retired: Vec::new(),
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
