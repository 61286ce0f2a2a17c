//! This node's part in one phase of an operation.

use std::sync::Arc;
use std::time::Duration;

use engine::Engine;
use engine::copies::{Activation, CaptureTiming, Place, Sender};
use model::OperationKind::{
    Backup, Drill, Failover, ListBackups, Move, Remove, RemoveSnapshot, Restore, Snapshot, Verify,
};
use model::volume::StepOrder;
use model::{OperationPhase, StepReport};
use spec::Timestamp;
use tokio::time::{Instant, sleep};

use super::state::{Volumes, local};
use super::transfer::Outgoing;
use crate::distribution::lock;
use crate::failure::Failure;
use crate::turns::Party;

/// How often a move tries to reach its target while the tasks still run.
const ATTEMPTS: u32 = 6;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// After a pass this short, another one would not shorten the downtime.
const SHORT_PASS: Duration = Duration::from_millis(200);

impl Volumes {
    pub(super) async fn step(self: Arc<Self>, order: StepOrder) {
        let operation = order.operation.clone();
        let phase = order.phase;
        let report = |report| {
            let report = StepReport {
                operation: operation.clone(),
                phase,
                ..report
            };
            lock(&self.news).steps.insert(operation.clone(), report);
        };
        report(StepReport::default());
        let result = self.carry_out(&order).await;
        let result = result.unwrap_or_else(|failure| StepReport {
            error: failure.to_string(),
            ..StepReport::default()
        });
        let volume = &order.request.volume;
        let kind = order.request.kind();
        tracing::info!(volume, ?kind, phase = ?order.phase(), error = result.error, "a step of an operation has ended");
        report(StepReport {
            done: true,
            ..result
        });
        self.changed.notify_one();
    }

    async fn carry_out(self: &Arc<Self>, order: &StepOrder) -> Result<StepReport, Failure> {
        let kind = order.request.kind();
        if matches!(kind, Move | Backup) {
            self.require_current(&order.volumes).await?;
        }

        match order.phase() {
            _ if kind == Snapshot && order.request.release.is_some() => {
                self.snapshot_for_release(order).await
            }
            OperationPhase::Copy => self.copy(order).await.map(|()| StepReport::default()),
            OperationPhase::Finish if kind == Move => self.finish(order).await.map(at),
            _ => self.work_here(order.clone()).await,
        }
    }

    /// Copies the volumes in the first phase, and makes snapshots of the copies in the last one.
    async fn snapshot_for_release(&self, order: &StepOrder) -> Result<StepReport, Failure> {
        let volumes = order.volumes.iter().map(local).collect();
        // A restart of this process between the phases has lost the copies.
        let known = lock(&self.copied_ahead).remove(&order.operation);
        let capture = self
            .blocking(move |engine| known.map_or_else(|| engine.copies().copy_ahead(volumes), Ok))
            .await?;

        if order.phase() == OperationPhase::Prepare {
            lock(&self.copied_ahead).insert(order.operation.clone(), capture);
            return Ok(StepReport::default());
        }
        let name = order.request.snapshot.clone();
        let taken = self
            .blocking(move |engine| engine.copies().finish_snapshot(capture, &name))
            .await?;

        // The next snapshot shares its files. With the old estimate, older ones would be removed.
        let mut news = lock(&self.news);
        for volume in &order.volumes {
            if let Some(size) = news.sizes.get_mut(&volume.id) {
                size.next_snapshot = 0;
            }
        }
        Ok(frozen(taken))
    }

    /// Sends the volumes again and again, for as long as that gets faster.
    async fn copy(self: &Arc<Self>, order: &StepOrder) -> Result<(), Failure> {
        let mut attempts = 0;
        let mut before = Duration::MAX;
        loop {
            let began = Instant::now();
            let (mut sender, volumes) = self.sender(order);
            let sent = self
                .send(&outgoing(order), move |engine, wire| {
                    sender
                        .send_ahead(engine.copies(), &volumes, wire)
                        .map(|()| sender)
                })
                .await;
            if matches!(sent, Err(Failure::Unreachable(..))) && attempts < ATTEMPTS {
                attempts += 1;
                sleep(RETRY_INTERVAL).await;
                continue;
            }
            lock(&self.senders).insert(order.operation.clone(), sent?);
            let took = began.elapsed();
            if took < SHORT_PASS || took > before / 5 * 4 {
                return Ok(());
            }
            before = took;
        }
    }

    async fn finish(self: &Arc<Self>, order: &StepOrder) -> Result<Timestamp, Failure> {
        let (mut sender, volumes) = self.sender(order);
        self.send(&outgoing(order), move |engine, wire| {
            sender.hand_over(engine.copies(), &volumes, wire)
        })
        .await
    }

