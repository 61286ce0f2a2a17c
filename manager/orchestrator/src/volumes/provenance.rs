//! Decides which [record](safeguards::provenance) a volume gets, and compares the record of
//! restored files with the stack that is to run on them.

use model::volume::ProvenanceOrder;
use model::{Deployment, OperationPhase, Service, Volume, VolumeOperation};
use safeguards::provenance::Provenance;
use spec::Timestamp;
use store::{Change, View};

use super::group::relocation_of;
use crate::data;
use crate::gate::condition::is_complete;
use crate::service::rerun::{self, UndoneJobs, awaited_jobs, job_id};

/// Returns the record that a volume's node has to store. It arrives after the jobs in it have
/// ended, so a copy may lack the record of a job, but never its work.
pub(super) fn order(view: &View, volume: &Volume) -> Option<ProvenanceOrder> {
    if is_being_replaced(view, volume)
        || !volume.is_live_on(&volume.node_id)
        || volume.is_outdated()
    {
        return None;
    }

    let owners = owners(view, volume);
    let stored = stored(volume).unwrap_or_default();
    let jobs = awaited_jobs(view, &owners);
    if is_ahead(view, &owners, &stored) || jobs.iter().any(|job| job.rerun.is_some()) {
        return None;
    }

    let done = jobs.into_iter().filter(|job| is_complete(view, job));
    let current = Provenance {
        jobs: done.map(job_id).collect(),
        ..last_deployment(view, &owners, |deployment| !deployment.is_pending())?
    };
    // An order that stood for good would overwrite the record of a disk that has gone back in time,
    // before the node could report that.
    let provenance = current.after(&stored.jobs);
    (provenance != stored).then(|| ProvenanceOrder {
        volume: volume.identity(),
        provenance: provenance.into(),
    })
}

/// Takes back the jobs that the `volumes` of a failover or a restore lack. `view` is the state
/// before they got their new files.
pub(super) fn undo(view: &View, operation: &VolumeOperation, volumes: &[Volume]) -> UndoneJobs {
    let before = volumes
        .iter()
        .filter_map(|volume| view.volumes().get(&volume.id));
    let owners: Vec<&Service> = before.flat_map(|volume| owners(view, volume)).collect();
    // A disk that has gone back in time may have got a new record before that was noticed.
    let records: Vec<Option<Provenance>> = volumes
        .iter()
        .map(|volume| stored(volume).filter(|_| !operation.keeps_volumes()))
        .collect();
    if records
        .iter()
        .flatten()
        .any(|record| is_ahead(view, &owners, record))
    {
        return UndoneJobs::default();
    }

    let has_job = |id: &String| {
        records.iter().all(|record| {
            record
                .as_ref()
                .is_some_and(|record| record.jobs.contains(id))
        })
    };
    let mut undone = rerun::undo(
        view,
        &owners,
        operation.taken_at.unwrap_or_default(),
        has_job,
    );

    if let Some(current) = last_deployment(view, &owners, |_| true)
        && let Some(other) = records
            .iter()
            .flatten()
            .find(|record| record.deployed_at != current.deployed_at)
    {
        undone.warnings.insert(
            0,
            format!(
                "the data is from deployment {other}, and the code from deployment {}",
                current.deployment
            ),
        );
    }
    undone
}

/// Takes back the jobs that have vanished from the records in a node's report, as after its disk
/// was restored from an image.
pub(super) fn undo_vanished(view: &View, node_id: &str, reported: &[Volume]) -> Vec<Change> {
    let mut vanished = Vec::new();
    let mut all_owners = Vec::new();
    for described in reported {
        let Some((known, holding)) = view
            .volumes()
            .get(&described.id)
            .zip(described.holdings.first())
        else {
            continue;
        };
        if known.node_id != node_id || !holding.live || is_being_replaced(view, known) {
            continue;
        }

        let mut jobs = stored(known).unwrap_or_default().jobs;
        jobs.retain(|job| {
            holding
                .provenance
                .as_ref()
                .is_none_or(|record| !record.jobs.contains(job))
        });
        if !jobs.is_empty() {
            vanished.extend(jobs);
            all_owners.extend(owners(view, known));
        }
    }
    rerun::undo(view, &all_owners, Timestamp::MAX, |job| {
        !vanished.contains(job)
    })
    .changes
}

/// Returns the problem of a volume that jobs of an unknown deployment have changed, as after the
/// managers were restored from an older backup than the volume.
pub fn ahead_of_code(view: &View, volume: &Volume) -> Option<String> {
    let stored = stored(volume)?;
    is_ahead(view, &owners(view, volume), &stored).then(|| {
        format!(
            "jobs of deployment {stored} have changed its data, but the cluster has an earlier version of that stack; deploy the later one again with `minictl up -d`"
        )
    })
}

fn is_ahead(view: &View, owners: &[&Service], stored: &Provenance) -> bool {
    let Some(newest) = last_deployment(view, owners, |_| true) else {
        return false;
    };
    let is_later = stored.application == newest.application
        && stored.deployment > newest.deployment
        && stored.deployed_at > newest.deployed_at;
    if !is_later || stored.jobs.is_empty() {
        return false;
    }

    // A record ends with the jobs of its own deployment.
    let jobs: Vec<String> = awaited_jobs(view, owners).into_iter().map(job_id).collect();
    jobs.is_empty() || !stored.jobs.ends_with(&jobs)
}

fn is_being_replaced(view: &View, volume: &Volume) -> bool {
    relocation_of(view, volume).is_some_and(|operation| operation.phase() < OperationPhase::Start)
}

fn stored(volume: &Volume) -> Option<Provenance> {
    volume
        .on(&volume.node_id)?
        .provenance
        .clone()
        .map(Into::into)
}

/// Returns the services that use a volume. Global ones have no claims.
fn owners<'a>(view: &'a View, volume: &Volume) -> Vec<&'a Service> {
    if data::has_user(view, &volume.name, &volume.node_id) {
        return data::services_of(view, volume);
    }

    let services = view.services().iter().map(AsRef::as_ref);
    services
        .filter(|service: &&Service| {
            service.spec.is_global() && data::sources(service).contains(&volume.name)
        })
        .collect()
}

/// Returns a record without jobs for the last deployment of the owners' stack that `counts`.
fn last_deployment(
    view: &View,
    owners: &[&Service],
    counts: impl Fn(&Deployment) -> bool,
) -> Option<Provenance> {
    let stack = owners
        .iter()
        .find_map(|owner| view.stacks().get(&owner.stack_id))?;
    let last = view
        .deployments_of(&stack.id)
        .filter(|deployment| counts(deployment))
        .max_by_key(|deployment| deployment.number)?;
    Some(Provenance {
        application: format!("stack {}", stack.name),
        deployment: last.number,
        deployed_at: last.meta.created_at,
        jobs: Vec::new(),
    })
}
