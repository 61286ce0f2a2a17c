//! Builds the images of a stack's services that have `build` and no `image`, and pushes them to the
//! cluster.

use compose::{Project, Service};
use engine::{Platform, Reference};
use model::StackSpec;
use model::pinning::pin;

use crate::commands::compose::images::{BuildOptions, build_all};
use crate::commands::image::upload;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// Builds on this host, and puts the ID of each image into the spec. For a plan, nothing is pushed.
pub(crate) fn build(
    project: &Project,
    stack: &mut StackSpec,
    is_plan: bool,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let services = project.services.iter();
    let built: Vec<&Service> = services
        .filter(|service| service.host.build.is_some())
        .collect();

    let engine = invocation.engine_for_upload()?;
    build_all(
        &engine,
        project,
        &built,
        &BuildOptions::default(),
        &invocation.caller,
    )?;
    let is_built = |name: &str| built.iter().any(|service| service.spec.name == name);
    for spec in stack
        .services
        .iter_mut()
        .filter(|spec| is_built(&spec.name))
    {
        let name = spec.task.container.image.clone();
        let image = engine.images().get(&name)?;
        if !is_plan {
            let reference: Reference = name.parse().map_err(|error| Failure::of(&error))?;
            upload::push(&engine, &reference, false, invocation)?;
        }
        let Platform {
            os, architecture, ..
        } = Platform::of_config(&image.config);
        pin(
            spec,
            &name,
            &image.id,
            &[model::Platform { os, architecture }],
        );
    }
    Ok(())
}
