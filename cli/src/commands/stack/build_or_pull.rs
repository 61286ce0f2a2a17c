//! Decides for each service with both `build` and `image` whether it is built or pulled.
//!
//! As in Docker Compose, it is built on request, and if its image can't be pulled. It then gets the
//! same name in the cluster as a service without `image`, so no stack replaces another's image.

use std::collections::BTreeMap;

use compose::{Project, Service, built_image};
use model::image::CLUSTER_PREFIX;
use model::{ServiceSpec, StackSpec};
use registries::reference::Reference;

use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::registry::runs;

/// What the command line says about builds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Builds {
    /// A service that runs a built image is built again, and another if it can't be pulled.
    #[default]
    AsNeeded,
    /// `--pull always`: each service is pulled if it can be.
    IfNotPulled,
    /// `--build`.
    Always,
    /// `--no-build`: a service that runs a built image keeps it.
    Never,
}

/// Leaves `build` only to the services that are to be built, and names their images in `spec`.
pub(crate) fn decide(
    spec: &mut StackSpec,
    sources: &mut Project,
    running: &[ServiceSpec],
    builds: Builds,
    invocation: &Invocation,
) -> Result<(), Failure> {
    for source in &mut sources.services {
        let Some(build) = &source.host.build else {
            continue;
        };
        if build.is_only_source {
            continue;
        }

        let image = &source.spec.task.container.image;
        let built_name = format!("{CLUSTER_PREFIX}{}", built_image(&spec.name, &source.name));
        let known = running.iter().find(|known| known.name == source.spec.name);
        let runs_now = |name: &str| known.is_some_and(|known| runs(known, name));

        let is_built = match builds {
            Builds::Never => runs_now(&built_name),
            Builds::Always => true,
            _ if build.always => true,
            Builds::AsNeeded if runs_now(&built_name) => true,
            Builds::AsNeeded if runs_now(image) => false,
            Builds::AsNeeded | Builds::IfNotPulled => !can_pull(source, invocation)?,
        };

        if is_built {
            rename(spec, image, &built_name, &source.spec.name);
        } else {
            source.host.build = None;
            source.host.is_built_elsewhere = true;
        }
    }
    Ok(())
}

fn can_pull(service: &Service, invocation: &Invocation) -> Result<bool, Failure> {
    let image = &service.spec.task.container.image;
    let reference: Reference = image.parse().map_err(|error| Failure::of(&error))?;
    // The name says that somebody pushes it, and a client without a host can't build anyway.
    let Some(host) = invocation.this_host.filter(|_| !reference.is_in_cluster()) else {
        return Ok(true);
    };

    let answers = host.look_up(&BTreeMap::from([(image.clone(), reference)]), invocation)?;
    Ok(answers.values().all(Result::is_ok))
}

/// Gives the built image to its service, and to all others that run or mount the name in the files.
fn rename(spec: &mut StackSpec, image: &str, built_name: &str, builder: &str) {
    for service in &mut spec.services {
        // Two services may build one name, and then each runs its own result.
        if service.name == builder || runs(service, image) {
            built_name.clone_into(&mut service.task.container.image);
        }
        for mount in &mut service.task.container.mounts {
            if mount.image() == Some(image) {
                built_name.clone_into(&mut mount.source);
            }
        }
    }
}
