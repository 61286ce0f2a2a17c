//! Brings the services of a project to the state that its files describe. Each service has its own
//! thread, which waits only for the services that it depends on.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use compose::{Project, Service};
use engine::{Container, State};
use orchestrator::rollout::DEFAULT_MONITOR;
use sys::parallel::in_parallel;

use crate::converge::Run;
use crate::desired::{self, Template};
use crate::error::{Error, Result};
use crate::options::{Recreate, UpOptions};
use crate::readiness;
use crate::runner::{Runner, age, try_in_parallel};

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
        self.begin(project, services, options)
            .map_err(|error| vec![error])?;

        let run = Run::new(self, project, services, options).map_err(|error| vec![error])?;
        let mut results = in_parallel(services, |service| run.bring_up(service));
        results.push(self.remove_unused_files());
        drop(lock);

        if options.wait && results.iter().all(Result::is_ok) {
            results = in_parallel(services, |service| {
                let containers = run.containers_of(&service.name);
                self.wait_for_result(project, service, &containers, options.wait_timeout)
            });
        }

        let errors: Vec<Error> = results.into_iter().filter_map(Result::err).collect();
        if errors.is_empty() {
            let own = services
                .iter()
                .flat_map(|service| run.containers_of(&service.name));
            Ok(own.collect())
        } else {
            Err(errors)
        }
    }

    /// Checks the request, deals with orphans, and creates networks, volumes and files.
    fn begin(&self, project: &Project, services: &[&Service], options: &UpOptions) -> Result<()> {
        self.check(project, services, options)?;
        let outdated = self.outdated_writers(project, services, options)?;
        // This comes first, so that nothing is removed if an external volume is missing.
        self.prepare(project, services)?;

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
        self.recreate_networks(project, &changed, options.stop_timeout)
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
