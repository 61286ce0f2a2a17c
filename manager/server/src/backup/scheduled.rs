//! The backups that a cluster makes of itself. The leader follows the same rules as for those of a
//! volume ([`safeguards::backup`]), and its host works on the repository.

use std::time::Duration;

use api::refusal;
use api::v1::{ListClusterBackupsReply, ScheduleClusterBackupsRequest};
use diagnosis::{Advice, Kind, Problem, Subject};
use model::periodic::PeriodicJob;
use model::volume::{BackupHistory, BackupResult};
use model::{Cluster, ClusterBackups};
use orchestrator::exposure;
use orchestrator::volumes::{check_cluster_backups, shared_store_warning};
use safeguards::backup::{
    Action, BackupJob, BackupProblem, BackupSubject, History, Outcome, Repository, SafetyOverride,
};
use spec::Timestamp;
use store::{Change, State, View};
use tonic::Status;

use crate::clock::now;
use crate::failure;
use crate::manager::Manager;

/// How often the leader looks whether something is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The pause after work whose outcome could not be stored, so that it is still due.
const PAUSE: Duration = Duration::from_secs(60);

/// The part of a manager's host that reaches repositories. Dropping a future cancels its work.
#[tonic::async_trait]
pub trait Repositories: Send + Sync {
    /// Backs up a state, and the images that it names.
    async fn save(
        &self,
        repository: Repository,
        state: State,
        safety_override: Option<SafetyOverride>,
    ) -> Outcome;

    /// Does something that needs no files.
    async fn run(&self, repository: Repository, action: Action) -> Outcome;
}

