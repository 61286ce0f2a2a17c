//! Decides which tasks the dashboard shows, and what it says about each. Pure.

use std::collections::BTreeMap;

use api::overview::Phase;
use api::v1::TaskSummary;
use model::{HEALTH_CHECK_FAILED, Health, Service, Task, TaskState};
use orchestrator::status;
use store::View;

/// The tasks of a service that have not ended, and the last ended one of each slot while it matters.
pub(super) fn shown(
    view: &View,
    service: &Service,
    is_failing: bool,
    now_ms: i64,
) -> Vec<TaskSummary> {
    let mut slots: BTreeMap<(u64, &str), Vec<&Task>> = BTreeMap::new();
    for task in view.tasks_of(&service.id) {
        let node = if task.slot == 0 {
            task.node_id.as_str()
        } else {
            ""
        };
        slots.entry((task.slot, node)).or_default().push(task);
    }
    let mut summaries = Vec::new();
    for mut slot in slots.into_values() {
        slot.sort_by_key(|task| task.meta.created_ms);
        let (ended, open): (Vec<&Task>, Vec<&Task>) =
            slot.iter().partition(|task| task.status.state().is_final());
        let has_recovered = !is_failing
            && open
                .iter()
                .any(|task| task.status.state() == TaskState::Running);
        let matters = |task: &&&Task| match task.status.state() {
            _ if task.desired_state() == TaskState::Remove => false,
            TaskState::Failed | TaskState::Rejected => !has_recovered,
            TaskState::Complete => open.is_empty() || is_failing,
            _ => false,
        };
        for task in ended.last().filter(matters).into_iter().chain(&open) {
            let mut summary = summary(view, service, task, now_ms);
            if let Some(movement) =
                movement(view, task, &open).filter(|_| summary.detail.is_empty())
            {
                summary.detail = movement;
            }
            summaries.push(summary);
        }
    }
    summaries
}

/// `moving to node3` or `moving from node2`, while a slot has tasks on two nodes.
fn movement(view: &View, task: &Task, open: &[&Task]) -> Option<String> {
    let [old, new] = open else {
        return None;
    };
    let (direction, other) = match &task.id {
        _ if old.node_id == new.node_id => return None,
        id if *id == old.id => ("to", new),
        id if *id == new.id && task.status.state() < TaskState::Running => ("from", old),
        _ => return None,
    };
    let node = view.nodes().get(&other.node_id)?;
    Some(format!("moving {direction} {}", node.description.hostname))
}

pub(super) fn summary(view: &View, service: &Service, task: &Task, now_ms: i64) -> TaskSummary {
    let node = view.nodes().get(&task.node_id);
    let status = &task.status;
    let (mut since_ms, mut until_ms) = (status.at_ms, 0);
    let (phase, detail) = match status.state() {
        TaskState::Complete => (Phase::Done, String::new()),
        TaskState::Failed | TaskState::Rejected => {
            match (status.error.as_str(), status.exit_code) {
                ("", Some(code)) => (Phase::Failed, format!("exit code {code}")),
                (error, _) => (Phase::Failed, error.to_owned()),
            }
        }
        state if state.is_final() => (Phase::Stopped, task.reason.clone()),
        _ if node.is_some_and(|node| node.status.state().is_away()) => {
            (Phase::Unknown, "its node doesn't answer".to_owned())
        }
        _ if task.draining_ms != 0 || !task.is_wanted() => {
            since_ms = since_ms.max(task.draining_ms).max(task.meta.updated_ms);
            (Phase::Draining, String::new())
        }
        _ if status.health() == Health::Unhealthy => (Phase::Failed, "unhealthy".to_owned()),
        TaskState::Running => (Phase::Running, String::new()),
        TaskState::Starting if status.message.starts_with(HEALTH_CHECK_FAILED) => {
            (Phase::Starting, status.message.clone())
        }
        TaskState::Starting => (Phase::Starting, String::new()),
        _ if task.not_before_ms > now_ms => {
            (since_ms, until_ms) = (task.meta.created_ms, task.not_before_ms);
            (Phase::Waiting, "waits to restart".to_owned())
        }
        TaskState::New | TaskState::Pending if !status.message.is_empty() => {
            (Phase::Waiting, status.message.clone())
        }
        _ => match status::gate_wait(view, task) {
            Some(wait) if wait.expired => (
                Phase::Failed,
                format!("gave up waiting for {}", conditions(&wait.message)),
            ),
            Some(wait) => {
                (since_ms, until_ms) = (wait.since_ms, wait.deadline_ms);
                (
                    Phase::Waiting,
                    format!("waits for {}", conditions(&wait.message)),
                )
            }
            None => (Phase::Starting, String::new()),
        },
    };
    TaskSummary {
        id: task.id.clone(),
        name: match node.filter(|_| task.slot == 0) {
            Some(node) => format!("{}.{}", service.spec.name, node.description.hostname),
            None => task.name(&service.spec.name),
        },
        service: service.id.clone(),
        node: task.node_id.clone(),
        phase: phase.into(),
        detail,
        since_ms,
        until_ms,
        outdated: task.revision != service.revision,
    }
}

