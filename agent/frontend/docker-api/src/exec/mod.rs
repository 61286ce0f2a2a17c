//! `/exec`: further processes in a running container.

mod process;

use std::sync::Mutex;
use std::time::Instant;

use engine::{Event, ExecSpec, Status};
use http::{Method, StatusCode};
use serde_json::json;

use crate::client_input;
use crate::error::{ApiError, Result};
use crate::exec_table::{Exec, Phase, Progress};
use crate::fields::Fields;
use crate::http::frame::Framing;
use crate::http::{Call, Response, Route, hijack, response};
use crate::lock;

pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::POST, "/containers/{}/exec", create),
        Route::new(Method::POST, "/exec/{}/start", start),
        Route::new(Method::POST, "/exec/{}/resize", resize),
        Route::new(Method::GET, "/exec/{}/json", inspect),
    ]
}

async fn create(mut call: Call) -> Result<Response> {
    let mut body = Fields::new(call.json().await?);
    let mut spec = ExecSpec {
        command: body.words("Cmd")?.unwrap_or_default(),
        tty: body.get("Tty")?,
        stdin: body.get("AttachStdin")?,
        env: body.get("Env")?,
        user: body.nonzero("User")?,
        workdir: body.nonzero("WorkingDir")?,
        privileged: body.get("Privileged")?,
        ..ExecSpec::default()
    };
    // A name without a value would get the value of this process.
    spec.env.retain(|entry| entry.contains('='));
    if spec.command.is_empty() {
        return Err(body.invalid("Cmd", "no command given"));
    }
    let container =
        call.blocking(|engine, name| Ok(engine.containers().get_after_snapshot(name)?));
    let container = container.await?;
    if container.state.status != Status::Running {
        return Err(ApiError::conflict(match container.state.status {
            Status::Paused => format!("container {} is paused; unpause it first", call.name),
            _ => format!("container {} is not running", call.name),
        }));
    }
    let exec = Exec {
        id: engine::random_id()?,
        container: container.record,
        spec,
        stdout: body.get("AttachStdout")?,
        stderr: body.get("AttachStderr")?,
        keys: client_input::detach_keys(body.nonzero::<String>("DetachKeys")?.as_deref())?,
        progress: Mutex::new(Progress {
            phase: Phase::Created { at: Instant::now() },
            pid: 0,
            size: body.get("ConsoleSize")?,
            terminal: None,
        }),
    };
    let event = Event::exec("exec_create", &exec.container, &exec.spec.command);
    call.state
        .engine
        .record_event(event.with("execID", &exec.id));
    let response = response::created(&json!({ "Id": exec.id }));
    call.state.execs.add(exec);
    Ok(response)
}

async fn start(mut call: Call) -> Result<Response> {
    let exec = call.state.execs.get(&call.name)?;
    let mut body = Fields::new(call.json().await?);
    let detach = body.get("Detach")?;
    // As in Docker, this request decides on the format, and the first one on the terminal.
    let framing = Framing {
        tty: body.get("Tty")?,
        stdout: exec.stdout,
        stderr: exec.stderr,
    };
    let size = body.nonzero("ConsoleSize")?;
    {
        let mut progress = lock(&exec.progress);
        if !matches!(progress.phase, Phase::Created { .. }) {
            let message = format!("exec command {} has already run", exec.id);
            return Err(ApiError::conflict(message));
        }
        progress.phase = Phase::Running;
        progress.size = size.unwrap_or(progress.size);
    }
    let streams = process::start(call.state, exec, detach).await?;
    Ok(if detach {
        response::empty(StatusCode::OK)
    } else {
        hijack::response(
            &call.headers,
            framing.content_type(call.version),
            move |client| streams.relay(client, framing),
        )
    })
}

async fn resize(call: Call) -> Result<Response> {
    let size = call.query.terminal_size()?;
    lock(&call.state.execs.get(&call.name)?.progress).resize(size)?;
    Ok(response::empty(StatusCode::OK))
}

async fn inspect(call: Call) -> Result<Response> {
    let exec = call.state.execs.get(&call.name)?;
    let progress = lock(&exec.progress);
    let spec = &exec.spec;
    Ok(response::json(&json!({
        "ID": exec.id,
        "ContainerID": exec.container.id,
        "Running": progress.phase == Phase::Running,
        "ExitCode": match progress.phase {
            Phase::Exited { code, .. } => Some(code),
            _ => None,
        },
        "Pid": progress.pid,
        "OpenStdin": spec.stdin,
        "OpenStdout": exec.stdout,
        "OpenStderr": exec.stderr,
        "CanRemove": false,
        "ProcessConfig": {
            "entrypoint": spec.command.first(),
            "arguments": spec.command.get(1..),
            "tty": spec.tty,
            "privileged": spec.privileged,
            "user": spec.user.as_ref().unwrap_or(&exec.container.process.user),
        },
    })))
}
