//! Brings the services of a project to the state that its files describe. Each service has its own
//! thread, which waits only for the services that it depends on.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use compose::{Project, Service};
use engine::{Container, State};
use model::http::Site;
use orchestrator::rollout::DEFAULT_MONITOR;
use sys::parallel::in_parallel;

use crate::converge::Run;
use crate::desired::{self, Template};
use crate::error::{Error, Result};
use crate::history::{Deployment, Entry};
use crate::options::{Recreate, UpOptions};
use crate::runner::{Runner, age, try_in_parallel};
use crate::snapshots::{Snapshots, expire_snapshots};
use crate::{readiness, site};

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
        let newest = history.iter().flatten().next().map(|known| known.number);
        if options.based_on.is_some() && options.based_on != newest {
            return Err(vec![Error::Changed]);
        }

        let began = jiff::Timestamp::now();
        let (snapshots, mut entry) = self
            .begin(project, services, options, history.as_deref())
            .map_err(|error| vec![error])?;
        entry.began = Some(began);

        let run = Run::new(
            self,
            project,
            services,
            options,
            history.as_deref(),
            snapshots,
        )
        .map_err(|error| vec![error])?;
        let mut results = in_parallel(services, |service| run.bring_up(service));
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
            let advised = if is_rollback || !errors.is_empty() {
                self.advise_on_data(services, is_rollback)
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

        if errors.is_empty() {
            let own = services
                .iter()
                .flat_map(|service| run.containers_of(&service.name));
            Ok(own.collect())
        } else {
            Err(errors)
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

        in_parallel(services, |service| run.bring_up(service))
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

        let is_left_out = |name: &&String| services.iter().all(|service| service.name != **name);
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

    /// Looks up the image of a service and the containers that it shares with. Also returns the
    /// volumes of the image.
    pub(crate) fn template<'a>(
        &self,
        project: &'a Project,
        service: &'a Service,
        directory: &'a Path,
        containers_of: impl Fn(&str) -> Vec<Container>,
    ) -> Result<(Template<'a>, Vec<PathBuf>)> {
        let mut owners = HashMap::new();
        for share in service.shares() {
            let container = match share.service().map(|owner| project.short_name(owner)) {
                None => self.engine.containers().get(&share.owner)?,
                Some(name) => containers_of(name).into_iter().next().ok_or_else(|| {
                    Error::NotReady(format!("its dependency {name} has no container"))
                })?,
            };
            owners.insert(share.clone(), container.record.id);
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
            mounted_images: self.mounted_images(service)?,
        };
        Ok((template, volumes))
    }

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
        for checked in containers
            .iter()
            .filter(|container| container.state.health.is_some())
        {
            self.tell("Container", checked.name(), "Healthy");
        }
        Ok(())
    }
}
