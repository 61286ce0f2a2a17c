//! What `down --volumes` removes of a stack.

use api::v1::VolumeSummary;
use client::Client;
use compose::Project;
use console::warn;
use model::{OperationKind, is_anonymous_volume_of};
use project::Event;

use crate::cluster_volumes::{list, request, run};
use crate::commands::compose::source::report;
use crate::failure::{Failure, Outcome};

/// Removes the volumes that a stack has created, with their replicas. As for a project, snapshots,
/// backups and the data of bind mounts stay.
pub(crate) fn remove(client: &Client, files: &Project, dry_run: bool) -> Outcome {
    let mut code = 0;
    for volume in list(client)?.iter().filter(|one| one.stack == files.name) {
        let VolumeSummary { name, node, .. } = volume;
        if let Some(path) = volume.project_path.as_ref().filter(|_| !volume.is_folder) {
            warn(&format!(
                "the data of {path} stays in volume {name}; to remove it, run `minictl volume rm --node {node} {name}`"
            ));
        }
        if !is_removed(volume, files) {
            continue;
        }
        let text = if dry_run {
            "Would be removed"
        } else if let Err(failure) = remove_everywhere(client, volume) {
            code = failure.report();
            continue;
        } else {
            "Removed"
        };
        let name = &format!("{name} on {node}");
        let kind = "Volume";
        report(Event::Progress { kind, name, text });
    }
    Ok(code)
}

fn remove_everywhere(client: &Client, volume: &VolumeSummary) -> Result<(), Failure> {
    let replicas = volume.copies.iter().map(|copy| &copy.node);
    let others = replicas.filter(|node| **node != volume.node);
    let exact = format!("{}@{}", volume.name, volume.id);
    for node in others.chain([&volume.node]) {
        run(client, &request(OperationKind::Remove, &exact, Some(node)))?;
    }
    Ok(())
}

fn is_removed(volume: &VolumeSummary, files: &Project) -> bool {
    let mut declared = files.volumes.iter().filter(|one| !one.external);
    let mut services = files.services.iter();
    declared.any(|one| one.name == volume.name)
        || services.any(|one| is_anonymous_volume_of(&one.spec.name, &volume.name))
}
