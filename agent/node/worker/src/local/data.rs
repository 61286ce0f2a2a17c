//! The data of a task on this node: its slot keeps anonymous volumes, and data that has existed is
//! never replaced by an empty copy.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use engine::{Engine, ErrorKind, MountKind, Record};
use model::template::TemplateValues;
use model::{STACK_LABEL, anonymous_volume};
use spec::mount::{MountSource, MountSpec, is_system_path, normal};
use spec::volume::{TARGET_LABEL, VolumeSpec};

use crate::assigned_task::AssignedTask;
use crate::failure::Failure;

/// Whether the tasks of a slot share their anonymous volumes. Each run of a job, and each task of a
/// stateless service, gets new ones. A `pre_start` hook has those of its service.
pub(super) fn keeps_anonymous_volumes(assigned: &AssignedTask) -> bool {
    let spec = &assigned.revision.task;
    (assigned.task.job_iteration == 0 || spec.pre_start.is_some()) && !spec.placement.stateless
}

/// Gives the anonymous volumes of a task the names that its slot uses. `of_image` has the paths at
/// which the image declares volumes.
pub(super) fn name_anonymous_volumes(
    mounts: &mut Vec<MountSpec>,
    of_image: Vec<PathBuf>,
    assigned: &AssignedTask,
) {
    for target in of_image {
        if mounts.iter().all(|mount| mount.target != target) {
            mounts.push(MountSpec {
                source: MountSource::Volume {
                    name: None,
                    nocopy: false,
                    made: VolumeSpec::default(),
                },
                target,
                read_only: false,
                propagation: None,
                subpath: None,
            });
        }
    }

    let hook = assigned.revision.task.pre_start.as_ref();
    let service = hook.map_or(&assigned.revision.service_name, |hook| &hook.service);
    for mount in mounts.iter_mut().filter(|mount| !mount.read_only) {
        if let MountSource::Volume {
            name: name @ None,
            made,
            ..
        } = &mut mount.source
            && made.options.is_empty()
        {
            let target = mount.target.display().to_string();
            *name = Some(anonymous_volume(service, assigned.task.slot, &target));
            made.labels.insert(TARGET_LABEL.to_owned(), target);
            if let Some(stack) = assigned.revision.task.container.labels.get(STACK_LABEL) {
                made.labels.insert(STACK_LABEL.to_owned(), stack.clone());
            }
        }
    }
}

/// Refuses a task if an external volume is missing, or data that this node had before. Bind mounts
/// of such data are changed so that starting the container doesn't create them either.
pub(super) fn require_existing(
    engine: &Engine,
    mounts: &mut [MountSpec],
    assigned: &AssignedTask,
    values: &TemplateValues<'_>,
) -> Result<(), Failure> {
    let requested = assigned.revision.task.container.mounts.iter();
    let external = requested
        .filter(|mount| mount.external)
        .map(|mount| (&mount.source, "does not exist"));
    let existing = assigned
        .task
        .existing_data
        .iter()
        .map(|source| (source, "no longer exists"));
    let mut required = BTreeMap::new();
    for (source, problem) in external.chain(existing) {
        required.insert(values.expand(source)?, problem);
    }
    let (_, node) = values.node;
    let missing = |what: String, problem: &str, create: String| {
        Failure::Invalid(format!(
            "{what} {problem} on {node}, and the task does not start without its data: restore it, or run `{create}` there to start empty"
        ))
    };
    for mount in mounts {
        let path = match &mut mount.source {
            MountSource::Bind { source, create, .. } => {
                let path = normal(source).display().to_string();
                *create &= !required.contains_key(&path);
                path
            }
            MountSource::Volume {
                name: Some(name), ..
            } if required.contains_key(name) => {
                match engine.volumes().get(name) {
                    Err(error) if error.kind() == ErrorKind::NotFound => {
                        let create = format!("minictl volume create {name}");
                        return Err(missing(format!("volume {name}"), required[name], create));
                    }
                    found => drop(found?),
                }
                continue;
            }
            MountSource::Volume { .. } | MountSource::Tmpfs { .. } | MountSource::Image { .. } => {
                continue;
            }
        };
        match (required.get(&path), Path::new(&path).metadata()) {
            (Some(problem), Err(error)) if error.kind() == io::ErrorKind::NotFound => {
                return Err(missing(path.clone(), problem, format!("mkdir -p {path}")));
            }
            (Some(_), Ok(_)) if lacks_its_disk(Path::new(&path)) => {
                return Err(Failure::Invalid(format!(
                    "{path} is empty on {node}, because the disk that /etc/fstab has for it is not mounted; run `mount {path}` there"
                )));
            }
            // The engine reports other errors.
            _ => {}
        }
    }
    Ok(())
}

/// Whether a directory is only the empty mount point of a disk that is missing.
fn lacks_its_disk(directory: &Path) -> bool {
    let device = |path: &Path| Some(path.metadata().ok()?.dev());
    let is_empty = || {
        directory
            .read_dir()
            .is_ok_and(|mut entries| entries.next().is_none())
    };

    device(directory) == directory.parent().and_then(device)
        && is_empty()
        && std::fs::read_to_string("/etc/fstab").is_ok_and(|table| has_disk_for(&table, directory))
}

/// Reads a table in the format of fstab(5). A bind mount can be on the disk of its mount point.
fn has_disk_for(table: &str, directory: &Path) -> bool {
    table.lines().any(
        |line| match line.split_whitespace().collect::<Vec<_>>()[..] {
            [source, target, _, options, ..] => {
                !source.starts_with('#')
                    && Path::new(target) == directory
                    && !options.contains("bind")
            }
            _ => false,
        },
    )
}

/// The paths in a container of the anonymous volumes that its slot keeps.
pub(super) fn anonymous_volumes(record: &Record) -> Vec<String> {
    let targets = record
        .spec
        .container
        .mounts
        .iter()
        .filter_map(|mount| match &mount.source {
            MountSource::Volume { made, .. } => made.labels.get(TARGET_LABEL).cloned(),
            MountSource::Bind { .. } | MountSource::Tmpfs { .. } | MountSource::Image { .. } => {
                None
            }
        });
    targets.collect()
}

/// The volumes and paths that a container can write to.
pub(super) fn written(record: &Record) -> Vec<String> {
    let writable = record.mounts.iter().filter(|mount| !mount.read_only);
    let sources = writable.filter_map(|mount| match &mount.kind {
        MountKind::Volume { name, .. } => Some(name.clone()),
        MountKind::Bind { source, .. } => {
            (!is_system_path(source)).then(|| source.display().to_string())
        }
        MountKind::Tmpfs { .. } | MountKind::Image { .. } => None,
    });
    sources.collect()
}
