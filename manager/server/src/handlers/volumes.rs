//! Volumes of the cluster: lists them, and begins, shows and cancels operations.

use std::time::Duration;

use api::v1::{CopySummary, ListVolumesReply, OperationView, VolumeSummary};
use model::volume::Inheritance;
use model::{BackupAccess, Volume, VolumeOperation, VolumeRequest};
use orchestrator::volumes::{self, Policies, VolumeRequestError};
use safeguards::provenance::Provenance;
use spec::Timestamp;
use store::View;
use tonic::Status;

use super::find::find_node;
use crate::clock::now;
use crate::manager::Manager;

/// How long lists mention that a volume has lost changes: a week.
const REWIND_SHOWN_FOR: Duration = Duration::from_hours(7 * 24);

pub(super) async fn list(manager: &Manager) -> Result<ListVolumesReply, Status> {
    Ok(ListVolumesReply {
        volumes: summaries(&manager.read().await?),
    })
}

pub(super) async fn begin(
    manager: &Manager,
    request_id: &str,
    request: &VolumeRequest,
) -> Result<OperationView, Status> {
    // Its claims end with a report that no longer has the volume. A node sends none if the volume
    // has come and gone between two of its looks.
    if request.kind() == model::OperationKind::Remove
        && let Err(status) = super::storage::refresh(manager, Vec::new()).await
    {
        tracing::debug!(
            reason = status.message(),
            "a removed volume may stay listed"
        );
    }
    if request.kind() == model::OperationKind::Move {
        crate::leader::requests::refresh_transfers(manager).await;
    }
    // A request that is repeated finds its operation.
    let id = spec::mount::volume_name(request_id).unwrap_or_else(|_| identity::new_id());
    let create = |view: &View| {
        let mut request = request.clone();
        for node in [&mut request.on, &mut request.to]
            .into_iter()
            .filter(|name| !name.is_empty())
        {
            *node = find_node(view, node)?.id.clone();
        }
        let operation = volumes::begin(view, &request, now()).map_err(refusal)?;
        Ok(volumes::create(
            view,
            VolumeOperation {
                id: id.clone(),
                ..operation
            },
        ))
    };
    manager.change(request_id, create).await?;
    get(manager, &id).await
}

pub(super) async fn cancel(
    manager: &Manager,
    request_id: &str,
    id: &str,
) -> Result<OperationView, Status> {
    let cancel = |view: &View| volumes::cancel(view, find(view, id)?, now()).map_err(refusal);
    manager.change(request_id, cancel).await?;
    get(manager, id).await
}

pub(super) async fn backup_access(
    manager: &Manager,
    mut request: VolumeRequest,
) -> Result<BackupAccess, Status> {
    let view = manager.read().await?;
    if !request.on.is_empty() {
        request.on = find_node(&view, &request.on)?.id.clone();
    }
    volumes::backup_access(&view, &request).map_err(refusal)
}

pub(super) async fn get(manager: &Manager, id: &str) -> Result<OperationView, Status> {
    let view = manager.read().await?;
    let operation = find(&view, id)?;
    let names = operation
        .volume_ids
        .iter()
        .filter_map(|id| Some(view.volumes().get(id)?.name.clone()));
    Ok(OperationView {
        volumes: names.collect(),
        to: node_name(&view, &operation.to),
        status: volumes::describe(&view, operation),
        operation: Some(operation.clone()),
    })
}

fn find<'a>(view: &'a View, id: &str) -> Result<&'a VolumeOperation, Status> {
    let found = view.operations().get(id).map(AsRef::as_ref);
    found.ok_or_else(|| {
        Status::not_found("the result of the operation is no longer known; see `minictl volume ls`")
    })
}

fn refusal(refused: VolumeRequestError) -> Status {
    match refused {
        VolumeRequestError::NotFound(_) => Status::not_found(refused.to_string()),
        VolumeRequestError::Because(..) => Status::failed_precondition(refused.to_string()),
    }
}

