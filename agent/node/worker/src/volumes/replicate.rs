//! Replicates a group of volumes: takes a snapshot, sends it to each peer, and waits.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use engine::copies::{Capture, CaptureTiming, Sender};
use engine::{Engine, ErrorKind};
use futures_util::future::join_all;
use model::volume::ReplicationOrder;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, sleep_until, timeout};

use super::state::{SharedCapture, Volumes, local};
use super::transfer::Outgoing;
use crate::distribution::lock;
use crate::failure::Failure;

/// The longest wait after a transfer that has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Whatever the interval, containers run at least this many times as long as they are frozen.
const REST_FACTOR: u32 = 4;

/// How long replication without failover waits for a backup that uses its capture.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(60);

/// What one round leaves to the next, so that only changes are copied.
#[derive(Default)]
struct Memory {
    /// The capture during a round.
    capture: Option<Capture>,
    /// Its place between rounds, where a backup can borrow it.
    shared: Option<Arc<SharedCapture>>,
    /// The senders of the replicas, by node ID.
    senders: BTreeMap<String, Sender>,
}

impl Drop for Memory {
    fn drop(&mut self) {
        // Deleting its files may take long.
        let captures = (self.capture.take(), self.shared.take());
        std::thread::spawn(move || drop(captures));
    }
}

impl Volumes {
    /// Sends the present state of all replicated volumes to their peers at once, without a limit on
    /// the bandwidth. Returns a message for each volume for which that has failed.
    pub async fn flush_replicas(&self, limit: Duration) -> Vec<String> {
        let requested_at = Instant::now();
        self.flush_requested_at.send_replace(Some(requested_at));

        let mut flushed = self.flushed.subscribe();
        let mut orders = self.orders.subscribe();
        let mut failures = Vec::new();
        for order in &self.current_orders().replications {
            for volume in &order.volumes {
                let has_ended = flushed.wait_for(|all| all.get(&volume.id) >= Some(&requested_at));
                let is_called_off = orders.wait_for(|orders| {
                    let mut replications = orders.iter().flat_map(|orders| &orders.replications);
                    !replications.any(|other| other.volumes.contains(volume))
                });

                let error = tokio::select! {
                    _ = has_ended => lock(&self.news).errors.get(&volume.id).cloned(),
                    _ = is_called_off => None,
                    () = sleep_until(requested_at + limit) => Some("that took too long".to_owned()),
                };
                let error = match error {
                    Some(error) if !error.is_empty() => error,
                    _ if order.peers.is_empty() => "no other node can take them".to_owned(),
                    _ => continue,
                };
                let name = &volume.name;
                failures.push(format!(
                    "the last changes of volume {name} were not replicated: {error}"
                ));
            }
        }
        failures
    }

    pub(super) async fn replicate(self: Arc<Self>, volumes: Vec<model::Volume>) {
        let mut changes = self.orders.subscribe();
        let mut flush_requests = self.flush_requested_at.subscribe();
        let mut last_request = None;
        let mut memory = Memory::default();
        loop {
            let request = *flush_requests.borrow_and_update();
            let is_flush = std::mem::replace(&mut last_request, request) != request;
            let orders = self.current_orders();
            let order = orders
                .replications
                .iter()
                .find(|replication| replication.volumes == volumes);

            let wait = match order.filter(|order| !order.peers.is_empty()).cloned() {
                Some(mut order) => {
                    if is_flush {
                        order.policy.bandwidth = 0;
                    }
                    let mut place = self.reclaim_capture(&order, &mut memory).await;
                    memory.capture = place.take();
                    let wait = self.round(&order, &mut memory, is_flush).await;
                    *place = memory.capture.take();
                    wait
                }
                None => {
                    self.set_error(&volumes, "");
                    Duration::MAX
                }
            };
            if let Some(requested_at) = request {
                let done = volumes
                    .iter()
                    .map(|volume| (volume.id.clone(), requested_at));
                self.flushed.send_modify(|all| all.extend(done));
            }

            let changed = changes.wait_for(|now| {
                now.iter()
                    .flat_map(|orders| &orders.replications)
                    .find(|other| other.volumes == volumes)
                    != order
            });
            // A new peer or policy ends the wait.
            tokio::select! {
                _ = timeout(wait, changed) => {}
                _ = flush_requests.changed() => {}
            }
        }
    }

