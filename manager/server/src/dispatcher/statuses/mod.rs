//! Status reports of tasks, collected over all nodes and written together. They are written at once
//! if no write is in progress, otherwise as soon as there are enough for a transaction.
//!
//! The leader changes tasks too. Before it does, it claims them. Reports about claimed tasks wait,
//! so that the two kinds of changes don't make each other void again and again.

mod report;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use model::TaskStatus;
use prost::Message;
use tokio::sync::{Notify, mpsc};

pub(crate) use report::{Report, check_report};
pub(crate) use write::write;

/// Reports that are worth a transaction of their own.
const FULL_BATCH: usize = 200;
/// Most reports in one transaction, and most bytes.
const MAX_BATCH: usize = 1000;
const MAX_BATCH_BYTES: usize = 1 << 20;
/// About what the rest of a task takes.
const TASK_BYTES: usize = 256;
/// Most transactions on their way at once.
const MAX_IN_FLIGHT: usize = 16;
/// The maximum delay of a report while others are being written.
const MAX_WAIT: Duration = Duration::from_millis(100);

/// Reports on their way into the log.
#[derive(Default)]
pub(crate) struct StatusReports {
    pending: Mutex<PendingReports>,
    arrived: Notify,
    written: Notify,
}

#[derive(Default)]
struct PendingReports {
    waiting: BTreeMap<String, PendingReport>,
    /// Tasks with reports that may be written now, in order of arrival.
    order: BTreeMap<u64, String>,
    drawn: u64,
    writing: BTreeSet<String>,
    claimed: BTreeMap<String, usize>,
}

/// What was reported of one task.
struct PendingReport {
    number: u64,
    node_id: String,
    status: TaskStatus,
    since: Instant,
    /// Notified when the report is written, dropped if it is not.
    confirmations: Vec<mpsc::UnboundedSender<()>>,
}

/// Whether reports were written.
pub(crate) struct Receipt {
    confirmed: mpsc::UnboundedReceiver<()>,
    reports: usize,
}

impl Receipt {
    /// Waits until all reports are written or obsolete. Returns false if one was not written.
    pub(crate) async fn written(mut self) -> bool {
        while self.confirmed.recv().await.is_some() {
            self.reports -= 1;
        }
        self.reports == 0
    }
}

impl StatusReports {
    /// Takes in what a node reports of its tasks.
    pub(crate) fn report(&self, node_id: &str, reports: Vec<(String, TaskStatus)>) -> Receipt {
        let (confirmations, confirmed) = mpsc::unbounded_channel();
        let count = reports.len();
        {
            let mut pending = self.pending();
            let now = Instant::now();
            for (task_id, status) in reports {
                pending.put(node_id, task_id, status, &confirmations, now);
            }
        }
        self.arrived.notify_one();
        Receipt {
            confirmed,
            reports: count,
        }
    }

    /// Holds back reports about these tasks until the claim is dropped.
    pub(crate) fn claim(self: &Arc<Self>, tasks: Vec<String>) -> Claim {
        let mut pending = self.pending();
        for task in &tasks {
            *pending.claimed.entry(task.clone()).or_default() += 1;
            pending.hold_back(task);
        }
        Claim {
            statuses: self.clone(),
            tasks,
        }
    }

    /// Forgets all reports, because another manager leads now and nodes will report to it.
    pub(crate) fn clear(&self) {
        let mut pending = self.pending();
        *pending = PendingReports {
            claimed: std::mem::take(&mut pending.claimed),
            ..PendingReports::default()
        };
        drop(pending);
        self.written.notify_waiters();
    }

    /// The next reports to write together. `None` if it is better to wait, with the time to wait.
    fn take(&self, in_flight: usize) -> Result<Vec<(String, PendingReport)>, Duration> {
        self.pending().take(in_flight, Instant::now())
    }

    fn pending(&self) -> MutexGuard<'_, PendingReports> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn done(&self, tasks: &[String]) {
        let mut pending = self.pending();
        for task in tasks {
            pending.writing.remove(task);
            pending.let_go(task);
        }
        drop(pending);
        self.written.notify_waiters();
    }
}

/// Tasks that the leader is about to change.
pub(crate) struct Claim {
    statuses: Arc<StatusReports>,
    tasks: Vec<String>,
}

