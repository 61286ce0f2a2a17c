//! `minictl compose volumes` for a stack, and what `down --volumes` and `rm --volumes` remove.

use std::collections::{BTreeMap, BTreeSet};

use api::v1::VolumeSummary;
use client::Client;
use compose::Project;
use console::warn;
use model::{OperationKind, Service, SuspensionKind, is_anonymous_volume_of};
use project::Event;

use super::deployed::Stack;
use crate::arguments::compose::information::VolumesArgs;
use crate::cluster_volumes::{list, request, run};
use crate::commands::compose::source::report;
use crate::commands::volume::ls::cluster_table;
use crate::failure::{Failure, Outcome, print};

/// Lists the named volumes that a stack has created, or those of them that some services mount.
pub(super) fn show(args: VolumesArgs, stack: &Stack) -> Outcome {
    let VolumesArgs {
        quiet,
        format,
        services: names,
    } = args;
    let services = stack.services(&names)?;
    let mut volumes = created_by(&stack.client, &stack.name)?;
    volumes.retain(|volume| match names[..] {
        [] => !stack.deployed().any(|one| is_anonymous(volume, one)),
        _ => services.iter().any(|one| mounts(one, volume)),
    });

    if quiet && format.is_none() {
        let names: BTreeSet<&String> = volumes.iter().map(|volume| &volume.name).collect();
        let lines = names.iter().map(|name| format!("{name}\n"));
        print(&lines.collect::<String>())?;
    } else {
        print(&cluster_table(&mut volumes, format.as_deref())?)?;
    }
    Ok(0)
}

/// Removes the volumes that a stack has created, with their replicas. As for a project, snapshots,
/// backups and the data of bind mounts stay.
pub(crate) fn remove(client: &Client, files: &Project, dry_run: bool) -> Outcome {
    let (mut volumes, others) = split_by_owner(list(client)?, &files.name);
    for volume in &volumes {
        let VolumeSummary { name, node, .. } = volume;
        if let Some(path) = volume.project_path.as_ref().filter(|_| !volume.is_folder) {
            warn(&format!(
                "the data of {path} stays in volume {name}; to remove it, run `minictl volume rm --node {node} {name}`"
            ));
        }
    }

    volumes.retain(|volume| {
        let mut services = files.services.iter();
        is_declared(volume, files)
            || services.any(|one| is_anonymous_volume_of(&one.spec.name, &volume.name))
    });
    let code = remove_all(client, &volumes, dry_run)?;

    // The stack may have used one of these, but so may anything else on their nodes.
    let mut kept = others;
    kept.retain(|other| {
        other.is_on_node
            && is_declared(other, files)
            && volumes.iter().all(|own| own.name != other.name)
    });
    for VolumeSummary { name, node, .. } in &kept {
        console::print_error(&format!(
            "volume {name} on {node} stays, because stack {} has not created it; to remove it, run `minictl volume rm --node {node} {name}`",
            files.name
        ));
    }
    Ok(if kept.is_empty() { code } else { 1 })
}

/// Removes the volumes of these services, except those that another one mounts.
pub(super) fn remove_own(
    stack: &Stack,
    services: &[&Service],
    files: &Project,
    dry_run: bool,
) -> Outcome {
    let others: Vec<&Service> = stack
        .deployed()
        .filter(|other| other.suspended() != Some(SuspensionKind::Removed))
        .filter(|other| services.iter().all(|one| one.id != other.id))
        .collect();

    let mut volumes = created_by(&stack.client, &stack.name)?;
    volumes.retain(|volume| {
        let is_own = |one: &&Service| {
            is_anonymous(volume, one) || (is_declared(volume, files) && mounts(one, volume))
        };
        services.iter().any(is_own) && !others.iter().any(|other| mounts(other, volume))
    });
    remove_all(&stack.client, &volumes, dry_run)
}

/// Removes the anonymous volumes of these services.
pub(super) fn remove_anonymous(stack: &Stack, services: &[&Service]) -> Outcome {
    let mut volumes = created_by(&stack.client, &stack.name)?;
    volumes.retain(|volume| services.iter().any(|one| is_anonymous(volume, one)));
    remove_all(&stack.client, &volumes, false)
}

fn created_by(client: &Client, stack: &str) -> Result<Vec<VolumeSummary>, Failure> {
    let (own, _) = split_by_owner(list(client)?, stack);
    Ok(own)
}

/// Returns the volumes of a stack, and all others. A stack continues with the volumes of a project
/// of its name. Each node may have had such a project, so one counts only if its name is unique.
fn split_by_owner(
    volumes: Vec<VolumeSummary>,
    stack: &str,
) -> (Vec<VolumeSummary>, Vec<VolumeSummary>) {
    let mut counts = BTreeMap::<String, usize>::new();
    for volume in volumes.iter().filter(|volume| volume.is_on_node) {
        *counts.entry(volume.name.clone()).or_default() += 1;
    }

    volumes.into_iter().partition(|volume| {
        let is_inherited = volume.stack.is_empty()
            && volume.project == stack
            && volume.is_on_node
            && counts[&volume.name] == 1;
        volume.stack == stack || is_inherited
    })
}

fn remove_all(client: &Client, volumes: &[VolumeSummary], dry_run: bool) -> Outcome {
    // After a restore, the volume that was replaced is still listed, for its snapshots.
    let is_replaced = |old: &VolumeSummary| {
        let is_successor =
            |new: &VolumeSummary| new.is_on_node && new.name == old.name && new.node == old.node;
        !old.is_on_node && volumes.iter().any(is_successor)
    };

    let mut code = 0;
    for volume in volumes.iter().filter(|volume| !is_replaced(volume)) {
        let text = if dry_run {
            "Would be removed"
        } else if let Err(failure) = remove_everywhere(client, volume) {
            code = failure.report();
            continue;
        } else {
            "Removed"
        };
        let name = &format!("{} on {}", volume.name, volume.node);
        let kind = "Volume";
        report(Event::Progress { kind, name, text });
    }
    Ok(code)
}

/// Removes a volume, and its copies on other nodes.
pub(crate) fn remove_everywhere(client: &Client, volume: &VolumeSummary) -> Result<(), Failure> {
    let replicas = volume.copies.iter().map(|copy| &copy.node);
    let others = replicas.filter(|node| **node != volume.node);
    let exact = format!("{}@{}", volume.name, volume.id);
    for node in others.chain([&volume.node]) {
        run(client, &request(OperationKind::Remove, &exact, Some(node)))?;
    }
    Ok(())
}

fn is_declared(volume: &VolumeSummary, files: &Project) -> bool {
    let mut declared = files.volumes.iter();
    declared.any(|one| !one.external && one.name == volume.name)
}

fn is_anonymous(volume: &VolumeSummary, service: &Service) -> bool {
    is_anonymous_volume_of(&service.spec.name, &volume.name)
}

fn mounts(service: &Service, volume: &VolumeSummary) -> bool {
    let mut mounts = service.spec.task.container.mounts.iter();
    mounts.any(|mount| mount.source == volume.name)
}
