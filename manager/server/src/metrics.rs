//! The metrics of a manager.
//!
//! | name | kind | labels | what |
//! |---|---|---|---|
//! | `mini_raft_term` | gauge | | the term |
//! | `mini_raft_is_leader` | gauge | | 1 on the leader |
//! | `mini_raft_last_index`, `mini_raft_committed_index`, `mini_raft_applied_index` | gauge | | how far its log reaches, is committed, is applied |
//! | `mini_raft_voters` | gauge | | managers that vote |
//! | `mini_nodes` | gauge | `state` | nodes |
//! | `mini_services` | gauge | | services |
//! | `mini_stacks` | gauge | | stacks |
//! | `mini_tasks` | gauge | `state` | tasks, by the state they are in |
//! | `mini_tasks_pending` | gauge | | tasks that are wanted and have no node |
//! | `mini_tasks_waiting_for_data` | gauge | | tasks that wait because the node with their data can't run them |
//! | `mini_alerts` | gauge | `kind`, `name` | on the leader: the problems of each node and service that `doctor` shows |
//! | `mini_problem` | gauge | `kind`, `name`, `problem` | on the leader: 1 for each kind of problem that a node, a service or the cluster has |
//! | `mini_certificate_problem` | gauge | `service`, `names`, `issuer` | 1 if the certificate of a site needs a person; `certificate ls` says why |
//! | `mini_certificate_end_seconds` | gauge | `service`, `names`, `issuer` | when it expires, or 0 before it is issued: seconds since 1970 (UTC) |
//! | `mini_scheduler_placements_total` | counter | | tasks that were given a node |
//! | `mini_scheduler_seconds_total` | counter | | time spent on that |
//! | `mini_dispatcher_sessions` | gauge | | nodes that have a session with this manager |
//! | `mini_dispatcher_sessions_total` | counter | | sessions that have begun |
//! | `mini_dispatcher_updates_total` | counter | | reports on tasks that came in |
//! | `mini_dispatcher_updates_written_total` | counter | | those that told something new and were written |
//! | `mini_orchestrator_rounds_total` | counter | | rounds of planning |
//! | `mini_orchestrator_round_seconds_total` | counter | | time spent on them |
//! | `mini_orchestrator_commits_total` | counter | | transactions of the orchestrator |
//! | `mini_orchestrator_commit_seconds_total` | counter | | time until they were committed |
//! | `mini_orchestrator_changes_total` | counter | | changes in them |
//! | `mini_orchestrator_refused_total` | counter | | transactions that were refused |
//!
//! What belongs to the leader's work counts on the manager that led at that time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use diagnosis::Subject;
use model::{NodeState, TaskState};
use store::View;
use telemetry::metric::{Metric, encode};

use crate::handlers::subject::{node_subject, service_subject};
use crate::handlers::{certificates, diagnose};
use crate::manager::Manager;

impl Manager {
    /// Returns the manager's current metrics.
    pub fn metrics(&self) -> Vec<Metric> {
        let mut metrics = Vec::new();
        self.add_raft(&mut metrics);
        add_state(&self.replica().view(), &mut metrics);
        self.add_alerts(&mut metrics);
        self.add_work(&mut metrics);
        metrics
    }

    /// Returns the metrics in the text format of Prometheus, version 0.0.4.
    pub fn metrics_text(&self) -> String {
        encode(self.metrics())
    }

