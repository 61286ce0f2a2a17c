//! Brings the services of a project to the state that its files describe. Each service has its own
//! thread, which waits only for the services that it depends on.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use compose::{Owner, Project, Service};
use engine::{Container, State, Status};
use model::http::Site;
use orchestrator::rollout::DEFAULT_MONITOR;
use sys::parallel::in_parallel;

use crate::desired::{self, Template};
use crate::error::{Error, Result};
use crate::history::{Deployment, Entry, release_of};
use crate::labels::of_service;
use crate::options::{Recreate, UpOptions};
use crate::pre_start::PreStart;
use crate::readiness;
use crate::replica::{Replica, Rules};
use crate::rollback::keeps_job;
use crate::runner::{Runner, age, try_in_parallel};
use crate::snapshots::{Snapshots, expire_snapshots};
use crate::stopping::RestartQueue;
use crate::{labels, scope, site};

impl Runner<'_> {
    /// Creates, replaces, starts and removes containers until `services` of the project are as its
    /// files say. Their images must be on this host. A service that fails holds up only those that
    /// depend on it. Returns the containers that the services have because of this call.
    ///
    /// # Errors
    /// One for each service that failed, or the one that ended the command early.
    pub fn up(
        &self,
        project: &Project,
        services: &[&Service],
        options: &UpOptions,
    ) -> Result<Vec<Container>, Vec<Error>> {
        let lock = self.lock().map_err(|error| vec![error])?;
        self.forget_history_if_gone().map_err(|error| vec![error])?;
        let history = self.history().ok();
        let (snapshots, mut entry) = self
            .begin(project, services, options, history.as_deref())
            .map_err(|error| vec![error])?;

        let run = Run::new(
            self,
            project,
            services,
            options,
            history.as_deref(),
            snapshots,
        )
        .map_err(|error| vec![error])?;
        let mut results = in_parallel(services, |service| run.service(service));
        results.push(self.remove_unused_files());
        let is_rollback = options.rollback.is_some();
        if !is_rollback && !options.no_start && results.iter().all(Result::is_ok) {
            results.push(self.repeat_undone_jobs(options.wait_timeout));
        }
        entry.touches_data |= run.snapshots.has_taken_any();
        let recorded = options.reason.as_ref().and_then(|reason| {
            let error = results.iter().find_map(|result| result.as_ref().err());
            self.warn_if_unrecorded(self.record(project, services, reason, error, entry))?
        });
        // After a rollback that has failed, the data still belongs to the version that runs.
        if let Some(newest) = recorded.iter().chain(history.iter().flatten()).next()
            && (!is_rollback || newest.error.is_none())
        {
            self.note_deployment(newest, is_rollback);
        }
        drop(lock);
        for service in services {
            if let Some(container) = run.containers_of(&service.name).first() {
                self.warn_of_left_out_mounts(&service.name, container);
            }
        }
        if options.wait && results.iter().all(Result::is_ok) {
            results = in_parallel(services, |service| run.wait_for_result(service));
            let error = results.iter().find_map(|result| result.as_ref().err());
            if let (Some(deployment), Some(error)) = (recorded, error) {
                self.warn_if_unrecorded(self.record_failure(deployment, error));
            }
        }
        let errors: Vec<Error> = results.into_iter().filter_map(Result::err).collect();
        if entry.touches_data || is_rollback {
            self.conclude_release(!errors.is_empty() || is_rollback);
        }
        if errors.is_empty() {
            let own = services.iter().flat_map(|one| run.containers_of(&one.name));
            Ok(own.collect())
        } else {
            Err(errors)
        }
    }

    /// Removes expired snapshots, and gives advice if the old version may meet newer data.
    fn conclude_release(&self, runs_old_version: bool) {
        let advised = if runs_old_version {
            self.advise_on_data()
        } else {
            Ok(())
        };
        if let Err(error) = advised.and_then(|()| expire_snapshots(self.engine)) {
            let why = sys::error::chain(&error);
            self.warn(&format!(
                "the snapshots of earlier releases can't be checked: {why}"
            ));
        }
    }

    /// The containers are as they are, whether the history says so or not.
    pub(crate) fn warn_if_unrecorded<T>(&self, recorded: Result<T>) -> Option<T> {
        let warn = |error: &Error| {
            let why = sys::error::chain(error);
            self.warn(&format!("the history lacks this deployment: {why}"));
        };
        recorded.inspect_err(warn).ok()
    }

    /// Checks the request, deals with orphans, and creates networks, volumes and files. Returns the
    /// snapshots that are due, and the beginning of the record.
    fn begin(
        &self,
        project: &Project,
        services: &[&Service],
        options: &UpOptions,
        history: Option<&[Deployment]>,
    ) -> Result<(Snapshots, Entry)> {
        self.check(project, services, options)?;
        let outdated = self.outdated_writers(project, services, options)?;
        let snapshots = Snapshots::plan(self, project, services, options)?;
        snapshots.make_room(self, false)?;
        // This comes first, so that nothing is removed if an external volume is missing.
        self.prepare(project, services)?;
        let entry = self.begin_rollback(project, services, options)?;

        let existing = self.containers()?;
        let orphans = self.orphans(project, &existing, options.remove_orphans);
        try_in_parallel(orphans, |orphan| {
            self.remove(orphan, options.stop_timeout, false)
        })?;
        try_in_parallel(&outdated, |writer| {
            self.tell(
                "Container",
                writer.name(),
                "Stopping: another service gets its volume",
            );
            self.stop_container(writer, options.stop_timeout)
        })?;
        let changed = self.changed_networks(project, services, options)?;
        self.recreate_networks(project, &changed, options.stop_timeout)?;

        if let Some(target) = &options.rollback {
            if !target.restores.is_empty() {
                // The volumes are about to be the only copy of the old data. If this command is
                // killed then, no container of the newer version must be left to be started.
                self.replace_without_starting(project, services, options, history)?;
                self.return_data(&target.restores)?;
            }
            self.return_sent_files(project)?;
            // The next `up` must not return to a pulled image by itself.
            engine::RequestedUpdates::of(self.engine.config(), self.name).withdraw(|_| true)?;
        }
        Ok((snapshots, entry))
    }

    fn replace_without_starting(
        &self,
        project: &Project,
        services: &[&Service],
        options: &UpOptions,
        history: Option<&[Deployment]>,
    ) -> Result<()> {
        let options = UpOptions {
            no_start: true,
            ..options.clone()
        };
        let run = Run::new(
            self,
            project,
            services,
            &options,
            history,
            Snapshots::default(),
        )?;

        in_parallel(services, |service| run.service(service))
            .into_iter()
            .collect()
    }

    pub(crate) fn check(
        &self,
        project: &Project,
        services: &[&Service],
        options: &UpOptions,
    ) -> Result<()> {
        desired::select(
            project,
            &options.scale.keys().cloned().collect::<Vec<_>>(),
            false,
        )?;
        let is_left_out = |name: &&String| services.iter().all(|one| one.name != **name);
        if let Some(name) = options.scale.keys().find(is_left_out) {
            return Err(Error::Invalid(format!(
                "--scale {name}: the service is not selected; add it to the services that you name"
            )));
        }
        for service in services {
            let checked = desired::check_replicas(service, options.replicas(service));
            checked.map_err(|error| error.of_service(&service.name))?;
            let wanted = Site::served(&service.spec);
            if !wanted.is_empty() {
                sites::check(self.engine, self.name, &wanted, |name| {
                    site::secret(project, name).ok()
                })
                .map_err(|error| Error::from(error).of_service(&service.name))?;
            }
        }
        self.check_mounts(project, services, options.recreate != Recreate::Never)
    }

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
                .map(|one| (&*one.name, Some(of_service(&existing, &one.name)).into()))
                .collect(),
            existing,
            directory: self.directory(),
        };
        run.pass_gate(service)
            .map_err(|error| error.of_service(&service.name))
    }

    /// Looks up the image of a service and the containers that it shares with. Also returns the
    /// volumes of the image.
    pub(crate) fn template<'a>(
        &self,
        project: &'a Project,
        service: &'a Service,
        directory: &'a Path,
        containers_of: impl Fn(&str) -> Vec<Container>,
    ) -> Result<(Template<'a>, Vec<PathBuf>)> {
        let mut owners = BTreeMap::new();
        for owner in service.host.owners() {
            let container = match owner {
                Owner::Container(name) => self.engine.containers().get(name)?,
                Owner::Service(name) => {
                    containers_of(name).into_iter().next().ok_or_else(|| {
                        Error::NotReady(format!("its dependency {name} has no container"))
                    })?
                }
            };
            owners.insert(owner.clone(), container.record.id);
        }
        let images = self.engine.images();
        let image_id = self.image_of(service)?;
        let named = images.id_of(&service.spec.task.container.image)?;
        let volumes = images.declared_volumes(&image_id)?;
        let template = Template {
            project,
            service,
            directory,
            salt: self.salt(project)?,
            owners,
            has_tag_moved: named.as_ref() != Some(&image_id),
            image_id,
        };
        Ok((template, volumes))
    }
}

