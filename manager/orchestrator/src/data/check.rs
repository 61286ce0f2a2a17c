//! What a person is told about the data of a service before it is created or updated.

use std::collections::BTreeSet;

use super::error::DataError;
use model::{DataAccess, DataClaim, MountSpec, Node, NodeState, Service, ServiceSpec, UpdateOrder};
use store::View;

use super::storage::holders;
use super::{
    Locator, Source, check_owner, expand, has_placeholder, is_mounted, is_path, mounts, slot_count,
    slots_with_data, suits, user_of, with_spec,
};
use crate::service::slots::node_name;

/// Refuses a service that would start without data that exists or may exist, or would write to
/// the volume of another. Warns about slots
/// that will start empty, leave data behind, wait for it or not share it.
pub(crate) fn check(
    view: &View,
    spec: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<(), DataError> {
    let service = with_spec(view, spec);
    check_owner(view, spec)?;
    super::project_files::check(view, spec)?;
    missing_sources(view, &service, warnings)?;
    doubtful_start(view, &service)?;
    warnings.extend(left_behind(view, spec));
    if !spec.is_global() && !mounts(view, &service, &spec.task, 1).is_empty() {
        let locator = Locator::new(view);
        waiting_slots(view, &locator, &service, warnings);
        separate_copies(view, &locator, &service, warnings)?;
    }
    Ok(())
}

fn missing_sources(
    view: &View,
    service: &Service,
    warnings: &mut Vec<String>,
) -> Result<(), DataError> {
    // A service that has lost its volume can still be changed, and its tasks say what they lack.
    let known = view.services().named(&service.spec.name);
    let is_new = |mount: &&MountSpec| {
        known.is_none_or(|old| !old.spec.task.container.mounts.contains(mount))
    };
    for mount in service.spec.task.container.mounts.iter().filter(is_new) {
        let source = mount
            .local_source()
            .and_then(|pattern| expand(&pattern, service, 1));
        let Some(source) =
            source.filter(|source| !has_placeholder(source) && holders(view, source).is_empty())
        else {
            continue;
        };
        if mount.external {
            return Err(DataError::NoExternalVolume {
                volume: source.clone(),
            });
        } else if mount.create_source && view.claims_to(&source).next().is_none() {
            warnings.push(format!(
                "no node has reported {source}, so it is created as an empty directory where a task runs"
            ));
        }
    }
    Ok(())
}

/// Refuses the two cases in which no claim can make a task wait: the constraints of a global
/// service exclude all nodes with its data, or a node that may have a new path can't be asked.
fn doubtful_start(view: &View, service: &Service) -> Result<(), DataError> {
    let task = &service.spec.task;
    let known = view.services().named(&service.spec.name);
    let before = known.map_or_else(Vec::new, |old| mounts(view, old, &old.spec.task, 1));
    let is_placed_anew =
        known.is_none_or(|old| old.spec.task.placement.constraints != task.placement.constraints);
    let nodes = || view.nodes().iter();
    let is_silent = |node: &Node| {
        let name = &node.description.hostname;
        (node.status.state() == NodeState::Down || node.status.unreachable)
            && !nodes().any(|node| node.status.gets_traffic() && node.description.hostname == *name)
    };
    let owned = mounts(view, service, task, 1).into_iter();
    for mount in owned.filter(|mount| mount.access == DataAccess::Owner) {
        let source = &mount.source;
        let is_new = !before.contains(&mount);
        let with_data: Vec<_> = nodes().filter(|node| node.has_data(source)).collect();
        if service.spec.is_global() {
            if let Some(holder) = with_data.first().filter(|_| is_new || is_placed_anew)
                && !with_data.iter().any(|node| suits(task, node))
            {
                return Err(DataError::ExcludedByConstraints {
                    data: Source(source).to_string(),
                    node: node_name(view, &holder.id),
                });
            }
        } else if is_new
            && is_path(source)
            && with_data.is_empty()
            && view.claims_to(source).next().is_none()
            && let Some(silent) = nodes().find(|node| is_silent(node) && suits(task, node))
        {
            return Err(DataError::SilentNode {
                node: node_name(view, &silent.id),
                path: source.to_owned(),
            });
        }
    }
    Ok(())
}

/// Names the data that the slots of a service no longer mount with a new specification.
pub(crate) fn left_behind(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let service = &with_spec(view, spec);
    let mut warnings = Vec::new();
    for claim in view.claims_of(&service.spec.name) {
        if claim.access() == DataAccess::Owner
            && user_of(view, claim).is_some()
            && !is_mounted(view, service, claim)
        {
            warnings.push(format!(
                "{}.{} no longer keeps {}, which stays on {}",
                claim.service_name,
                claim.slot,
                Source(&claim.source),
                claim.node_name
            ));
        }
    }
    warnings
}

/// Names the data of `removed` services that none of the `remaining` ones mounts. A renamed service
/// starts with new anonymous volumes, for example.
pub(crate) fn abandoned(
    view: &View,
    removed: &BTreeSet<String>,
    remaining: &[ServiceSpec],
) -> Vec<String> {
    let is_kept = |claim: &DataClaim| {
        remaining
            .iter()
            .any(|spec| is_mounted(view, &with_spec(view, spec), claim))
    };
    let claims = removed.iter().flat_map(|name| view.claims_of(name));
    let owned = claims
        .filter(|claim| claim.access() == DataAccess::Owner && user_of(view, claim).is_some());
    owned
        .filter(|claim| !is_kept(claim))
        .map(|claim| {
            format!(
                "service `{}` is removed, and no other one takes over its {}, which stays on {}",
                claim.service_name,
                Source(&claim.source),
                claim.node_name
            )
        })
        .collect()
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

fn separate_copies(
    view: &View,
    locator: &Locator,
    service: &Service,
    warnings: &mut Vec<String>,
) -> Result<(), DataError> {
    let spec = &service.spec;
    let known = view.services().named(&spec.name);
    let grows = most_slots(service) > known.map_or(1, |known| most_slots(known).max(1));
    let is_replicated = spec
        .volumes
        .iter()
        .any(|policy| policy.replication.is_some());
    let of_second = mounts(view, service, &spec.task, 2);
    for mount in mounts(view, service, &spec.task, 1) {
        let source = &mount.source;
        let holders = holders(view, source);
        if mount.access != DataAccess::Owner
            || holders
                .iter()
                .any(|holder| holder.has_remote_volume(source))
        {
            continue;
        }
        if spec.update_config().order() == UpdateOrder::StartFirst {
            warnings.push(format!(
                "in a start-first update, the old and the new task both write to {}",
                Source(source)
            ));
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
            if is_replicated && !is_path(source) {
                return Err(DataError::SeparateCopies {
                    data: Source(source).to_string(),
                });
            }
            warnings.push(format!(
                "replicas on different nodes don't share {}: each node has its own, and each replica stays on its node",
                Source(source)
            ));
        } else if names.len() > 1
            && (known.is_none() || view.claims_to(source).next().is_none())
            && spec.task.placement.constraints.is_empty()
        {
            warnings.push(format!(
                "{} each have their own {}; use a constraint if it matters which one is used",
                names.join(" and "),
                Source(source)
            ));
        }
    }
    Ok(())
}

/// The most slots that a service can get without another change.
fn most_slots(service: &Service) -> u64 {
    let limit = service
        .spec
        .autoscale
        .as_ref()
        .map(|autoscale| autoscale.max);
    slot_count(service).max(limit.unwrap_or(0))
}
