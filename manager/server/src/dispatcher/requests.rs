//! Counts the requests that the nodes' HTTP proxies answer: those of the last five minutes, and
//! those of each update. Pure.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use api::v1::{RequestCount, ServiceRequests};
use diagnosis::hints::Hints;
use diagnosis::requests::Count;
use model::{PageProbes, Service};
use orchestrator::trials::TaskResponses;
use spec::Timestamp;
use store::View;

use super::sites::SiteHistories;

const WINDOW: Duration = Duration::from_mins(5);
/// Counts of the window are added up in steps of this length.
const STEP: Duration = Duration::from_secs(5);
/// Nodes report a request up to two heartbeats after it was answered. So long after its end,
/// reports still count for an update.
const REPORT_DELAY: Duration = Duration::from_secs(10);

/// Routine probes say nothing about a site if their node has not confirmed them for this long.
const MAX_PROBE_AGE: Duration = Duration::from_mins(1);

/// The routine probes of one node's tasks.
struct NodeProbes {
    reported_at: Timestamp,
    /// By service ID.
    by_service: BTreeMap<String, Vec<PageProbes>>,
}

/// The counts since this manager leads.
#[derive(Default)]
pub(crate) struct RequestCounts {
    /// The last counters of each node, by service name.
    reported: BTreeMap<String, BTreeMap<String, Count>>,
    /// The counts over time, the oldest first.
    steps: VecDeque<RequestCount>,
    /// When the first report came.
    began_at: Option<Timestamp>,
    /// The start of each service's update and its count, by service ID.
    updates: BTreeMap<String, (Timestamp, RequestCount)>,
    /// The total counts, by service ID.
    pub(crate) totals: BTreeMap<String, RequestCount>,
    /// The last round of counting that each node has answered.
    pub(crate) rounds: BTreeMap<String, u64>,
    pub(crate) answers: TaskResponses,
    /// The names of the sites that are to be probed.
    pub(crate) probed_sites: BTreeSet<String>,
    /// The IDs of the nodes that probe them.
    pub(crate) probing_nodes: BTreeSet<String>,
    pub(crate) sites: SiteHistories,
    /// The requests that wait for a task, by node and service name.
    pub(crate) waiting: BTreeMap<String, BTreeMap<String, u64>>,
    /// The patterns in recent requests, by node and service name.
    hints: BTreeMap<String, BTreeMap<String, Hints>>,
    /// By node ID.
    probes: BTreeMap<String, NodeProbes>,
}

impl RequestCounts {
    /// Stores a node's counters. Its first counters of a service that is older than this count are
    /// only a baseline.
    pub(crate) fn put(
        &mut self,
        view: &View,
        node_id: &str,
        counters: &[ServiceRequests],
        now: Timestamp,
    ) {
        let began_at = *self.began_at.get_or_insert(now);
        // A proxy that was too slow for this heartbeat still has its waiting requests.
        if counters.is_empty() {
            return;
        }
        let hints = counters.iter().map(|counter| {
            let hints = Hints {
                lost_files: counter.lost_files,
                lost_sessions: counter.lost_sessions,
            };
            (counter.service.clone(), hints)
        });
        self.hints.insert(node_id.to_owned(), hints.collect());
        self.put_probes(view, node_id, counters, now);
        let waiting = counters.iter().filter(|counter| counter.waiting > 0);
        self.waiting.insert(
            node_id.to_owned(),
            waiting
                .map(|counter| (counter.service.clone(), counter.waiting))
                .collect(),
        );
        for counter in counters {
            let Some(service) = view.services().named(&counter.service) else {
                continue;
            };
            for task in &counter.tasks {
                if let Some(answers) = task.answers
                    && view.tasks().get(&task.task_id).is_some()
                {
                    let by_node = self.answers.entry(task.task_id.clone()).or_default();
                    by_node.insert(node_id.to_owned(), answers);
                }
            }
            self.sites.put(service, node_id, counter, began_at, now);
            let known = self.reported.entry(node_id.to_owned()).or_default();
            let current = Count {
                total: counter.total,
                failed: counter.failed,
            };
            let increase = match known.insert(counter.service.clone(), current) {
                Some(earlier) => current.increase_from(earlier),
                None if service.meta.created_at < began_at => Count::default(),
                None => current,
            };
            self.add(service, increase, now);
        }
    }

    /// A node is only believed about its own tasks.
    fn put_probes(
        &mut self,
        view: &View,
        node_id: &str,
        counters: &[ServiceRequests],
        now: Timestamp,
    ) {
        let mut by_service = BTreeMap::<_, Vec<_>>::new();
        for probes in counters.iter().flat_map(|counter| &counter.probes) {
            if let Some(task) = view.tasks().get(&probes.task_id)
                && task.node_id == node_id
            {
                by_service
                    .entry(task.service_id.clone())
                    .or_default()
                    .push(probes.clone());
            }
        }

        let probes = NodeProbes {
            reported_at: now,
            by_service,
        };
        self.probes.insert(node_id.to_owned(), probes);
    }

    /// Returns the routine probes of a service's tasks.
    pub(crate) fn page_probes(&self, service: &Service, now: Timestamp) -> Vec<PageProbes> {
        self.probes
            .values()
            .filter(|node| node.reported_at.is_within(MAX_PROBE_AGE, now))
            .filter_map(|node| node.by_service.get(&service.id))
            .flatten()
            .cloned()
            .collect()
    }

