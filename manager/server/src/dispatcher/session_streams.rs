//! The streams of one session, and what wakes them.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};

use api::v1::{AssignmentsMessage, NodeProblems, NodeRequest, Problem, node_request};
use store::View;
use tokio::sync::{Notify, watch};

use super::assignments::{self, SentAssignments};
use super::progress::Progress;
use super::topology::Topology;

/// The streams of a node's session.
#[derive(Default)]
pub(crate) struct SessionStreams {
    over: watch::Sender<bool>,
    session_changed: Notify,
    assignments_changed: Notify,
    /// The number of the current stream of assignments; older ones end.
    stream: AtomicU64,
    sent: Mutex<SentAssignments>,
    node_requests: Mutex<VecDeque<NodeRequest>>,
    programmed: Progress,
    /// The problems that the node reported last.
    problems: Mutex<NodeProblems>,
    /// Whether the node is to send a heartbeat at once.
    heartbeat_requested: AtomicBool,
    /// The number of the last storage query whose answer is stored.
    storage_answered: AtomicU64,
}

impl SessionStreams {
    /// The session is over.
    pub(crate) fn end(&self) {
        self.over.send_replace(true);
    }

    /// Whether the session is over.
    pub(crate) fn is_over(&self) -> bool {
        *self.over.borrow()
    }

    /// Returns when the session is over.
    pub(crate) async fn ended(&self) {
        // The sender lives as long as this.
        drop(self.over.subscribe().wait_for(|over| *over).await);
    }

    /// Something about the node itself may have changed.
    pub(crate) fn wake_session(&self) {
        self.session_changed.notify_one();
    }

    /// Returns when something about the node itself may have changed.
    pub(crate) async fn session_changed(&self) {
        self.session_changed.notified().await;
    }

    /// What the node is to do may have changed.
    pub(crate) fn wake_assignments(&self) {
        self.assignments_changed.notify_one();
    }

    /// Other nodes or services that the node has to know may have changed.
    pub(crate) fn wake_topology(&self) {
        self.programmed.expect();
        self.wake_assignments();
    }

    /// What the node has programmed of its assignments.
    pub(crate) fn programmed(&self) -> &Progress {
        &self.programmed
    }

    /// Stores the node's problems: what it had to leave out of its assignments.
    pub(crate) fn set_problems(&self, reported: NodeProblems) {
        let mut known = self.problems.lock().unwrap_or_else(PoisonError::into_inner);
        if known.number <= reported.number {
            *known = reported;
        }
    }

    /// What the node had to leave out of its assignments.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let known = self.problems.lock().unwrap_or_else(PoisonError::into_inner);
        known.all.clone()
    }

    /// Sets whether the node is asked for a heartbeat, because others can't reach it. Returns the
    /// previous value.
    pub(crate) fn set_heartbeat_requested(&self, requested: bool) -> bool {
        let before = self.heartbeat_requested.swap(requested, Ordering::SeqCst);
        if before != requested {
            self.wake_session();
        }
        before
    }

    /// Whether the node is to send a heartbeat at once.
    pub(crate) fn is_heartbeat_requested(&self) -> bool {
        self.heartbeat_requested.load(Ordering::SeqCst)
    }

    /// Notes that the node's answer to a storage query is stored.
    pub(crate) fn set_storage_answered(&self, number: u64) {
        self.storage_answered.store(number, Ordering::SeqCst);
    }

    /// Whether the node's answer to this storage query, or to a later one, is stored.
    pub(crate) fn has_answered_storage(&self, number: u64) -> bool {
        self.storage_answered.load(Ordering::SeqCst) >= number
    }

    /// Returns when the node's assignments may have changed.
    pub(crate) async fn assignments_changed(&self) {
        self.assignments_changed.notified().await;
    }

    /// What was sent to the node. Take the view while you hold this lock: then it is at least as
    /// new as every event that was compared before, and no change is missed.
    pub(super) fn sent(&self) -> MutexGuard<'_, SentAssignments> {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a stream of assignments, which ends the previous one. Returns its number.
    pub(crate) fn begin_stream(&self) -> u64 {
        {
            let mut sent = self.sent();
            *sent = SentAssignments::default();
            self.programmed.begin();
        }
        let number = self.stream.fetch_add(1, Ordering::SeqCst) + 1;
        self.assignments_changed.notify_waiters();
        number
    }

    /// Whether that stream of assignments is the newest.
    pub(crate) fn is_newest(&self, stream: u64) -> bool {
        self.stream.load(Ordering::SeqCst) == stream
    }

    /// Records the next message to the node. Returns it, and whether there may be less left to
    /// program.
    pub(crate) fn next(
        &self,
        node_id: &str,
        topology: &RwLock<Topology>,
        view: impl FnOnce() -> View,
    ) -> (Option<AssignmentsMessage>, bool) {
        let (found, is_less) = {
            let mut sent = self.sent();
            let expected = self.programmed.expected();
            let topology = topology.read().unwrap_or_else(PoisonError::into_inner);
            let found = assignments::next(&view(), &topology, node_id, &mut sent);
            let version = found.as_ref().map_or(0, |message| message.version);
            (found, self.programmed.sent(version, expected))
        };
        let node_requests: Vec<NodeRequest> = self.node_requests().drain(..).collect();
        if node_requests.is_empty() {
            return (found, is_less);
        }
        let message = AssignmentsMessage {
            node_requests,
            ..found.unwrap_or_default()
        };
        (Some(message), is_less)
    }

    /// Gives the node a node request, unless that is already waiting to be sent.
    pub(crate) fn send(&self, node_request: NodeRequest) {
        let mut waiting = self.node_requests();
        if waiting.iter().all(|other| other.id != node_request.id) {
            waiting.push_back(node_request);
        }
        drop(waiting);
        self.wake_assignments();
    }

    /// Cancels a node request, also if it was already sent to the node.
    pub(crate) fn take_back(&self, id: &str) {
        let mut node_requests = self.node_requests();
        let before = node_requests.len();
        node_requests.retain(|node_request| node_request.id != id);
        if node_requests.len() == before {
            node_requests.push_back(NodeRequest {
                id: identity::new_id(),
                what: Some(node_request::What::Cancel(id.to_owned())),
            });
        }
        drop(node_requests);
        self.wake_assignments();
    }

    /// Whether there are requests that were not sent yet. They are sent without delay.
    pub(crate) fn has_node_requests(&self) -> bool {
        !self.node_requests().is_empty()
    }

    fn node_requests(&self) -> MutexGuard<'_, VecDeque<NodeRequest>> {
        self.node_requests
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