    fn sender(&self, order: &StepOrder) -> (Sender, Vec<engine::Volume>) {
        let sender = lock(&self.senders)
            .remove(&order.operation)
            .unwrap_or_default();
        (sender, order.volumes.iter().map(local).collect())
    }

    async fn work_here(&self, order: StepOrder) -> Result<StepReport, Failure> {
        let party = Party::VolumeJob(order.operation.clone());
        for container in &order.containers {
            let policy = container.pull_policy().map_err(engine::Error::from)?;
            self.pulls.pull(&party, container, policy).await?;
        }
        if order.request.uses_backups() && order.phase() == OperationPhase::Prepare {
            return self.use_backups(order).await;
        }
        self.blocking(move |engine| on_disk(engine, &order)).await
    }
}

fn outgoing(order: &StepOrder) -> Outgoing<'_> {
    Outgoing {
        peer: &order.target,
        operation: &order.operation,
        volumes: &order.volumes,
        bandwidth: None,
    }
}

fn at(taken_at: Timestamp) -> StepReport {
    StepReport {
        taken_at: Some(taken_at),
        ..StepReport::default()
    }
}

fn frozen(taken: CaptureTiming) -> StepReport {
    StepReport {
        paused_ms: taken.paused.as_millis() as u64,
        ..at(taken.at)
    }
}

fn on_disk(engine: &Engine, order: &StepOrder) -> engine::Result<StepReport> {
    let request = &order.request;
    let volumes = order.volumes.iter().map(local).collect::<Vec<_>>();
    let staged = Place::Staged(order.operation.clone());
    let snapshot = Place::Snapshot(request.snapshot.clone());
    let for_each = |work: &dyn Fn(&engine::Volume) -> engine::Result<()>| {
        volumes
            .iter()
            .try_for_each(work)
            .map(|()| StepReport::default())
    };
    match request.kind() {
        _ if order.phase() == OperationPhase::Finish => engine
            .copies()
            .require_unused(&volumes)
            .map(|()| StepReport::default()),
        Failover if order.keeps_volumes => match order.phase() {
            OperationPhase::Activate => {
                engine.copies().begin_generation(&volumes, order.generation)
            }
            _ => Ok(()),
        }
        .map(|()| StepReport::default()),
        Failover if order.reuses_volumes => match order.phase() {
            OperationPhase::Activate => engine.copies().resume(&volumes, order.generation),
            _ => engine.copies().require_unused(&volumes),
        }
        .map(|()| StepReport::default()),
        kind if order.phase() == OperationPhase::Activate => {
            let from = if kind == Failover {
                Place::Replica
            } else if request.release.is_some() {
                snapshot
            } else {
                staged
            };
            let lineages = order.lineages.iter();
            let activation = Activation {
                from,
                taken_at: order.taken_at,
                operation: order.operation.clone(),
                generation: order.generation,
                lineages: lineages
                    .map(|(id, stored)| (id.clone(), stored.into()))
                    .collect(),
                is_move: kind == Move,
            };
            engine.copies().activate(&volumes, &activation)?;
            Ok(StepReport::default())
        }
        Move => for_each(&|volume| engine.copies().expect_volume(volume, &staged)),
        Failover => engine.copies().verify_replicas(&volumes).map(at),
        Restore if request.release.is_some() => {
            engine.copies().prepare_return(&volumes, &snapshot).map(at)
        }
        Restore => {
            let sources = if request.source.is_empty() {
                volumes.clone()
            } else {
                order.sources.iter().map(local).collect()
            };
            if sources.len() != volumes.len() {
                let why = "the volume to restore it from has been removed";
                return Err(engine::Error::Invalid(why.to_owned()));
            }
            let restore = engine::copies::Restore::Copies {
                targets: volumes,
                sources,
                place: if request.snapshot.is_empty() {
                    Place::Live
                } else {
                    snapshot
                },
            };
            Ok(at(engine.copies().stage(&restore, &staged)?.taken_at))
        }
        Snapshot => {
            let limit =
                Some(Duration::from_millis(request.max_pause_ms)).filter(|pause| !pause.is_zero());
            engine
                .copies()
                .snapshot(volumes, &request.snapshot, limit)
                .map(frozen)
        }
        RemoveSnapshot => for_each(&|volume| engine.copies().remove(volume, &snapshot)),
        Remove => for_each(&|volume| {
            [Place::Live, Place::Replica]
                .iter()
                .try_for_each(|place| engine.copies().remove(volume, place))
        }),
        ListBackups | Backup | Verify | Drill => Err(engine::Error::Invalid(
            "work on backups has only one phase".to_owned(),
        )),
    }
}
