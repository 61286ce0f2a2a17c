//! Runs another process in a task's container, reaches into it, or dials a node's Docker Engine
//! API, and connects the streams of caller and node.

use std::sync::Arc;
use std::time::Duration;

use api::v1::{
    ExecInput, ExecOutput, ExecSpec, HealthResult, HealthResults, NodeDockerRequest,
    NodeExecRequest, TaskAccess, node_request, task_access,
};
use model::{Node, NodeState, Task};
use prost::Message;
use store::View;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::Status;

use super::{CallerChannels, NodeRequestHandle};
use crate::audit;
use crate::handlers::find;
use crate::manager::Manager;

/// How long a node may take to call back.
const CALL_BACK_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node may take to send health results.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);
/// Messages that wait, each way.
const CHANNEL_SIZE: usize = 16;

/// Starts the process that the first message describes, and connects the streams.
pub(crate) async fn exec(
    manager: &Manager,
    mut typed: impl Stream<Item = Result<ExecInput, Status>> + Send + Unpin + 'static,
) -> Result<ReceiverStream<Result<ExecOutput, Status>>, Status> {
    let first = typed.next().await.transpose()?;
    let spec = first
        .and_then(|first| first.spec)
        .ok_or_else(|| Status::invalid_argument("the first message must name the command"))?;
    if spec.command.is_empty() && spec.debug_image.is_empty() {
        return Err(Status::invalid_argument("no command given"));
    }
    let view = manager.read().await?;
    let task = running_task(&view, &spec.task)?;
    manager.await_session(&task.node_id).await?;

    let action = match spec.debug_image.as_str() {
        "" => "exec in",
        _ => "debug in",
    };
    audit::record_access(manager, &view, &task, action).await?;

    let what = node_request::What::Exec(NodeExecRequest {
        task_id: task.id.clone(),
        spec: Some(ExecSpec {
            task: task.id.clone(),
            ..spec
        }),
    });
    let node = view.nodes().get(&task.node_id);
    node.and_then(|node| connect(manager, node, what, typed))
        .ok_or_else(|| Status::unavailable(format!("the node of task {} is down", task.id)))
}

/// Does what the first message asks for with the container of a running task.
pub(crate) async fn access_task(
    manager: &Manager,
    mut sent: impl Stream<Item = Result<ExecInput, Status>> + Send + Unpin + 'static,
) -> Result<ReceiverStream<Result<ExecOutput, Status>>, Status> {
    let first = sent.next().await.transpose()?.unwrap_or_default();
    let TaskAccess { task, what } = first.access.unwrap_or_default();
    let what =
        what.ok_or_else(|| Status::invalid_argument("the first message asks for nothing"))?;
    let view = manager.read().await?;
    let task = running_task(&view, &task)?;
    manager.await_session(&task.node_id).await?;

    if let Some(action) = action(&what) {
        audit::record_access(manager, &view, &task, action).await?;
    }
    access(manager, &task, what, sent)
}

/// Describes an access for the history; `None` if it only lists the processes.
fn action(what: &task_access::What) -> Option<&'static str> {
    match what {
        task_access::What::Processes(_) => None,
        task_access::What::Streams(_) => Some("attach to"),
        task_access::What::CopyFrom(_) => Some("copy from"),
        task_access::What::CopyTo(_) => Some("copy to"),
        task_access::What::Port(_) => Some("tunnel to"),
        task_access::What::Signal(_) => Some("signal to"),
    }
}

/// Asks the node of a task to do something with its container, and returns the output.
pub(crate) fn access(
    manager: &Manager,
    task: &Task,
    what: task_access::What,
    sent: impl Stream<Item = Result<ExecInput, Status>> + Send + Unpin + 'static,
) -> Result<ReceiverStream<Result<ExecOutput, Status>>, Status> {
    let what = node_request::What::Access(TaskAccess {
        task: task.id.clone(),
        what: Some(what),
    });
    let view = manager.replica().view();
    let node = view.nodes().get(&task.node_id);
    node.and_then(|node| connect(manager, node, what, sent))
        .ok_or_else(|| Status::unavailable(format!("the node of task {} is down", task.id)))
}

