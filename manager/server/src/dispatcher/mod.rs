//! The dispatcher: it sends assignments to nodes, and receives their reports.
//!
//! One task, [`notify_streams`], reads all events and wakes the streams of the affected nodes. Each
//! stream compares what its node needs with what it has sent, so that several changes become one
//! message. Reports of all nodes are collected and written together ([`StatusReports`]).

mod acks;
mod assignments;
mod findings;
mod lagging_nodes;
mod measurements;
mod notify;
mod progress;
mod requests;
mod session_streams;
mod sites;
mod statuses;
mod storage;
mod streams;
mod topology;
mod usage;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use model::volume::StoredAttempt;
use tokio::sync::watch;

pub(crate) use acks::covered;
use findings::FindingsCache;
pub(crate) use lagging_nodes::{ACK_DEADLINE, LaggingNodes};
pub(crate) use measurements::Measurements;
pub(crate) use notify::{notify_streams, publish_cluster_info, rebuild_topology};
pub(crate) use requests::RequestCounts;
pub(crate) use session_streams::SessionStreams;
pub(crate) use statuses::{Claim, Report, StatusReports, check_report, write};
use storage::StorageQueries;
pub(crate) use streams::{held_role, send_assignments, send_session};
use topology::Topology;
pub(crate) use usage::Usages;

/// The results of the periodic jobs that only the leader's memory has.
#[derive(Default)]
pub(crate) struct LastRuns {
    pub(crate) alerts: Option<StoredAttempt>,
    /// The last clean-up of each node, by node ID.
    pub(crate) clean_ups: BTreeMap<String, StoredAttempt>,
}

/// What the leader keeps for its nodes, in memory only.
#[derive(Default)]
pub(crate) struct DispatcherState {
    cluster_info: watch::Sender<Arc<ClusterInfo>>,
    reports: Arc<StatusReports>,
    usages: Mutex<Usages>,
    measurements: Mutex<Measurements>,
    findings: FindingsCache,
    requests: Mutex<RequestCounts>,
    last_runs: Mutex<LastRuns>,
    count_round: watch::Sender<u64>,
    storage: StorageQueries,
    topology: RwLock<Topology>,
    /// The version up to which all events have been processed, and the affected streams are awake.
    looked: AtomicU64,
    /// Changes when nodes have programmed something, or have nothing left to program.
    progress: watch::Sender<()>,
    pacer: SendPacer,
}

/// Spreads assignments over time: some nodes are updated at once, and the others one after another.
/// When a change affects all nodes, their reports don't have to wait until the last node is
/// updated, and the last nodes get several changes at once.
#[derive(Default)]
struct SendPacer(Mutex<Option<Instant>>);

impl SendPacer {
    /// How many may be told at once.
    const BURST: u32 = 500;
    /// The interval at which the others follow.
    const INTERVAL: Duration = Duration::from_micros(250);

    /// Takes the next turn: how long it is until then.
    fn take(&self, now: Instant) -> Duration {
        let mut next = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let turn = next.map_or(now, |next| next.max(now));
        *next = Some(turn + SendPacer::INTERVAL);
        let ahead = SendPacer::INTERVAL * SendPacer::BURST;
        (turn - now).saturating_sub(ahead)
    }
}

/// Data that all nodes receive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterInfo {
    pub(crate) roots_pem: String,
    /// Certificate of the root that issues.
    pub(crate) certificate_pem: String,
    /// SHA-256 of it, hexadecimal.
    pub(crate) issuer: String,
    pub(crate) manager_addresses: Vec<String>,
    pub(crate) heartbeat_ms: u32,
    pub(crate) gossip_key: Vec<u8>,
    pub(crate) next_gossip_key: Vec<u8>,
    pub(crate) feature_level: u32,
}

impl DispatcherState {
    /// Settings that are the same for every node, now and whenever they change.
    pub(crate) fn cluster_info(&self) -> &watch::Sender<Arc<ClusterInfo>> {
        &self.cluster_info
    }

    /// What nodes have reported and is not written yet.
    pub(crate) fn reports(&self) -> &Arc<StatusReports> {
        &self.reports
    }

    /// How long to wait before the next node may be sent its assignments.
    pub(crate) fn send_delay(&self) -> Duration {
        self.pacer.take(Instant::now())
    }

    /// Locks and returns the resource usage of tasks.
    pub(crate) fn usages(&self) -> std::sync::MutexGuard<'_, Usages> {
        self.usages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The paths between nodes, and their downloads.
    pub(crate) fn measurements(&self) -> std::sync::MutexGuard<'_, Measurements> {
        self.measurements
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the findings from the history of the nodes.
    pub(crate) fn findings(&self) -> &FindingsCache {
        &self.findings
    }

    /// What the HTTP proxies have answered.
    pub(crate) fn requests(&self) -> std::sync::MutexGuard<'_, RequestCounts> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How the periodic jobs that are not in the state have ended.
    pub(crate) fn last_runs(&self) -> std::sync::MutexGuard<'_, LastRuns> {
        self.last_runs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// When this grows, all nodes send their request counters.
    pub(crate) fn count_round(&self) -> &watch::Sender<u64> {
        &self.count_round
    }

    /// What nodes are asked about their volumes and paths.
    pub(crate) fn storage(&self) -> &StorageQueries {
        &self.storage
    }

    /// What nodes have to know of each other.
    pub(crate) fn topology(&self) -> &RwLock<Topology> {
        &self.topology
    }

    /// Changes whenever a node may have programmed more.
    pub(crate) fn progress(&self) -> &watch::Sender<()> {
        &self.progress
    }

    /// Everything up to this version was looked at.
    fn looked(&self) -> u64 {
        self.looked.load(Ordering::SeqCst)
    }

    fn set_looked(&self, version: u64) {
        self.looked.store(version, Ordering::SeqCst);
        self.progress.send_replace(());
    }
}

#[cfg(test)]
mod tests {
    use super::SendPacer;
    use std::time::{Duration, Instant};

    #[test]
    fn sends_are_paced_after_a_first_burst() {
        let pacer = SendPacer::default();
        let now = Instant::now();
        for _ in 0..=SendPacer::BURST {
            assert_eq!(pacer.take(now), Duration::ZERO);
        }
        assert_eq!(pacer.take(now), SendPacer::INTERVAL);
        assert_eq!(pacer.take(now), SendPacer::INTERVAL * 2);
        let later = now + Duration::from_secs(1);
        assert_eq!(pacer.take(later), Duration::ZERO, "nobody waits any more");
    }
}
