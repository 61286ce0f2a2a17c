//! How a task that receives requests is stopped. First its successor must be ready and every node
//! must know it. Then the task drains, and when every node knows that too, it is told to stop. A
//! task without requests stops at once.

use std::time::Duration;

use model::{Revision, Service, Task};
use spec::Timestamp;
use store::View;

use crate::service::slots::{NodeCondition, is_runnable, node_condition, serves};
use crate::{Acks, allocator};

/// Nodes that need longer than this to program a change are named in the status.
pub(crate) const SLOW_ACK: Duration = Duration::from_secs(10);

/// The next step in stopping a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// It is told to end.
    End,
    /// It is draining from now on.
    Drain,
    /// Wait until every node has programmed this version.
    Wait(Wait),
}

/// A change that nodes must program before a task stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Wait {
    /// The version that tells it.
    pub(crate) version: u64,
    /// When the change was made.
    pub(crate) since: Timestamp,
}

/// The next step for a task that has to stop. `successor` is the task that replaces it, if that one
/// already receives requests.
pub(crate) fn next(view: &View, acks: &Acks, task: &Task, successor: Option<&Task>) -> Step {
    if !is_runnable(task) || !may_be_sent_to(view, task) {
        return Step::End;
    }
    let is_known = |version| acks.cover(view, version);
    if let Some(successor) = successor
        && !is_known(successor.meta.version)
    {
        return Step::Wait(Wait {
            version: successor.meta.version,
            since: successor.meta.updated_at,
        });
    }
    match task.draining_since {
        None => Step::Drain,
        _ if is_known(task.meta.version) => Step::End,
        Some(since) => Step::Wait(Wait {
            version: task.meta.version,
            since,
        }),
    }
}

/// Whether a task that has to stop before its successor starts serves on for its transfers, after
/// that has `waited`.
pub(crate) fn waits_for_transfers(
    acks: &Acks,
    service: &Service,
    task: &Task,
    waited: Duration,
) -> bool {
    let drain_timeout = service.spec.endpoint.drain_ms.map(Duration::from_millis);
    acks.has_transfers(&task.id) && safeguards::stop::waits_for_transfers(drain_timeout, waited)
}

/// The message about nodes that need long to program a change; empty if there are none.
pub(crate) fn slow_nodes_message(nodes: &[String]) -> String {
    match nodes {
        [] => String::new(),
        [node] => {
            format!("waiting for node {node} to update its endpoints before old tasks are stopped")
        }
        nodes => format!(
            "waiting for nodes {} to update their endpoints before old tasks are stopped",
            nodes.join(", ")
        ),
    }
}

/// Whether nodes send requests to tasks of a revision: they are attached to a network of the
/// cluster.
pub(crate) fn is_balanced(service: &Service, revision: Option<&Revision>) -> bool {
    let task = revision.map_or(&service.spec.task, |revision| &revision.task);
    allocator::attached_networks(task).next().is_some()
}

fn may_be_sent_to(view: &View, task: &Task) -> bool {
    let is_leaving = task.draining_since.is_some()
        && task.is_live()
        && !matches!(
            node_condition(view, &task.node_id),
            NodeCondition::Down | NodeCondition::Gone
        );
    is_leaving || serves(view, task)
}

#[cfg(test)]
mod tests {
    use model::{Node, NodeState, TaskState};
    use store::{Change, State, Transaction};

    use super::*;

    fn view(node: NodeState) -> State {
        let mut known = Node {
            id: "n1".into(),
            ..Node::default()
        };
        known.status.state = node.into();
        let mut view = State::default();
        view.advance(1, 1);
        let applied = view.apply(Transaction {
            changes: vec![Change::create(known)],
            ..Transaction::default()
        });
        assert_eq!(applied.reply.refusal, None);
        view
    }

    fn task(version: u64, draining_ms: i64) -> Task {
        let mut task = Task {
            node_id: "n1".into(),
            desired_state: TaskState::Running.into(),
            draining_since: Timestamp::from_field(draining_ms),
            ..Task::default()
        };
        task.meta.version = version;
        task.meta.updated_at = Timestamp::from_millis(70);
        task.status.set_state(TaskState::Running);
        task.status.routable = true;
        task
    }

    #[test]
    fn step_by_step() {
        let wait = |version, since_ms| {
            Step::Wait(Wait {
                version,
                since: Timestamp::from_millis(since_ms),
            })
        };
        let acks = Acks::new([("n1".to_owned(), 5)].into());
        let check = |what: &str, edit: fn(&mut Task), task: Task, after: Option<u64>, expected| {
            let mut task = task;
            edit(&mut task);
            let successor = after.map(|version| self::task(version, 0));
            let up = view(NodeState::Ready);
            assert_eq!(
                next(&up, &acks, &task, successor.as_ref()),
                expected,
                "{what}"
            );
        };
        let plain = |_: &mut Task| {};
        check("it serves", plain, task(9, 0), None, Step::Drain);
        check(
            "another one serves",
            plain,
            task(9, 0),
            Some(5),
            Step::Drain,
        );
        check("not everywhere", plain, task(4, 0), Some(6), wait(6, 70));
        check("not everywhere yet", plain, task(6, 60), None, wait(6, 60));
        check("everywhere", plain, task(5, 60), None, Step::End);
        check("both", plain, task(5, 60), Some(6), wait(6, 70));
        let is = |state: TaskState| -> fn(&mut Task) {
            match state {
                TaskState::Starting => |task| {
                    task.status.set_state(TaskState::Starting);
                    task.status.routable = false;
                },
                _ => |task| {
                    task.status.set_state(TaskState::Failed);
                    task.status.routable = false;
                },
            }
        };
        check(
            "never served",
            is(TaskState::Starting),
            task(9, 0),
            None,
            Step::End,
        );
        check(
            "still lives",
            is(TaskState::Starting),
            task(9, 60),
            None,
            wait(9, 60),
        );
        check(
            "has died",
            is(TaskState::Failed),
            task(9, 60),
            None,
            Step::End,
        );
        let told = |task: &mut Task| task.set_desired_state(TaskState::Shutdown);
        check("told already", told, task(9, 60), None, Step::End);
        let down = view(NodeState::Down);
        assert_eq!(next(&down, &acks, &task(9, 60), None), Step::End);
    }
}
