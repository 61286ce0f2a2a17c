//! This node's part in making, proving and restoring backups.

use engine::Engine;
use engine::copies::{
    Author, BackupTarget, CancelOnDrop, Cancellation, Capture, Download, NestedVolume, Place,
    Restore,
};
use model::volume::{BackupAccess, BackupResult, StepOrder};
use model::{OperationKind, StepReport};
use safeguards::backup::{History, Outcome, PARTS};

use super::state::{Volumes, local};
use crate::failure::Failure;

/// The most backups that a report lists.
const MAX_BACKUPS: usize = 5000;

impl Volumes {
    /// Carries out a step that needs the backups of its volumes.
    pub(super) async fn use_backups(&self, order: StepOrder) -> Result<StepReport, Failure> {
        // The work ends if its order is withdrawn.
        let guard = CancelOnDrop::default();
        let cancellation = guard.0.clone();
        let shared = (order.request.kind() == OperationKind::Backup)
            .then(|| self.shared_capture(&order.volumes))
            .flatten();
        let mut lent = match shared {
            Some(shared) => Some(shared.lock_owned().await),
            None => None,
        };
        self.blocking(move |engine| {
            let capture = lent.as_deref_mut();
            carry_out(engine, &order, capture.unwrap_or(&mut None), &cancellation)
        })
        .await
    }
}

fn carry_out(
    engine: &Engine,
    order: &StepOrder,
    lent: &mut Option<Capture>,
    cancellation: &Cancellation,
) -> engine::Result<StepReport> {
    let request = &order.request;
    let mut volumes = protected(order)?;
    if matches!(request.kind(), OperationKind::Backup | OperationKind::Drill) {
        for one in &mut volumes {
            add_local_nested(engine, one)?;
        }
    }
    let first = &volumes[0];
    let outcome = match request.kind() {
        OperationKind::Backup => {
            let done = engine.backups().back_up(
                &volumes,
                request.safety_override().into(),
                lent,
                cancellation,
            );
            for one in &volumes {
                // A volume can also be backed up from a disk that is full or read-only.
                if let Err(error) = engine.copies().mark(&one.volume) {
                    tracing::warn!(%error, "can't note on a volume that it was backed up");
                }
            }
            let reports = done.outcomes.iter().flatten();
            let backups: Vec<_> = reports.flat_map(|report| report.backups.clone()).collect();
            return Ok(StepReport {
                paused_ms: done.paused.as_millis() as u64,
                taken_at: backups.first().map(|backup| backup.taken_at),
                backups: backups.into_iter().map(Into::into).collect(),
                ..report(&volumes, done.outcomes)
            });
        }
        OperationKind::Restore => return restore(engine, order, volumes),
        OperationKind::Verify if order.automatic => {
            let now = jiff::Timestamp::now().into();
            engine
                .backups()
                .read_back(first, first.history.parts_due(now), cancellation)
        }
        OperationKind::Verify => {
            engine
                .backups()
                .read_back(first, (0..PARTS).collect(), cancellation)
        }
        OperationKind::Drill => {
            let check = &mut volumes[0].plan.drill.check;
            *check = request.check.clone().or(check.take());
            engine.backups().drill(&volumes, cancellation)
        }
        _ if order.automatic => engine.backups().probe(first),
        _ => {
            let outcome = engine.backups().list(first);
            let listed = outcome.as_ref().map_or(&[][..], |report| &report.backups);
            let newest = &listed[listed.len().saturating_sub(MAX_BACKUPS)..];
            return Ok(StepReport {
                backups: newest.iter().cloned().map(Into::into).collect(),
                ..report(&volumes, vec![outcome])
            });
        }
    };
    Ok(report(&volumes, vec![outcome]))
}

/// Returns the volumes whose backups a step needs; at least one.
fn protected(order: &StepOrder) -> engine::Result<Vec<BackupTarget>> {
    let convert = |access: &BackupAccess| {
        let nested = access.nested.iter().map(|nested| NestedVolume {
            path: (&nested.path).into(),
            volume: local(&nested.volume),
        });
        BackupTarget {
            owner_id: access.owner_id.clone(),
            volume: local(&access.volume),
            nested: nested.collect(),
            destination: access.policy.destination(&access.secret),
            plan: access.policy.plan(),
            history: History::from(&access.history),
            author: Author::Tasks(access.drill_task_ids.clone()),
        }
    };
    let volumes: Vec<_> = order.backups.iter().map(convert).collect();
    let mut count = volumes.len();
    if order.request.kind() == OperationKind::Restore {
        count += volumes.iter().map(|one| one.nested.len()).sum::<usize>();
    }
    if count == 0 || count != order.volumes.len() {
        let why = "the settings of its backups have just been changed";
        return Err(engine::Error::Invalid(why.to_owned()));
    }
    Ok(volumes)
}

/// The managers may not have heard of an anonymous volume yet.
fn add_local_nested(engine: &Engine, of: &mut BackupTarget) -> engine::Result<()> {
    for own in engine
        .backups()
        .nested_volumes(&of.volume, &of.plan.without)?
    {
        of.nested.retain(|known| known.path != own.path);
        of.nested.push(own);
    }
    Ok(())
}

fn restore(
    engine: &Engine,
    order: &StepOrder,
    sources: Vec<BackupTarget>,
) -> engine::Result<StepReport> {
    let request = &order.request;
    let download = |(source, target): (&BackupTarget, _)| Download {
        target: local(target),
        ..Download::in_place(source.clone())
    };
    let restore = Restore::Backups {
        downloads: sources.iter().zip(&order.volumes).map(download).collect(),
        wanted: order.wanted_backup(),
        ignores_mounts: request.ignore_mounts,
    };
    match engine
        .copies()
        .stage(&restore, &Place::Staged(order.operation.clone()))
    {
        Ok(fetched) => {
            let outcomes = fetched.reports.into_iter().map(Ok);
            Ok(StepReport {
                taken_at: Some(fetched.taken_at),
                ..report(&sources, outcomes.collect())
            })
        }
        Err(engine::Error::Backup { volume_id, failure }) => {
            let mut failed = sources;
            failed.retain(|source| source.volume.id() == volume_id);
            Ok(StepReport {
                error: failure.message.clone(),
                ..report(&failed, vec![Err(failure)])
            })
        }
        Err(error) => Err(error),
    }
}

fn report(volumes: &[BackupTarget], outcomes: Vec<Outcome>) -> StepReport {
    let failures = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
    let mut errors: Vec<String> = failures.map(ToString::to_string).collect();
    errors.dedup();
    let result = |(one, outcome): (&BackupTarget, _)| {
        BackupResult::new(one.volume.id(), one.destination.to.clone(), outcome)
    };
    StepReport {
        error: errors.join("; "),
        results: volumes.iter().zip(outcomes).map(result).collect(),
        ..StepReport::default()
    }
}
