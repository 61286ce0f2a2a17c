//! The stream that feeds a dashboard: everything once, then what has changed.

mod details;
mod summaries;
pub(super) mod tasks;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, Hash, RandomState};
use std::time::{Duration, Instant};

use api::v1::Overview;
use diagnosis::Problem;
use model::http::Site;
use spec::Timestamp;
use store::{Event, EventObject, View};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

pub(super) use details::{Audience, details};

use super::problems::{Problems, status_of};
use super::{certificates, diagnose, node_view, volumes};
use crate::clock::now;
use crate::manager::Manager;

/// How often nodes and unsettled services are summarized again: usage, reachability and time change
/// without events.
const REFRESH: Duration = Duration::from_secs(2);
/// The minimum pause between two messages. Changes of that time are sent together.
const MIN_PAUSE: Duration = Duration::from_millis(50);
/// A pause is at least this many times as long as the work before it, so that a large cluster
/// doesn't keep its leader busy.
const PAUSE_FACTOR: u32 = 4;
/// How long the first message waits for the findings. Otherwise they come with a later one.
const FINDINGS_TIMEOUT: Duration = Duration::from_millis(80);

/// Streams the overview.
pub(super) async fn watch(
    manager: &Manager,
) -> Result<ReceiverStream<Result<Overview, Status>>, Status> {
    manager.read().await?;
    manager
        .dispatcher()
        .findings()
        .refresh(FINDINGS_TIMEOUT)
        .await;
    let manager = manager.clone();
    let (sender, receiver) = mpsc::channel(1);
    tokio::spawn(async move { send_changes(&manager, &sender).await });
    Ok(ReceiverStream::new(receiver))
}

/// Returns when the client is gone, or the manager stops or loses its quorum.
async fn send_changes(manager: &Manager, sender: &mpsc::Sender<Result<Overview, Status>>) {
    let mut follower = manager.replica().follow();
    let mut version = manager.replica().version();
    let mut sent = Sent::default();
    let mut problems = Problems::default();
    let mut refreshed: Option<Instant> = None;
    let mut branches = BTreeMap::new();
    // Summarize only when there is room, so that a slow client gets fewer messages and no stale
    // ones.
    while let Ok(permit) = sender.reserve().await {
        // A leader that is cut off doesn't learn that it has a successor.
        if let Err(status) = manager.leader(Duration::ZERO, false).await {
            return permit.send(Err(status));
        }
        let started = Instant::now();
        version.borrow_and_update();
        let (view, batches) = follower.take();
        let mut message = Overview {
            complete: refreshed.is_none(),
            now_ms: now().as_millis(),
            requests: manager.dispatcher().requests().recent(),
            ..Overview::default()
        };
        let mut changed = batches
            .filter(|_| !message.complete)
            .and_then(|batches| changed_services(batches.iter().flat_map(|batch| batch.iter())));
        // No event announces a new follower.
        let earlier_branches = std::mem::replace(&mut branches, followed_branches(&view));
        changed = changed.filter(|_| earlier_branches == branches);
        if changed.is_none() || refreshed.is_some_and(|at| at.elapsed() >= REFRESH) {
            refreshed = Some(started);
            let before = std::mem::replace(&mut problems, Problems::of(&view, manager));
            sent.add_nodes_and_lists(manager, &view, &problems, &mut message);
            changed = changed
                .filter(|_| before.is_same(&problems))
                .map(|ids| &(&ids | &sent.unsettled) | &changed_by_traffic(manager, &view));
        }
        let services = changed.unwrap_or_else(|| {
            let existing = view.services().iter().map(|service| &service.id);
            existing.chain(sent.services.keys()).cloned().collect()
        });
        for id in services {
            sent.add_service(manager, &view, &problems, id, &mut message);
            tokio::task::consume_budget().await;
        }
        if std::mem::take(&mut sent.has_new_problems) || message.complete {
            let of_services = sent.service_problems.values().flatten();
            let all = sent.node_problems.iter().chain(of_services);
            let mut list: Vec<Problem> = all.cloned().collect();
            diagnose::causes::attribute(&view, &mut list);
            message.problems = Some(list.into_iter().collect());
        }
        permit.send(Ok(message));
        tokio::time::sleep(MIN_PAUSE.max(started.elapsed() * PAUSE_FACTOR)).await;
        let refresh = refreshed.unwrap_or(started) + REFRESH;
        if let Ok(Err(_)) = tokio::time::timeout_at(refresh.into(), version.changed()).await {
            return;
        }
    }
}

/// Returns the reference that each follower follows, by the name of its application.
fn followed_branches(view: &View) -> BTreeMap<String, String> {
    let followers = view.following().into_iter().flat_map(|all| &all.followers);
    followers
        .map(|(name, follower)| (name.clone(), follower.spec.reference.clone()))
        .collect()
}

/// Returns the IDs of the services with probes or with a problem that no event announces.
fn changed_by_traffic(manager: &Manager, view: &View) -> BTreeSet<String> {
    let now = now();
    view.services()
        .iter()
        .filter(|service| {
            Site::is_served(&service.spec)
                || !diagnose::traffic::check(manager, view, service, now).is_empty()
        })
        .map(|service| service.id.clone())
        .collect()
}

