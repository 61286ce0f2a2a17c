//! Writes what nodes have reported into the log.

use model::Task;
use store::transaction::RefusalKind;
use store::{Change, View};
use tokio::task::JoinSet;

use super::PendingReport;
use super::report::{Report, check_report};
use crate::manager::Manager;

/// How often to retry a transaction after a conflict.
const ATTEMPTS: usize = 10;

/// Writes reports until it is stopped. Runs on the leader of this term.
pub(crate) async fn write(manager: Manager, term: u64) {
    let reports = manager.dispatcher().reports().clone();
    let mut flights = JoinSet::new();
    loop {
        let wait = match reports.take(flights.len()) {
            Ok(batch) => {
                flights.spawn(write_together(manager.clone(), term, batch));
                continue;
            }
            Err(wait) => wait,
        };
        tokio::select! {
            () = reports.arrived.notified() => {}
            _ = flights.join_next(), if !flights.is_empty() => {}
            () = tokio::time::sleep(wait) => {}
        }
    }
}

async fn write_together(manager: Manager, term: u64, batch: Vec<(String, PendingReport)>) {
    let tasks: Vec<String> = batch.iter().map(|(task, _)| task.clone()).collect();
    let mut written = false;
    for _ in 0..ATTEMPTS {
        let changes = changes(&manager.replica().view(), &batch);
        if changes.is_empty() {
            written = true;
            break;
        }
        let count = changes.len();
        match manager.propose(term, changes).await {
            Ok(reply) => match reply.refusal {
                None => {
                    manager.counters().reports_written(count);
                    written = true;
                    break;
                }
                Some(refusal) if refusal.kind() == RefusalKind::Fenced => break,
                // The write had a conflict, or a task is gone, so reports are compared with the
                // current state.
                Some(_) => {}
            },
            Err(status) => {
                tracing::debug!(
                    error = status.message(),
                    "reports of nodes were not written"
                );
                break;
            }
        }
    }
    manager.dispatcher().reports().done(&tasks);
    for (_, waiting) in batch {
        if written {
            waiting.confirm();
        }
    }
}

/// The changes that reports come to by what is known.
fn changes(view: &View, batch: &[(String, PendingReport)]) -> Vec<Change> {
    let change = |(task_id, waiting): &(String, PendingReport)| match check_report(
        view,
        &waiting.node_id,
        task_id,
        &waiting.status,
    ) {
        Report::New(status) => {
            let mut task = Task::clone(view.tasks().get(task_id)?);
            task.status = *status;
            Some(Change::update(task))
        }
        Report::UnknownTask | Report::Old => None,
    };
    batch.iter().filter_map(change).collect()
}
