//! Asks the nodes for their request counters, and shows them to the trials of updates.

use std::time::Duration;

use api::v1::CountRequestsReply;
use model::Node;
use model::http::Site;
use orchestrator::pages;
use orchestrator::trials::{self, Trials};
use store::Change;
use tokio::time::{Instant, sleep};
use tonic::Status;

use crate::manager::Manager;

/// The pause between two looks at the updates.
const TRIAL_PAUSE: Duration = Duration::from_millis(400);
/// In a large cluster, probes from all nodes would be a load test.
const MAX_PROBING_NODES: usize = 7;
/// How long a node has to report its counters.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
const MAINTENANCE_PAUSE: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs the trials of updates, and notes their progress in the rollouts. The orchestrator then goes
/// on, or rolls back.
pub(super) async fn judge_updates(manager: Manager) {
    let mut trials = Trials::default();
    let mut version = manager.replica().version();
    loop {
        sleep(TRIAL_PAUSE).await;
        version.borrow_and_update();
        if !choose_probes(&manager) {
            if version.changed().await.is_err() {
                return;
            }
            continue;
        }

        refresh(&manager).await;
        let changes = {
            let view = manager.replica().view();
            let counts = manager.dispatcher().requests();
            trials.look(&view, &counts.answers, crate::clock::now())
        };
        // The store refuses a change if the service has changed since. The next look repeats it.
        for change in changes {
            if let Err(status) = manager.change("", |_| Ok(vec![change.clone()])).await {
                let error = status.message();
                tracing::debug!(error, "can't note the progress of a trial");
            }
        }
    }
}

/// Chooses the sites that are probed in the next round. Returns whether any update is judged.
pub(super) fn choose_probes(manager: &Manager) -> bool {
    let view = manager.replica().view();
    let sites = trials::sites_to_probe(&view, crate::clock::now());
    let is_needed = !sites.is_empty() || trials::judged(&view).next().is_some();
    let nodes = view.nodes().iter();
    let nodes = nodes.filter(|node| node.status.gets_traffic() && !node.pending);

    let mut counts = manager.dispatcher().requests();
    counts.probed_sites = sites;
    counts.probing_nodes = nodes
        .take(MAX_PROBING_NODES)
        .map(|node| node.id.clone())
        .collect();
    is_needed
}

/// Drops the counts that are no longer needed, and stores what the routine probes have taught, for
/// as long as this manager leads.
pub(super) async fn maintain(manager: Manager) {
    loop {
        sleep(MAINTENANCE_PAUSE).await;
        let changes: Vec<Change> = {
            let view = manager.replica().view();
            let now = crate::clock::now();
            let mut counts = manager.dispatcher().requests();
            counts.prune(&view, now);

            view.services()
                .iter()
                .filter_map(|service| {
                    pages::learn(&view, service, &counts.page_probes(service, now))
                })
                .collect()
        };

        // The store refuses a change if the service has changed since. The next round repeats it.
        for change in changes {
            if let Err(status) = manager.change("", |_| Ok(vec![change.clone()])).await {
                tracing::debug!(
                    error = status.message(),
                    "can't store the usual page of a site"
                );
            }
        }
    }
}

/// The requests that the services of a stack have had until now.
pub(crate) async fn count(manager: &Manager, stack: &str) -> Result<CountRequestsReply, Status> {
    let view = manager.read().await?;
    let services = view
        .stacks()
        .named(stack)
        .into_iter()
        .flat_map(|stack| view.services_of(&stack.id));
    let sites: Vec<_> = services
        .filter(|service| Site::is_served(&service.spec))
        .collect();
    let silent_nodes = if sites.is_empty() {
        Vec::new()
    } else {
        refresh(manager).await
    };
    let counts = manager.dispatcher().requests();
    let services = sites
        .iter()
        .filter_map(|site| Some((site.id.clone(), *counts.totals.get(&site.id)?)));
    let waiting = counts
        .waiting
        .values()
        .flat_map(|node| sites.iter().filter_map(|site| node.get(&site.spec.name)));
    Ok(CountRequestsReply {
        waiting: waiting.copied().fold(0, u64::saturating_add),
        services: services.collect(),
        silent_nodes,
    })
}

/// Learns of the transfers since the last heartbeats, before a stop that no trial precedes.
pub(crate) async fn refresh_transfers(manager: &Manager) {
    let has_sites = !manager.dispatcher().requests().answers.is_empty();
    if has_sites {
        refresh(manager).await;
    }
}

/// Asks all nodes for their counters. Returns the names of those that have not answered in time.
pub(super) async fn refresh(manager: &Manager) -> Vec<String> {
    let rounds = manager.dispatcher().count_round();
    let deadline = Instant::now() + REPORT_TIMEOUT;
    rounds.send_modify(|round| *round += 1);
    let round = *rounds.borrow();
    let view = manager.replica().view();
    let mut silent: Vec<&Node> = view.nodes().iter().map(AsRef::as_ref).collect();
    while silent.iter().any(|node| node.status.gets_traffic()) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        let counts = manager.dispatcher().requests();
        silent.retain(|node| counts.rounds.get(&node.id) < Some(&round));
    }
    silent
        .iter()
        .map(|node| node.description.hostname.clone())
        .collect()
}
