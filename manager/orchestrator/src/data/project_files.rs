//! The volumes that start with files of a project. A service is refused if it would get a new
//! one in place of its data. A volume that is a folder of the project keeps its tasks on its node.

use model::{
    MountKind, MountSpec, Node, ProjectFiles, STACK_LABEL, Service, ServiceSpec, StackSpec,
};
use store::View;

use super::error::DataError;
use super::storage::{holders, is_superseded};

/// Returns the nodes that have a volume with files of this stack, or may have just created it.
pub fn nodes_with_files<'a>(view: &'a View, stack: &str, volume: &str) -> Vec<&'a Node> {
    if !volume.starts_with(&format!("{stack}_")) {
        return Vec::new();
    }
    let is_claimed = |node: &Node| view.claims_to(volume).any(|claim| claim.node_id == node.id);
    let nodes = view.nodes().iter().map(AsRef::as_ref);
    nodes
        .filter(|node: &&Node| node.has_data(volume) || is_claimed(node))
        .filter(|node| !is_superseded(view, volume, node))
        .collect()
}

/// Returns the ID of the only node on which a mount shows its data, if that is or was a folder of
/// the project. All tasks have shared the folder, so none may get a volume of its own elsewhere.
pub(crate) fn node_of_folder<'a>(view: &'a View, mount: &'a MountSpec) -> Option<&'a str> {
    let files = mount
        .files
        .as_ref()
        .filter(|_| mount.kind() == MountKind::Volume)?;
    let mut volumes = view.volumes_named(&mount.source).peekable();

    let node_id = if volumes.peek().is_none() {
        &files.folder.as_ref()?.node_id
    } else {
        let shared = volumes.find(|volume| {
            let is_meant = files.folder.is_some() || volume.folder().is_some();
            is_meant && volume.is_live_on(&volume.node_id)
        });
        &shared?.node_id
    };
    view.nodes().get(node_id).map(|node| node.id.as_str())
}

/// Whether a mount writes to a folder of its project, or will once a task starts.
fn is_folder(view: &View, mount: &MountSpec) -> bool {
    match view.volumes_named(&mount.source).next() {
        Some(volume) => volume.folder().is_some(),
        None => mount.files.iter().any(|files| files.folder.is_some()),
    }
}

/// Refuses a service that would get a new copy of files in place of its data.
pub(super) fn check(view: &View, spec: &ServiceSpec) -> Result<(), DataError> {
    let known = view.services().named(&spec.name);
    let before = known.map_or(&[][..], |known| &known.spec.task.container.mounts);
    for mount in &spec.task.container.mounts {
        let Some(files) = &mount.files else {
            continue;
        };
        // Files that it has mounted before may have been given the data.
        if mount.kind() != MountKind::Volume || before.iter().any(|old| old.has_source_of(mount)) {
            continue;
        }
        // Among folders of the host, the files mean just what they say, and nothing is copied.
        let is_on_host = |old: &MountSpec| old.kind() == MountKind::Bind || is_folder(view, old);
        let is_hidden = |old: &&MountSpec| {
            is_hidden_by(old, mount) && !(is_on_host(old) && is_folder(view, mount))
        };
        if let Some(old) = before.iter().find(is_hidden) {
            return Err(DataError::ReplacesData {
                data: super::Source(&old.source).to_string(),
                target: mount.target.clone(),
                path: files.path.clone(),
            });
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
            && !(volume.folder().is_some() && new.folder.is_some())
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
