//! The shared state of a worker: pending reports, containers, usage, and how far the network is
//! programmed.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use api::v1::TaskUsage;
use api::v1::{NodeProblems, Problem};
use model::TaskStatus;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use crate::distribution::lock;
use crate::fabric::OverlayPath;
use crate::outbox::Outbox;

/// The shared state of a worker.
pub(crate) struct WorkerState {
    outbox: Mutex<Outbox>,
    /// Notified when there may be something to report.
    changed: Notify,
    /// Changes when a report was acknowledged, or a session ends.
    acknowledged: watch::Sender<()>,
    sessions: AtomicUsize,
    /// When the last session ended.
    disconnected: watch::Sender<Instant>,
    /// Container of each task, and whether it lives.
    containers: Mutex<BTreeMap<String, (String, bool)>>,
    /// Task usage that was not reported yet.
    measured: Mutex<Vec<TaskUsage>>,
    network: NetworkStatus,
}

/// How far the network of this node is programmed.
#[derive(Default)]
struct NetworkStatus {
    /// The programmed version of the cluster's state.
    programmed: AtomicU64,
    /// How often something could not be programmed.
    failures: AtomicU64,
    /// Published ports that something else holds.
    ports_taken: AtomicU64,
    /// What had to be left out.
    problems: Mutex<NodeProblems>,
    paths: Mutex<Vec<OverlayPath>>,
}

impl NetworkStatus {
    fn problems(&self) -> MutexGuard<'_, NodeProblems> {
        self.problems.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Default for WorkerState {
    fn default() -> Self {
        WorkerState {
            outbox: Mutex::default(),
            changed: Notify::new(),
            acknowledged: watch::Sender::new(()),
            sessions: AtomicUsize::new(0),
            disconnected: watch::Sender::new(Instant::now()),
            containers: Mutex::default(),
            measured: Mutex::default(),
            network: NetworkStatus::default(),
        }
    }
}

impl WorkerState {
    /// Returns the ways to other nodes that were programmed last.
    pub(crate) fn overlay_paths(&self) -> Vec<OverlayPath> {
        lock(&self.network.paths).clone()
    }

    pub(crate) fn set_overlay_paths(&self, paths: &[OverlayPath]) {
        *lock(&self.network.paths) = paths.to_vec();
    }

    /// Returns when there may be something to report.
    pub(crate) fn changed(&self) -> impl Future<Output = ()> {
        self.changed.notified()
    }

    /// Statuses that are to be reported.
    pub(crate) fn outbox(&self) -> MutexGuard<'_, Outbox> {
        self.outbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn containers(&self) -> MutexGuard<'_, BTreeMap<String, (String, bool)>> {
        self.containers
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// A call of the outbox was answered.
    pub(crate) fn acknowledge(&self, call: u64) {
        self.outbox().acknowledge(call);
        self.acknowledged.send_replace(());
    }

    /// Reports the status of a task.
    pub(crate) fn report(&self, task: &str, status: &TaskStatus) {
        self.outbox().put(task, status.clone());
        self.changed.notify_one();
    }

    /// Records the version of the cluster's state that is programmed.
    pub(crate) fn set_programmed(&self, version: u64) {
        self.network.programmed.store(version, Ordering::Release);
        self.changed.notify_one();
    }

    /// The version of the cluster's state that is programmed.
    pub(crate) fn programmed_version(&self) -> u64 {
        self.network.programmed.load(Ordering::Acquire)
    }

    /// Something could not be programmed.
    pub(crate) fn programming_failed(&self) {
        self.network.failures.fetch_add(1, Ordering::Relaxed);
    }

    /// Reports the assignments that had to be left out.
    pub(crate) fn set_problems(&self, of_network: Vec<Problem>) {
        self.replace_problems(of_network, |problem| !is_of_host(problem));
    }

    /// Reports what is wrong with the host, and with the containers that are no tasks.
    pub(crate) fn set_container_problems(&self, of_containers: Vec<Problem>) {
        self.replace_problems(of_containers, is_of_host);
    }

