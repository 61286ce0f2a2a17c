//! Shows the pending deployments to the orchestrator's [`OutcomeTracker`], and commits their
//! results.

use std::time::{Duration, Instant};

use orchestrator::stack::{self, Observations, OutcomeTracker};
use tokio::time::sleep;

use super::requests;
use crate::clock::now;
use crate::handlers::status_reader;
use crate::manager::Manager;

/// The shortest and the longest pause between two looks.
const MIN_PAUSE: Duration = Duration::from_millis(25);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The pause is this fraction of the age of the youngest pending deployment.
const AGE_PER_PAUSE: u32 = 50;
/// The pause is at least this many times as long as the look before it.
const REST_FACTOR: u32 = 4;

/// Records the results of deployments for as long as this manager leads.
pub(super) async fn record_results(manager: Manager) {
    let mut judge = OutcomeTracker::new(now());
    let mut version = manager.replica().version();
    let mut needs_counts = false;
    let mut rest = Duration::ZERO;
    loop {
        version.borrow_and_update();
        let youngest = stack::pending(&manager.replica().view())
            .map(|deployment| deployment.meta.created_at)
            .max();
        let Some(youngest) = youngest else {
            if version.changed().await.is_err() {
                return;
            }
            continue;
        };
        if needs_counts {
            requests::refresh(&manager).await;
        } else {
            let age = now() - youngest;
            let pause = (age / AGE_PER_PAUSE).clamp(MIN_PAUSE, MAX_PAUSE);
            sleep(pause.max(rest)).await;
        }
        let started = Instant::now();
        let view = manager.replica().view();
        let decisions = {
            let counts = requests::site_counts(&manager, &view);
            let now = now();
            let observed = Observations {
                status_of: &status_reader(&manager, &view, now),
                counts: &counts,
                counts_are_fresh: needs_counts,
                now,
            };
            judge.look(&view, &observed)
        };
        rest = started.elapsed() * REST_FACTOR;
        needs_counts = decisions.needs_counts;
        // The store refuses a result if the next deployment has closed the record meanwhile.
        for change in decisions.changes {
            if let Err(status) = manager.change("", |_| Ok(vec![change.clone()])).await {
                let error = status.message();
                tracing::debug!(error, "can't record the result of a deployment");
            }
        }
    }
}
