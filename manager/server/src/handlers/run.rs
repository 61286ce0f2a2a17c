//! Runs a one-off command: creates its job, connects the caller to its task, and removes the job.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::v1::task_access::What;
use api::v1::{ExecInput, ExecOutput, ExecSpec, RunOptions, TaskStreams};
use model::{OneOff, Service, Task, TaskState};
use orchestrator::service::{self, one_off};
use orchestrator::{check, data, keys};
use store::View;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::Status;

use super::find::find_service;
use crate::clock::now;
use crate::manager::Manager;
use crate::node_requests::exec;
use crate::{actor, handlers};

/// How long a command waits for a node before the caller is told why it has none.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(10);
/// How often to look at a task while nothing changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many characters of an ID make the name of a job unique.
const SUFFIX_LENGTH: usize = 8;
/// How many messages may wait for the caller.
const CHANNEL_SIZE: usize = 16;

type Output = mpsc::Sender<Result<ExecOutput, Status>>;

/// Starts the command that `first` describes. `rest` has the caller's input and signals.
pub(super) async fn run(
    manager: &Manager,
    key_id: Option<&str>,
    first: ExecInput,
    rest: impl Stream<Item = Result<ExecInput, Status>> + Send + Unpin + 'static,
) -> Result<ReceiverStream<Result<ExecOutput, Status>>, Status> {
    let (Some(spec), Some(options)) = (first.spec, first.run) else {
        return Err(Status::invalid_argument(
            "the first message must name the command",
        ));
    };
    // The names of containers are shared by all stacks and projects of a node.
    if key_id.is_some() && options.name.is_some() {
        return Err(Status::permission_denied(
            "a deploy key can't choose the name of a container; leave out --name",
        ));
    }
    let origin = spec.task.clone();
    let command = command(spec, options);
    let is_attached = command.one_off.attached;
    let job = create(manager, key_id, &origin, command).await?;

    let (output, mut printed) = mpsc::channel(CHANNEL_SIZE);
    let manager = manager.clone();
    tokio::spawn(actor::scope(actor::current(), async move {
        let started = tokio::select! {
            started = wait_for_start(&manager, &job) => started,
            () = output.closed() => Err(Status::cancelled("the caller is gone")),
        };
        if started.is_ok() {
            // The caller may have gone.
            let _ = output.send(Ok(ExecOutput::default())).await;
        }
        let last = match &started {
            Ok(task) if is_attached => relay(&manager, task, rest, &output).await,
            Ok(task) => detached(task, &job),
            Err(status) => Err(status.clone()),
        };
        // A command that has lost its caller goes on.
        if started.is_err() || (is_attached && last.is_ok()) {
            remove(&manager, &job).await;
        }
        // The caller may have gone.
        let _ = output.send(last).await;
    }));
    // The reply begins when the command has started. Until then, Ctrl-C withdraws it.
    printed.recv().await.transpose()?;
    Ok(ReceiverStream::new(printed))
}

fn command(spec: ExecSpec, options: RunOptions) -> one_off::Command {
    let given = |text: String| (!text.is_empty()).then_some(text);
    let size = spec.size.unwrap_or_default();
    one_off::Command {
        entrypoint: options.entrypoint,
        words: spec.command,
        env: spec.env,
        user: given(spec.user),
        directory: given(spec.workdir),
        tty: spec.tty,
        stdin: spec.stdin,
        image: options.image,
        labels: options.labels.into_iter().collect(),
        mounts: options.mounts,
        cap_add: options.cap_add,
        cap_drop: options.cap_drop,
        ports: options.ports,
        one_off: OneOff {
            attached: !options.detach,
            rows: size.rows,
            columns: size.columns,
            container_name: options.name,
            ..OneOff::default()
        },
    }
}

