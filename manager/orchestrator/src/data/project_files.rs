//! The volumes that start with files of a project. Such a volume is filled only once, so a service
//! is refused if it would not see what its author expects there.

use model::{MountKind, MountSpec, ProjectFiles, STACK_LABEL, Service, ServiceSpec, StackSpec};
use store::View;

use super::error::DataError;
use super::storage::holders;

/// Refuses a service whose files have changed after they were put into a volume, and one that
/// would get a new copy of them in place of its data.
pub(super) fn check(view: &View, spec: &ServiceSpec) -> Result<(), DataError> {
    let known = view.services().named(&spec.name);
    let before = known.map_or(&[][..], |known| &known.spec.task.container.mounts);
    for mount in &spec.task.container.mounts {
        let Some(files) = &mount.files else {
            continue;
        };
        if mount.kind() != MountKind::Volume || before.contains(mount) {
            continue;
        }
        if let Some(old) = before.iter().find(|old| is_hidden_by(old, mount)) {
            return Err(DataError::HidesData {
                data: super::Source(&old.source).to_string(),
                path: files.path.clone(),
            });
        }
        if has_changed(view, before, &mount.source, files) {
            return Err(DataError::FilesChanged {
                path: files.path.clone(),
                volume: mount.source.clone(),
            });
        }
        if holders(view, &mount.source).is_empty() {
            check_uploads(view, spec, files)?;
        }
    }
    Ok(())
}

/// Refuses a stack that would get a new volume for a directory of its project, while it mounts
/// another such volume no more. The directory may have been renamed. `unlisted` are the services
/// that go on running although the deployment doesn't have them, such as those of another profile.
pub(crate) fn check_renamed(
    view: &View,
    stack: &StackSpec,
    unlisted: &[&Service],
) -> Result<(), DataError> {
    let mounts = || {
        let services = stack.services.iter();
        services.flat_map(|service| &service.task.container.mounts)
    };
    let new = mounts().find_map(|mount| {
        let files = mount.files.as_ref()?;
        let is_new = mount.kind() == MountKind::Volume && holders(view, &mount.source).is_empty();
        (is_new && files.file_name().is_none()).then_some(files)
    });
    let Some(new) = new else {
        return Ok(());
    };
    let is_mounted = |name: &str| {
        let of_unlisted = unlisted
            .iter()
            .flat_map(|service| &service.spec.task.container.mounts);
        mounts()
            .chain(of_unlisted)
            .any(|mount| mount.source == name)
    };
    let unmounted = view.volumes().iter().find(|volume| {
        let labels = &volume.labels;
        labels.get(STACK_LABEL) == Some(&stack.name)
            && labels.contains_key(ProjectFiles::PATH_LABEL)
            && !labels.contains_key(ProjectFiles::FILE_LABEL)
            && !is_mounted(&volume.name)
    });
    match unmounted {
        Some(volume) => Err(DataError::UnmountedData {
            path: new.path.clone(),
            old_path: volume.labels[ProjectFiles::PATH_LABEL].clone(),
            volume: volume.name.clone(),
            node: volume.node_name.clone(),
        }),
        None => Ok(()),
    }
}

/// Whether a new mount takes the place of data that a relative path may have meant until now.
fn is_hidden_by(old: &MountSpec, new: &MountSpec) -> bool {
    let was_path = old.kind() == MountKind::Bind || old.files.is_some();
    was_path && !old.read_only && old.target == new.target && old.source != new.source
}

/// Whether a volume was filled with other files, or is about to be.
fn has_changed(view: &View, before: &[MountSpec], volume: &str, files: &ProjectFiles) -> bool {
    // Without an image, the files are those that the volume has got on its node.
    let Some(checksum) = files.checksum().filter(|_| files.image().is_some()) else {
        return false;
    };
    let existing = view.volumes_named(volume).map(|existing| {
        let label = existing.labels.get(ProjectFiles::CHECKSUM_LABEL);
        label.map(String::as_str)
    });
    let filled_with: Vec<Option<&str>> = existing.collect();
    if !filled_with.is_empty() {
        return filled_with.iter().any(|other| *other != Some(checksum));
    }
    // A node reports a new volume a little later.
    let mounted = before.iter().filter(|old| old.source == volume);
    view.claims_to(volume).next().is_some()
        && mounted
            .filter_map(|old| old.files.as_ref())
            .any(|old| old.checksum() != Some(checksum))
}

/// Refuses a new volume if a project with the name of the stack has left data on a node.
fn check_uploads(view: &View, spec: &ServiceSpec, files: &ProjectFiles) -> Result<(), DataError> {
    let Some(stack) = spec.labels.get(STACK_LABEL) else {
        return Ok(());
    };
    for node in view.nodes().iter() {
        let storage = node.storage.as_ref();
        if let Some(directory) = storage.and_then(|storage| storage.uploaded_data.get(stack)) {
            return Err(DataError::HidesData {
                data: format!("{directory} on {}", node.description.hostname),
                path: files.path.clone(),
            });
        }
    }
    Ok(())
}