    /// Waits until no backup uses the capture. If that would let the replicas get too old for a
    /// failover, the backup keeps it, and replication begins a new one.
    async fn reclaim_capture(
        &self,
        order: &ReplicationOrder,
        memory: &mut Memory,
    ) -> OwnedMutexGuard<Option<Capture>> {
        let max_wait = match order.policy.failover_age_ms {
            0 => BACKUP_TIMEOUT,
            age_ms => Duration::from_millis(age_ms.saturating_sub(order.policy.every_ms) / 2),
        };
        if let Some(shared) = memory.shared.clone()
            && let Ok(place) = timeout(max_wait, shared.lock_owned()).await
        {
            return place;
        }
        let shared = memory.shared.insert(self.share_capture(&order.volumes));
        shared.clone().lock_owned().await
    }

    /// Returns how long to wait until the next one.
    async fn round(
        self: &Arc<Self>,
        order: &ReplicationOrder,
        memory: &mut Memory,
        is_flush: bool,
    ) -> Duration {
        let began = Instant::now();
        let every = Duration::from_millis(order.policy.every_ms);
        let taken = match self.snapshot(order, memory, is_flush).await {
            Ok(taken) => taken,
            Err(failure) => {
                self.set_error(&order.volumes, &failure.to_string());
                return every.min(RETRY_INTERVAL).max(began.elapsed() * REST_FACTOR);
            }
        };
        let failures = self.send_to_peers(order, taken, memory).await;
        self.set_error(
            &order.volumes,
            &failures
                .iter()
                .map(Failure::to_string)
                .collect::<Vec<_>>()
                .join("; "),
        );
        let wait = every.saturating_sub(began.elapsed());
        if failures.is_empty() {
            wait
        } else {
            wait.min(RETRY_INTERVAL)
        }
        .max(taken.paused * REST_FACTOR)
    }

    async fn snapshot(
        &self,
        order: &ReplicationOrder,
        memory: &mut Memory,
        is_flush: bool,
    ) -> Result<CaptureTiming, Failure> {
        self.require_current(&order.volumes).await?;

        let known = memory.capture.take();
        let volumes: Vec<_> = order.volumes.iter().map(local).collect();
        let take = move |engine: &Engine| {
            let mut capture =
                known.map_or_else(|| Capture::new(engine.copies(), volumes.clone()), Ok)?;
            match capture.take(engine.copies(), None) {
                // The disk has failed or is full, so the copies are deleted.
                Err(error) if error.kind() == ErrorKind::Environment => Err(error),
                Err(error) => Ok((capture, Err(error))),
                Ok(taken) => {
                    engine.copies().note_capture(&volumes, taken.at)?;
                    if is_flush {
                        engine.copies().note_final_capture(&capture, taken.at)?;
                    }
                    Ok((capture, Ok(taken)))
                }
            }
        };
        let (capture, taken) = self.blocking(take).await?;
        memory.capture = Some(capture);
        Ok(taken?)
    }

    async fn send_to_peers(
        self: &Arc<Self>,
        order: &ReplicationOrder,
        taken: CaptureTiming,
        memory: &mut Memory,
    ) -> Vec<Failure> {
        let Some(capture) = memory.capture.take().map(Arc::new) else {
            return Vec::new();
        };
        let mut known = std::mem::take(&mut memory.senders);
        let transfers = order.peers.iter().map(|peer| {
            let capture = capture.clone();
            let mut sender = known.remove(&peer.node_id).unwrap_or_default();
            let to = Outgoing {
                peer,
                operation: "",
                volumes: &order.volumes,
                bandwidth: NonZeroU64::new(order.policy.bandwidth),
            };
            async move {
                self.send(&to, move |engine, wire| {
                    sender
                        .replicate(engine.copies(), &capture, taken, wire)
                        .map(|()| sender)
                })
                .await
            }
        });
        let mut failures = Vec::new();
        for (sent, peer) in join_all(transfers.collect::<Vec<_>>())
            .await
            .into_iter()
            .zip(&order.peers)
        {
            match sent {
                Ok(sender) => drop(memory.senders.insert(peer.node_id.clone(), sender)),
                Err(failure) => failures.push(failure),
            }
        }
        memory.capture = Arc::into_inner(capture);
        if failures
            .iter()
            .any(|failure| matches!(failure, Failure::Engine(_)))
        {
            // The snapshot itself could not be read.
            *memory = Memory::default();
        }
        failures
    }
}
