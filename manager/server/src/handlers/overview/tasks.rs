//! Decides which tasks the dashboard shows, and what it says about each. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use api::overview::Phase;
use api::v1::TaskSummary;
use model::{Cause, Health, Service, Task, TaskState};
use orchestrator::status;
use spec::Timestamp;
use store::View;

/// A slot has recovered from repeated failures when a task has run this long.
const RECOVERED_AFTER: Duration = Duration::from_mins(1);
/// Two failures of a slot are a crash loop if they are at most this far apart.
const CRASH_LOOP_WINDOW: Duration = Duration::from_mins(10);
/// How long a task may be without a node before that is a problem.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// The tasks of a service, as the dashboard shows them.
#[derive(Default)]
pub(crate) struct ShownTasks {
    /// The tasks that have not ended, and the last ended one of each slot while it matters.
    pub(super) tasks: Vec<TaskSummary>,
    /// Why a slot needs a person. Unlike the status of the service, this stays while the next
    /// attempt runs.
    pub(crate) problem: Option<String>,
}

pub(crate) fn shown(view: &View, service: &Service, now: Timestamp) -> ShownTasks {
    let mut slots: BTreeMap<(u64, &str), Vec<&Task>> = BTreeMap::new();
    for task in view.tasks_of(&service.id) {
        slots.entry(slot_of(task)).or_default().push(task);
    }
    let mut shown = ShownTasks::default();
    for mut slot in slots.into_values() {
        slot.sort_by_key(|task| task.meta.created_at);
        slot.retain(|task| {
            task.desired_state() != TaskState::Remove || !task.status.state().is_final()
        });
        let (ended, open): (Vec<&Task>, Vec<&Task>) =
            slot.iter().partition(|task| task.status.state().is_final());
        let is_looping = is_crash_loop(service, &ended, &open, now);
        let runs = open
            .iter()
            .any(|task| task.status.state() == TaskState::Running);
        let matters = |task: &&&Task| match task.status.state() {
            TaskState::Failed | TaskState::Rejected => is_looping || !runs,
            TaskState::Complete => is_looping || open.is_empty(),
            _ => false,
        };
        for task in ended.last().filter(matters).into_iter().chain(&open) {
            let mut summary = summary(view, service, task, now);
            let TaskSummary { name, detail, .. } = &summary;
            let problem = match task.status.state() {
                TaskState::Complete if is_looping => Some(format!(
                    "{name} keeps exiting with code 0, and being restarted"
                )),
                state if state.is_final() && is_looping => {
                    Some(format!("{name} keeps failing: {detail}"))
                }
                TaskState::Pending
                    if task.is_wanted()
                        && now - task.meta.created_at > PLACEMENT_TIMEOUT
                        && summary.until_ms == 0 =>
                {
                    Some(format!("{name} has no node: {detail}"))
                }
                _ => None,
            };
            shown.problem = shown.problem.or(problem);
            if let Some(movement) =
                movement(view, task, &open).filter(|_| summary.detail.is_empty())
            {
                summary.detail = movement;
            }
            shown.tasks.push(summary);
        }
    }
    shown
}

/// The number of a task's slot, or its node if the service has one task on each.
pub(super) fn slot_of(task: &Task) -> (u64, &str) {
    (task.slot, if task.slot == 0 { &task.node_id } else { "" })
}

