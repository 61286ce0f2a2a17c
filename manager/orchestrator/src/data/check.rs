//! What a person is told about the data of a service before it is created or updated.

use std::collections::BTreeSet;
use std::path::Path;

use super::error::DataError;
use model::{
    DataAccess, DataClaim, MountKind, MountSpec, Node, NodeState, STACK_LABEL, Service,
    ServiceSpec, StackSpec, UpdateOrder,
};
use safeguards::merge::below;
use spec::mount::change::DataMount;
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
    warnings.extend(docker_socket(view, spec));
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

    // The claims say nothing about a mount that has moved, or about a global service.
    if let Some(known) = view.services().named(&spec.name) {
        let new = data_mounts(spec);
        let is_named = |old: &DataMount| {
            let mut claims = view.claims_of(&spec.name);
            claims.any(|claim| {
                old.source.starts_with(&claim.source) && !is_mounted(view, service, claim)
            })
        };
        for old in data_mounts(&known.spec).iter().filter(|old| !is_named(old)) {
            warnings.extend(old.loss(&new).map(|loss| format!("it {loss}")));
        }
    }
    warnings
}

fn data_mounts(spec: &ServiceSpec) -> Vec<DataMount> {
    let describe = |mount: &MountSpec| {
        let part = Path::new(mount.subpath().unwrap_or_default());
        Some(DataMount {
            source: below(Path::new(&mount.local_source()?), part),
            target: mount.target.clone().into(),
            is_writable: !mount.read_only,
        })
    };
    spec.task
        .container
        .mounts
        .iter()
        .filter_map(describe)
        .collect()
}

/// Warns if a stack that was down comes back with a new volume, and without one that it had.
pub(crate) fn renamed_volumes(view: &View, stack: &StackSpec) -> Vec<String> {
    let services = stack.services.iter().map(|spec| with_spec(view, spec));
    let sources: BTreeSet<String> = services
        .flat_map(|service| super::sources(&service))
        .collect();
    let is_new = |source: &&String| !is_path(source) && holders(view, source).is_empty();
    let Some(new) = sources.iter().find(is_new) else {
        return Vec::new();
    };

    let left = view.volumes().iter().filter(|volume| {
        volume.labels.get(STACK_LABEL) == Some(&stack.name)
            && !volume.labels.contains_key(spec::volume::TARGET_LABEL)
            && volume.folder().is_none()
            && !sources.contains(&volume.name)
    });
    left.map(|old| {
        format!(
            "volume `{new}` is new, and no service mounts volume `{0}` on {1}; if you have renamed it, give it `name: {0}`",
            old.name, old.node_name
        )
    })
    .collect()
}

/// Warns of a service that manages containers through Docker's socket, and may run on any node.
fn docker_socket(view: &View, spec: &ServiceSpec) -> Option<String> {
    let mut mounts = spec.task.container.mounts.iter();
    let socket = mounts.find(|mount| {
        let mut paths = [&mount.source, &mount.target].into_iter();
        mount.kind() == MountKind::Bind && paths.any(|path| path.ends_with("/docker.sock"))
    })?;
    let is_placed = spec.is_global() || !spec.task.placement.constraints.is_empty();
    (view.nodes().len() > 1 && !is_placed).then(|| {
        format!(
            "{} shows only the containers of one node, and the other services may run elsewhere; constrain them all to one node, make this service global, or constrain it to managers with `docker-view = \"cluster\"`",
            socket.source
        )
    })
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
        if let Some(wait) = location.wait(view, service, &spec.task, &name) {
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
        let mut requested = spec.task.container.mounts.iter();
        let keeps_replicas = requested
            .any(|own| own.source == *source && super::node_of_folder(view, own).is_some());
        if grows
            && !keeps_replicas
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
