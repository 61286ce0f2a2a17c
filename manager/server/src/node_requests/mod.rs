//! Node requests: single jobs for nodes, such as reading a task's log or running a process in its
//! container.
//!
//! A caller opens a node request. The node receives it with its assignments, and calls back with
//! the result. Both streams are connected here by bounded channels, so a slow reader slows down the
//! writer. If the caller disconnects, the request is cancelled. If the node's session ends, the
//! caller gets an error.

pub(crate) mod exec;
pub(crate) mod files;
pub(crate) mod history;
pub(crate) mod logs;
mod merge;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::v1::{ExecInput, ExecOutput, NodeLogLine, NodeRequest, node_request};
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

use crate::dispatcher::SessionStreams;

/// Node requests that are under way; clones share them.
#[derive(Clone, Default)]
pub(crate) struct NodeRequests {
    open: Arc<Mutex<BTreeMap<String, Open>>>,
}

/// A node request, and the caller's ends.
struct Open {
    node_id: String,
    request: NodeRequest,
    /// The session in which it was given.
    streams: Arc<SessionStreams>,
    /// The caller's ends of the channels; `None` when the node has called back.
    ends: Option<CallerChannels>,
}

/// The caller's ends of a node request.
pub(crate) enum CallerChannels {
    /// Where what was printed goes.
    Logs(mpsc::Sender<LogMessage>),
    /// The channels for the caller's input and the process's output.
    Exec {
        /// Ends when the caller is gone.
        input: mpsc::Receiver<ExecInput>,
        /// Closed when the caller is gone.
        output: mpsc::Sender<Result<ExecOutput, Status>>,
        /// Dropped when the node has said all.
        ends_with: oneshot::Sender<()>,
    },
}

/// What a node sends of a log.
#[derive(Debug)]
pub(crate) enum LogMessage {
    /// Some lines of the log.
    Lines(Vec<NodeLogLine>),
    /// Something that cannot be read.
    Error(String),
    /// The log has ended.
    End,
}

/// A node request that was given to a node. Dropping it cancels the request.
pub(crate) struct NodeRequestHandle {
    id: String,
    streams: Arc<SessionStreams>,
    node_requests: NodeRequests,
}

impl NodeRequests {
    /// Gives a node a node request.
    pub(crate) fn give(
        &self,
        node_id: &str,
        streams: Arc<SessionStreams>,
        what: node_request::What,
        ends: CallerChannels,
    ) -> NodeRequestHandle {
        let id = identity::new_id();
        let request = NodeRequest {
            id: id.clone(),
            what: Some(what),
        };
        let open = Open {
            request: request.clone(),
            streams: streams.clone(),
            node_id: node_id.to_owned(),
            ends: Some(ends),
        };
        self.open().insert(id.clone(), open);
        streams.send(request);
        NodeRequestHandle {
            id,
            streams,
            node_requests: self.clone(),
        }
    }

    /// Sends the requests of a session again for which the node has not called back. It drops them
    /// when it replaces its stream of assignments, as it does after each renewal of its
    /// certificate.
    pub(crate) fn resend(&self, streams: &Arc<SessionStreams>) {
        for open in self.open().values() {
            if open.ends.is_some() && Arc::ptr_eq(&open.streams, streams) {
                streams.send(open.request.clone());
            }
        }
    }

    /// Connects a node that calls back. This works once, and only for the node that was given the
    /// request.
    pub(crate) fn take(&self, id: &str, node_id: &str) -> Result<CallerChannels, Status> {
        let mut open = self.open();
        let known = open.get_mut(id).filter(|open| open.node_id == node_id);
        known
            .and_then(|open| open.ends.take())
            .ok_or_else(|| Status::not_found("this node has no such request: its client is gone"))
    }

    /// The node has finished, so there is nothing to cancel.
    pub(crate) fn done(&self, id: &str) {
        self.open().remove(id);
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<String, Open>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NodeRequestHandle {
    /// Whether the node has called back.
    pub(crate) fn is_taken(&self) -> bool {
        let open = self.node_requests.open();
        open.get(&self.id).is_none_or(|open| open.ends.is_none())
    }

    /// Returns when the node's session is over.
    pub(crate) async fn node_lost(&self) {
        self.streams.ended().await;
    }
}

impl Drop for NodeRequestHandle {
    fn drop(&mut self) {
        let open = self.node_requests.open().remove(&self.id);
        if open.is_some() {
            self.streams.take_back(&self.id);
        }
    }
}

#[cfg(test)]
mod tests;