fn node_name(view: &View, id: &str) -> String {
    view.nodes()
        .get(id)
        .map_or(id, |node| &node.description.hostname)
        .to_owned()
}

pub(super) fn summaries(view: &View) -> Vec<VolumeSummary> {
    let policies = Policies::of(view);
    view.volumes()
        .iter()
        .map(|volume| summary(view, &policies, volume))
        .collect()
}

fn summary(view: &View, policies: &Policies<'_>, volume: &Volume) -> VolumeSummary {
    let mut copies = Vec::new();
    let mut snapshots = Vec::new();
    for holding in &volume.holdings {
        let is_down = view
            .nodes()
            .get(&holding.node_id)
            .is_none_or(|node| node.status.state().is_away());
        let copy = |name: &str, taken_at, is_damaged| CopySummary {
            node: node_name(view, &holding.node_id),
            name: name.to_owned(),
            deployment: None,
            taken_ms: Timestamp::to_field(taken_at),
            note: match (taken_at, is_damaged, is_down) {
                (None, true, _) => "damaged",
                (None, false, _) => "incomplete",
                (_, _, true) => "down",
                (_, _, false) => "",
            }
            .to_owned(),
        };
        copies.extend(
            holding
                .replica
                .map(|replica| copy("", replica.taken_at, replica.damaged)),
        );
        snapshots.extend(holding.snapshots.iter().map(|snapshot| {
            CopySummary {
                deployment: snapshot
                    .provenance
                    .clone()
                    .map(|stored| Provenance::from(stored).to_string()),
                ..copy(&snapshot.name, snapshot.taken_at, true)
            }
        }));
    }
    copies.sort_by(|one, other| one.node.cmp(&other.node));
    let is_recent = volume
        .moved_at
        .is_some_and(|at| now() - at < REWIND_SHOWN_FOR);
    let status = volumes::status(view, policies, volume, now());
    VolumeSummary {
        id: volume.id.clone(),
        name: volume.name.clone(),
        node: volume.node_name.clone(),
        node_id: volume.node_id.clone(),
        bytes: volume
            .on(&volume.node_id)
            .map_or(0, |holding| holding.bytes),
        users: status.users,
        leaves_node_id: status.leaves,
        copies,
        snapshots,
        has_backups: status.has_backups,
        backup_ms: Timestamp::to_field(volume.backups.last_good),
        verified_ms: volume
            .backups
            .verified
            .as_ref()
            .map_or(0, |proof| proof.at.as_millis()),
        drilled_ms: volume
            .backups
            .drilled
            .as_ref()
            .map_or(0, |proof| proof.at.as_millis()),
        backup_jobs: status.backup_jobs,
        backup_owner: volume.backup_owner().to_owned(),
        stack: (volume.labels.get(model::STACK_LABEL).cloned()).unwrap_or_default(),
        project: (volume.labels.get(spec::COMPOSE_PROJECT_LABEL).cloned()).unwrap_or_default(),
        project_path: volume.labels.get(model::ProjectFiles::PATH_LABEL).cloned(),
        first_folder: volume.first_folder().map(str::to_owned),
        is_folder: volume.folder().is_some(),
        is_on_node: volume.is_live_on(&volume.node_id) && !volume.is_stored_elsewhere(),
        awaits_restore: volume.inheritance() == Inheritance::AwaitsRestore,
        status: status.summary,
        problems: status.problems,
        relocation: volumes::relocation_of(view, volume)
            .map(|operation| operation.id.clone())
            .unwrap_or_default(),
        is_ahead_of_code: volumes::ahead_of_code(view, volume).is_some(),
        is_doubted: volume.doubt.is_some(),
        undone: if is_recent {
            volume.undone.clone()
        } else {
            Vec::new()
        },
        rewound_to_ms: if is_recent {
            Timestamp::to_field(volume.rewound_to)
        } else {
            0
        },
    }
}