/// Does what is due, for as long as this manager leads.
pub(crate) async fn follow_schedule(manager: Manager) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Ok(turn) = manager.backup_turn().try_lock() else {
            continue;
        };
        let Some(job) = due(&manager.replica().view(), now()) else {
            continue;
        };
        if let Err(status) = carry_out(&manager, job, None).await {
            tracing::debug!(error = status.message(), "can't back up the cluster now");
            drop(turn);
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Answers `BackUpCluster`.
pub(crate) async fn back_up_now(
    manager: &Manager,
    safety_override: Option<SafetyOverride>,
) -> Result<BackupResult, Status> {
    let _guard = manager.backup_turn().lock().await;
    let mut result = carry_out(manager, BackupJob::BackUp, safety_override).await?;
    let view = manager.replica().view();
    result
        .warnings
        .extend(shared_store_warning(&view, &result.to));
    Ok(result)
}

/// Answers `ScheduleClusterBackups`.
pub(crate) async fn schedule(
    manager: &Manager,
    request_id: &str,
    request: ScheduleClusterBackupsRequest,
) -> Result<(), Status> {
    let view = manager.read().await?;
    if let Some(wanted) = &request.backups {
        check_cluster_backups(wanted).map_err(|why| Status::invalid_argument(why.to_string()))?;
        check_keys(manager, &view, wanted).await?;
        let tried = with_history(cluster(&view)?, wanted);
        let repository = tried.repository(cluster(&view)?.backup_owner());
        let probe = Action::Probe(request.safety_override().into());
        if let Err(failure) = host(manager)?.run(repository, probe).await {
            return Err(Status::failed_precondition(
                match failure.cause.safety_override() {
                    Some(safety_override) => format!(
                        "{failure}; choose another destination, or repeat this with {}",
                        safety_override.option()
                    ),
                    None => failure.message,
                },
            ));
        }
    }
    let change = |view: &View| {
        let mut cluster = cluster(view)?.clone();
        let wanted = request.backups.as_ref();
        // After this change, nothing would show that the old keys were shared.
        exposure::update(view, &mut cluster);
        if let Some(wanted) = wanted {
            exposure::check_backups(view, &cluster, wanted).map_err(failure::exposure)?;
        } else {
            settings(&cluster)?;
        }
        exposure::remember_password(&mut cluster);
        cluster.backups = wanted.map(|wanted| Box::new(with_history(&cluster, wanted)));
        Ok(vec![Change::update(cluster)])
    };
    manager.change(request_id, change).await.map(drop)
}

/// Refuses backups that stacks or workers could open.
async fn check_keys(manager: &Manager, view: &View, wanted: &ClusterBackups) -> Result<(), Status> {
    let cluster = cluster(view)?;
    exposure::check_backups(view, cluster, wanted).map_err(failure::exposure)?;
    if !exposure::needs_new_repository(cluster, wanted) {
        return Ok(());
    }

    let repository = wanted.repository(cluster.backup_owner());
    let why = match host(manager)?.run(repository, Action::List).await {
        Ok(report) if report.backups.is_empty() => return Ok(()),
        Ok(_) => format!(
            "{} has backups of a cluster, and a repository keeps its key when its password is changed",
            wanted.policy.to
        ),
        Err(failure) => failure.message,
    };
    Err(Status::failed_precondition(format!(
        "{why}; to replace an exposed password, name an empty place with --repo"
    )))
}

/// Answers `ListClusterBackups`.
pub(crate) async fn list(manager: &Manager) -> Result<ListClusterBackupsReply, Status> {
    let view = manager.read().await?;
    let cluster = cluster(&view)?;
    let backups = settings(cluster)?;
    let repository = backups.repository(cluster.backup_owner());
    let outcome = host(manager)?.run(repository, Action::List).await;
    let report = outcome.map_err(|failure| Status::failed_precondition(failure.message))?;
    Ok(ListClusterBackupsReply {
        backups: report.backups.into_iter().map(Into::into).collect(),
        warnings: report.warnings,
        owner_id: cluster.backup_owner(),
        verified_ms: backups
            .history
            .verified
            .as_ref()
            .map(|proof| proof.at.as_millis()),
    })
}

/// Returns what is wrong with the cluster's own backups.
pub(crate) fn problems(view: &View, now: Timestamp) -> Vec<Problem> {
    let Some(backups) = scheduled(view) else {
        return Vec::new();
    };
    let history = History::from(&backups.history);
    let found = history.problems(&BackupSubject::Cluster, &backups.policy.plan(), now);
    let problem = |found: BackupProblem| {
        Problem::new(Subject::Cluster, Kind::ClusterBackup, found.cause)
            .with_advice(Advice::run(found.advice, found.command))
    };
    found.into_iter().map(problem).collect()
}

/// Lists the jobs that make and verify the cluster's own backups.
pub(crate) fn periodic_jobs(view: &View, now: Timestamp) -> Vec<PeriodicJob> {
    scheduled(view).map_or_else(Vec::new, |backups| {
        let history = History::from(&backups.history);
        PeriodicJob::of_backups(
            &BackupSubject::Cluster,
            &history,
            &backups.policy.plan(),
            now,
        )
    })
}

/// A backup of the cluster takes so little that it also serves as the probe of a destination.
fn due(view: &View, now: Timestamp) -> Option<BackupJob> {
    let backups = scheduled(view)?;
    let history = History::from(&backups.history);
    let is_due = |job| {
        let due_at = history.due_at(job, &backups.policy.plan(), now);
        due_at.is_some_and(|due_at| due_at <= now)
    };
    if is_due(BackupJob::Probe) || is_due(BackupJob::BackUp) {
        return Some(BackupJob::BackUp);
    }
    is_due(BackupJob::ReadBack).then_some(BackupJob::ReadBack)
}

/// Carries out a job, and stores its outcome. The caller has the turn.
async fn carry_out(
    manager: &Manager,
    job: BackupJob,
    safety_override: Option<SafetyOverride>,
) -> Result<BackupResult, Status> {
    let view = manager.read().await?;
    let known = cluster(&view)?;
    let used = settings(known)?;
    let repository = used.repository(known.backup_owner());
    let outcome = if job == BackupJob::ReadBack {
        let parts = repository.history.parts_due(now());
        host(manager)?
            .run(repository, Action::ReadBack(parts))
            .await
    } else {
        host(manager)?
            .save(repository, view.clone(), safety_override)
            .await
    };
    let record = |view: &View| {
        let mut cluster = cluster(view)?.clone();
        // The destination may have been changed meanwhile.
        let current = cluster.backups.as_deref_mut();
        let Some(current) = current.filter(|current| current.policy.to == used.policy.to) else {
            return Ok(Vec::new());
        };
        let mut history = History::from(&current.history);
        history.record(job, &outcome, now());
        current.history = BackupHistory::new(used.policy.to.clone(), history);
        Ok(vec![Change::update(cluster)])
    };
    manager.change("", record).await?;
    let to = used.policy.to.clone();
    Ok(BackupResult::new(known.backup_owner(), to, outcome))
}

fn host(manager: &Manager) -> Result<&dyn Repositories, Status> {
    let missing = || Status::failed_precondition("the leader has no host to make backups on");
    manager.repositories().ok_or_else(missing)
}

/// Gives new settings the history of their destination.
fn with_history(cluster: &Cluster, wanted: &ClusterBackups) -> ClusterBackups {
    let destination = wanted.policy.destination(&wanted.secret);
    let known = cluster.backups.as_deref().filter(|known| {
        let used = known.policy.destination(&known.secret);
        used.has_place_of(&destination)
    });
    let history = known.map_or(History::since(now()), |known| History::from(&known.history));
    ClusterBackups {
        history: BackupHistory::new(wanted.policy.to.clone(), history),
        ..wanted.clone()
    }
}

fn scheduled(view: &View) -> Option<&ClusterBackups> {
    view.cluster()?.backups.as_deref()
}

fn cluster(view: &View) -> Result<&Cluster, Status> {
    let cluster = view.cluster().map(AsRef::as_ref);
    cluster.ok_or_else(|| refusal::not_yet("the cluster is still being created"))
}

fn settings(cluster: &Cluster) -> Result<&ClusterBackups, Status> {
    cluster.backups.as_deref().ok_or_else(|| {
        Status::failed_precondition(
            "the cluster has no scheduled backups; set them up with `minictl cluster backup --repo LOCATION --secret-file FILE --schedule SCHEDULE`",
        )
    })
}
