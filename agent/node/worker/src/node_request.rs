//! One-off requests from a manager: read a log, the history or health results, run a process in a
//! container or reach into it, or dial the Docker Engine API.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::v1::dispatcher_client::DispatcherClient;
use api::v1::node_request::What;
use api::v1::{
    CompareFilesRequest, ExecInput, ExecOutput, HealthResult, HealthResults, NodeExec, NodeLogLine,
    NodeLogs, NodeLogsRequest, NodeRequest,
};
use prost::Message;
use spec::Timestamp;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use crate::docker_socket;
use crate::executor::{Executor, LogLine, LogOptions, Logs};
use crate::failure::Failure;
use crate::worker::Worker;

/// Limits per message: lines, and (roughly) bytes.
const LINES: usize = 256;
const BYTES: usize = 256 << 10;
/// Messages that wait to be sent.
const AHEAD: usize = 4;
/// How long a manager may take to receive an exit status.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The requests of one session; they end with it.
pub(crate) struct NodeRequests {
    worker: Worker,
    dispatcher: DispatcherClient<Channel>,
    running: BTreeMap<String, AbortHandle>,
    jobs: JoinSet<String>,
}

impl NodeRequests {
    pub(crate) fn new(worker: Worker, dispatcher: DispatcherClient<Channel>) -> Self {
        NodeRequests {
            worker,
            dispatcher,
            running: BTreeMap::new(),
            jobs: JoinSet::new(),
        }
    }

    /// Begins a node request, or cancels one.
    pub(crate) fn begin(&mut self, node_request: NodeRequest) {
        let id = node_request.id;
        let dispatcher = self.dispatcher.clone();
        let executor = self.worker.executor().clone();
        let worker = self.worker.clone();
        let running = match node_request.what {
            None => return,
            Some(What::Cancel(cancelled)) => {
                if let Some(running) = self.running.remove(&cancelled) {
                    running.abort();
                }
                return;
            }
            Some(What::Logs(request)) => {
                let node_request = id.clone();
                self.jobs.spawn(async move {
                    let container = worker.container_of(&request.task_id).await;
                    logs(dispatcher, executor, &node_request, container, &request).await;
                    node_request
                })
            }
            Some(What::Exec(request)) => {
                let node_request = id.clone();
                self.jobs.spawn(async move {
                    let container = worker.container_of(&request.task_id).await;
                    let spec = request.spec.unwrap_or_default();
                    let run = |input, output| async move {
                        executor.exec(&container?, &spec, input, output).await
                    };
                    call_back(dispatcher, &node_request, run).await;
                    node_request
                })
            }
            Some(What::Access(request)) => {
                let Some(what) = request.what else { return };
                let node_request = id.clone();
                self.jobs.spawn(async move {
                    let container = worker.container_of(&request.task).await;
                    let run = |input, output| async move {
                        executor.access(&container?, what, input, output).await
                    };
                    call_back(dispatcher, &node_request, run).await;
                    node_request
                })
            }
            Some(What::Health(task)) => {
                let node_request = id.clone();
                self.jobs.spawn(async move {
                    let container = worker.container_of(&task).await;
                    let run =
                        |_, output| async move { health(&*executor, &container?, output).await };
                    call_back(dispatcher, &node_request, run).await;
                    node_request
                })
            }
            Some(What::History(query)) => {
                let node_request = id.clone();
                self.jobs.spawn(async move {
                    let run = |_, output| async move {
                        send_history(&*executor, &query.encoded, output).await
                    };
                    call_back(dispatcher, &node_request, run).await;
                    node_request
                })
            }
            Some(What::Files(_)) => {
                let node_request = id.clone();
                self.jobs.spawn(async move {
                    let run = |input, output| compare_files(&*executor, input, output);
                    call_back(dispatcher, &node_request, run).await;
                    node_request
                })
            }
            Some(What::Docker(_)) => {
                let node_request = id.clone();
                self.jobs.spawn(async move {
                    let socket = executor.docker_socket();
                    let run = |input, output| docker_socket::relay(socket, input, output);
                    call_back(dispatcher, &node_request, run).await;
                    node_request
                })
            }
        };
        self.running.insert(id, running);
    }