/// Whether the last two tasks of a slot have failed, or exited early, with the wanted revision, and
/// the next one has not proven itself yet.
fn is_crash_loop(service: &Service, ended: &[&Task], open: &[&Task], now: Timestamp) -> bool {
    let [.., before, last] = ended else {
        return false;
    };
    let has_failed = |task: &Task| {
        let state = task.status.state();
        let has_quit = state == TaskState::Complete
            && !service.spec.is_job()
            && task.status.run_time() < RECOVERED_AFTER;
        (matches!(state, TaskState::Failed | TaskState::Rejected) || has_quit)
            && task.revision == service.revision
            && !task.status.was_interrupted()
    };
    let has_recovered = |task: &&Task| {
        task.status.state() == TaskState::Running && now - task.status.at >= RECOVERED_AFTER
    };
    has_failed(before)
        && has_failed(last)
        && last.status.at - before.status.at <= CRASH_LOOP_WINDOW
        && !open.is_empty()
        && !open.iter().any(has_recovered)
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

pub(super) fn summary(view: &View, service: &Service, task: &Task, now: Timestamp) -> TaskSummary {
    let node = view.nodes().get(&task.node_id);
    let status = &task.status;
    let mut since = status.at;
    let mut until = None;
    let (phase, detail) = match status.state() {
        TaskState::Complete => (Phase::Done, String::new()),
        TaskState::Failed | TaskState::Rejected => {
            let detail = match (status.cause(), status.exit_code) {
                (Cause::ExitCode, Some(code)) => format!("exit code {code}"),
                (Cause::OutOfMemory, Some(code)) => format!("exit code {code}: out of memory"),
                _ => status.error.clone(),
            };
            (Phase::Failed, detail)
        }
        state if state.is_final() => (Phase::Stopped, task.reason.clone()),
        _ if node.is_some_and(|node| !node.status.gets_traffic()) => {
            (Phase::Unknown, "its node doesn't answer".to_owned())
        }
        _ if task.draining_since.is_some() || !task.is_wanted() => {
            since = since
                .max(task.draining_since.unwrap_or_default())
                .max(task.meta.updated_at);
            (Phase::Draining, String::new())
        }
        _ if status.health() == Health::Unhealthy => (Phase::Failed, "unhealthy".to_owned()),
        TaskState::Running => (Phase::Running, String::new()),
        TaskState::Starting
            if matches!(status.cause(), Cause::HealthCheck | Cause::NotListening) =>
        {
            (Phase::Starting, status.message.clone())
        }
        TaskState::Starting => (Phase::Starting, String::new()),
        _ if task.is_delayed(now) => {
            (since, until) = (task.meta.created_at, task.not_before);
            (Phase::Waiting, "waits to restart".to_owned())
        }
        TaskState::New | TaskState::Pending if !status.message.is_empty() => {
            since = task.meta.created_at;
            (Phase::Waiting, status.message.clone())
        }
        _ => match status::gate_wait(view, task) {
            Some(wait) if wait.expired => {
                (Phase::Failed, format!("gave up waiting for {}", wait.brief))
            }
            Some(wait) => {
                (since, until) = (wait.since, Some(wait.deadline));
                (Phase::Waiting, format!("waits for {}", wait.brief))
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
        since_ms: since.as_millis(),
        until_ms: Timestamp::to_field(until),
        outdated: task.revision != service.revision,
        has_ended: status.state().is_final(),
        has_process: matches!(status.state(), TaskState::Starting | TaskState::Running),
    }
}

#[cfg(test)]
mod tests {
    use model::{GateWait, Node, NodeState};
    use store::{Change, State, Transaction};

    use super::*;
    use TaskState::{Complete, Failed, Ready, Running, Shutdown, Starting};

    /// Checks how tasks are shown. Each is given as its node, its state and its desired state; all
    /// are of one slot, the oldest first.
    #[track_caller]
    fn check(tasks: &[(&str, TaskState, TaskState)], now_s: i64, expected: &[&str]) {
        let mut service = Service {
            id: "web".to_owned(),
            waiting: Some(GateWait {
                brief: "db healthy 0/1".to_owned(),
                ..GateWait::default()
            }),
            ..Service::default()
        };
        service.spec.name = "web".to_owned();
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
                task.status.set_cause(Cause::ExitCode);
                task.status.error = "task: non-zero exit (3)".to_owned();
                task.status.message = "no room".to_owned();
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
                at: Timestamp::from_millis(version as i64),
                changes: vec![change],
                ..Transaction::default()
            });
        }
        let ShownTasks { tasks, problem } = shown(&view, &service, Timestamp::from_secs(now_s));
        let shown = tasks.into_iter();
        let shown = shown.map(|task| {
            format!("{} {}", task.phase().name(), task.detail)
                .trim()
                .to_owned()
        });
        assert_eq!(shown.chain(problem).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_failure_is_shown_until_its_slot_has_recovered() {
        let failed = ("a", Failed, Shutdown);
        let running = ("a", Running, Running);
        check(
            &[failed, ("a", Starting, Running)],
            1,
            &["failed exit code 3", "starting"],
        );
        check(&[failed, running], 1, &["running"]);
        check(
            &[failed, failed, running],
            59,
            &[
                "failed exit code 3",
                "running",
                "web.1 keeps failing: exit code 3",
            ],
        );
        check(&[failed, failed, running], 60, &["running"]);
        check(&[failed, ("a", Complete, Shutdown)], 1, &["done"]);
        check(&[failed, ("a", Shutdown, Shutdown)], 1, &[]);
    }

    #[test]
    fn a_task_says_what_it_waits_for_and_where_it_moves() {
        let running = ("a", Running, Running);
        check(
            &[("a", Ready, Ready)],
            1,
            &["waiting waits for db healthy 0/1"],
        );
        check(
            &[running, ("b", Starting, Running)],
            1,
            &["running moving to b", "starting moving from a"],
        );
        check(
            &[("a", Running, Shutdown), running],
            1,
            &["draining", "running"],
        );
        check(
            &[("down", Running, Shutdown)],
            1,
            &["unknown its node doesn't answer"],
        );
    }

    #[test]
    fn a_task_that_cannot_leave_its_node_is_a_problem() {
        let tasks = [("a", Running, Running), ("", TaskState::Pending, Running)];
        check(&tasks, 9, &["running", "waiting no room"]);
        check(
            &tasks,
            11,
            &["running", "waiting no room", "web.1 has no node: no room"],
        );
    }

    #[test]
    fn losing_a_host_twice_is_no_crash_loop() {
        let loops = |cause, run_time: Duration| {
            let mut task = Task::default();
            task.status.set_state(Failed);
            task.status.set_cause(cause);
            task.status.running_since = Some(Timestamp::from_millis(1));
            task.status.at = Timestamp::from_millis(1) + run_time;
            is_crash_loop(
                &Service::default(),
                &[&task, &task],
                &[&Task::default()],
                Timestamp::EPOCH,
            )
        };
        assert!(loops(Cause::ExitCode, Duration::from_secs(30)));
        assert!(!loops(Cause::Interrupted, Duration::from_secs(30)));
        assert!(loops(Cause::Interrupted, Duration::from_millis(500)));
    }
}