/// Shortens the conditions of `depends_on` in a gate's message, so that it fits on a box.
fn conditions(message: &str) -> String {
    message
        .replace(" service_completed_successfully", " completed")
        .replace(" service_healthy", " healthy")
        .replace(" service_started", " started")
}

#[cfg(test)]
mod tests {
    use model::{GateWait, Node, NodeState};
    use store::{Change, State, Transaction};

    use super::*;
    use TaskState::{Complete, Failed, Ready, Running, Shutdown, Starting};

    /// Each task is its node, its state and its desired state; all are of one slot, the oldest first.
    #[track_caller]
    fn check(tasks: &[(&str, TaskState, TaskState)], is_failing: bool, expected: &[&str]) {
        let service = Service {
            id: "web".to_owned(),
            waiting: Some(GateWait {
                message: "db service_healthy 0/1".to_owned(),
                ..GateWait::default()
            }),
            ..Service::default()
        };
        let nodes = [
            ("a", NodeState::Ready),
            ("b", NodeState::Ready),
            ("down", NodeState::Down),
        ];
        let nodes = nodes.map(|(name, state)| {
            let mut node = Node {
                id: name.to_owned(),
                ..Node::default()
            };
            node.description.hostname = name.to_owned();
            node.status.set_state(state);
            Change::create(node)
        });
        let tasks = tasks
            .iter()
            .enumerate()
            .map(|(number, (node, state, desired))| {
                let mut task = Task {
                    id: number.to_string(),
                    service_id: "web".to_owned(),
                    node_id: (*node).to_owned(),
                    slot: 1,
                    desired_state: (*desired).into(),
                    ..Task::default()
                };
                task.status.set_state(*state);
                task.status.exit_code = Some(3);
                Change::create(task)
            });
        let mut view = State::default();
        let changes = nodes
            .into_iter()
            .chain([Change::create(service.clone())])
            .chain(tasks);
        for (version, change) in (1..).zip(changes) {
            view.advance(1, version);
            view.apply(Transaction {
                at_ms: version as i64,
                changes: vec![change],
                ..Transaction::default()
            });
        }
        let shown = shown(&view, &service, is_failing, 100).into_iter();
        let shown = shown.map(|task| {
            format!("{} {}", task.phase().name(), task.detail)
                .trim()
                .to_owned()
        });
        assert_eq!(shown.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_failure_is_shown_until_its_slot_has_recovered() {
        let failed = ("a", Failed, Shutdown);
        check(
            &[failed, failed, ("a", Starting, Running)],
            false,
            &["failed exit code 3", "starting"],
        );
        check(
            &[failed, ("a", Running, Running)],
            true,
            &["failed exit code 3", "running"],
        );
        check(&[failed, ("a", Running, Running)], false, &["running"]);
        check(&[failed, ("a", Complete, Shutdown)], false, &["done"]);
        check(&[failed, ("a", Shutdown, Shutdown)], false, &[]);
    }

    #[test]
    fn a_task_says_what_it_waits_for_and_where_it_moves() {
        check(
            &[("a", Ready, Ready)],
            false,
            &["waiting waits for db healthy 0/1"],
        );
        check(
            &[("a", Running, Running), ("b", Starting, Running)],
            false,
            &["running moving to b", "starting moving from a"],
        );
        check(
            &[("a", Running, Shutdown), ("a", Running, Running)],
            false,
            &["draining", "running"],
        );
        check(
            &[("down", Running, Shutdown)],
            false,
            &["unknown its node doesn't answer"],
        );
    }
}
