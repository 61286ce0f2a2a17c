//! Shows the pending deployments to the orchestrator's [`Judge`], and commits their results.

use std::time::{Duration, Instant};

use orchestrator::stack::{self, Judge, Observations};
use tokio::time::sleep;

use super::requests;
use crate::clock::now_ms;
use crate::handlers::status_reader;
use crate::manager::Manager;

/// The shortest and the longest pause between two looks, in milliseconds.
const MIN_PAUSE_MS: i64 = 25;
const MAX_PAUSE_MS: i64 = 1000;
/// The pause is this fraction of the age of the youngest pending deployment.
const AGE_PER_PAUSE: i64 = 50;
/// The pause is at least this many times as long as the look before it.
const REST_FACTOR: u32 = 4;

/// Records the results of deployments for as long as this manager leads.
pub(super) async fn record_results(manager: Manager) {
    let mut judge = Judge::new(now_ms());
    let mut version = manager.replica().version();
    let mut needs_counts = false;
    let mut rest = Duration::ZERO;
    loop {
        version.borrow_and_update();
        let youngest_ms = stack::pending(&manager.replica().view())
            .map(|deployment| deployment.meta.created_ms)
            .max();
        let Some(youngest_ms) = youngest_ms else {
            if version.changed().await.is_err() {
                return;
            }
            continue;
        };
        if needs_counts {
            requests::refresh(&manager).await;
        } else {
            let age_ms = now_ms() - youngest_ms;
            let pause_ms = (age_ms / AGE_PER_PAUSE).clamp(MIN_PAUSE_MS, MAX_PAUSE_MS);
            sleep(Duration::from_millis(pause_ms.unsigned_abs()).max(rest)).await;
        }
        let started = Instant::now();
        let view = manager.replica().view();
        let decisions = {
            let counts = requests::site_counts(&manager, &view);
            let now_ms = now_ms();
            let observed = Observations {
                status_of: &status_reader(&manager, &view, now_ms),
                counts: &counts,
                counts_are_fresh: needs_counts,
                now_ms,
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