/// The IDs of the services that events concern; `None` if they may concern everything.
fn changed_services<'a>(events: impl Iterator<Item = &'a Event>) -> Option<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    for event in events {
        match &event.object {
            EventObject::Task(task) => ids.insert(task.service_id.clone()),
            EventObject::Service(service) => ids.insert(service.id.clone()),
            EventObject::Node(_) | EventObject::Stack(_) => return None,
            _ => continue,
        };
    }
    Some(ids)
}

/// Hashes of summaries, by ID.
type Hashes = HashMap<String, u64>;

/// The hashes of all summaries that a client was sent.
#[derive(Default)]
struct Sent {
    hasher: RandomState,
    /// The hashes of the nodes, the volumes and the certificates.
    nodes: Hashes,
    /// The hashes of each service and its tasks, by service ID.
    services: HashMap<String, Hashes>,
    /// The IDs of the services whose summaries may change without an event.
    unsettled: BTreeSet<String>,
    /// The problems of the nodes and of the cluster as a whole.
    node_problems: Vec<Problem>,
    /// The problems of each service, by service ID.
    service_problems: BTreeMap<String, Vec<Problem>>,
    /// Whether the problems have changed since they were sent.
    has_new_problems: bool,
}

impl Sent {
    fn add_nodes_and_lists(
        &mut self,
        manager: &Manager,
        view: &View,
        problems: &Problems,
        message: &mut Overview,
    ) {
        let mut diff = Diff::new(&self.hasher, std::mem::take(&mut self.nodes));
        let mut entries = Vec::new();
        let mut shown = Vec::new();
        for node in view.nodes().iter() {
            let live = node_view::live(node, problems, manager);
            let own = diagnose::of_node(manager, view, node, &live, problems);
            let summary =
                summaries::node(view, node, &live, &diagnose::sentences(&own), live.usage);
            message.nodes.extend(diff.changed(&node.id, summary));
            entries.extend(own);
            shown.push(live);
        }
        diagnose::add_of_cluster(&mut entries, view, &shown);
        self.has_new_problems |= entries != self.node_problems;
        self.node_problems = entries;
        for volume in volumes::summaries(view) {
            message
                .volumes
                .extend(diff.changed(&volume.id.clone(), volume));
        }
        for certificate in certificates::summaries(view) {
            message
                .certificates
                .extend(diff.changed(&certificate.id.clone(), certificate));
        }
        self.nodes = diff.finish(message);
    }

    fn add_service(
        &mut self,
        manager: &Manager,
        view: &View,
        problems: &Problems,
        id: String,
        message: &mut Overview,
    ) {
        let mut diff = Diff::new(&self.hasher, self.services.remove(&id).unwrap_or_default());
        self.unsettled.remove(&id);
        let earlier = self.service_problems.remove(&id).unwrap_or_default();
        let Some(service) = view.services().get(&id) else {
            self.has_new_problems |= !earlier.is_empty();
            diff.finish(message);
            return;
        };
        let now = Timestamp::from_millis(message.now_ms);
        let status = status_of(view, service, now, problems);
        let requests = manager.dispatcher().requests().of_update(service);
        let shown = tasks::shown(view, service, now);
        let entries = diagnose::of_service(
            manager,
            view,
            service,
            &status,
            shown.problem,
            problems,
            now,
        );
        let mut summary = summaries::service(
            view,
            service,
            &status,
            &diagnose::sentences(&entries),
            requests,
            now,
        );
        summary.sites = diagnose::pages::states(manager, view, service);
        if !entries.is_empty() || !summaries::is_settled(&status, &summary, &shown.tasks) {
            self.unsettled.insert(id.clone());
        }
        self.has_new_problems |= entries != earlier;
        if !entries.is_empty() {
            self.service_problems.insert(id.clone(), entries);
        }
        message.services.extend(diff.changed(&id, summary));
        for task in shown.tasks {
            message.tasks.extend(diff.changed(&task.id.clone(), task));
        }
        self.services.insert(id, diff.finish(message));
    }
}

/// Compares a group of summaries with what was sent of it.
struct Diff<'a> {
    hasher: &'a RandomState,
    before: Hashes,
    now: Hashes,
}

impl<'a> Diff<'a> {
    fn new(hasher: &'a RandomState, before: Hashes) -> Self {
        let now = Hashes::with_capacity(before.len());
        Diff {
            hasher,
            before,
            now,
        }
    }

    /// The summary, if it must be sent.
    fn changed<T: Hash>(&mut self, id: &str, summary: T) -> Option<T> {
        let hash = self.hasher.hash_one(&summary);
        self.now.insert(id.to_owned(), hash);
        (self.before.remove(id) != Some(hash)).then_some(summary)
    }

    /// Adds what was not seen again to the removals.
    fn finish(self, message: &mut Overview) -> Hashes {
        message.removed.extend(self.before.into_keys());
        self.now
    }
}
