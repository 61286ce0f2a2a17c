//! Tasks of the leader. They start when this manager leads *and* has applied everything that was
//! committed before, and end when it no longer leads. Proposals carry the term, so that late ones
//! are void.

pub(crate) mod certificates;
mod deployments;
mod exposure;
mod findings;
pub(crate) mod gossip;
mod images;
mod membership;
mod nodes;
mod orchestrate;
pub(crate) mod requests;
mod root;
mod silence;
mod suspicion;
mod volumes;

use std::time::{Duration, Instant};

use crate::background::Background;
use crate::dispatcher::{self, LastRuns, Measurements, RequestCounts};
use crate::manager::Manager;

pub(crate) use nodes::{note_memory, set_unreachable};
pub(crate) use suspicion::is_there;

/// How often it looks even if nothing has changed.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Looks may be so much late before that counts.
const MAX_DELAY: Duration = Duration::from_millis(250);

/// Leads whenever it is this manager's turn.
pub(crate) async fn lead(manager: Manager) {
    let mut leadership = manager.consensus().leadership();
    loop {
        let now = *leadership.borrow_and_update();
        if now.is_self {
            // Without this barrier, the first replies could miss changes that the previous leader
            // has acknowledged.
            if manager.consensus().read_barrier().await.is_ok() {
                let leader_term = LeaderTerm::begin(&manager, now.term);
                // These end with the term, because their state in memory belongs to it.
                let mut works = Background::default();
                works.spawn(dispatcher::notify_streams(manager.clone()));
                works.spawn(dispatcher::write(manager.clone(), now.term));
                works.spawn(orchestrate::orchestrate(manager.clone(), now.term));
                works.spawn(images::keep(manager.clone()));
                works.spawn(certificates::maintain(manager.clone()));
                works.spawn(requests::judge_updates(manager.clone()));
                works.spawn(deployments::run_releases(manager.clone()));
                works.spawn(findings::make_when_wanted(manager.clone()));
                works.spawn(requests::maintain(manager.clone()));
                works.spawn(crate::backup::scheduled::follow_schedule(manager.clone()));
                works.spawn(exposure::record(manager.clone()));
                works.spawn(volumes::follow(manager.clone()));
                works.spawn(volumes::fence(manager.clone(), now.term));
                let mut silence = silence::SilentManagers::default();
                let mut key_rotation = gossip::KeyRotation::default();
                manager.ready_term().send_replace(now.term);
                while !leadership.has_changed().unwrap_or(true) || same(&mut leadership, now) {
                    let started = Instant::now();
                    tokio::select! {
                        _ = leadership.changed() => if !same(&mut leadership, now) { break },
                        () = tokio::time::sleep(CHECK_INTERVAL) => {}
                    }
                    let late = started.elapsed().saturating_sub(CHECK_INTERVAL);
                    if late > MAX_DELAY {
                        tracing::debug!(?late, "this manager is overloaded");
                        manager.sessions().add_time(late);
                    }
                    silence.look(&manager.status());
                    run_checks(&manager, &mut key_rotation).await;
                }
                drop(works);
                drop(leader_term);
                continue;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
            continue;
        }
        if leadership.changed().await.is_err() {
            return;
        }
    }
}

/// The time in which this manager leads. It ends when this is dropped, also when the manager stops,
/// so that waiting callers get a reply.
struct LeaderTerm<'a> {
    manager: &'a Manager,
    term: u64,
}

impl<'a> LeaderTerm<'a> {
    fn begin(manager: &'a Manager, term: u64) -> Self {
        tracing::info!(term, "this manager leads");
        begin(manager);
        LeaderTerm { manager, term }
    }
}

impl Drop for LeaderTerm<'_> {
    fn drop(&mut self) {
        end(self.manager);
        tracing::info!(term = self.term, "this manager no longer leads");
    }
}

fn same(
    leadership: &mut tokio::sync::watch::Receiver<consensus::Leadership>,
    term: consensus::Leadership,
) -> bool {
    *leadership.borrow_and_update() == term
}

/// Takes over the nodes: they have to register again, and get time to do so.
fn begin(manager: &Manager) {
    let view = manager.replica().view();
    let period = view
        .cluster()
        .map_or(5000, |cluster| cluster.spec.node_heartbeat_ms);
    let known = nodes::present(&view);
    manager.sessions().begin(
        Duration::from_millis(u64::from(period)),
        known,
        Instant::now(),
    );
    forget(manager);
    dispatcher::rebuild_topology(manager, &view);
    dispatcher::publish_cluster_info(manager, &view);
    volumes::publish_orders(manager);
    manager.dispatcher().storage().update(&view);
}

/// Ends all sessions, and forgets what nodes have reported. Nodes will find the next leader.
fn end(manager: &Manager) {
    manager.sessions().end();
    forget(manager);
}

/// Nodes will report this again.
fn forget(manager: &Manager) {
    manager.peers().forget_moves();
    manager.dispatcher().reports().clear();
    manager.dispatcher().usages().clear();
    *manager.dispatcher().measurements() = Measurements::default();
    *manager.dispatcher().requests() = RequestCounts::default();
    *manager.dispatcher().last_runs() = LastRuns::default();
    manager.images().inventories().clear();
}

/// Runs all periodic checks. What fails is retried next time.
async fn run_checks(manager: &Manager, key_rotation: &mut gossip::KeyRotation) {
    let view = manager.replica().view();
    manager.dispatcher().storage().update(&view);
    let outcomes = [
        ("mark silent nodes", nodes::mark_silent(manager).await),
        (
            "keep the group as the cluster wants it",
            membership::keep(manager).await,
        ),
        (
            "mark nodes that are cut off",
            nodes::mark_cut_off(manager).await,
        ),
        ("rotate the root", root::finish(manager).await),
        ("raise the feature level", root::level(manager).await),
        ("change the gossip's key", key_rotation.keep(manager).await),
    ];
    for (what, outcome) in outcomes {
        if let Err(status) = outcome {
            tracing::debug!(what, error = status.message(), "not now");
        }
    }
}