    /// Waits for a node request to end and removes it. Never returns if there is none.
    pub(crate) async fn tidy(&mut self) {
        match self.jobs.join_next().await {
            Some(Ok(node_request)) => drop(self.running.remove(&node_request)),
            Some(Err(_)) => {}
            None => std::future::pending().await,
        }
    }
}

async fn health(
    executor: &dyn Executor,
    container: &str,
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    let checks = executor.health_results(container).await?;
    let results = checks.into_iter().map(|check| HealthResult {
        at_ms: check.end.as_millisecond(),
        exit_code: check.exit_code,
        output: check.output,
    });
    let results = HealthResults {
        results: results.collect(),
    };
    let message = ExecOutput {
        stdout: results.encode_to_vec().into(),
        exit_code: Some(0),
        ..ExecOutput::default()
    };
    // The caller may have gone.
    let _ = output.send(message).await;
    Ok(())
}

async fn compare_files(
    executor: &dyn Executor,
    mut input: mpsc::Receiver<ExecInput>,
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    let mut encoded = Vec::new();
    while let Some(piece) = input.recv().await.filter(|piece| !piece.stdin_closed) {
        encoded.extend_from_slice(&piece.stdin);
    }
    let request = CompareFilesRequest::decode(&encoded[..])
        .map_err(|error| Failure::Invalid(error.to_string()))?;

    let reply = executor.compare_files(request).await?;
    let message = ExecOutput {
        stdout: reply.encode_to_vec().into(),
        exit_code: Some(0),
        ..ExecOutput::default()
    };
    // The caller may have gone.
    let _ = output.send(message).await;
    Ok(())
}

async fn send_history(
    executor: &dyn Executor,
    query: &[u8],
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    let query = telemetry::decode(query).map_err(|error| Failure::Invalid(error.to_string()))?;
    let answer = telemetry::encode(&match executor.history() {
        Some(reader) => reader.answer(query).await?,
        None => telemetry::QueryResponse::default(),
    });
    let mut chunks = answer.chunks(BYTES).peekable();
    while let Some(chunk) = chunks.next() {
        let message = ExecOutput {
            stdout: chunk.to_vec().into(),
            exit_code: chunks.peek().is_none().then_some(0),
            ..ExecOutput::default()
        };
        if output.send(message).await.is_err() {
            break;
        }
    }
    Ok(())
}

async fn logs(
    mut dispatcher: DispatcherClient<Channel>,
    executor: Arc<dyn Executor>,
    node_request: &str,
    container: Result<String, Failure>,
    request: &NodeLogsRequest,
) {
    let options = LogOptions {
        follow: request.follow,
        tail: request.tail,
        since: Timestamp::from_field(request.since_ms),
        until: Timestamp::from_field(request.until_ms),
    };
    let opened = match (&request.archived, container) {
        (Some(which), _) => executor.archived_logs(which.clone(), options),
        (None, Ok(container)) => executor.logs(&container, options).await,
        (None, Err(failure)) => Err(failure),
    };
    let (tx, rx) = mpsc::channel(AHEAD);
    let first = NodeLogs {
        node_request: node_request.to_owned(),
        ..NodeLogs::default()
    };
    let call = dispatcher.send_logs(ReceiverStream::new(rx));
    tokio::pin!(call);
    let answer = tokio::select! {
        // The manager ended the call.
        answer = &mut call => answer,
        () = send_lines(tx, first, opened) => call.as_mut().await,
    };
    if let Err(status) = answer {
        tracing::debug!(
            node_request,
            reason = status.message(),
            "a log was not taken"
        );
    }
}

