//! Decides which nodes and services need a person. `doctor`, `why`, the dashboard and the metrics
//! all show these alerts, so none of them can miss what another knows. Pure.

use api::v1::{NodeUsage, NodeView};
use model::reason::{ReasonKind, sentences};
use model::{Availability, Node, NodeState, Service, Task, TaskState};
use orchestrator::rollout::SLOW_MS;
use orchestrator::status::{self, ServiceStatus};
use store::View;

use super::problems::Problems;

/// The alerts of one node or service.
#[derive(Default)]
pub(crate) struct Alerts {
    /// Sentences for people. Their numbers and times change while a problem lasts.
    pub(crate) texts: Vec<String>,
    /// One word for each kind of problem, for metrics and webhooks.
    pub(crate) kinds: Vec<String>,
}

impl Alerts {
    fn add(&mut self, kind: &str, text: String) {
        self.texts.push(text);
        if !self.kinds.iter().any(|known| known == kind) {
            self.kinds.push(kind.to_owned());
        }
    }
}

/// The alerts of a node, each with what to do. `live` is the leader's knowledge of it.
pub(super) fn of_node(
    view: &View,
    node: &Node,
    live: &NodeView,
    usage: Option<NodeUsage>,
) -> Alerts {
    let mut alerts = Alerts::default();
    if let Some(text) = absence(view, node, live) {
        alerts.add("unreachable", text);
    }
    for problem in &live.problems {
        alerts.add("degraded", problem.text.clone());
    }
    let is_nearly_full =
        |usage: &NodeUsage| spec::disk::is_nearly_full(usage.disk_bytes, usage.disk_total_bytes);
    if node.disk_fault().is_some() && !live.problems.is_empty() {
        // Its text is one of the problems above.
        alerts.kinds.push("disk".to_owned());
    }
    if node.disk_fault().is_none() && usage.as_ref().is_some_and(is_nearly_full) {
        alerts.add(
            "disk",
            format!("its disk is nearly full: {}", spec::disk::MAKE_ROOM),
        );
    }
    alerts
}

fn absence(view: &View, node: &Node, live: &NodeView) -> Option<String> {
    let (id, status) = (&node.id, &node.status);
    let is_successor = |other: &Node| {
        other.status.address == status.address && other.status.state() == NodeState::Ready
    };
    Some(match status.state() {
        NodeState::Disconnected => {
            format!("has left the cluster: remove it with `minictl node rm {id}`")
        }
        // A drained worker may be switched off for maintenance. A manager is missing from the
        // quorum.
        _ if node.member.is_none() && node.spec.availability() == Availability::Drain => {
            return None;
        }
        NodeState::Down => match view.nodes().iter().find(|other| is_successor(other)) {
            Some(other) => format!(
                "is down, and its host has joined again as node {}: remove this entry with `minictl node rm {id}`",
                other.id
            ),
            None => format!(
                "is down ({}): start its minid, or remove it with `minictl node rm {id}` if it is gone for good",
                status.message
            ),
        },
        _ if live.suspected || status.unreachable => api::overview::NODE_IS_SILENT.to_owned(),
        _ => format!(
            "is a manager that the leader does not reach at {}: open that port, or demote it with `minictl node demote {id}`",
            node.member.as_ref().filter(|_| !live.reachable)?.address
        ),
    })
}

