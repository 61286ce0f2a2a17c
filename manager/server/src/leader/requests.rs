//! Asks the nodes for their request counters, and compares the old and new tasks of updates.

use std::collections::BTreeMap;
use std::time::Duration;

use api::v1::CountRequestsReply;
use model::http::Site;
use model::{Node, RolloutState, Service};
use orchestrator::rollout::errors::Requests;
use orchestrator::stack::SiteCount;
use store::{Change, View};
use tokio::time::{Instant, sleep};
use tonic::Status;

use crate::manager::Manager;

const INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Notes in a rollout that its tasks answer worse. The orchestrator then rolls it back.
pub(super) async fn judge_updates(manager: Manager) {
    loop {
        sleep(INTERVAL).await;
        if watched(&manager.replica().view()).next().is_none() {
            continue;
        }
        refresh(&manager).await;
        let judge = |(service, margin): (&Service, u32)| {
            let comparison = manager
                .dispatcher()
                .requests()
                .revisions
                .compare(&service.id, service.rollout.as_ref()?)?;
            let regression = comparison.regression(margin)?;
            let mut judged = service.clone();
            judged.rollout.as_mut()?.regression = regression;
            Some(Change::update(judged))
        };
        if let Err(status) = manager
            .change("", |view| Ok(watched(view).filter_map(judge).collect()))
            .await
        {
            tracing::debug!(
                error = status.message(),
                "can't note that an update fails requests"
            );
        }
    }
}

/// The sites that are being updated, each with its error margin.
fn watched(view: &View) -> impl Iterator<Item = (&Service, u32)> {
    view.services().iter().filter_map(|service| {
        service.rollout.as_ref().filter(|rollout| {
            rollout.state() == RolloutState::Updating && rollout.regression.is_empty()
        })?;
        Some((
            &**service,
            Site::served(&service.spec).first()?.rules.error_margin,
        ))
    })
}

/// Drops the counts that are no longer needed, for as long as this manager leads.
pub(super) async fn forget_old_counts(manager: Manager) {
    loop {
        tokio::time::sleep(Duration::from_secs(5)).await;
        let view = manager.replica().view();
        manager
            .dispatcher()
            .requests()
            .prune(&view, crate::clock::now());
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

/// Returns the requests that the nodes have reported until now, by service ID.
pub(super) fn site_counts(manager: &Manager, view: &View) -> BTreeMap<String, SiteCount> {
    let counts = manager.dispatcher().requests();
    let mut sites = BTreeMap::<String, SiteCount>::new();
    for (id, count) in &counts.totals {
        sites.entry(id.clone()).or_default().ended = Requests {
            total: count.total,
            failed: count.failed,
        };
    }
    for (name, waiting) in counts.waiting.values().flatten() {
        if let Some(service) = view.services().named(name) {
            let site = sites.entry(service.id.clone()).or_default();
            site.waiting = site.waiting.saturating_add(*waiting);
        }
    }
    sites
}

/// Asks all nodes for their counters. Returns the names of those that have not answered in time.
pub(super) async fn refresh(manager: &Manager) -> Vec<String> {
    let rounds = manager.dispatcher().count_round();
    let deadline = Instant::now() + INTERVAL;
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
