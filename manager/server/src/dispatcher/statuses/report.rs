//! What a node may say of a task. Pure.

use model::{Health, Listening, TaskAddress, TaskState, TaskStatus};
use store::View;

/// Most bytes of a message or an error.
const MAX_TEXT_BYTES: usize = 1024;
/// The maximum length of a network name with its address, and of a container ID, in bytes.
const MAX_NAME_BYTES: usize = 256;
/// Most addresses of a task.
const MAX_ADDRESSES: usize = 64;
/// The maximum number of anonymous volumes of a task, and the maximum length of a path
/// (`PATH_MAX`).
const MAX_VOLUMES: usize = 64;
const MAX_PATH_BYTES: usize = 4096;

/// A report about a task, compared with the stored task.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Report {
    /// The task doesn't exist, or not on this node, so the node has to stop it.
    UnknownTask,
    /// The report says nothing new.
    Old,
    /// It is the task's status from now on.
    New(Box<TaskStatus>),
}

/// Checks a report about a task. States only move forward, final states don't change, and fields of
/// managers are ignored.
pub(crate) fn check_report(
    view: &View,
    node_id: &str,
    task_id: &str,
    reported: &TaskStatus,
) -> Report {
    let known = view.tasks().get(task_id);
    let Some(task) = known.filter(|task| task.node_id == node_id) else {
        return Report::UnknownTask;
    };
    let (Ok(state), now) = (TaskState::try_from(reported.state), task.status.state()) else {
        return Report::Old;
    };
    let is_nodes =
        state >= TaskState::Accepted && !matches!(state, TaskState::Remove | TaskState::Orphaned);
    if !is_nodes || state < now || now.is_final() {
        return Report::Old;
    }
    // The start time is kept, because a node that forgot it must not make the task look younger.
    let mut status = TaskStatus {
        running_since: None,
        ..reported.clone()
    }
    .after(&task.status);
    shorten(&mut status.message, MAX_TEXT_BYTES);
    shorten(&mut status.error, MAX_TEXT_BYTES);
    shorten(&mut status.container_id, MAX_NAME_BYTES);
    status.addresses.truncate(MAX_ADDRESSES);
    let is_short =
        |address: &TaskAddress| address.network.len() + address.address.len() <= MAX_NAME_BYTES;
    status.addresses.retain(is_short);
    status
        .anonymous_volumes
        .retain(|path| path.len() <= MAX_PATH_BYTES);
    status.anonymous_volumes.truncate(MAX_VOLUMES);
    if let Some(listening) = &mut status.listening {
        listening.tcp_ports.truncate(Listening::MAX_PORTS);
    }
    status.routable &= state == TaskState::Running && status.health() != Health::Unhealthy;
    let same = TaskStatus {
        at: task.status.at,
        ..status.clone()
    };
    if same == task.status {
        Report::Old
    } else {
        Report::New(Box::new(status))
    }
}

fn shorten(text: &mut String, longest: usize) {
    if text.len() > longest {
        let end = (0..=longest).rev().find(|at| text.is_char_boundary(*at));
        text.truncate(end.unwrap_or(0));
    }
}
