//! Checks of a service's container that depend on the cluster. The others are in [`spec`].

use std::collections::BTreeSet;
use std::time::Duration;

use super::mistake::ValidationError;
use model::image::CLUSTER_PREFIX;
use model::{ContainerSpec, FileKind, FileReference, MountKind, ResourceSpec, ServiceSpec};
use spec::resources::MIN_MEMORY;
use store::View;

/// The smallest amount of CPU: a thousandth of a processor, as in Docker.
const MIN_NANO_CPUS: i64 = 1_000_000;
/// Updates and drains wait for a task that takes longer to stop.
const LONG_GRACE: Duration = Duration::from_hours(1);

/// Refuses files that are not there.
pub(super) fn files_of(view: &View, container: &ContainerSpec) -> Result<(), ValidationError> {
    files(FileKind::Secret, &container.secrets, |name| {
        view.secrets().named(name).is_some()
    })?;
    files(FileKind::Config, &container.configs, |name| {
        view.configs().named(name).is_some()
    })
}

pub(super) fn warn(spec: &ServiceSpec, warnings: &mut Vec<String>) {
    let container = &spec.task.container;
    if let Some(grace_ms) = container.stop_grace_ms
        && Duration::from_millis(grace_ms) > LONG_GRACE
    {
        warnings.push(format!(
            "a task may take {} minutes to stop, and updates wait for that",
            grace_ms / 60_000
        ));
    }
}

fn files(
    noun: FileKind,
    files: &[FileReference],
    exists: impl Fn(&str) -> bool,
) -> Result<(), ValidationError> {
    let mut targets = BTreeSet::new();
    for file in files {
        if !exists(&file.source) {
            return Err(ValidationError::NoSuchFile {
                kind: noun,
                name: file.source.clone(),
            });
        }
        if !targets.insert(file.mounted(noun)?.target) {
            let target = match file.target.as_str() {
                "" => file.source.as_str(),
                target => target,
            };
            return Err(ValidationError::SameTarget {
                kind: noun,
                target: target.to_owned(),
            });
        }
        if file.mode.is_some_and(|mode| mode > 0o7777) {
            return Err(ValidationError::InvalidFileMode {
                kind: noun,
                name: file.source.clone(),
            });
        }
    }
    Ok(())
}

pub(super) fn resources(resources: &ResourceSpec) -> Result<(), ValidationError> {
    let limits = &resources.limits;
    let reservations = &resources.reservations;
    let table = [
        ("CPU", "limit", limits.nano_cpus, MIN_NANO_CPUS, "0.001"),
        (
            "CPU",
            "reservation",
            reservations.nano_cpus,
            MIN_NANO_CPUS,
            "0.001",
        ),
        (
            "memory",
            "limit",
            limits.memory_bytes,
            MIN_MEMORY as i64,
            "6 MiB",
        ),
        ("memory", "reservation", reservations.memory_bytes, 0, "0"),
    ];
    for (of, what, value, least, words) in table {
        if value != 0 && value < least.max(1) {
            return Err(ValidationError::ResourceTooLow {
                resource: of,
                what,
                least: words,
            });
        }
    }
    if limits.nano_cpus > 0 && reservations.nano_cpus > limits.nano_cpus {
        return Err(ValidationError::CpuReservationAboveLimit);
    }
    if limits.memory_bytes > 0 && reservations.memory_bytes > limits.memory_bytes {
        return Err(ValidationError::MemoryReservationAboveLimit);
    }
    if resources.pids < 0 {
        return Err(ValidationError::NegativeProcessLimit);
    }
    Ok(())
}

/// Checks that files of a project come from an image of the cluster, and that only a volume lets a
/// container write to them.
pub(super) fn project_files(container: &ContainerSpec) -> Result<(), ValidationError> {
    let is_of_cluster = |image: &str| image.starts_with(CLUSTER_PREFIX) && image.contains('@');
    for mount in &container.mounts {
        let is_valid = match (mount.kind(), &mount.files) {
            (MountKind::Files, Some(files)) => {
                mount.read_only && files.image().is_some_and(is_of_cluster)
            }
            (MountKind::Volume, Some(files)) => {
                !mount.source.is_empty()
                    && !mount.external
                    && mount.driver_options.is_empty()
                    && files.image().is_none_or(is_of_cluster)
            }
            (MountKind::Bind | MountKind::Tmpfs | MountKind::Image, Some(_))
            | (MountKind::Files, None) => false,
            (MountKind::Bind | MountKind::Tmpfs | MountKind::Volume | MountKind::Image, None) => {
                true
            }
        };
        if !is_valid {
            return Err(ValidationError::ProjectFiles(mount.target.clone()));
        }
    }
    Ok(())
}

/// Checks the log driver, and warns about options without an effect.
pub(super) fn log(
    container: &ContainerSpec,
    warnings: &mut Vec<String>,
) -> Result<(), ValidationError> {
    let unsupported = container.log()?.settings()?.unsupported.into_iter();
    warnings.extend(unsupported.map(|name| format!("the log option {name} has no effect")));
    Ok(())
}
