//! Shows the releases in progress to the orchestrator's [`Releases`], and commits their steps.

use std::time::{Duration, Instant};

use orchestrator::stack::{self, Observations, Releases};
use tokio::time::sleep;

use super::requests;
use crate::clock::now;
use crate::dispatcher::covered;
use crate::handlers::status_reader;
use crate::manager::Manager;

/// The shortest and the longest pause between two looks.
const MIN_PAUSE: Duration = Duration::from_millis(15);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The pause is this fraction of the age of the youngest phase.
const AGE_PER_PAUSE: u32 = 50;
/// The pause is at least this many times as long as the look before it.
const REST_FACTOR: u32 = 4;
/// The shortest time between two requests for the nodes' counters.
const COUNT_INTERVAL: Duration = Duration::from_millis(100);

/// Moves releases on for as long as this manager leads.
pub(super) async fn run_releases(manager: Manager) {
    let mut releases = Releases::default();
    let mut version = manager.replica().version();
    let mut rest = Duration::ZERO;
    let mut counted_at: Option<Instant> = None;

    loop {
        version.borrow_and_update();
        let youngest = stack::releasing(&manager.replica().view())
            .map(|(_, release)| release.phase_since)
            .max();
        let Some(youngest) = youngest else {
            if version.changed().await.is_err() {
                return;
            }
            continue;
        };
        let pause = ((now() - youngest) / AGE_PER_PAUSE).clamp(MIN_PAUSE, MAX_PAUSE);
        sleep(pause.max(rest)).await;

        let is_due = counted_at.is_none_or(|at| at.elapsed() >= COUNT_INTERVAL);
        if is_due && requests::choose_probes(&manager) {
            requests::refresh(&manager).await;
            counted_at = Some(Instant::now());
        }

        let started = Instant::now();
        let steps = next_steps(&manager, &mut releases);
        rest = started.elapsed() * REST_FACTOR;

        // The store refuses a step if its objects have changed since. The next look repeats it.
        for step in steps {
            if let Err(status) = manager.change("", |_| Ok(step.clone())).await {
                let error = status.message();
                tracing::debug!(error, "can't commit a step of a release");
            }
        }
    }
}

fn next_steps(manager: &Manager, releases: &mut Releases) -> Vec<Vec<store::Change>> {
    let view = manager.replica().view();
    let now = now();
    let answers = manager.dispatcher().requests().answers.clone();
    let observed = Observations {
        status_of: &status_reader(manager, &view, now),
        answers: &answers,
        acks: &covered(manager, &view),
        now,
    };
    releases.advance(&view, &observed, &mut identity::new_id)
}
