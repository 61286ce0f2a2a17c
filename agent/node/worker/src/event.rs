//! The events of a worker.

use std::collections::BTreeMap;

use api::v1::AssignmentsMessage;
use model::{Listening, TaskState};
use tokio::sync::oneshot;

use crate::drain::StopProgress;
use crate::executor::Container;
use crate::fabric::NodeHints;
use crate::failure::Failure;
use crate::step::Action;

/// An event for a worker.
#[derive(Debug)]
pub(crate) enum Event {
    /// Assignments from the managers.
    Assigned(AssignmentsMessage),
    /// These tasks are unknown to the managers, or not assigned here.
    Unknown(Vec<String>),
    /// Gossip suspects these nodes.
    Hints(NodeHints),
    /// The managers have removed the node.
    Removed,
    /// The node leaves its cluster.
    Leave(oneshot::Sender<()>),
    /// A request to count tasks by state.
    Count(oneshot::Sender<BTreeMap<TaskState, u64>>),
    /// A request for the ID of a task's container.
    ContainerOf(String, oneshot::Sender<Option<String>>),
    /// An action for a task finished.
    Done(String, Action, Result<Option<Container>, Failure>),
    /// The `post_start` hooks of a task have ended.
    HooksEnded(String, Result<(), Failure>),
    /// An attempt to pause or unpause a task has ended, and it is now paused or not.
    Paused(String, bool),
    /// A task is stopping.
    Stopping(String, StopProgress),
    /// A container's state has changed.
    Observed(String, Container),
    /// The ports of a task were read, and its activity if that was due; `None` if that has failed.
    Listening(String, Option<Listening>, Option<engine::Activity>),
}
