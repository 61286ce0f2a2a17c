//! The namespaces and volumes that a service takes from other containers: `network_mode`, `pid` and
//! `ipc` with `service:` or `container:`, and `volumes_from`.

use model::{MountKind, MountSpec, Share, ShareKind};
use spec::mount::VolumesFrom;

use super::depends::ServiceDependency;
use super::names::names_owner;
use super::service::Service;
use super::tables::Tables;
use crate::error::Result;
use crate::view::{Fields, View};

/// Reads the keys. The services that they name are added to `dependencies`.
pub(super) fn read(
    fields: &Fields<'_>,
    stack: &str,
    dependencies: &mut Vec<ServiceDependency>,
) -> Result<Vec<Share>> {
    let mut found = Vec::new();
    for (key, kind) in [
        ("network_mode", ShareKind::Network),
        ("pid", ShareKind::Pid),
        ("ipc", ShareKind::Ipc),
    ] {
        if let Some(view) = fields.get(key)
            && let Some(share) = of_namespace(view.text()?, kind)
        {
            found.push((share, view));
        }
    }
    for item in fields.or_default("volumes_from", View::items)? {
        found.push((item.read(of_volumes)?, item));
    }

    for (share, view) in &mut found {
        if share.owner.is_empty() {
            return Err(view.fault("must name a service or a container after the colon"));
        }
        if share.kind() == ShareKind::Network {
            refuse_own_network(fields)?;
        }
        if !share.of_container {
            // A container gets new namespaces at each start. In a stack, the managers replace the
            // tasks that share them.
            let restarts = share.is_namespace() && view.on_host();
            ServiceDependency::imply(dependencies, &share.owner, restarts, view.location());
            share.owner = model::full_name(stack, &share.owner);
        }
    }
    Ok(found.into_iter().map(|(share, _)| share).collect())
}

fn of_namespace(text: &str, kind: ShareKind) -> Option<Share> {
    let (prefix, owner) = text.split_once(':').filter(|_| names_owner(text))?;
    Some(Share {
        kind: kind.into(),
        owner: owner.to_owned(),
        of_container: prefix == "container",
        read_only: None,
    })
}

/// Parses an item of `volumes_from`: `SERVICE[:ro|:rw]` or `container:NAME[:ro|:rw]`.
fn of_volumes(text: &str) -> Result<Share, spec::ParseError> {
    let of_container = text.strip_prefix("container:");
    let from: VolumesFrom = of_container.unwrap_or(text).parse()?;
    Ok(Share {
        kind: ShareKind::Volumes.into(),
        owner: from.container,
        of_container: of_container.is_some(),
        read_only: from.read_only,
    })
}

fn refuse_own_network(fields: &Fields<'_>) -> Result<()> {
    match fields.get("ports") {
        Some(ports) if !ports.items()?.is_empty() => Err(ports.fault(
            "a service that uses the network of another one can't publish ports: publish them there",
        )),
        _ => Ok(()),
    }
}

/// Gives each service of a stack the named volumes and bind mounts that it gets by `volumes_from`.
/// Its node would find them in the owner's container, but the managers have to know every writer
/// of a volume to move it, to take its snapshots, and to fence it.
pub(super) fn declare_mounts(services: &mut [Service], tables: &Tables<'_>) {
    // An owner may itself have mounts of another service.
    while let Some((index, mount)) = missing_mount(services) {
        let spec = &mut services[index].spec;
        spec.task.container.mounts.push(mount);
        spec.volumes = tables.volumes.policies(&spec.task.container.mounts);
    }
}

/// Returns a mount that a service gets from another one and lacks so far, and the service's index.
fn missing_mount(services: &[Service]) -> Option<(usize, MountSpec)> {
    let is_named = |mount: &&MountSpec| {
        matches!(mount.kind(), MountKind::Bind | MountKind::Volume)
            && !mount.source.is_empty()
            // A placeholder would have another value for the other service.
            && !mount.source.contains("{{")
    };

    services.iter().enumerate().find_map(|(index, service)| {
        let task = &service.spec.task;
        let is_free = |mount: &&MountSpec| {
            let mut own = task.container.mounts.iter();
            own.all(|own| own.target != mount.target)
        };

        let mut shares = task.shares.iter().filter(|share| !share.is_namespace());
        shares.find_map(|share| {
            let name = share.service()?;
            let owner = services.iter().find(|other| other.spec.name == name)?;
            let mounts = owner.spec.task.container.mounts.iter();
            let mut mount = mounts.filter(is_named).find(is_free)?.clone();
            mount.read_only |= share.read_only == Some(true);

            // Only a mount that writes to a directory backs it up.
            if mount.read_only && mount.directory_volume.take().is_some() {
                mount.labels.clear();
            }
            Some((index, mount))
        })
    })
}