/// Creates the job for a command with the settings of the service `origin`.
async fn create(
    manager: &Manager,
    key_id: Option<&str>,
    origin: &str,
    command: one_off::Command,
) -> Result<Service, Status> {
    let view = manager.read().await?;
    if data::has_unclaimed_volume(&view, find_service(&view, origin)?) {
        handlers::storage::refresh(manager, Vec::new()).await?;
    }
    let suffix = identity::new_id();
    let suffix = &suffix[suffix.len() - SUFFIX_LENGTH..];
    let mut job = Service::default();
    let plan = |view: &View| {
        let origin = find_service(view, origin)?;
        if origin.spec.is_one_off() || data::is_going(view, origin) {
            let name = &origin.spec.name;
            return Err(Status::failed_precondition(format!(
                "service `{name}` is being removed"
            )));
        }
        let allowed = origin.spec.check_manual_run();
        allowed.map_err(|error| Status::failed_precondition(error.to_string()))?;

        let spec = one_off::spec(origin, command.clone(), suffix);
        if let Some(id) = key_id {
            let key = handlers::keys::valid(view, id)?;
            let stack = view
                .stacks()
                .get(&origin.stack_id)
                .map_or("", |stack| &stack.name);
            keys::check_run(
                view,
                key,
                stack,
                &origin.spec,
                &spec,
                command.changes_nothing(),
            )
            .map_err(handlers::keys::status)?;
        }
        let checked = spec.task.container.config(&spec.task.resources);
        checked.map_err(|error| Status::invalid_argument(error.to_string()))?;
        // The settings of the service have passed this when they were deployed.
        if !command.mounts.is_empty() || !command.ports.is_empty() {
            let mut as_service = spec.clone();
            as_service.task.one_off = None;
            check::service(view, &as_service).map_err(Status::invalid_argument)?;
        }
        let ids = &mut identity::new_id;
        let applied = service::apply_spec(view, None, spec, &origin.stack_id, now(), ids);
        job = applied.service;
        Ok(applied.changes)
    };
    actor::doing("started as a one-off command", manager.change("", plan)).await?;
    Ok(job)
}

/// Waits until the task of a job runs or has ended.
async fn wait_for_start(manager: &Manager, job: &Service) -> Result<Arc<Task>, Status> {
    let began = Instant::now();
    let mut version = manager.replica().version();
    loop {
        version.borrow_and_update();
        let view = manager.replica().view();
        let known = view.services().get(&job.id);
        if known.is_none_or(|known| known.removing) {
            return Err(Status::aborted("the command was removed before it started"));
        }
        if let Some(task) = view.tasks_of(&job.id).next() {
            let state = task.status.state();
            if state >= TaskState::Starting {
                return Ok(task.clone());
            }
            let node = view.nodes().get(&task.node_id);
            if let Some(node) = node.filter(|node| node.status.state().is_away()) {
                let name = &node.description.hostname;
                return Err(Status::unavailable(format!("node {name} is down")));
            }
            if state < TaskState::Assigned && began.elapsed() > PLACEMENT_TIMEOUT {
                return Err(not_placed(&view, task));
            }
        }
        // The next round looks again in either case.
        let _ = tokio::time::timeout(POLL_INTERVAL, version.changed()).await;
    }
}

fn not_placed(view: &View, task: &Task) -> Status {
    let why = match data::wait_of(view, task) {
        Some(wait) => wait.reason,
        None if task.status.error.is_empty() => task.status.message.clone(),
        None => task.status.error.clone(),
    };
    Status::failed_precondition(format!("no node can run the command: {why}"))
}

/// Passes on the streams of a task. Returns its last message, which has the exit code.
async fn relay(
    manager: &Manager,
    task: &Task,
    input: impl Stream<Item = Result<ExecInput, Status>> + Send + Unpin + 'static,
    output: &Output,
) -> Result<ExecOutput, Status> {
    let gone = || Status::cancelled("the caller is gone");
    let mut printed = exec::access(manager, task, What::Streams(TaskStreams {}), input)?;
    loop {
        let message = tokio::select! {
            message = printed.next() => message,
            () = output.closed() => return Err(gone()),
        };
        let message = message.ok_or_else(|| {
            Status::unavailable("its node has closed the streams; the command may still be running")
        })?;
        // A task whose process could not be started has no streams.
        let message = message.map_err(|status| failure_of(task).unwrap_or(status))?;
        if message.exit_code.is_some() {
            return Ok(message);
        }
        output.send(Ok(message)).await.map_err(|_| gone())?;
    }
}

/// Returns the reply to a caller that does not wait for the end.
fn detached(task: &Task, job: &Service) -> Result<ExecOutput, Status> {
    if let Some(status) = failure_of(task) {
        return Err(status);
    }
    Ok(ExecOutput {
        stdout: format!("{}\n", job.spec.name).into(),
        exit_code: Some(0),
        ..ExecOutput::default()
    })
}

fn failure_of(task: &Task) -> Option<Status> {
    let error = &task.status.error;
    (task.status.state().is_final() && !error.is_empty())
        .then(|| Status::failed_precondition(error))
}

async fn remove(manager: &Manager, job: &Service) {
    let plan = |view: &View| {
        let known = view.services().get(&job.id);
        Ok(known.map_or_else(Vec::new, |known| service::remove(known)))
    };
    if let Err(status) = manager.change("", plan).await {
        let reason = status.message();
        tracing::debug!(
            job = job.spec.name,
            reason,
            "a one-off command is removed later"
        );
    }
}
