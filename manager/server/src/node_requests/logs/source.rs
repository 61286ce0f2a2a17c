//! One task's log, on its way from its node.

use std::pin::Pin;
use std::time::Duration;

use api::v1::{ArchivedLogs, LogsRequest, NodeLogsRequest, node_request};
use model::{Node, NodeState, Task};
use spec::Timestamp;
use store::View;
use tokio::sync::mpsc;

use super::super::{CallerChannels, LogMessage, NodeRequestHandle};
use crate::manager::Manager;

/// How long a node may take to call back.
const CALL_BACK_TIMEOUT: Duration = Duration::from_secs(5);
/// Messages of a node that wait.
const CHANNEL_SIZE: usize = 4;

/// One task's log, on its way.
pub(super) struct Source {
    pub(super) number: usize,
    /// Lines up to this time were already read.
    pub(super) after_ns: i64,
    arrivals: mpsc::Receiver<LogMessage>,
    request_handle: NodeRequestHandle,
    node_name: String,
}

/// What happens to a source.
pub(super) enum SourceEvent {
    /// A message has arrived.
    Message(LogMessage),
    /// The log has ended before everything was read.
    Lost(String),
}

/// The next event of a source.
pub(super) type NextEvent = Pin<Box<dyn Future<Output = (Source, SourceEvent)> + Send>>;

/// Requests a task's log from its node, or says why that is not possible.
pub(super) fn start(
    manager: &Manager,
    view: &View,
    task: &Task,
    request: &LogsRequest,
    after_ns: i64,
    begun_at: Timestamp,
) -> Result<Source, String> {
    let Some(node) = view.nodes().get(&task.node_id) else {
        return Err(format!(
            "its node {} was removed from the cluster",
            task.node_id
        ));
    };
    // For tasks that are newer than the request, everything is read.
    let is_whole = after_ns != 0 || task.meta.created_at > begun_at;
    // The earlier lines of a container that is started again were sent for its previous task.
    let resumed_ms = match task.resumes {
        Some(_) if task.meta.created_at > begun_at => task.meta.created_at.as_millis(),
        _ => 0,
    };
    let node_request = NodeLogsRequest {
        task_id: task.id.clone(),
        follow: request.follow,
        tail: if is_whole { None } else { request.tail },
        since_ms: request.since_ms.max(after_ns / 1_000_000).max(resumed_ms),
        until_ms: request.until_ms,
        archived: None,
    };
    ask(manager, node, node_request, after_ns)
}

/// Requests the logs of removed tasks from a node, or says why that is not possible.
pub(super) fn start_archived(
    manager: &Manager,
    node: &Node,
    archived: ArchivedLogs,
    request: &LogsRequest,
) -> Result<Source, String> {
    let node_request = NodeLogsRequest {
        tail: request.tail,
        since_ms: request.since_ms,
        until_ms: request.until_ms,
        archived: Some(archived),
        ..NodeLogsRequest::default()
    };
    ask(manager, node, node_request, 0)
}

fn ask(
    manager: &Manager,
    node: &Node,
    node_request: NodeLogsRequest,
    after_ns: i64,
) -> Result<Source, String> {
    let node_name = node.description.hostname.clone();
    let streams = manager
        .sessions()
        .streams(&node.id)
        .filter(|_| node.status.state() == NodeState::Ready);
    let Some(streams) = streams else {
        return Err(format!(
            "node {node_name} is down, so its logs can't be read"
        ));
    };
    let (tx, arrivals) = mpsc::channel(CHANNEL_SIZE);
    let what = node_request::What::Logs(node_request);
    let request_handle =
        manager
            .node_requests()
            .give(&node.id, streams, what, CallerChannels::Logs(tx));
    Ok(Source {
        number: 0,
        after_ns,
        arrivals,
        request_handle,
        node_name,
    })
}

impl Source {
    /// Reads on.
    pub(super) fn read(mut self) -> NextEvent {
        Box::pin(async move {
            let event = self.next().await;
            (self, event)
        })
    }

    async fn next(&mut self) -> SourceEvent {
        let call_back = async {
            tokio::time::sleep(CALL_BACK_TIMEOUT).await;
            if self.request_handle.is_taken() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            message = self.arrivals.recv() => match message {
                Some(message) => SourceEvent::Message(message),
                None => SourceEvent::Lost(format!("the connection to node {} was lost", self.node_name)),
            },
            () = self.request_handle.node_lost() => SourceEvent::Lost(format!("node {} was lost", self.node_name)),
            () = call_back => SourceEvent::Lost(format!("node {} does not answer", self.node_name)),
        }
    }
}
