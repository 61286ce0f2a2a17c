//! Runs the rounds of the orchestrator's [`Planner`], and commits their plans.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::{BoxFuture, join_all};
use orchestrator::autoscale::Usage;
use orchestrator::planner::{Key, Leader, Outcome, Pack, Planner, Round};
use spec::Timestamp;
use store::View;
use store::transaction::RefusalKind;

use crate::clock::now;
use crate::dispatcher::{Claim, covered};
use crate::manager::Manager;

/// How often autoscaling is evaluated.
const SCALE_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum pause after a long round, so that other tasks can run. The pause is as long as the
/// round.
const MAX_REST: Duration = Duration::from_millis(25);
/// How many times as long as a long round without any changes the pause after it is.
const IDLE_REST_FACTOR: u32 = 3;
const MAX_IDLE_REST: Duration = Duration::from_millis(300);
/// After a shorter round, the next one follows at once.
const SHORT_ROUND: Duration = Duration::from_millis(2);

/// Orchestrates until it is stopped. Runs on the leader of this term.
pub(super) async fn orchestrate(manager: Manager, term: u64) {
    let mut follower = manager.replica().follow();
    let mut version = manager.replica().version();
    let mut progress = manager.dispatcher().progress().subscribe();
    let mut planner = Planner::default();
    let mut leader = LeadingManager::new(&manager);
    let mut next_scale = Instant::now() + SCALE_INTERVAL;

    loop {
        version.borrow_and_update();
        progress.borrow_and_update();
        let (view, new_events) = follower.take();
        if new_events.is_none() {
            leader.claims.clear();
        }

        leader.scales = Instant::now() >= next_scale;
        if leader.scales {
            next_scale = Instant::now() + SCALE_INTERVAL;
        }

        let started = Instant::now();
        let planning = manager.raft_runtime().beside(move || {
            let mut acks = covered(&leader.manager, &view);
            acks.note_transfers(&leader.manager.dispatcher().requests().answers);
            let round = planner.round(&mut leader, &view, new_events, &acks, now());
            (planner, leader, round)
        });
        let round;
        (planner, leader, round) = match planning.await {
            Ok(planned) => planned,
            Err(error) => {
                // A plan that panics must not stop all others, so everything is planned again.
                tracing::error!(%error, "the orchestrator failed; it starts again");
                tokio::time::sleep(Duration::from_secs(1)).await;
                follower = manager.replica().follow();
                (planner, leader) = (Planner::default(), LeadingManager::new(&manager));
                continue;
            }
        };
        let took = started.elapsed();
        manager.counters().round(took);

        let Round { packs, more } = round;
        let nothing = packs.is_empty() && !more;
        if !packs.is_empty() {
            let committed = join_all(packs.into_iter().map(|pack| commit(&manager, term, pack)));
            for (keys, outcome) in committed.await {
                for key in keys {
                    if let Key::Service(id) = &key {
                        leader.claims.remove(id);
                    }
                    planner.settle(key, outcome, now());
                }
            }
        }

        // Waits for reports that are being written, and then plans again with them.
        join_all(std::mem::take(&mut leader.writes)).await;
        if took > SHORT_ROUND {
            let rest = if nothing {
                (took * IDLE_REST_FACTOR).min(MAX_IDLE_REST)
            } else {
                took.min(MAX_REST)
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

/// This manager, as the planner sees it.
struct LeadingManager {
    manager: Manager,
    /// Whether autoscaling is due in this round.
    scales: bool,
    /// The claim on the tasks that each service's plan changes. Nodes' reports on them wait until
    /// the plan is committed.
    claims: BTreeMap<String, Claim>,
    /// Reports that have to be written before some services can be planned.
    writes: Vec<BoxFuture<'static, ()>>,
}

impl LeadingManager {
    fn new(manager: &Manager) -> Self {
        LeadingManager {
            manager: manager.clone(),
            scales: false,
            claims: BTreeMap::new(),
            writes: Vec::new(),
        }
    }
}

impl Leader for LeadingManager {
    fn new_id(&mut self) -> String {
        identity::new_id()
    }

    fn usage(&self, view: &View, service_id: &str) -> Option<BTreeMap<String, Usage>> {
        let dispatcher = self.manager.dispatcher();
        self.scales
            .then(|| dispatcher.usages().of(view, service_id, Instant::now()))
    }

    fn hold_reports(&mut self, view: &View, service_id: &str, task_ids: Vec<String>) -> bool {
        // This is kept until the next claim exists, so that no report gets in between.
        let _before = self.claims.remove(service_id);
        if task_ids.is_empty() {
            return true;
        }

        let claim = self.manager.dispatcher().reports().claim(task_ids.clone());
        let is_quiet = claim.is_quiet();
        // Reports that were written after the view was taken would make the plan void.
        let newest = self.manager.replica().view();
        let is_current = is_quiet
            && task_ids.iter().all(|id| {
                let version = |view: &View| view.tasks().get(id).map(|task| task.meta.version);
                version(&newest) == version(view)
            });

        if !is_current {
            self.writes.push(Box::pin(claim.quiet()));
        }
        self.claims.insert(service_id.to_owned(), claim);
        is_current
    }

    fn measure_placement(&self, place: impl FnOnce() -> usize) {
        let started = Instant::now();
        let placed = place();
        self.manager.counters().placed(placed, started.elapsed());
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
                    RefusalKind::Conflict | RefusalKind::Missing => {
                        tracing::debug!(%refusal, "a plan conflicts with a later change");
                        Outcome::Conflict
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
fn until(at: Option<Timestamp>) -> Duration {
    const MAX_SLEEP: Duration = Duration::from_secs(3600);
    at.map_or(MAX_SLEEP, |at| (at - now()).min(MAX_SLEEP))
}