    fn add_alerts(&self, metrics: &mut Vec<Metric>) {
        let view = self.replica().view();
        // A host that has joined twice has two nodes of one name.
        let mut counts = BTreeMap::<_, usize>::new();
        let mut problems = BTreeSet::new();
        if self.status().leadership.is_self {
            let nodes = view.nodes().iter().map(|node| node_subject(node));
            let services = view
                .services()
                .iter()
                .map(|service| service_subject(service));
            let labels = |subject: &Subject| {
                let name = subject
                    .object()
                    .map_or(self.cluster_id(), |object| &object.name);
                (subject.noun(), name.to_owned())
            };
            for subject in nodes.chain(services) {
                counts.insert(labels(&subject), 0);
            }
            let all = diagnose::all(self, &view, &BTreeSet::new());
            for problem in all.iter().filter(|problem| problem.needs_action()) {
                let (noun, name) = labels(&problem.subject);
                problems.insert((noun, name.clone(), problem.kind.name().to_owned()));
                *counts.entry((noun, name)).or_default() += 1;
            }
        }

        for (kind, name, problem) in problems {
            let metric = Metric::gauge("mini_problem", "A problem in the cluster.", 1.0);
            metrics.push(
                metric
                    .label("kind", kind)
                    .label("name", name)
                    .label("problem", problem),
            );
        }
        for ((kind, name), count) in counts {
            let metric = Metric::gauge("mini_alerts", "Problems that need a person.", count as f64);
            metrics.push(metric.label("kind", kind).label("name", name));
        }

        for certificate in certificates::summaries(&view) {
            for (name, help, value) in [
                (
                    "mini_certificate_end_seconds",
                    "When a certificate ends; 0 before it is issued.",
                    certificate
                        .ends_at
                        .map_or(0, |time| time.as_secs().unsigned_abs()),
                ),
                (
                    "mini_certificate_problem",
                    "Whether a certificate needs a person.",
                    (!certificate.problem.is_empty()).into(),
                ),
            ] {
                metrics.push(
                    Metric::gauge(name, help, float(value))
                        .label("service", certificate.services.join(","))
                        .label("names", certificate.names.join(","))
                        .label("issuer", &certificate.issuer),
                );
            }
        }
    }

    fn add_raft(&self, metrics: &mut Vec<Metric>) {
        let status = self.status();
        let index = |index: Option<u64>| float(index.unwrap_or(0));
        let mut gauge = |name, help, value| metrics.push(Metric::gauge(name, help, value));
        gauge("mini_raft_term", "The term.", float(status.leadership.term));
        gauge(
            "mini_raft_is_leader",
            "1 on the leader.",
            float(status.leadership.is_self.into()),
        );
        gauge(
            "mini_raft_last_index",
            "How far the log reaches.",
            index(status.last_index),
        );
        gauge(
            "mini_raft_committed_index",
            "How far the log is committed.",
            index(status.committed),
        );
        gauge(
            "mini_raft_applied_index",
            "How far the log is applied.",
            index(status.applied),
        );
        gauge(
            "mini_raft_voters",
            "Managers that vote.",
            float(status.voters() as u64),
        );
    }

    fn add_work(&self, metrics: &mut Vec<Metric>) {
        let counted = self.counters();
        let read = |counter: &AtomicU64| float(counter.load(Ordering::Relaxed));
        let seconds = |counter: &AtomicU64| read(counter) / 1e9;
        let sessions = float(self.sessions().len() as u64);
        metrics.push(Metric::gauge(
            "mini_dispatcher_sessions",
            "Nodes that have a session with this manager.",
            sessions,
        ));
        let mut counter = |name, help, value| metrics.push(Metric::counter(name, help, value));
        counter(
            "mini_dispatcher_sessions_total",
            "Sessions that have begun.",
            read(&counted.sessions),
        );
        counter(
            "mini_dispatcher_updates_total",
            "Reports on tasks that came in.",
            read(&counted.reported),
        );
        counter(
            "mini_dispatcher_updates_written_total",
            "Reports on tasks that were written.",
            read(&counted.written),
        );
        counter(
            "mini_scheduler_placements_total",
            "Tasks that were given a node.",
            read(&counted.placements),
        );
        counter(
            "mini_scheduler_seconds_total",
            "Time spent on giving tasks nodes.",
            seconds(&counted.placing_ns),
        );
        counter(
            "mini_orchestrator_rounds_total",
            "Rounds of planning.",
            read(&counted.rounds),
        );
        counter(
            "mini_orchestrator_round_seconds_total",
            "Time spent on planning.",
            seconds(&counted.rounds_ns),
        );
        counter(
            "mini_orchestrator_commits_total",
            "Transactions of the orchestrator.",
            read(&counted.commits),
        );
        counter(
            "mini_orchestrator_commit_seconds_total",
            "Time until transactions of the orchestrator were committed.",
            seconds(&counted.commits_ns),
        );
        counter(
            "mini_orchestrator_changes_total",
            "Changes in transactions of the orchestrator.",
            read(&counted.changes),
        );
        counter(
            "mini_orchestrator_refused_total",
            "Transactions of the orchestrator that had a conflict or were refused.",
            read(&counted.refused),
        );
    }
}