    fn add(&mut self, service: &Service, increase: Count, now: Timestamp) {
        let zero = RequestCount {
            since_ms: now.as_millis(),
            ..RequestCount::default()
        };
        let is_current =
            |step: &RequestCount| Timestamp::from_millis(step.since_ms).is_within(STEP, now);
        if !self.steps.back().is_some_and(is_current) {
            self.steps.push_back(zero);
        }
        let is_counted = |rollout: &&model::Rollout| {
            rollout.state().moves()
                || rollout
                    .completed_at
                    .is_some_and(|at| now - at < REPORT_DELAY)
        };
        let update = service.rollout.as_ref().filter(is_counted).map(|rollout| {
            let fresh = (rollout.started_at, zero);
            let update = self.updates.entry(service.id.clone()).or_insert(fresh);
            if update.0 != rollout.started_at {
                *update = fresh;
            }
            &mut update.1
        });
        let all = self.totals.entry(service.id.clone()).or_insert(zero);
        for count in self.steps.back_mut().into_iter().chain(update).chain([all]) {
            count.total = count.total.saturating_add(increase.total);
            count.failed = count.failed.saturating_add(increase.failed);
        }
    }

    /// Forgets old counts, and those of removed nodes and services.
    pub(crate) fn prune(&mut self, view: &View, now: Timestamp) {
        self.steps
            .retain(|step| now.abs_diff(Timestamp::from_millis(step.since_ms)) < WINDOW);
        self.updates
            .retain(|id, _| view.services().get(id).is_some());
        self.totals
            .retain(|id, _| view.services().get(id).is_some());
        self.rounds.retain(|id, _| view.nodes().get(id).is_some());
        self.waiting.retain(|id, _| {
            view.nodes()
                .get(id)
                .is_some_and(|node| node.status.gets_traffic())
        });
        self.hints.retain(|id, _| self.waiting.contains_key(id));
        self.probes.retain(|id, _| self.waiting.contains_key(id));
        self.answers.retain(|task, by_node| {
            by_node.retain(|id, _| self.waiting.contains_key(id));
            view.tasks().get(task).is_some()
        });
        self.sites.prune(view);
        self.reported.retain(|id, services| {
            services.retain(|name, _| view.services().named(name).is_some());
            view.nodes().get(id).is_some()
        });
    }

    /// The patterns that any node has seen in the requests of a service.
    pub(crate) fn hints(&self, service: &Service) -> Hints {
        let reported = self
            .hints
            .values()
            .filter_map(|of_node| of_node.get(&service.spec.name));
        reported.copied().fold(Hints::default(), Hints::or)
    }

    /// Returns the names of the sites that a node has to probe.
    pub(crate) fn sites_to_probe(&self, node_id: &str) -> Vec<String> {
        if !self.probing_nodes.contains(node_id) {
            return Vec::new();
        }
        self.probed_sites.iter().cloned().collect()
    }

    /// The requests of the last five minutes; `None` if no proxy has reported in that time.
    pub(crate) fn recent(&self) -> Option<RequestCount> {
        self.steps.iter().copied().reduce(|sum, step| RequestCount {
            total: sum.total.saturating_add(step.total),
            failed: sum.failed.saturating_add(step.failed),
            ..sum
        })
    }

    /// The requests during a service's last update; `None` if no proxy has reported any.
    pub(crate) fn of_update(&self, service: &Service) -> Option<RequestCount> {
        let (started_at, count) = self.updates.get(&service.id)?;
        (service.rollout.as_ref()?.started_at == *started_at).then_some(*count)
    }
}

#[cfg(test)]
mod tests {
    use model::{Node, Rollout};
    use store::{Change, State, Transaction};

    use super::*;

    #[test]
    fn counters_of_nodes_become_counts_of_a_window_and_of_an_update() {
        let mut web = Service {
            id: "id".to_owned(),
            rollout: Some(Rollout::default()),
            ..Service::default()
        };
        web.spec.name = "web".to_owned();
        let node = Node {
            id: "n1".to_owned(),
            ..Node::default()
        };
        let mut view = State::default();
        view.advance(1, 1);
        view.apply(Transaction {
            changes: vec![Change::create(web.clone()), Change::create(node)],
            ..Transaction::default()
        });
        let mut counts = RequestCounts::default();
        assert_eq!(counts.recent(), None);
        let mut check = |at_s: i64, (total, failed), recent: (u64, u64), update: (u64, u64)| {
            let service = "web".to_owned();
            counts.put(
                &view,
                "n1",
                &[ServiceRequests {
                    service,
                    total,
                    failed,
                    ..ServiceRequests::default()
                }],
                Timestamp::from_secs(at_s),
            );
            counts.prune(&view, Timestamp::from_secs(at_s));
            let found = [counts.recent(), counts.of_update(&web)];
            let found = found.map(|count| count.map(|count| (count.total, count.failed)));
            assert_eq!(found, [Some(recent), Some(update)], "at {at_s}");
        };
        // What was answered under an earlier leader doesn't count.
        check(1, (900, 9), (0, 0), (0, 0));
        check(6, (1000, 10), (100, 1), (100, 1));
        // The proxy was restarted.
        check(11, (30, 0), (130, 1), (130, 1));
        check(308, (35, 0), (35, 0), (135, 1));
    }
}