/// One run of `up`.
struct Run<'a> {
    runner: &'a Runner<'a>,
    project: &'a Project,
    options: &'a UpOptions,
    /// The containers at its beginning.
    existing: Vec<Container>,
    /// The containers that earlier runs have left in the background.
    retired: Vec<Container>,
    /// The deployments before it, unless they can't be read. Recording this one then says why.
    history: Option<&'a [Deployment]>,
    snapshots: Snapshots,
    directory: PathBuf,
    /// The result of each service, once it is done: its containers, or `None` if it failed.
    results: BTreeMap<&'a str, OnceLock<Option<Vec<Container>>>>,
}

impl<'a> Run<'a> {
    fn new(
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

    fn service(&self, service: &Service) -> Result<()> {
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

    fn wait_for_result(&self, service: &Service) -> Result<()> {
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
    fn containers_of(&self, name: &str) -> Vec<Container> {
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
        let first_replica = template.replica(1)?;
        let unchanged = existing
            .iter()
            .find(|old| template.matches(&first_replica, old));
        let release = unchanged
            .and_then(|old| old.record.spec.release.clone())
            .or_else(|| Some(release_of(self.history?, &service.name, &first_replica)));
        // The version that a rollback leaves has failed. The last replica is replaced last.
        let keep_old = Site::served(&service.spec)
            .first()
            .and_then(|site| site.rules.keep_old);
        let keep_old = keep_old.filter(|_| earlier.is_none() && !options.no_start);
        let last = existing
            .iter()
            .take(options.replicas(service) as usize)
            .next_back();
        let rules = Rules {
            reserve: last.map(Container::id).zip(keep_old),
            restarts: RestartQueue::default(),
            release,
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
        let keeps_scale = options.keep_other_scales && !options.scale.contains_key(&service.name);
        let replica = |number: &u64| Replica::new(runner, &rules, *number, &existing);
        let mut present = BTreeMap::new();
        for number in existing.iter().map(labels::number).filter(|one| *one > 0) {
            let replica = replica(&number)?;
            present.insert(number, replica.is_outdated());
            if replica.is_up() {
                rules.pre_start.skip();
            }
        }
        let count = if keeps_scale && !present.is_empty() {
            present.len() as u64
        } else {
            options.replicas(service)
        };
        let numbers = scope::replica_numbers(&present, count);
        let replicas: Vec<Replica<'_>> = numbers.iter().map(replica).collect::<Result<_>>()?;
        let surplus: Vec<&Container> = existing
            .iter()
            .filter(|one| !numbers.contains(&labels::number(one)))
            .collect();
        let stops_containers = !surplus.is_empty() || replicas.iter().any(Replica::needs_update);
        let ends_reserve = count == 0 || replicas.iter().any(Replica::needs_update);
        runner.remove_retired(&of_service(&self.retired, &service.name), ends_reserve)?;
        let update = || -> Result<Vec<Container>> {
            let containers = runner.roll_out(service.spec.update_config(), replicas)?;
            try_in_parallel(surplus, |one| {
                if runner.retire(one, options.stop_timeout)? {
                    runner.remove(one, options.stop_timeout, false)?;
                }
                Ok(())
            })?;
            Ok(containers)
        };
        let mut containers = if stops_containers {
            runner.counting_requests(self.project, &service.name, update)?
        } else {
            update()?
        };
        containers.sort_by_key(labels::number);
        if rules.start && !containers.is_empty() {
            // A service that runs unchanged is still not up if its dependency has failed.
            pass_gate()?;
            if let Some(paused) = containers
                .iter()
                .find(|one| one.state.status == Status::Paused)
            {
                return Err(Error::Paused(paused.name().to_owned()));
            }
            if Site::is_served(&service.spec)
                && let Some(problem) = runner.engine.sites().sync()?.into_iter().find(|problem| {
                    problem.kind == diagnosis::Kind::Site
                        && problem.concerns(&site::name(self.project, service))
                })
            {
                return Err(Error::NotReady(problem.to_string()));
            }
        }
        Ok(containers)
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
                .find(|one| one.name == on.service);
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
        let mut owners = service
            .host
            .namespace_owners()
            .filter_map(|owner| match owner {
                Owner::Service(name) => self.containers_of(name).into_iter().next(),
                Owner::Container(name) => self.runner.engine.containers().get(name).ok(),
            });
        watched.any(|other| Some(other.record.created) > started)
            || owners.any(|owner| owner.state.started_at > started)
    }
}

impl Runner<'_> {
    /// Waits for the containers of a service, as [`UpOptions::wait`] describes.
    pub(crate) fn wait_until_ready(
        &self,
        name: &str,
        containers: &[Container],
        timeout: Option<Duration>,
    ) -> Result<()> {
        let all = containers.len() as u64;
        let begun = Instant::now();
        let judge = |state: &State| {
            if state.restart_count() > 0 {
                return readiness::of_lasting(state, age(state), DEFAULT_MONITOR);
            }
            // On a busy host, the program begins well after the recorded start.
            readiness::of_result(state, age(state).min(begun.elapsed()))
        };
        self.wait_for_containers(name, containers, all, timeout, judge)
            .map_err(|error| error.of_service(name))?;
        for checked in containers.iter().filter(|one| one.state.health.is_some()) {
            self.tell("Container", checked.name(), "Healthy");
        }
        Ok(())
    }
}
