//! Follows the leader's orders, and keeps one job running for each.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::v1::WatchOrdersRequest;
use engine::Engine;
use engine::copies::Place;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use model::VolumeOrders;
use model::volume::{Retirement, StandbyImage};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::state::{Volumes, local};
use crate::distribution::lock;
use crate::failure::Failure;

const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// How often to look for staged copies that a cancelled job has finished after all.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Job {
    /// The ID of the operation, and its phase.
    Step(String, i32),
    /// The IDs of the volumes.
    Replicate(Vec<String>),
    Retire(String),
    RemoveReplica(String),
    KeepDiverged(String),
    /// The ID of the volume, and the name of the image.
    KeepImage(String, String),
}

impl Volumes {
    /// Does all of this node's work on volumes. Never returns.
    pub async fn run(self: Arc<Self>) {
        tokio::join!(
            self.listen(),
            self.obey(),
            self.sweep(),
            self.keep_reporting(),
            self.keep_measuring(),
            self.keep_leases()
        );
    }

    async fn listen(&self) {
        let mut link = self.link.subscribe();
        loop {
            link.mark_unchanged();
            tokio::select! {
                Err(status) = self.watch() => tracing::debug!(error = status.message(), "no orders for volumes"),
                _ = link.changed() => continue,
            }
            // A new session ends the pause.
            let _ = timeout(RETRY_INTERVAL, link.changed()).await;
        }
    }

    async fn watch(&self) -> Result<(), Status> {
        let mut stream = self
            .link()?
            .leader
            .watch_orders(WatchOrdersRequest {})
            .await?
            .into_inner();
        while let Some(orders) = stream.message().await? {
            let needed = orders.needed.iter().cloned().collect();
            if let Err(failure) = self
                .blocking(move |engine| engine.volumes().set_needed(&needed))
                .await
            {
                tracing::warn!(%failure, "can't protect the volumes of services from being pruned");
            }
            let leased = orders.leased.iter().cloned().collect();
            if let Err(failure) = self
                .blocking(move |engine| engine.volumes().set_leased(&leased))
                .await
            {
                tracing::warn!(%failure, "can't note which volumes need a lease");
            }
            let held = orders.held.iter().cloned().collect();
            if let Err(failure) = self
                .blocking(move |engine| engine.volumes().set_held(&held))
                .await
            {
                tracing::warn!(%failure, "can't note which volumes wait for a person");
            }
            for order in orders.provenances.iter().cloned() {
                let store = move |engine: &Engine| {
                    engine
                        .copies()
                        .set_provenance(&local(&order.volume), &order.provenance.into())
                };
                if let Err(failure) = self.blocking(store).await {
                    tracing::warn!(%failure, "can't note the deployment of a volume");
                }
            }
            self.orders.send_replace(Some(Arc::new(orders)));
            // A volume only fails over once the managers have heard that it needs leases here.
            self.changed.notify_one();
        }
        Err(Status::unavailable("the manager has ended the stream"))
    }

    /// A job is not begun again while its order stands, and is aborted when that is gone.
    async fn obey(self: &Arc<Self>) {
        let mut changes = self.orders.subscribe();
        let mut running = BTreeMap::new();
        loop {
            let orders = self.current_orders();
            let wanted = self.jobs(&orders);
            running.retain(|job, _| wanted.contains_key(job));
            self.forget_all_but(&orders);
            for (job, work) in wanted {
                running
                    .entry(job)
                    .or_insert_with(|| JoinSet::from_iter([work]));
            }
            // The sender is ours.
            let _ = changes.changed().await;
        }
    }

