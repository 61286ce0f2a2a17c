//! The list of the cluster's periodic jobs, with the last result of each.

use std::time::Duration;

use api::v1::ListPeriodicJobsReply;
use model::periodic::{PeriodicJob, PeriodicWork};
use model::volume::StoredAttempt;
use orchestrator::volumes;
use safeguards::backup::BackupSubject;
use tonic::Status;

use crate::backup::scheduled;
use crate::clock::now;
use crate::manager::Manager;

/// How often nodes clean up their disks.
pub(super) const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(60);

/// How many characters of a node's error are kept.
const MAX_ERROR_CHARS: usize = 500;

pub(super) async fn list(manager: &Manager) -> Result<ListPeriodicJobsReply, Status> {
    let view = manager.read().await?;
    let mut jobs = scheduled::periodic_jobs(&view, now());
    jobs.extend(volumes::periodic_jobs(&view, now()));

    let last_runs = manager.dispatcher().last_runs();
    if let Some(alerting) = view.alerting().filter(|alerting| alerting.interval_ms != 0) {
        jobs.push(PeriodicJob::every(
            Duration::from_millis(alerting.interval_ms),
            PeriodicWork::SendAlerts,
            BackupSubject::Cluster.to_string(),
            last_runs.alerts.clone(),
        ));
    }

    jobs.extend(view.nodes().iter().map(|node| {
        PeriodicJob::every(
            CLEAN_UP_INTERVAL,
            PeriodicWork::CleanUp,
            format!("node {}", node.description.hostname),
            last_runs.clean_ups.get(&node.id).cloned(),
        )
    }));
    Ok(ListPeriodicJobsReply { jobs })
}

/// Notes what a node says about its last clean-up.
pub(super) fn note_clean_up(manager: &Manager, node_id: String, mut result: StoredAttempt) {
    result.error = result
        .error
        .map(|error| error.chars().take(MAX_ERROR_CHARS).collect());
    let mut last_runs = manager.dispatcher().last_runs();
    last_runs.clean_ups.insert(node_id, result);
}