/// Connects the caller to the Docker Engine API of the node that the first message names.
pub(crate) async fn dial_docker(
    manager: &Manager,
    mut sent: impl Stream<Item = Result<ExecInput, Status>> + Send + Unpin + 'static,
) -> Result<ReceiverStream<Result<ExecOutput, Status>>, Status> {
    let first = sent.next().await.transpose()?.unwrap_or_default();
    let view = manager.read().await?;
    let node = find::find_node(&view, &first.node)?;
    manager.await_session(&node.id).await?;
    connect(
        manager,
        node,
        node_request::What::Docker(NodeDockerRequest {}),
        sent,
    )
    .ok_or_else(|| Status::unavailable(format!("node {} is down", node.description.hostname)))
}

/// Asks a task's node for the last results of its health check; `None` if the node doesn't answer.
pub(crate) async fn health_results(
    manager: &Manager,
    node: &Node,
    task: &Task,
) -> Option<Vec<HealthResult>> {
    let what = node_request::What::Health(task.id.clone());
    let mut output = connect(manager, node, what, tokio_stream::pending())?;
    let answer = tokio::time::timeout(HEALTH_TIMEOUT, output.next()).await;
    let decoded = HealthResults::decode(answer.ok()??.ok()?.stdout);
    Some(decoded.ok()?.results)
}

/// Gives a node the request, and returns its output; `None` if the node is down.
pub(super) fn connect(
    manager: &Manager,
    node: &Node,
    what: node_request::What,
    typed: impl Stream<Item = Result<ExecInput, Status>> + Send + Unpin + 'static,
) -> Option<ReceiverStream<Result<ExecOutput, Status>>> {
    if node.status.state() != NodeState::Ready {
        return None;
    }
    let streams = manager.sessions().streams(&node.id)?;
    let (typing, input) = mpsc::channel(CHANNEL_SIZE);
    let (output, printed) = mpsc::channel(CHANNEL_SIZE);
    let (ends_with, ended) = oneshot::channel();
    let ends = CallerChannels::Exec {
        input,
        output: output.clone(),
        ends_with,
    };
    let request_handle = manager.node_requests().give(&node.id, streams, what, ends);
    let hostname = node.description.hostname.clone();
    tokio::spawn(watch_over(
        request_handle,
        hostname,
        typed,
        typing,
        output,
        ended,
    ));
    Some(ReceiverStream::new(printed))
}

/// Forwards the caller's input, and reports if the node is lost. Returns when the caller has
/// disconnected or the process has ended.
async fn watch_over(
    request_handle: NodeRequestHandle,
    node: String,
    mut typed: impl Stream<Item = Result<ExecInput, Status>> + Send + Unpin,
    typing: mpsc::Sender<ExecInput>,
    output: mpsc::Sender<Result<ExecOutput, Status>>,
    ended: oneshot::Receiver<()>,
) {
    let pass_on = async {
        while let Some(Ok(message)) = typed.next().await {
            if typing.send(message).await.is_err() {
                return std::future::pending().await;
            }
        }
        // The caller has closed its input but may still read. The node is told about the end of the
        // input.
        let end = ExecInput {
            stdin_closed: true,
            ..ExecInput::default()
        };
        drop(typing.send(end).await);
        std::future::pending::<()>().await;
    };
    let call_back = async {
        tokio::time::sleep(CALL_BACK_TIMEOUT).await;
        if request_handle.is_taken() {
            std::future::pending::<()>().await;
        }
    };
    let error = tokio::select! {
        () = pass_on => return,
        _ = ended => return,
        () = output.closed() => return,
        () = request_handle.node_lost() => format!("the connection to node {node} was lost; the command may still be running"),
        () = call_back => format!("node {node} does not answer"),
    };
    let _ = output.send(Err(Status::unavailable(error))).await;
}

/// A running task: by its ID or the beginning of it, by its name, or any task of a service.
pub(crate) fn running_task(view: &View, name_or_id: &str) -> Result<Arc<Task>, Status> {
    let running = |task: &&Arc<Task>| task.is_live() && task.is_wanted();
    let named = match find::service_by_name(view, name_or_id) {
        Some(service) => Some(view.tasks_of(&service.id).collect::<Vec<_>>()),
        None => find::tasks_named(view, name_or_id),
    };
    let task = match named {
        Some(tasks) => tasks.into_iter().find(running),
        None if view.tasks().with_prefix(name_or_id).next().is_none() => {
            return Err(Status::not_found(format!(
                "no such service or task: {name_or_id}; see `minictl service ls`"
            )));
        }
        None => Some(find::find(view.tasks(), name_or_id)?).filter(running),
    };
    task.cloned().ok_or_else(|| {
        Status::failed_precondition(format!(
            "no task of `{name_or_id}` is running; see `minictl service ps`"
        ))
    })
}