/// What the cluster knows, counted.
fn add_state(view: &View, metrics: &mut Vec<Metric>) {
    const NODES: [NodeState; 4] = [
        NodeState::Unknown,
        NodeState::Ready,
        NodeState::Down,
        NodeState::Disconnected,
    ];
    let mut nodes: BTreeMap<NodeState, u64> = NODES.map(|state| (state, 0)).into();
    for node in view.nodes().iter() {
        *nodes.entry(node.status.state()).or_default() += 1;
    }
    for (state, count) in nodes {
        metrics.push(
            Metric::gauge("mini_nodes", "Nodes by state.", float(count)).label("state", state),
        );
    }
    let mut tasks = BTreeMap::<TaskState, u64>::new();
    let mut pending = 0;
    for task in view.tasks().iter() {
        *tasks.entry(task.status.state()).or_default() += 1;
        pending += u64::from(task.node_id.is_empty() && task.is_wanted());
    }
    for (state, count) in tasks {
        metrics.push(
            Metric::gauge("mini_tasks", "Tasks by state.", float(count)).label("state", state),
        );
    }
    let mut gauge = |name, help, count: usize| {
        metrics.push(Metric::gauge(name, help, float(count as u64)));
    };
    gauge(
        "mini_tasks_pending",
        "Tasks that are wanted and have no node.",
        usize::try_from(pending).unwrap_or(usize::MAX),
    );
    let tasks = view.tasks().iter();
    gauge(
        "mini_tasks_waiting_for_data",
        "Tasks that wait because the node with their data can't run them.",
        tasks
            .filter_map(|task| orchestrator::data::wait_of(view, task))
            .count(),
    );
    gauge("mini_services", "Services.", view.services().len());
    gauge("mini_stacks", "Stacks.", view.stacks().len());
}

fn float(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use model::{Node, NodeState, Task, TaskState};
    use store::{Change, State, Transaction};

    use super::{add_state, encode};

    #[test]
    fn the_state_is_encoded_for_prometheus() {
        let mut node = Node {
            id: "n".to_owned(),
            ..Node::default()
        };
        node.status.state = NodeState::Ready.into();
        let task = |id: &str, state: TaskState| {
            let mut task = Task {
                id: id.to_owned(),
                desired_state: TaskState::Running.into(),
                ..Task::default()
            };
            task.status.state = state.into();
            Change::create(task)
        };
        let mut state = State::default();
        state.advance(1, 1);
        let applied = state.apply(Transaction {
            changes: vec![
                Change::create(node),
                task("a", TaskState::Pending),
                task("b", TaskState::Failed),
            ],
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        let mut metrics = Vec::new();
        add_state(&state, &mut metrics);
        let expected = r#"# HELP mini_nodes Nodes by state.
# TYPE mini_nodes gauge
mini_nodes{state="unknown"} 0
mini_nodes{state="ready"} 1
mini_nodes{state="down"} 0
mini_nodes{state="disconnected"} 0
# HELP mini_tasks Tasks by state.
# TYPE mini_tasks gauge
mini_tasks{state="pending"} 1
mini_tasks{state="failed"} 1
# HELP mini_tasks_pending Tasks that are wanted and have no node.
# TYPE mini_tasks_pending gauge
mini_tasks_pending 1
# HELP mini_tasks_waiting_for_data Tasks that wait because the node with their data can't run them.
# TYPE mini_tasks_waiting_for_data gauge
mini_tasks_waiting_for_data 0
# HELP mini_services Services.
# TYPE mini_services gauge
mini_services 0
# HELP mini_stacks Stacks.
# TYPE mini_stacks gauge
mini_stacks 0
"#;
        assert_eq!(encode(metrics), expected);
    }
}
