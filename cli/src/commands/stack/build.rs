//! Builds the images of a stack's services, and pushes them to the cluster. They get no names on
//! this host, where another deployment could use or move those.

use std::collections::BTreeMap;

use compose::{Project, Service, built_image};
use console::print_stderr;
use engine::{Image, Platform, Reference};
use model::image::CLUSTER_PREFIX;
use model::pinning::pin;
use model::{BuildSpec, ServiceSpec, StackSpec};

use crate::commands::compose::build_images::{BuildOptions, Naming, build_all, request};
use crate::commands::image::build::BuiltImage;
use crate::commands::image::upload;
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::registry::keep_image;

/// Builds on this host, and puts the ID of each image into the spec. For a plan, nothing is pushed.
pub(crate) fn build(
    project: &Project,
    stack: &mut StackSpec,
    is_plan: bool,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let mut services: Vec<&Service> = project.services.iter().collect();
    services.retain(|service| service.host.build.is_some());

    let engine = invocation.engine_for_upload()?;
    let built = build_all(&engine, project, &services, &options(), &invocation.caller)?;

    let mut pinned = BTreeMap::new();
    for spec in &mut stack.services {
        let Some(service) = services.iter().find(|own| own.spec.name == spec.name) else {
            continue;
        };
        let BuiltImage { image, base } = built.of_service(&service.name).expect("it has a build");
        let name = spec.task.container.image.clone();
        if !is_plan {
            let reference: Reference = name.parse().map_err(|error| Failure::of(&error))?;
            // The standard output of `compose run --build` is that of its command.
            print_stderr(&upload::push_as(&engine, image, &reference, invocation)?);
        }

        pin_image(spec, &name, image);
        spec.base_image.clone_from(base);
        pinned.insert(name, spec.clone());
    }

    for spec in &mut stack.services {
        if let Some(builder) = pinned.get(&spec.task.container.image) {
            keep_image(spec, builder);
        }
        for mount in &mut spec.task.container.mounts {
            if let Some(builder) = mount.image().and_then(|name| pinned.get(name)) {
                mount.source.clone_from(&builder.task.container.image);
            }
        }
    }
    Ok(())
}

/// Makes a service run an image of this host, which has that `name` in the cluster.
pub(super) fn pin_image(spec: &mut ServiceSpec, name: &str, image: &Image) {
    let Platform {
        os, architecture, ..
    } = Platform::of_config(&image.config);
    let platforms = [model::Platform { os, architecture }];
    pin(spec, name, &image.id, &platforms);
}

/// Describes what [`build`] would do for a followed stack, so that the managers can judge it first.
pub(crate) fn describe(project: &Project, stack: &StackSpec) -> Result<Vec<BuildSpec>, Failure> {
    let mut builds = Vec::new();
    for service in &project.services {
        let Some(build) = &service.host.build else {
            continue;
        };
        let request = request(project, service, build, &options())?;
        let described = remote::build::describe(&request)
            .map_err(|error| format!("service {}: {error}", service.name))?;

        let image = built_image(&stack.name, &service.name);
        builds.push(BuildSpec {
            service: service.spec.name.clone(),
            image: Some(format!("{CLUSTER_PREFIX}{image}")),
            ..described
        });
    }
    Ok(builds)
}

fn options() -> BuildOptions {
    BuildOptions {
        naming: Naming::OnlyTags,
        ..BuildOptions::default()
    }
}
