//! This node's part in the shutdown of its host. The leader's is in `orchestrator::shutdown`.
//!
//! The phase is only in memory, so a daemon that starts tells the leader that the shutdown is over.

use std::time::Duration;

use api::v1::ShutdownProgress;
use model::ShutdownPhase;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use worker::Worker;

/// How often the leader is asked whether the wait is over.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long to wait for a session. An election takes less.
const SESSION_TIMEOUT: Duration = Duration::from_secs(4);
/// How long to wait for a leader that has a session, but doesn't answer.
const REPLY_TIMEOUT: Duration = Duration::from_secs(15);

// `TimeoutStopSec` of mini-containers.service is longer than these three together.
const TASKS_TIMEOUT: Duration = Duration::from_mins(10);
const REPLICATION_TIMEOUT: Duration = Duration::from_mins(3);
const OTHER_NODES_TIMEOUT: Duration = Duration::from_mins(2);

/// The state that the host's requests and the session share.
#[derive(Default)]
pub(crate) struct HostShutdown {
    phase: watch::Sender<ShutdownPhase>,
    /// The leader's last reply.
    progress: watch::Sender<ShutdownProgress>,
    heartbeat_due: Notify,
}

/// Why a wait has ended early.
#[derive(Debug, thiserror::Error)]
enum WaitError {
    #[error("no leader answers")]
    NoLeader,
    #[error("gave up waiting for {}", .0.join(", "))]
    Timeout(Vec<String>),
}

impl HostShutdown {
    /// Does the work of a phase. Returns a warning for each thing that could not be done.
    pub(crate) async fn enter(&self, phase: ShutdownPhase, worker: &Worker) -> Vec<String> {
        let mut warnings = Vec::new();
        if phase == ShutdownPhase::Finished
            && let Some(volumes) = worker.volumes()
        {
            warnings = volumes.flush_replicas(REPLICATION_TIMEOUT).await;
        }

        if self.phase.send_replace(phase) != phase {
            tracing::info!(?phase, "the shutdown of this host enters a new phase");
            self.heartbeat_due.notify_one();
        }

        match phase {
            ShutdownPhase::Running => {}
            ShutdownPhase::Stopping => {
                if let Err(error) = self.wait(phase, worker, TASKS_TIMEOUT).await {
                    warnings.push(format!("{error}, so this node stops its tasks by itself"));
                }
            }
            ShutdownPhase::Finished => {
                // When all nodes go down, the last ones lose the leader here.
                if let Err(error) = self.wait(phase, worker, OTHER_NODES_TIMEOUT).await {
                    tracing::info!(%error, "this node no longer waits for others");
                }
            }
        }
        warnings
    }

    /// Returns the phase for the next heartbeat.
    pub(crate) fn phase(&self) -> ShutdownPhase {
        *self.phase.borrow()
    }

    /// Returns when a heartbeat should be sent before its time.
    pub(crate) async fn heartbeat_due(&self) {
        self.heartbeat_due.notified().await;
    }

    /// Takes the leader's reply to a heartbeat.
    pub(crate) fn note(&self, progress: Option<ShutdownProgress>) {
        if let Some(progress) = progress {
            self.progress.send_replace(progress);
        }
    }

    /// Waits until the leader says that nothing is left to wait for in this phase.
    async fn wait(
        &self,
        phase: ShutdownPhase,
        worker: &Worker,
        limit: Duration,
    ) -> Result<(), WaitError> {
        let began = Instant::now();
        let mut replied_at = began;
        let mut replies = self.progress.subscribe();
        let mut logged = Vec::new();

        while worker.time_without_managers() < SESSION_TIMEOUT
            && replied_at.elapsed() < REPLY_TIMEOUT
        {
            self.heartbeat_due.notify_one();
            if timeout(POLL_INTERVAL, replies.changed()).await.is_err() {
                continue;
            }

            let progress = replies.borrow_and_update().clone();
            if progress.phase() == phase {
                replied_at = Instant::now();
                if progress.waits_for.is_empty() {
                    return Ok(());
                } else if began.elapsed() > limit {
                    return Err(WaitError::Timeout(progress.waits_for));
                } else if progress.waits_for != logged {
                    logged = progress.waits_for;
                    tracing::info!(waits_for = logged.join(", "), "the shutdown waits");
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(WaitError::NoLeader)
    }
}
