//! Carries out the plans of the orchestrator. Events mark services as dirty, a round makes plans for dirty services, and the plans are
//! committed. This causes new events, until nothing changes any more.
//!
//! All state in memory is derived from the view. It is built when this manager begins to lead. The plans of a round are committed or
//! discarded before the next round.

mod dirty;
mod pack;
mod round;
mod timers;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use store::transaction::RefusalKind;

use crate::clock::now_ms;
use crate::manager::Manager;
use pack::Pack;
use round::{Planner, Round};
use timers::Key;

/// How often autoscaling is evaluated.
const SCALE_INTERVAL: Duration = Duration::from_secs(5);
/// The delay before a refused plan is made again. It doubles each time.
const MIN_BACKOFF_MS: i64 = 10;
const MAX_BACKOFF_MS: i64 = 1000;
/// The maximum pause after a long round, so that other tasks can run. The pause is as long as the round.
const MAX_REST: Duration = Duration::from_millis(25);
/// The same after a long round without any changes. The pause is longer than the round.
const IDLE_REST_FACTOR: u32 = 3;
const MAX_IDLE_REST: Duration = Duration::from_millis(300);
/// After a shorter round, the next one follows at once.
const SHORT_ROUND: Duration = Duration::from_millis(2);

/// Orchestrates until it is stopped. Runs on the leader of this term.
pub(super) async fn orchestrate(manager: Manager, term: u64) {
    let mut follower = manager.replica().follow();
    let mut version = manager.replica().version();
    let mut progress = manager.dispatcher().progress().subscribe();
    let mut planner = Planner::new(manager.clone());
    let mut refused = BTreeMap::<Key, u32>::new();
    let mut next_scale = Instant::now() + SCALE_INTERVAL;
    loop {
        version.borrow_and_update();
        progress.borrow_and_update();
        let (view, new_events) = follower.take();
        let scale = Instant::now() >= next_scale;
        if scale {
            next_scale = Instant::now() + SCALE_INTERVAL;
        }
        let started = Instant::now();
        let planning = manager.raft_runtime().beside(move || {
            let round = planner.round(&view, new_events, now_ms(), scale);
            (planner, round)
        });
        let round;
        (planner, round) = match planning.await {
            Ok(planned) => planned,
            Err(error) => {
                // A plan that panics must not stop all others, so everything is planned again.
                tracing::error!(%error, "the orchestrator failed; it starts again");
                tokio::time::sleep(Duration::from_secs(1)).await;
                follower = manager.replica().follow();
                planner = Planner::new(manager.clone());
                continue;
            }
        };
        let took = started.elapsed();
        manager.counters().round(took);
        let Round { packs, quiet, more } = round;
        let nothing = packs.is_empty() && quiet.is_empty() && !more;
        if !packs.is_empty() {
            let committed = join_all(packs.into_iter().map(|pack| commit(&manager, term, pack)));
            for (keys, outcome) in committed.await {
                for key in keys {
                    settle(&mut planner, &mut refused, key, outcome);
                }
            }
        }
        // Waits for reports that are being written, and then plans again with them.
        join_all(quiet).await;
        if took > SHORT_ROUND {
            let rest = match nothing {
                true => (took * IDLE_REST_FACTOR).min(MAX_IDLE_REST),
                false => took.min(MAX_REST),
            };
            tokio::time::sleep(rest).await;
        }
        if nothing {
            let scale = next_scale.saturating_duration_since(Instant::now());
            let due = until(planner.next_due()).min(scale);
            tokio::select! {
                changed = version.changed() => if changed.is_err() { return },
                // The sender lives as long as the manager.
                _ = progress.changed(), if planner.waits_for_nodes() => {}
                () = tokio::time::sleep(due) => {}
            }
        }
    }
}

/// What became of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Done,
    /// Another change came first: plan again.
    Overtaken,
    /// It could not be committed, so it is planned again after a delay.
    Failed,
}

fn settle(planner: &mut Planner, refused: &mut BTreeMap<Key, u32>, key: Key, outcome: Outcome) {
    if outcome == Outcome::Done {
        refused.remove(&key);
        planner.mark_dirty(key);
        return;
    }
    let times = refused.entry(key.clone()).or_default();
    *times += 1;
    if outcome == Outcome::Overtaken && *times == 1 {
        planner.mark_dirty(key);
    } else {
        let pause = MIN_BACKOFF_MS << (*times).min(10);
        planner.mark_dirty_at(key, now_ms() + pause.min(MAX_BACKOFF_MS));
    }
}

/// Commits a plan in steps. Later steps depend on earlier ones.
async fn commit(manager: &Manager, term: u64, pack: Pack) -> (Vec<Key>, Outcome) {
    let started = Instant::now();
    for changes in pack.steps {
        let count = changes.len();
        match manager.propose(term, changes).await {
            Ok(reply) => {
                let Some(refusal) = reply.refusal else {
                    manager.counters().committed(count, started.elapsed());
                    continue;
                };
                manager.counters().refused();
                let outcome = match refusal.kind() {
                    RefusalKind::Overtaken | RefusalKind::Missing => {
                        tracing::debug!(%refusal, "a plan was overtaken");
                        Outcome::Overtaken
                    }
                    RefusalKind::Fenced => Outcome::Failed,
                    RefusalKind::Exists | RefusalKind::Invalid => {
                        tracing::warn!(%refusal, "a plan was refused; it is made again");
                        Outcome::Failed
                    }
                };
                return (pack.keys, outcome);
            }
            Err(status) => {
                tracing::debug!(error = status.message(), "a plan was not committed");
                return (pack.keys, Outcome::Failed);
            }
        }
    }
    (pack.keys, Outcome::Done)
}

/// How long until a time of the clock.
fn until(at_ms: Option<i64>) -> Duration {
    const MAX_SLEEP: Duration = Duration::from_secs(3600);
    at_ms.map_or(MAX_SLEEP, |at_ms| {
        let wait = u64::try_from(at_ms - now_ms()).unwrap_or(0);
        Duration::from_millis(wait).min(MAX_SLEEP)
    })
}