/// Sends a log, batching the available lines.
async fn send_lines(
    tx: mpsc::Sender<NodeLogs>,
    mut message: NodeLogs,
    opened: Result<Logs, Failure>,
) {
    let mut logs = match opened {
        Ok(logs) => logs,
        Err(failure) => {
            message.error = failure.to_string();
            // The manager has gone, and with it the caller.
            let _ = tx.send(message).await;
            return;
        }
    };
    let send = |message: NodeLogs| {
        tx.send(NodeLogs {
            more: true,
            ..message
        })
    };
    if send(std::mem::take(&mut message)).await.is_err() {
        return;
    }
    while let Some(first) = logs.lines.recv().await {
        let mut bytes = 0;
        let mut next = Some(first);
        while let Some(line) = next.take() {
            match line {
                Ok(line) => {
                    bytes += line.data.len();
                    message.lines.push(wire(line));
                }
                Err(failure) => message.error = failure.to_string(),
            }
            if message.lines.len() < LINES && bytes < BYTES {
                next = logs.lines.try_recv().ok();
            }
        }
        if send(std::mem::take(&mut message)).await.is_err() {
            return;
        }
    }
    let _ = tx.send(NodeLogs::default()).await;
}

fn wire(line: LogLine) -> NodeLogLine {
    NodeLogLine {
        at_ns: line.at_ns,
        stderr: line.stderr,
        data: line.data,
        task: line.task,
    }
}

/// Connects the input and output of `run` to the caller of a node request.
async fn call_back<F: Future<Output = Result<(), Failure>>>(
    mut dispatcher: DispatcherClient<Channel>,
    node_request: &str,
    run: impl FnOnce(mpsc::Receiver<ExecInput>, mpsc::Sender<ExecOutput>) -> F,
) {
    let (tx, rx) = mpsc::channel(AHEAD);
    let first = NodeExec {
        node_request: node_request.to_owned(),
        ..NodeExec::default()
    };
    // We hold the receiver.
    let _ = tx.send(first).await;
    let mut input_stream = match dispatcher.send_exec(ReceiverStream::new(rx)).await {
        Ok(answer) => answer.into_inner(),
        Err(status) => {
            tracing::debug!(
                node_request,
                reason = status.message(),
                "the client of an exec is gone"
            );
            return;
        }
    };
    let (input, inputs) = mpsc::channel::<ExecInput>(AHEAD);
    let (output, mut outputs) = mpsc::channel::<ExecOutput>(AHEAD);
    // EOF on the input doesn't end the process; a broken connection does.
    let receiving = async {
        while let Some(message) = input_stream
            .message()
            .await
            .map_err(|_| CallerDisconnected)?
        {
            if input.send(message).await.is_err() {
                break;
            }
        }
        drop(input);
        std::future::pending::<Result<(), CallerDisconnected>>().await
    };
    let sending = async {
        loop {
            let output = tokio::select! {
                output = outputs.recv() => output,
                () = tx.closed() => return Err(CallerDisconnected),
            };
            let Some(output) = output else {
                return Ok(());
            };
            let message = NodeExec {
                output: Some(output),
                ..NodeExec::default()
            };
            tx.send(message).await.map_err(|_| CallerDisconnected)?;
        }
    };
    let running = async { Ok(run(inputs, output).await) };
    let done = tokio::select! {
        Err(CallerDisconnected) = receiving => return,
        done = async { tokio::try_join!(running, sending) } => done,
    };
    if let Ok((Err(failure), ())) = done {
        let last = NodeExec {
            error: failure.to_string(),
            ..NodeExec::default()
        };
        // The caller may have gone.
        let _ = tx.send(last).await;
    }
    // Dropping the call now would cancel messages in flight.
    drop(tx);
    let over = async { while let Ok(Some(_)) = input_stream.message().await {} };
    let _ = timeout(REPORT_TIMEOUT, over).await;
}

/// The caller does not listen any more.
struct CallerDisconnected;
