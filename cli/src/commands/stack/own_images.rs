//! Gives a stack the images that were built, loaded or tagged on this host and that no registry
//! has. So `minictl build -t web . && minictl up` deploys the new image, as it does for a project.

use std::collections::{BTreeMap, BTreeSet};

use console::print_stderr;
use engine::{Engine, Image, Reference};
use model::{ServiceSpec, StackSpec};

use super::build::pin_image;
use crate::cluster_images;
use crate::commands::image::upload;
use crate::failure::Failure;
use crate::invocation::{Invocation, ThisHost};
use crate::registry::{mount_images_of, runs, stand_ins, with_stand_ins};

/// Pushes these images to the cluster, unless this is for a plan, and puts their IDs into the spec.
/// `running` are the services as they are. With `pulls_all`, the registry is asked again for those
/// that run such an image already.
pub(crate) fn send(
    host: &dyn ThisHost,
    stack: &mut StackSpec,
    running: &[ServiceSpec],
    pulls_all: bool,
    is_plan: bool,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let running = with_stand_ins(running);
    let mut mounted: Vec<Vec<ServiceSpec>> = stack.services.iter().map(stand_ins).collect();

    let mut pushed = BTreeSet::new();
    for spec in stack
        .services
        .iter_mut()
        .chain(mounted.iter_mut().flatten())
    {
        let Some(name) = short_name(spec) else {
            continue;
        };
        let in_cluster = name.in_cluster().to_string();
        let known = running.iter().find(|known| known.name == spec.name);
        let runs_pulled_image = known.is_some_and(|known| {
            runs(known, &spec.task.container.image) && known.task.container.image.contains('@')
        });
        if runs_pulled_image {
            continue;
        }

        let engine = invocation.engine_without_heal()?;
        let image = match engine.images().get(&name.canonical()) {
            Err(engine::Error::NoImage(_)) => continue,
            found => found?,
        };
        let runs_own_image = known.is_some_and(|known| runs(known, &in_cluster));
        let asks_registry = !runs_own_image || pulls_all || spec.task.container.pull == "always";
        if asks_registry && is_in_registry(host, &name, invocation)? {
            continue;
        }

        if runs_own_image && is_outdated(&engine, &image, &in_cluster, invocation)? {
            continue;
        }

        pin_image(spec, &in_cluster, &image);
        let is_new =
            known.is_none_or(|known| known.task.container.image != spec.task.container.image);

        if is_new && !is_plan && pushed.insert(in_cluster) {
            print_stderr(&format!("Using this host's image {name}\n"));
            print_stderr(&upload::push_as(&engine, &image, &name, invocation)?);
        }
    }

    for (spec, stand_ins) in stack.services.iter_mut().zip(mounted) {
        mount_images_of(spec, stand_ins);
    }
    Ok(())
}

/// Returns the name of a service's image, unless the files say where that comes from: with a
/// registry, a digest, or automatic updates.
fn short_name(spec: &ServiceSpec) -> Option<Reference> {
    let container = &spec.task.container;
    if container.update_interval().is_some() || spec.task.image_lender().is_some() {
        return None;
    }

    // The lookup that follows reports an invalid name.
    let name: Reference = container.image.parse().ok()?;
    (name.registry() == "docker.io" && name.digest().is_none()).then_some(name)
}

/// Whether somebody has pushed another image with that name to the cluster since this host has got
/// its own, as a CI job does.
fn is_outdated(
    engine: &Engine,
    own: &Image,
    in_cluster: &str,
    invocation: &Invocation,
) -> Result<bool, Failure> {
    let newest = cluster_images::list(&invocation.client()?, in_cluster)?.pop();
    let pushed = newest.and_then(|view| view.image);
    let Some(pushed) = pushed.filter(|pushed| pushed.image_id() != own.id.to_string()) else {
        return Ok(false);
    };

    let pushed_at = pushed.meta.created_at.since_epoch().as_secs();
    let images = engine.images().list()?;
    Ok(images
        .iter()
        .any(|image| image.id == own.id && image.stored < pushed_at))
}

fn is_in_registry(
    host: &dyn ThisHost,
    name: &Reference,
    invocation: &Invocation,
) -> Result<bool, Failure> {
    let wanted = BTreeMap::from([(name.to_string(), name.clone())]);
    Ok(host
        .look_up(&wanted, invocation)?
        .values()
        .all(Result::is_ok))
}
