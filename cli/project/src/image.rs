//! Chooses the image of a service.
//!
//! The projects of a host share the names of its images. A service follows a name that it has
//! pulled itself, or that a person has pulled, built or tagged, but not another project's pull.

use compose::Service;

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
}
