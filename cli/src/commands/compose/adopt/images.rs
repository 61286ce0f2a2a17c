//! Gives a stack the very images that its project runs, whatever their names mean by now.

use std::collections::{BTreeMap, BTreeSet};

use compose::Project;
use engine::{Container, Image, Platform, Reference};
use model::StackSpec;
use project::labels;

use super::Move;
use crate::commands::stack::source::DeployOptions;
use crate::failure::Failure;
use crate::registry::{RegistryArgs, Resolve, pin};

impl Move<'_> {
    /// Pins the image of each service in `spec`, and takes the builds out of its `sources` that are
    /// not needed. Returns the images that no registry has, which have to be pushed to the cluster.
    pub(super) fn keep_images(
        &self,
        project: &Project,
        replicas: &[Container],
        spec: &mut StackSpec,
        sources: &mut Project,
    ) -> Result<BTreeSet<Reference>, Failure> {
        let mut pushed = BTreeSet::new();
        for service in &project.services {
            let mut own = replicas.iter();
            let container = own.find(|one| labels::service(one) == service.name);
            let mut wanted = spec.services.iter_mut();
            let wanted = wanted.find(|one| one.name == service.spec.name);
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
                return Err(Failure::new(format!(
                    "{} doesn't run the current version of image {name}, as after a rollback; deploy that with `minictl up -d`, or keep the running one with `minictl tag {:.12} {name}`",
                    container.name(),
                    container.record.image_id.trim_start_matches("sha256:"),
                )));
            }
            let reference: Reference = name.parse().map_err(|error| Failure::of(&error))?;
            if reference.digest().is_some() {
                continue;
            }
            let is_built = service.host.build.is_some();
            if !is_built && let Some(platforms) = self.find_in_registry(name, &image)? {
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
                return Err(Failure::new(format!(
                    "{} runs a version of image {name} that its registry no longer has; keep it with `minictl tag {:.12} {name}`, or update it with `minictl up -d --pull always`",
                    container.name(),
                    image.id.hex()
                )));
            }
            pushed.insert(reference);
            sources.services.retain(|one| one.name != service.name);
        }

        // Services without a container get their images as in any deployment.
        let options = DeployOptions {
            prune: false,
            resolve_image: Some(Resolve::Always),
            registry: RegistryArgs {
                with_registry_auth: self.args.with_registry_auth,
            },
            allow_dip: false,
        };
        options.provide_images(spec, sources, &[], !self.args.apply, self.invocation)?;
        Ok(pushed)
    }

    /// Returns the platforms of an image if its registry still has that version.
    fn find_in_registry(
        &self,
        name: &str,
        image: &Image,
    ) -> Result<Option<Vec<model::Platform>>, Failure> {
        let (Some(host), Ok(pinned)) = (
            self.invocation.this_host,
            format!("{name}@{}", image.digest).parse(),
        ) else {
            return Ok(None);
        };
        let wanted = BTreeMap::from([(name.to_owned(), pinned)]);
        let answer = host.look_up(&wanted, self.invocation)?.remove(name);
        Ok(answer.and_then(Result::ok).map(|(_, platforms)| platforms))
    }
}
