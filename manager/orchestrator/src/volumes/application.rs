//! The data of an application: which of it a release can copy, and why not the rest.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use model::{MountKind, MountSpec, STACK_LABEL, Service, ServiceSpec, Volume};
use store::View;

use super::group::{named, on_node};
use crate::data;
use crate::release::{FOLDER_ADVICE, wants_snapshots};

/// A volume or a directory that a service writes to.
#[derive(Clone, Debug)]
pub(super) struct Data<'a> {
    /// Names it for people: `volume NAME`, or a path.
    pub(super) name: String,
    /// The full name of the service.
    pub(super) writer: String,
    /// The volume that stands for it, if there is one.
    volume: Option<&'a Volume>,
    /// Why it gets no snapshot; `None` if it can get one.
    pub(super) obstacle: Option<NoSnapshot>,
}

/// The reason why data gets no snapshot before a release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NoSnapshot {
    /// It is a directory of a host, which may be huge or have the project itself.
    Folder,
    /// Its files are on another machine or device.
    StoredElsewhere,
    /// The service with this name writes to it on each node.
    Global(String),
    /// The service with this name belongs to another stack, and writes to it too.
    Foreign(String),
    /// The service with this name has turned snapshots off.
    TurnedOff(String),
    /// Its node is down or has lost it, or the same holds for another volume of its service.
    Unavailable,
    /// Its disk is too full, or that of another volume of its service.
    NoRoom,
}

impl fmt::Display for NoSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NoSnapshot::Folder => write!(f, "{FOLDER_ADVICE}"),
            NoSnapshot::StoredElsewhere => write!(f, "its driver options store them elsewhere"),
            NoSnapshot::Global(service) => write!(f, "{service} is a global service"),
            NoSnapshot::Foreign(service) => write!(f, "{service} of another stack writes to it"),
            NoSnapshot::TurnedOff(service) => {
                write!(f, "{service} has `x-snapshot: {{releases: false}}`")
            }
            NoSnapshot::Unavailable => write!(f, "it is unavailable (see `minictl volume ls`)"),
            NoSnapshot::NoRoom => write!(f, "its disk has no room (see `minictl system df`)"),
        }
    }
}

/// Returns the data that exists of a service with this specification.
pub(super) fn data_of<'a>(view: &'a View, spec: &ServiceSpec) -> Vec<Data<'a>> {
    if spec.task.placement.stateless {
        return Vec::new();
    }

    let service = data::with_spec(view, spec);
    let mut volumes = Vec::new();
    for (name, node_id) in data::written_sources(view, &service) {
        match node_id {
            Some(node_id) => volumes.extend(on_node(view, &name, node_id)),
            None => volumes.extend(named(view, &name)),
        }
    }

    let mounts = spec.task.container.mounts.iter();
    let mut found: Vec<Data<'a>> = mounts
        .filter(|mount| !mount.read_only)
        .filter_map(|mount| without_volume(spec, mount, &volumes))
        .collect();
    found.extend(volumes.into_iter().map(|volume| Data {
        name: match volume.folder() {
            Some(path) => path.to_owned(),
            None => format!("volume {}", volume.name),
        },
        writer: spec.name.clone(),
        volume: Some(volume),
        obstacle: check_volume(view, spec, volume).err(),
    }));
    found
}

/// Returns the volumes of a service that a release can copy, and that a rollback can replace.
pub(super) fn written_by<'a>(view: &'a View, spec: &ServiceSpec) -> Vec<&'a Volume> {
    let data = data_of(view, spec).into_iter();
    data.filter(|data| data.obstacle.is_none())
        .filter_map(|data| data.volume)
        .collect()
}

/// Describes the data of a mount for which none of the service's `volumes` stands.
fn without_volume<'a>(
    spec: &ServiceSpec,
    mount: &MountSpec,
    volumes: &[&Volume],
) -> Option<Data<'a>> {
    let is_named_volume = mount.kind() == MountKind::Volume && !mount.source.is_empty();
    let (name, reason) = match mount.local_source() {
        Some(path) if Path::new(&path).is_absolute() => {
            let mut directories = volumes.iter().filter_map(|volume| volume.directory());
            if directories.any(|directory| Path::new(&path).starts_with(directory)) {
                return None;
            }
            (path, NoSnapshot::Folder)
        }
        Some(name) if spec.is_global() => {
            let reason = NoSnapshot::Global(spec.name.clone());
            (format!("volume {name}"), reason)
        }
        None if is_named_volume => {
            let name = format!("volume {}", mount.source);
            (name, NoSnapshot::StoredElsewhere)
        }
        _ => return None,
    };
    Some(Data {
        name,
        writer: spec.name.clone(),
        volume: None,
        obstacle: Some(reason),
    })
}

fn check_volume(view: &View, spec: &ServiceSpec, volume: &Volume) -> Result<(), NoSnapshot> {
    let mut policies = spec.volumes.iter();
    let has_backups =
        policies.any(|policy| policy.source == volume.name && policy.backup.is_some());

    if volume.folder().is_some() && !has_backups {
        Err(NoSnapshot::Folder)
    } else if volume.is_stored_elsewhere() {
        Err(NoSnapshot::StoredElsewhere)
    } else if let Some(other) = foreign_writer(view, volume, spec.labels.get(STACK_LABEL)) {
        Err(NoSnapshot::Foreign(other))
    } else if !wants_snapshots(spec) {
        Err(NoSnapshot::TurnedOff(spec.name.clone()))
    } else if !volume.is_live_on(&volume.node_id) {
        Err(NoSnapshot::Unavailable)
    } else {
        Ok(())
    }
}

/// Returns the name of a service outside the stack with this name that writes to a volume.
pub(super) fn foreign_writer(
    view: &View,
    volume: &Volume,
    stack: Option<&String>,
) -> Option<String> {
    let writes = |service: &Service| {
        let sources = data::written_sources(view, service);
        sources.iter().any(|(name, _)| *name == volume.name)
    };
    data::services_of(view, volume)
        .into_iter()
        .filter(|service| !service.spec.is_one_off())
        .find(|service| service.spec.labels.get(STACK_LABEL) != stack && writes(service))
        .map(|service| service.spec.name.clone())
}

/// Returns the data of an application, each part once, without the volumes that `is_covered`
/// accepts.
pub(super) fn uncovered<'a>(
    view: &'a View,
    application: &[&ServiceSpec],
    is_covered: impl Fn(&Volume) -> bool,
) -> Vec<Data<'a>> {
    let mut seen = BTreeSet::new();
    application
        .iter()
        .flat_map(|spec| data_of(view, spec))
        .filter(|data| !data.volume.is_some_and(&is_covered))
        .filter(|data| seen.insert(data.name.clone()))
        .collect()
}
