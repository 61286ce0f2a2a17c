//! Replicates a group of volumes: takes a snapshot, sends it to each peer, and waits.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use engine::copies::{Capture, Sender, Taken};
use engine::{Engine, ErrorKind};
use futures_util::future::join_all;
use model::volume::ReplicationOrder;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, timeout};

use super::state::{SharedCapture, Volumes, local};
use super::transfer::Outgoing;
use crate::failure::Failure;

/// The longest wait after a transfer that has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Whatever the interval, containers run at least this many times as long as they are frozen.
const REST_FACTOR: u32 = 4;

/// How long replication without failover waits for a backup that uses its capture.
const BACKUP_PATIENCE: Duration = Duration::from_secs(60);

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
    pub(super) async fn replicate(self: Arc<Self>, volumes: Vec<model::Volume>) {
        let mut changes = self.orders.subscribe();
        let mut memory = Memory::default();
        loop {
            let orders = self.current_orders();
            let order = orders
                .replications
                .iter()
                .find(|replication| replication.volumes == volumes);
            let wait = match order.filter(|replication| !replication.peers.is_empty()) {
                Some(order) => {
                    let mut place = self.reclaim_capture(order, &mut memory).await;
                    memory.capture = place.take();
                    let wait = self.round(order, &mut memory).await;
                    *place = memory.capture.take();
                    wait
                }
                None => {
                    self.set_error(&volumes, "");
                    Duration::MAX
                }
            };
            let changed = changes.wait_for(|now| {
                now.iter()
                    .flat_map(|orders| &orders.replications)
                    .find(|other| other.volumes == volumes)
                    != order
            });
            // A new peer or policy ends the wait.
            let _ = timeout(wait, changed).await.map(drop);
        }
    }

    /// Waits until no backup uses the capture. If that would let the replicas get too old for a
    /// failover, the backup keeps it, and replication begins a new one.
    async fn reclaim_capture(
        &self,
        order: &ReplicationOrder,
        memory: &mut Memory,
    ) -> OwnedMutexGuard<Option<Capture>> {
        let patience = match order.policy.failover_age_ms {
            0 => BACKUP_PATIENCE,
            age_ms => Duration::from_millis(age_ms.saturating_sub(order.policy.every_ms) / 2),
        };
        if let Some(shared) = memory.shared.clone()
            && let Ok(place) = timeout(patience, shared.lock_owned()).await
        {
            return place;
        }
        let shared = memory.shared.insert(self.share_capture(&order.volumes));
        shared.clone().lock_owned().await
    }

    /// Returns how long to wait until the next one.
    async fn round(self: &Arc<Self>, order: &ReplicationOrder, memory: &mut Memory) -> Duration {
        let began = Instant::now();
        let every = Duration::from_millis(order.policy.every_ms);
        let taken = match self.snapshot(order, memory).await {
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
    ) -> Result<Taken, Failure> {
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
        taken: Taken,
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