/// The alerts of a service, without those of its nodes. `of_slot` is a crash loop or a task without
/// a node.
pub(super) fn of_service(
    view: &View,
    service: &Service,
    status: &ServiceStatus,
    of_slot: Option<String>,
    problems: &Problems,
    now_ms: i64,
) -> Alerts {
    // A service that was scaled to 0 is switched off, however its last update has ended.
    let is_off = status.failed && status.wanted == 0 && status.running == 0;
    if service.removing || is_off {
        return Alerts::default();
    }
    let own = status
        .reasons
        .iter()
        .filter(|it| it.kind() != ReasonKind::Node);
    let reasons = sentences(own).join("; ");
    let lacks_tasks = !service.spec.is_job() && status.running + status.completed < status.wanted;
    let is_wrong = status.failed
        || status.failing
        || status.run_failed
        || !service.trouble.is_empty()
        || !service.holdup.is_empty()
        || (!status.converged && !is_on_its_way(view, service, lacks_tasks, now_ms));
    let has_bad_slot = of_slot.is_some();
    let alert = match of_slot.filter(|_| status.wanted > 0) {
        Some(looping) if !status.failed && (status.converged || !is_wrong) => Some(looping),
        _ => Some(reasons).filter(|reasons| is_wrong && !reasons.is_empty()),
    };
    let mut alerts = Alerts::default();
    if let Some(text) = alert {
        let kinds = [
            (
                "tasks",
                lacks_tasks || has_bad_slot || !(status.failed || status.run_failed),
            ),
            ("deployment", status.failed),
            ("job", status.run_failed),
        ];
        let present = kinds.into_iter().filter(|(_, is_present)| *is_present);
        alerts
            .kinds
            .extend(present.map(|(kind, _)| kind.to_owned()));
        alerts.texts.push(text);
    }
    for (kind, text) in problems.alerts_of(service) {
        alerts.add(kind, text);
    }
    alerts
}

/// Whether the tasks that don't run yet are starting normally, as in every deployment.
fn is_on_its_way(view: &View, service: &Service, lacks_tasks: bool, now_ms: i64) -> bool {
    let is_recent = |time_ms: i64| now_ms - time_ms < SLOW_MS;
    let is_normal = |task: &Task| {
        let has_no_node =
            task.status.state() == TaskState::Pending && !task.status.message.is_empty();
        let is_in_time = is_recent(task.meta.updated_ms) || status::gate_wait(view, task).is_some();
        is_in_time && !(lacks_tasks && (task.attempt > 0 || has_no_node))
    };
    let mut starting = view
        .tasks_of(&service.id)
        .filter(|task| task.is_wanted() && task.status.state() < TaskState::Running)
        .peekable();
    match starting.peek() {
        Some(_) => starting.all(|task| is_normal(task)),
        None => !lacks_tasks || is_recent(service.meta.updated_ms),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_thing_that_is_wrong_with_a_node_is_an_alert_with_what_to_do() {
        let mut other = Node {
            id: "b".to_owned(),
            ..Node::default()
        };
        other.status.set_state(NodeState::Ready);
        other.status.address = "taken".to_owned();
        let mut view = View::default();
        view.apply(store::Transaction {
            changes: vec![store::Change::create(other)],
            ..Default::default()
        });
        let check = |state, change: fn(&mut Node, &mut NodeUsage), words: &str| {
            let (mut node, mut usage) = (Node::default(), NodeUsage::default());
            node.status.set_state(state);
            change(&mut node, &mut usage);
            let found = of_node(&view, &node, &NodeView::default(), Some(usage))
                .texts
                .concat();
            assert!(
                found.contains(words) && found.is_empty() == words.is_empty(),
                "{found}"
            );
        };
        use NodeState::{Disconnected, Down, Ready};
        check(Ready, |_, _| {}, "");
        check(
            Ready,
            |node, _| node.status.unreachable = true,
            "open port 7946",
        );
        check(
            Ready,
            |node, _| node.member = Some(Default::default()),
            "demote",
        );
        check(
            Ready,
            |_, usage| (usage.disk_bytes, usage.disk_total_bytes) = (96, 100),
            "nearly full",
        );
        check(Disconnected, |_, _| {}, "has left the cluster");
        check(Down, |_, _| {}, "if it is gone");
        check(
            Down,
            |node, _| node.status.address = "taken".to_owned(),
            "joined again as node b",
        );
        check(
            Down,
            |node, _| node.spec.set_availability(Availability::Drain),
            "",
        );
    }
}
