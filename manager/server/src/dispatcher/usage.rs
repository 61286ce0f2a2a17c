//! Resource usage of tasks and hosts, which nodes report with their heartbeats. Kept in memory
//! only, for the autoscaler and for people.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api::v1::{NodeUsage, TaskUsage};
use orchestrator::autoscale::Usage;
use orchestrator::stack::MemoryUse;
use store::View;

/// Older reports are ignored.
const MAX_AGE: Duration = Duration::from_secs(30);

/// What tasks and nodes use, by ID.
#[derive(Default)]
pub(crate) struct Usages {
    tasks: BTreeMap<String, TaskReports>,
    nodes: BTreeMap<String, (NodeUsage, Instant)>,
}

/// What was reported of a task, and when.
#[derive(Default)]
struct TaskReports {
    /// The last report of the task's own node.
    own: Option<(TaskUsage, Instant)>,
    /// Requests per second that the nodes' proxies send to the task.
    requests: BTreeMap<String, (f64, Instant)>,
}

impl Usages {
    /// Stores a node's report: usage of its own tasks, and the requests that it sends to tasks on
    /// any node.
    pub(crate) fn put(&mut self, view: &View, node_id: &str, reported: &[TaskUsage], now: Instant) {
        for usage in reported {
            let Some(task) = view.tasks().get(&usage.task_id) else {
                continue;
            };
            let known = self.tasks.entry(task.id.clone()).or_default();
            if task.node_id == node_id {
                known.own = Some((usage.clone(), now));
            }
            let rate = usage.requests_per_second;
            if rate.is_finite() && rate > 0.0 {
                known.requests.insert(node_id.to_owned(), (rate, now));
            } else {
                known.requests.remove(node_id);
            }
        }
    }

    /// What the tasks of a service use now.
    pub(crate) fn of(
        &self,
        view: &View,
        service_id: &str,
        now: Instant,
    ) -> BTreeMap<String, Usage> {
        view.tasks_of(service_id)
            .filter_map(|task| self.of_task(&task.id, now))
            .map(|reported| {
                let usage = Usage {
                    cpus: reported.cpus,
                    memory_bytes: reported.memory_bytes,
                    requests_per_second: reported.requests_per_second,
                };
                (reported.task_id, usage)
            })
            .collect()
    }

    /// The current usage of a task; `None` if its node hasn't reported it recently.
    pub(crate) fn of_task(&self, task_id: &str, now: Instant) -> Option<TaskUsage> {
        let reported = self.tasks.get(task_id)?;
        let is_fresh = |at: &Instant| now.duration_since(*at) < MAX_AGE;
        let (own, _) = reported.own.as_ref().filter(|(_, at)| is_fresh(at))?;
        let requests = reported.requests.values().filter(|(_, at)| is_fresh(at));
        Some(TaskUsage {
            requests_per_second: requests.map(|(rate, _)| rate).sum(),
            ..own.clone()
        })
    }

    /// Stores the usage of a node's host.
    pub(crate) fn put_node(&mut self, node_id: &str, usage: NodeUsage, now: Instant) {
        self.nodes.insert(node_id.to_owned(), (usage, now));
    }

    /// The current usage of a node's host; `None` if it hasn't reported it recently.
    pub(crate) fn of_node(&self, node_id: &str, now: Instant) -> Option<NodeUsage> {
        let (usage, at) = self.nodes.get(node_id)?;
        (now.duration_since(*at) < MAX_AGE).then_some(*usage)
    }

    /// Returns the memory that the tasks use and the nodes have left.
    pub(crate) fn memory(&self, now: Instant) -> MemoryUse {
        let of_task = |id: &String| Some((id.clone(), self.of_task(id, now)?.memory_bytes));
        let of_node =
            |id: &String| Some((id.clone(), self.of_node(id, now)?.memory_headroom_bytes?));
        MemoryUse {
            tasks: self.tasks.keys().filter_map(of_task).collect(),
            headroom: self.nodes.keys().filter_map(of_node).collect(),
        }
    }

    /// A task or a node is gone.
    pub(crate) fn forget(&mut self, id: &str) {
        self.tasks.remove(id);
        self.nodes.remove(id);
    }

    /// Forgets all reports, for when another leader begins.
    pub(crate) fn clear(&mut self) {
        *self = Usages::default();
    }
}

#[cfg(test)]
mod tests {
    use model::{Service, Task};
    use store::{Change, State, Transaction};

    use super::*;

    fn reported(task: &str, cpus: f64, rate: f64) -> TaskUsage {
        TaskUsage {
            task_id: task.to_owned(),
            cpus,
            memory_bytes: 1,
            requests_per_second: rate,
            ..TaskUsage::default()
        }
    }

    #[test]
    fn requests_from_all_nodes_are_added_to_what_its_own_node_tells_of_a_task() {
        let mut service = Service {
            id: "web".to_owned(),
            ..Service::default()
        };
        service.spec.name = "web".to_owned();
        let task = Task {
            id: "t".to_owned(),
            service_id: "web".to_owned(),
            node_id: "n1".to_owned(),
            ..Task::default()
        };
        let mut view = State::default();
        view.advance(1, 1);
        view.apply(Transaction {
            changes: vec![Change::create(service), Change::create(task)],
            ..Transaction::default()
        });
        let mut usages = Usages::default();
        let started = Instant::now();
        let mut check = |at_s: u64, node: &str, usage: TaskUsage, expected: Option<(f64, f64)>| {
            let now = started + Duration::from_secs(at_s);
            usages.put(&view, node, &[usage], now);
            let found = usages.of(&view, "web", now);
            let found = found
                .get("t")
                .map(|usage| (usage.cpus, usage.requests_per_second));
            assert_eq!(found, expected, "{node} at {at_s}");
        };
        check(0, "n2", reported("t", 0.0, 5.0), None);
        check(1, "n1", reported("t", 0.5, 2.0), Some((0.5, 7.0)));
        check(2, "n2", reported("t", 0.0, 6.0), Some((0.5, 8.0)));
        check(3, "n3", reported("t", 0.0, f64::NAN), Some((0.5, 8.0)));
        check(4, "n2", reported("t", 0.0, 0.0), Some((0.5, 2.0)));
        check(30, "n2", reported("t", 0.0, 1.0), Some((0.5, 3.0)));
        check(31, "n2", reported("gone", 0.0, 1.0), None);
        check(32, "n1", reported("t", 0.25, 0.0), Some((0.25, 1.0)));
    }
}