impl Claim {
    /// Whether no report about these tasks is being written.
    pub(crate) fn is_quiet(&self) -> bool {
        let pending = self.statuses.pending();
        !self.tasks.iter().any(|task| pending.writing.contains(task))
    }

    /// Returns when no report about these tasks is being written any more.
    pub(crate) fn quiet(&self) -> impl Future<Output = ()> + Send + use<> {
        let statuses = self.statuses.clone();
        let tasks = self.tasks.clone();
        async move {
            loop {
                let mut written = std::pin::pin!(statuses.written.notified());
                written.as_mut().enable();
                let busy = {
                    let pending = statuses.pending();
                    tasks.iter().any(|task| pending.writing.contains(task))
                };
                if !busy {
                    return;
                }
                written.await;
            }
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut pending = self.statuses.pending();
        for task in &self.tasks {
            if let Some(claims) = pending.claimed.get_mut(task) {
                *claims -= 1;
                if *claims == 0 {
                    pending.claimed.remove(task);
                    pending.let_go(task);
                }
            }
        }
        drop(pending);
        self.statuses.arrived.notify_one();
    }
}

impl PendingReport {
    fn confirm(self) {
        for confirmation in self.confirmations {
            // A disconnected node will report again.
            let _ = confirmation.send(());
        }
    }
}

impl PendingReports {
    /// Queues a report. Of two reports about a task, the one with the later state is kept, or else
    /// the newer one.
    fn put(
        &mut self,
        node_id: &str,
        task_id: String,
        status: TaskStatus,
        confirmations: &mpsc::UnboundedSender<()>,
        now: Instant,
    ) {
        if let Some(waiting) = self.waiting.get_mut(&task_id) {
            if status.state >= waiting.status.state {
                waiting.status = status.after(&waiting.status);
            }
            waiting.confirmations.push(confirmations.clone());
            return;
        }
        self.drawn += 1;
        let waiting = PendingReport {
            number: self.drawn,
            node_id: node_id.to_owned(),
            status,
            since: now,
            confirmations: vec![confirmations.clone()],
        };
        self.waiting.insert(task_id.clone(), waiting);
        self.let_go(&task_id);
    }

    /// Queues the reports about a task, unless it is claimed or being written.
    fn let_go(&mut self, task: &str) {
        if let Some(waiting) = self.waiting.get(task)
            && !self.writing.contains(task)
            && !self.claimed.contains_key(task)
        {
            self.order.insert(waiting.number, task.to_owned());
        }
    }

    /// What waits of a task is not to be written now.
    fn hold_back(&mut self, task: &str) {
        if let Some(waiting) = self.waiting.get(task) {
            self.order.remove(&waiting.number);
        }
    }

    /// The next reports to write together. `None` if it is better to wait, with the time to wait.
    fn take(
        &mut self,
        in_flight: usize,
        now: Instant,
    ) -> Result<Vec<(String, PendingReport)>, Duration> {
        let oldest = self.order.first_key_value();
        let since = oldest.and_then(|(_, task)| Some(self.waiting.get(task)?.since));
        let oldest = since.map_or(Duration::ZERO, |since| now.saturating_duration_since(since));
        if let Some(wait) = pause(self.order.len(), oldest, in_flight) {
            return Err(wait);
        }
        let mut taken = Vec::with_capacity(self.order.len().min(MAX_BATCH));
        let mut bytes = 0;
        while taken.len() < MAX_BATCH
            && bytes < MAX_BATCH_BYTES
            && let Some((_, task)) = self.order.pop_first()
        {
            if let Some(waiting) = self.waiting.remove(&task) {
                bytes += TASK_BYTES + waiting.status.encoded_len();
                self.writing.insert(task.clone());
                taken.push((task, waiting));
            }
        }
        Ok(taken)
    }
}

/// How long to wait with this number of reports, age of the oldest one, and number of writes in
/// progress; `None` to write at once.
fn pause(reports: usize, oldest: Duration, in_flight: usize) -> Option<Duration> {
    const FOREVER: Duration = Duration::from_secs(3600);
    match (reports, in_flight) {
        (0, _) => Some(FOREVER),
        (_, 0) => None,
        (_, MAX_IN_FLIGHT..) => Some(FOREVER),
        (FULL_BATCH.., _) => None,
        _ => Some(MAX_WAIT.saturating_sub(oldest)).filter(|wait| !wait.is_zero()),
    }
}

#[cfg(test)]
mod tests;
