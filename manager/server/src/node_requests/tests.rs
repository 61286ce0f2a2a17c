use std::sync::Arc;

use api::v1::{NodeLogsRequest, node_request};
use store::View;
use tokio::sync::mpsc;

use super::{CallerChannels, LogMessage, NodeRequests};
use crate::dispatcher::SessionStreams;

fn logs() -> (CallerChannels, mpsc::Receiver<LogMessage>) {
    let (tx, rx) = mpsc::channel(1);
    (CallerChannels::Logs(tx), rx)
}

/// What a node hears of its requests next: `logs`, `exec`, `cancel`.
fn heard(streams: &SessionStreams) -> Vec<&'static str> {
    let message = streams.next("n", &std::sync::RwLock::default(), View::default);
    let node_requests = message
        .0
        .map(|message| message.node_requests)
        .unwrap_or_default();
    node_requests
        .iter()
        .map(|node_request| match node_request.what {
            Some(node_request::What::Logs(_)) => "logs",
            Some(node_request::What::Exec(_)) => "exec",
            Some(node_request::What::Docker(_)) => "docker",
            Some(node_request::What::Cancel(_)) => "cancel",
            Some(node_request::What::Health(_)) => "health",
            Some(node_request::What::Access(_)) => "access",
            Some(node_request::What::Files(_)) => "files",
            Some(node_request::What::History(_)) => "history",
            None => "nothing",
        })
        .collect()
}

fn what() -> node_request::What {
    node_request::What::Logs(NodeLogsRequest::default())
}

#[test]
fn only_the_node_that_was_sent_may_call_back_and_once() {
    let node_requests = NodeRequests::default();
    let streams = Arc::new(SessionStreams::default());
    let (ends, _hears) = logs();
    let request_handle = node_requests.give("n", streams.clone(), what(), ends);
    assert_eq!(heard(&streams), ["logs"]);
    assert!(node_requests.take(&request_handle.id, "other").is_err());
    assert!(node_requests.take("none", "n").is_err());
    assert!(!request_handle.is_taken());
    assert!(node_requests.take(&request_handle.id, "n").is_ok() && request_handle.is_taken());
    assert!(node_requests.take(&request_handle.id, "n").is_err(), "once");
}

#[test]
fn a_request_without_a_caller_is_cancelled() {
    let node_requests = NodeRequests::default();
    let streams = Arc::new(SessionStreams::default());
    drop(node_requests.give("n", streams.clone(), what(), logs().0));
    assert!(heard(&streams).is_empty(), "the node never heard of it");
    let request_handle = node_requests.give("n", streams.clone(), what(), logs().0);
    assert_eq!(heard(&streams), ["logs"]);
    let id = request_handle.id.clone();
    drop(request_handle);
    assert_eq!(heard(&streams), ["cancel"]);
    assert!(node_requests.take(&id, "n").is_err());
    let request_handle = node_requests.give("n", streams.clone(), what(), logs().0);
    heard(&streams);
    node_requests.done(&request_handle.id);
    drop(request_handle);
    assert!(heard(&streams).is_empty(), "it was done");
}