    fn replace_problems(&self, mut all: Vec<Problem>, is_replaced: fn(&Problem) -> bool) {
        let mut known = self.network.problems();
        all.extend(
            known
                .all
                .iter()
                .filter(|problem| !is_replaced(problem))
                .cloned(),
        );
        // The leader cuts a long report short, and the cluster's own problems matter more.
        all.sort_by_key(is_of_host);

        if known.all != all {
            known.number += 1;
            known.all = all;
            self.changed.notify_one();
        }
    }

    /// What had to be left out.
    pub(crate) fn problems(&self) -> NodeProblems {
        self.network.problems().clone()
    }

    /// Sets the number of published ports that others hold.
    pub(crate) fn set_ports_taken(&self, count: u64) {
        self.network.ports_taken.store(count, Ordering::Relaxed);
    }

    /// The version that is programmed, how often something could not be, and how many published
    /// ports something else holds.
    pub(crate) fn network_counts(&self) -> (u64, u64, u64) {
        let NetworkStatus {
            programmed,
            failures,
            ports_taken,
            ..
        } = &self.network;
        let read = |number: &AtomicU64| number.load(Ordering::Relaxed);
        (read(programmed), read(failures), read(ports_taken))
    }

    /// Drops a task's pending reports.
    pub(crate) fn forget(&self, task: &str) {
        self.outbox().forget(task);
    }

    /// Whether all reports of a task were acknowledged.
    pub(crate) fn is_acknowledged(&self, task: &str) -> bool {
        self.outbox().is_acknowledged(task)
    }

    /// Waits for that until the session ends or `max_wait` runs out.
    pub(crate) async fn wait_acknowledged(&self, task: &str, max_wait: Duration) {
        let mut acknowledged = self.acknowledged.subscribe();
        let all = async {
            while self.sessions.load(Ordering::Relaxed) > 0 && !self.is_acknowledged(task) {
                // The sender is ours.
                let _ = acknowledged.changed().await;
            }
        };
        // A manager that does not answer is not waited for.
        let _ = timeout(max_wait, all).await;
    }

    /// Notes the container of a task, and whether it lives.
    pub(crate) fn set_container(&self, task: &str, container: Option<(String, bool)>) {
        let mut containers = self.containers();
        match container {
            Some(container) => drop(containers.insert(task.to_owned(), container)),
            None => drop(containers.remove(task)),
        }
    }

    /// Replaces the last measurement.
    pub(crate) fn measured(&self, usage: Vec<TaskUsage>) {
        if !usage.is_empty() {
            *self.measured.lock().unwrap_or_else(PoisonError::into_inner) = usage;
        }
    }

    /// Takes the last measurement.
    pub(crate) fn take_measured(&self) -> Vec<TaskUsage> {
        let mut measured = self.measured.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut measured)
    }

    /// Statuses that the managers have acknowledged since the start, and those that they have not.
    pub(crate) fn reports(&self) -> (u64, u64) {
        let outbox = self.outbox();
        (outbox.acknowledged, outbox.unacknowledged())
    }

    /// How long there has been no session.
    pub(crate) fn time_without_managers(&self) -> Duration {
        match self.sessions.load(Ordering::Relaxed) {
            0 => self.disconnected.borrow().elapsed(),
            _ => Duration::ZERO,
        }
    }

    /// Marks a session as open until the guard is dropped.
    pub(crate) fn connect(self: &Arc<Self>) -> Connected {
        self.sessions.fetch_add(1, Ordering::Relaxed);
        Connected(self.clone())
    }

    /// The running containers, by task.
    pub(crate) fn living(&self) -> BTreeMap<String, String> {
        self.containers()
            .iter()
            .filter(|(_, (_, lives))| *lives)
            .map(|(task, (id, _))| (task.clone(), id.clone()))
            .collect()
    }
}

/// A session that lasts as long as this.
pub(crate) struct Connected(Arc<WorkerState>);

impl Drop for Connected {
    fn drop(&mut self) {
        self.0.disconnected.send_replace(Instant::now());
        self.0.sessions.fetch_sub(1, Ordering::Relaxed);
        self.0.outbox().rewind();
        self.0.acknowledged.send_replace(());
        // Another session may have begun already, and reports it.
        self.0.changed.notify_one();
    }
}

/// Whether a problem is of the host or its containers, and not of the node's assignments.
fn is_of_host(problem: &Problem) -> bool {
    !problem.container.is_empty() || !problem.kind_of_host.is_empty()
}
