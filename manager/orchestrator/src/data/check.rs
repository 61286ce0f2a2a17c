//! What a person is told about the data of a service before it is created or updated.

use model::{DataAccess, MountSpec, Service, ServiceSpec};
use store::View;

use super::storage::holders;
use super::{
    Locator, Source, expand, has_placeholder, mounts, slot_count, slots_with_data, with_spec,
};
use crate::service::slots::node_name;

/// Refuses an external volume that no node has, and warns about slots that will start empty, wait
/// for their data or not share it.
pub(crate) fn check(
    view: &View,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    let service = with_spec(view, spec);
    missing_sources(view, &service, warnings)?;
    if !spec.is_global() && !mounts(view, &service, &spec.task, 1).is_empty() {
        let locator = Locator::new(view);
        waiting_slots(view, &locator, &service, warnings);
        separate_copies(view, &locator, &service, warnings);
    }
    Ok(())
}

fn missing_sources(
    view: &View,
    service: &Service,
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    // A service that has lost its volume can still be changed, and its tasks say what they lack.
    let known = view.services().named(&service.spec.name);
    let is_new =
        |mount: &&MountSpec| known.is_none_or(|it| !it.spec.task.container.mounts.contains(mount));
    for mount in service.spec.task.container.mounts.iter().filter(is_new) {
        let source = mount.local_source().and_then(|it| expand(&it, service, 1));
        let Some(source) = source.filter(|it| !has_placeholder(it) && holders(view, it).is_empty())
        else {
            continue;
        };
        if mount.external {
            return Err(format!(
                "no node has the external volume `{source}`; create it with `minictl volume create {source}` on the node that should have it"
            ));
        } else if mount.create_source && view.claims_to(&source).next().is_none() {
            warnings.push(format!(
                "no node has reported {source}, so it is created as an empty directory where a task runs"
            ));
        }
    }
    Ok(())
}

fn waiting_slots(view: &View, locator: &Locator, service: &Service, warnings: &mut Vec<String>) {
    let spec = &service.spec;
    let mut slots = slots_with_data(view, service);
    slots.insert(1);
    for &slot in slots.range(..=slot_count(service)) {
        let name = format!("{}.{slot}", spec.name);
        let location = locator.locate(view, service, &spec.task, slot);
        if let Some(wait) = location.wait(view, &spec.task, &name) {
            warnings.push(format!("a new task of {name} can't start: {wait}"));
        }
    }
}

fn separate_copies(view: &View, locator: &Locator, service: &Service, warnings: &mut Vec<String>) {
    let spec = &service.spec;
    let known = view.services().named(&spec.name);
    let grows = slot_count(service) > known.map_or(1, |known| slot_count(known).max(1));
    let of_second = mounts(view, service, &spec.task, 2);
    for mount in mounts(view, service, &spec.task, 1) {
        let source = &mount.source;
        let holders = holders(view, source);
        if mount.access != DataAccess::Owner
            || holders.iter().any(|it| it.has_remote_volume(source))
        {
            continue;
        }
        if spec.task.placement.rebalance {
            warnings.push(format!(
                "rebalancing does not move its tasks: their data is in {} of their nodes",
                Source(source)
            ));
        }
        let with_data = holders.iter().filter(|node| node.has_data(source));
        let mut names: Vec<String> = with_data.map(|node| node_name(view, &node.id)).collect();
        names.sort();
        if grows
            && view.nodes().len() > 1
            && of_second.contains(&mount)
            && !locator.is_shared(view, &spec.name, source)
        {
            warnings.push(format!(
                "replicas on different nodes don't share {}: each node has its own, and each replica stays on its node",
                Source(source)
            ));
        } else if names.len() > 1
            && view.claims_to(source).next().is_none()
            && spec.task.placement.constraints.is_empty()
        {
            warnings.push(format!(
                "{} each have their own {}; use a constraint if it matters which one is used",
                names.join(" and "),
                Source(source)
            ));
        }
    }
}
