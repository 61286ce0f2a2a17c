//! Gives a stack the very images that its project runs, whatever their names mean by now.

use std::collections::BTreeSet;

use compose::Project;
use engine::{Container, Platform, Reference};
use model::StackSpec;
use model::pinning::pin;
use project::labels;

use crate::Move;
use crate::error::Error;

impl Move<'_> {
    /// Pins the image of each service in `spec`, and takes the builds out of its `sources` that are
    /// not needed. Returns the images that no registry has, which have to be pushed to the cluster.
    pub(crate) fn keep_images(
        &self,
        project: &Project,
        replicas: &[Container],
        spec: &mut StackSpec,
        sources: &mut Project,
    ) -> Result<BTreeSet<Reference>, Error> {
        let mut pushed = BTreeSet::new();
        for service in &project.services {
            let mut own = replicas.iter();
            let container = own.find(|replica| labels::service(replica) == service.name);
            let mut wanted = spec.services.iter_mut();
            let wanted = wanted.find(|wanted| wanted.name == service.spec.name);
            let (Some(container), Some(wanted)) = (container, wanted) else {
                continue;
            };
            let name = &service.spec.task.container.image;
            let mut image = self.engine.images().get(name)?;
            let chosen = self.runner().image_of(service)?;
            let has_tag_moved = image.id.to_string() != chosen;
            if has_tag_moved {
                image = self.engine.images().get(&chosen)?;
            }
            if image.id.to_string() != container.record.image_id {
                return Err(Error::OutdatedImage(
                    container.name().to_owned(),
                    name.clone(),
                    container
                        .record
                        .image_id
                        .trim_start_matches("sha256:")
                        .to_owned(),
                ));
            }
            let reference: Reference = name.parse().map_err(Error::Reference)?;
            if reference.digest().is_some() {
                continue;
            }
            let is_built = service.host.build.is_some();
            if !is_built && let Some(platforms) = self.frontend.find_in_registry(name, &image)? {
                pin(wanted, name, &image.digest, &platforms);
                continue;
            }
            let Platform {
                os, architecture, ..
            } = Platform::of_config(&image.config);
            let platforms = [model::Platform { os, architecture }];
            let in_cluster = reference.in_cluster().to_string();
            pin(wanted, &in_cluster, &image.id, &platforms);
            if has_tag_moved {
                return Err(Error::UnavailableImage(
                    container.name().to_owned(),
                    name.clone(),
                    image.id.hex(),
                ));
            }
            pushed.insert(reference);
            sources
                .services
                .retain(|source| source.name != service.name);
        }

        // Services without a container get their images as in any deployment.
        self.frontend.provide_images(spec, sources)?;
        Ok(pushed)
    }
}