    fn jobs(self: &Arc<Self>, orders: &VolumeOrders) -> BTreeMap<Job, BoxFuture<'static, ()>> {
        let mut jobs = BTreeMap::new();
        for step in &orders.steps {
            jobs.insert(
                Job::Step(step.operation.clone(), step.phase),
                self.clone().step(step.clone()).boxed(),
            );
        }
        for order in &orders.replications {
            let ids = order
                .volumes
                .iter()
                .map(|volume| volume.id.clone())
                .collect();
            jobs.insert(
                Job::Replicate(ids),
                self.clone().replicate(order.volumes.clone()).boxed(),
            );
        }
        for Retirement { volume, former } in orders.retirements.iter().cloned() {
            let retire = move |engine: &Engine, volume: &_| {
                engine
                    .copies()
                    .retire(volume, former.since, former.group, former.copied_at)
            };
            jobs.insert(
                Job::Retire(volume.id.clone()),
                self.clone().persist(volume, retire).boxed(),
            );
        }
        for volume in orders.surplus.iter().cloned() {
            let remove =
                |engine: &Engine, volume: &_| engine.copies().remove(volume, &Place::Replica);
            jobs.insert(
                Job::RemoveReplica(volume.id.clone()),
                self.clone().persist(volume, remove).boxed(),
            );
        }
        for volume in orders.diverged.iter().cloned() {
            let keep = |engine: &Engine, volume: &_| engine.copies().keep_diverged(volume);
            jobs.insert(
                Job::KeepDiverged(volume.id.clone()),
                self.clone().persist(volume, keep).boxed(),
            );
        }
        for StandbyImage {
            volume_id,
            container,
        } in &orders.standby
        {
            let work = self
                .clone()
                .keep_image(volume_id.clone(), container.image.clone());
            jobs.insert(
                Job::KeepImage(volume_id.clone(), container.image.clone()),
                work.boxed(),
            );
        }
        jobs
    }

    fn forget_all_but(&self, orders: &VolumeOrders) {
        let replicated = orders
            .replications
            .iter()
            .flat_map(|replication| &replication.volumes);
        let busy = replicated
            .chain(
                orders
                    .retirements
                    .iter()
                    .map(|retirement| &retirement.volume),
            )
            .chain(&orders.surplus)
            .chain(&orders.diverged);
        let mut news = lock(&self.news);
        news.errors
            .retain(|id, _| busy.clone().any(|volume| volume.id == *id));
        news.image_errors.retain(|(volume_id, image), _| {
            let mut standby = orders.standby.iter();
            standby.any(|order| order.volume_id == *volume_id && order.container.image == *image)
        });
        news.steps.retain(|id, step| {
            orders
                .steps
                .iter()
                .any(|order| order.operation == *id && order.phase == step.phase)
        });
        lock(&self.senders).retain(|id, _| orders.operations.contains(id));

        let unwanted: Vec<_> = lock(&self.copied_ahead)
            .extract_if(.., |id, _| !orders.operations.contains(id))
            .collect();
        if !unwanted.is_empty() {
            // Dropping a capture deletes its files.
            tokio::task::spawn_blocking(move || drop(unwanted));
        }
    }

    /// Repeats some work on a volume until its order is gone.
    async fn persist(
        self: Arc<Self>,
        volume: model::Volume,
        work: impl FnOnce(&engine::Engine, &engine::Volume) -> engine::Result<()>
        + Clone
        + Send
        + 'static,
    ) {
        loop {
            let work = work.clone();
            let own = local(&volume);
            let error = self.blocking(move |engine| work(engine, &own)).await.err();
            self.set_error(
                std::slice::from_ref(&volume),
                &error.map(|error| error.to_string()).unwrap_or_default(),
            );
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Deletes drafts, and what was staged for operations that have ended.
    async fn sweep(&self) {
        let mut changes = self.orders.subscribe();
        let _ = changes.wait_for(Option::is_some).await.map(drop);
        loop {
            if let Err(failure) = self.sweep_once().await {
                tracing::warn!(%failure, "can't delete a copy of a volume that is no longer needed");
            }
            let _ = timeout(SWEEP_INTERVAL, changes.changed()).await;
        }
    }

    async fn sweep_once(&self) -> Result<(), Failure> {
        let list = |engine: &engine::Engine| {
            engine.volumes().sweep();
            engine.backups().remove_abandoned_drill()?;
            engine.copies().list()
        };
        for copy in self.blocking(list).await? {
            if matches!(&copy.place, Place::Staged(id) if !self.current_orders().operations.contains(id))
            {
                self.blocking(move |engine| engine.copies().remove(&copy.volume, &copy.place))
                    .await?;
            }
        }
        Ok(())
    }
}
