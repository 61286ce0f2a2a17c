//! Automatic updates: deploys a project as it runs, with newer images for some of its services.

use compose::{Project, Service};
use engine::{Engine, NoProgress, Reference, RequestedUpdates};
use model::pinning::tagged;
use orchestrator::following::{AUTOMATIC_UPDATE, TaggedService, is_updated_with};

use crate::error::{Error, Result};
use crate::history::{self, Deployment};
use crate::options::UpOptions;
use crate::runner::{Runner, is_active};

/// Returns the services of all projects of this host that run a tag of a registry.
pub fn tagged_services(engine: &Engine) -> Result<Vec<TaggedService>> {
    let mut found = Vec::new();
    for name in history::projects(engine)? {
        let runner = Runner::new(engine, &name, &|_| {});
        let history = runner.history()?;
        let Some(deployed) = last_good(&history) else {
            continue;
        };
        for service in &deployed.project.services {
            found.extend(runner.tagged_service(service)?);
        }
    }
    Ok(found)
}

fn last_good(history: &[Deployment]) -> Option<&Deployment> {
    history.iter().find(|deployment| deployment.error.is_none())
}

/// An automatic update whose images have been pulled.
#[derive(Debug)]
pub struct PreparedUpdate {
    project: Project,
    /// The names of the services that get a new image.
    services: Vec<String>,
    options: UpOptions,
}

impl Runner<'_> {
    fn tagged_service(&self, service: &Service) -> Result<Option<TaggedService>> {
        let wanted = &service.spec.task.container;
        let is_tag = |name: Reference| name.digest().is_none() && !name.is_in_cluster();
        if !wanted.image.parse().is_ok_and(is_tag)
            || self.engine.images().is_built(&wanted.image)?
        {
            return Ok(None);
        }
        let replicas = self.replicas(std::slice::from_ref(&service.name))?;
        let Some(first) = replicas.first() else {
            return Ok(None);
        };

        let image = self.engine.images().get(&first.record.image_id)?;
        if self.engine.images().is_unnamed_build(&image.id)? {
            return Ok(None);
        }

        // An update would start a service that somebody has stopped.
        let is_running = replicas.iter().any(is_active);
        Ok(Some(TaggedService {
            name: format!("{}/{}", self.name, service.name),
            application: self.name.to_owned(),
            image: tagged(&wanted.image),
            running: first.record.image_id.clone(),
            digest: image.digest.to_string(),
            manifest: Some(image.manifest.to_string()),
            since: first.record.created.into(),
            update_interval: wanted.update_interval().filter(|_| is_running),
        }))
    }

    /// Pulls the images of the services with these names, for [`Runner::update_images`].
    ///
    /// # Errors
    /// An image can't be pulled, or a service doesn't run as it was last deployed.
    pub fn prepare_update(&self, names: &[&str]) -> Result<PreparedUpdate> {
        let history = self.history()?;
        let deployed = last_good(&history).ok_or(Error::Changed)?;
        let mut project = deployed.project.clone();
        let services = with_migrations(&project, names);

        let current = self.versions()?;
        for name in names {
            let replicas = self.replicas(&[(*name).to_owned()])?;
            let version = deployed.versions.get(*name).ok_or(Error::Changed)?;
            if !replicas
                .first()
                .is_some_and(|first| version.is_run_by(first))
            {
                return Err(Error::Changed);
            }
        }

        let images = self.engine.images();
        let updated = project.services.iter_mut();
        for service in updated.filter(|service| services.contains(&service.name)) {
            let name = &service.spec.task.container.image;
            let options = images.pull_options(service.host.platform.as_deref())?;
            images.pull_for_task(name, &options, &NoProgress)?;
            images.request_update(self.name, &service.name, name)?;
            service.host.image_id = None;
        }

        let scale = current
            .into_iter()
            .filter(|(name, _)| services.contains(name));
        let options = UpOptions {
            reason: Some(AUTOMATIC_UPDATE.to_owned()),
            based_on: history.first().map(|newest| newest.number),
            scale: scale
                .map(|(name, version)| (name, version.replicas))
                .collect(),
            wait: true,
            ..UpOptions::default()
        };
        Ok(PreparedUpdate {
            project,
            services,
            options,
        })
    }

    /// Carries out an automatic update.
    ///
    /// # Errors
    /// [`Error::Changed`] if another deployment came first; otherwise the first error of
    /// [`Runner::up`].
    pub fn update_images(&self, update: &PreparedUpdate) -> Result<()> {
        let is_updated = |name: &str| update.services.iter().any(|updated| updated == name);
        let services = update.project.services.iter();
        let services: Vec<&Service> = services
            .filter(|service| is_updated(&service.name))
            .collect();

        let Err(errors) = self.up(&update.project, &services, &update.options) else {
            return Ok(());
        };
        // The next `up` must not try the new images by itself.
        RequestedUpdates::of(self.engine.config(), self.name).withdraw(is_updated)?;
        Err(errors.into_iter().next().unwrap_or(Error::Cancelled))
    }
}

/// Returns these names of services, and those of the jobs that are updated with them.
fn with_migrations(project: &Project, names: &[&str]) -> Vec<String> {
    let application: Vec<_> = project.services.iter().map(|other| &other.spec).collect();
    let is_named = |service: &Service| names.contains(&service.name.as_str());

    let mut updated = Vec::new();
    for service in &project.services {
        let mut named = project.services.iter().filter(|other| is_named(other));
        if is_named(service)
            || named.any(|other| is_updated_with(&service.spec, &other.spec, &application))
        {
            updated.push(service.name.clone());
        }
    }
    updated
}
