//! The copies of read-only folders, which a single server keeps for the nodes that join later.
//!
//! Its own tasks mount the folders themselves and have seen every edit, so a new copy replaces no
//! task.

use model::{MountKind, Revision, Service, ServiceSpec, TaskSpec};
use store::View;

use super::releases::application;
use crate::release::is_awaited;

/// Returns a service and its revision with the copies of `spec`, if only these have changed in its
/// tasks, and no task uses them.
pub(super) fn renewed(
    view: &View,
    known: &Service,
    spec: &ServiceSpec,
) -> Option<(Service, Revision)> {
    let has_only_new_copies = known.spec.task != spec.task
        && without_copies(&known.spec.task) == without_copies(&spec.task);
    if view.nodes().len() > 1 || !has_only_new_copies {
        return None;
    }
    // A migration that has ended has not seen the edit.
    let runs_once = known.spec.is_job() && !known.spec.is_triggered();
    if runs_once || is_awaited(&known.spec, &application(view, &known.stack_id)) {
        return None;
    }

    let mounts = &spec.task.container.mounts;
    let mut service = known.clone();
    let mut revision = Revision::clone(view.revision(&known.id, known.revision)?);
    service.spec.task.container.mounts.clone_from(mounts);
    revision.task.container.mounts.clone_from(mounts);
    Some((service, revision))
}

fn without_copies(task: &TaskSpec) -> TaskSpec {
    let mut task = task.clone();
    for mount in &mut task.container.mounts {
        if mount.kind() == MountKind::Files
            && let Some(files) = mount.files.as_mut().filter(|files| files.folder.is_some())
            // An editor replaces a file, and the container keeps the old one.
            && files.file_name().is_none()
        {
            files.content = None;
        }
    }
    task
}
