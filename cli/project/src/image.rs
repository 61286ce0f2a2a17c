//! Chooses the image of a service.
//!
//! The projects of a host share the names of its images. A service follows a name that it has
//! pulled itself, or that a person has pulled, built or tagged, but not another project's pull.

use std::collections::BTreeMap;
use std::path::PathBuf;

use compose::Service;
use engine::{Container, ErrorKind, MountKind};
use model::MountSpec;

use crate::error::{Error, Result};
use crate::labels;
use crate::runner::Runner;

impl Runner<'_> {
    /// Returns the ID of the image that new containers of a service get.
    pub fn image_of(&self, service: &Service) -> Result<String> {
        if let Some(id) = &service.host.image_id {
            return Ok(id.clone());
        }

        let images = self.engine.images();
        let named = images.get(&service.spec.task.container.image)?;
        if images.is_pulled_for_others(self.name, &service.name, &named)?
            && let Some(id) = self.running_image(service)?
        {
            return Ok(id);
        }
        Ok(named.id.to_string())
    }

    /// Returns the ID of the image that a service has now, unless the files name another one.
    pub fn running_image(&self, service: &Service) -> Result<Option<String>> {
        let replicas = self.replicas(std::slice::from_ref(&service.name))?;
        let unchanged = replicas.into_iter().find(|container| {
            labels::image_name(container) == service.spec.task.container.image
                && container.record.spec.platform == service.host.platform
        });
        Ok(unchanged.map(|container| container.record.image_id))
    }

    /// Returns the IDs of the images that new containers of a service mount, by their names.
    pub(crate) fn mounted_images(&self, service: &Service) -> Result<BTreeMap<String, String>> {
        let images = self.engine.images();
        let mounts = &service.spec.task.container.mounts;

        let mut chosen = BTreeMap::new();
        for name in mounts.iter().filter_map(MountSpec::image) {
            let named = images.get(name)?;
            let kept = if images.is_pulled_for_others(self.name, &service.name, &named)? {
                self.mounted_now(service, name)?
            } else {
                None
            };
            chosen.insert(
                name.to_owned(),
                kept.unwrap_or_else(|| named.id.to_string()),
            );
        }
        Ok(chosen)
    }

    /// Returns the ID of the image that a service mounts under this name now.
    fn mounted_now(&self, service: &Service, wanted: &str) -> Result<Option<String>> {
        let replicas = self.replicas(std::slice::from_ref(&service.name))?;
        let found = replicas
            .into_iter()
            .flat_map(|container| container.record.mounts)
            .find_map(|mount| match mount.kind {
                MountKind::Image { name, id } if name == wanted => Some(id),
                _ => None,
            });
        Ok(found)
    }

    /// Gives a service the images with these IDs, also if their names now mean others.
    pub(crate) fn use_images(
        &self,
        service: &mut Service,
        own: &str,
        mounted: &BTreeMap<PathBuf, String>,
    ) -> Result<()> {
        let container = &mut service.spec.task.container;
        self.require_earlier(&service.name, &container.image, own)?;
        service.host.image_id = Some(own.to_owned());

        for mount in &mut container.mounts {
            let target = spec::mount::normal(mount.target.as_ref());
            if let Some(id) = mounted.get(&target) {
                self.require_earlier(&service.name, &mount.source, id)?;
                mount.source.clone_from(id);
            }
        }
        Ok(())
    }

    fn require_earlier(&self, service: &str, name: &str, id: &str) -> Result<()> {
        match self.engine.images().get(id) {
            Err(error) if error.kind() == ErrorKind::NotFound => Err(Error::Invalid(format!(
                "service {service} ran a version of image {name} that has been removed since ({id:.19}); pull or build that again, and use `minictl up`"
            ))),
            found => Ok(found.map(drop)?),
        }
    }
}

/// Returns the IDs of the images that a container mounts, by their targets.
pub(crate) fn mounted_by(container: &Container) -> BTreeMap<PathBuf, String> {
    container
        .record
        .mounts
        .iter()
        .filter_map(|mount| Some((mount.target.clone(), mount.image_id()?.to_owned())))
        .collect()
}
