//! Gives a stack the images that were built, loaded or tagged on this host and that no registry
//! has. So `minictl build -t web . && minictl up` deploys the new image, as it does for a project.

use std::collections::{BTreeMap, BTreeSet};

use console::print_stderr;
use engine::Reference;
use model::{ServiceSpec, StackSpec};

use super::build::pin_image;
use crate::commands::image::upload;
use crate::failure::Failure;
use crate::invocation::{Invocation, ThisHost};
use crate::registry::runs;

/// Pushes these images to the cluster, unless this is for a plan, and puts their IDs into the spec.
/// `running` are the services as they are.
pub(crate) fn send(
    host: &dyn ThisHost,
    stack: &mut StackSpec,
    running: &[ServiceSpec],
    is_plan: bool,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let mut pushed = BTreeSet::new();
    for spec in &mut stack.services {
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
        if !runs_own_image && is_in_registry(host, &name, invocation)? {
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
    Ok(())
}

/// Returns the name of a service's image, unless the files say where that comes from: with a
/// registry, a digest, or a policy that pulls it again.
fn short_name(spec: &ServiceSpec) -> Option<Reference> {
    let container = &spec.task.container;
    let is_pulled = container.pull == "always" || container.update_interval().is_some();
    if is_pulled || spec.task.image_lender().is_some() {
        return None;
    }

    // The lookup that follows reports an invalid name.
    let name: Reference = container.image.parse().ok()?;
    (name.registry() == "docker.io" && name.digest().is_none()).then_some(name)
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
