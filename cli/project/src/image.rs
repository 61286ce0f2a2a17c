//! Chooses the image of a service.
//!
//! The projects of a host share the names of its images. A service follows a name that it has
//! pulled itself, or that a person has pulled, built or tagged, but not another project's pull.

use std::collections::BTreeMap;

use compose::Service;
use engine::MountKind;
use model::MountSpec;

use crate::error::Result;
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
}
