//! Starting, stopping and removing containers.

use std::sync::Arc;

use engine::{Container, Engine, Status, Stdio};
use http::StatusCode;
use serde_json::Value;

use crate::error::{ApiError, Result};
use crate::http::{Call, Response, response};
use crate::pending_attach::{self, Attached, PendingAttaches};

pub(super) async fn start(mut call: Call) -> Result<Response> {
    // Clients send `{}`, `null` or nothing. Before version 1.24, the body had the options.
    let body: Value = call.json().await.unwrap_or_default();
    if body.as_object().is_some_and(|fields| !fields.is_empty()) {
        return Err(ApiError::invalid(
            "a container can't be started with options in the request body; send HostConfig when it is created",
        ));
    }
    let state = Arc::clone(&call.state);
    let status = call.blocking(move |engine, name| {
        let container = engine.containers().get(name)?;
        match container.state.status {
            Status::Running => Ok(StatusCode::NOT_MODIFIED),
            Status::Paused => Err(ApiError::conflict(format!(
                "container {name} is paused; unpause it instead"
            ))),
            _ => start_attached(engine, &container, &state.pending_attaches),
        }
    });
    Ok(response::empty(status.await?))
}

fn start_attached(
    engine: &Engine,
    container: &Container,
    pending: &PendingAttaches,
) -> Result<StatusCode> {
    let id = container.id();
    let mut clients = pending.take(id).into_iter();
    let first = clients.next();
    let stdio = match first {
        // The engine takes the size from the container's `ConsoleSize`.
        Some(_) => Stdio::Attached {
            rows: 0,
            columns: 0,
        },
        None => Stdio::Detached,
    };
    let started = engine.containers().start(id, stdio)?;
    for warning in started.warnings {
        tracing::warn!("container {}: {warning}", container.name());
    }
    if let Some((client, streams)) = first.zip(started.attach) {
        // The client may have gone.
        let _ = client.send(Attached {
            streams,
            is_first: true,
        });
    }
    pending_attach::connect(engine, id, clients.collect());
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn stop(call: Call) -> Result<Response> {
    let timeout = call.query.number("t")?;
    let signal = call.query.text("signal").map(str::to_owned);
    let status = call.blocking(move |engine, name| {
        let container = engine.containers().get(name)?;
        // Even if it has just exited: its restart policy must not start it again.
        let loss = match &signal {
            Some(signal) => engine
                .containers()
                .stop_with(container.id(), signal, timeout)?,
            None => engine.containers().stop(container.id(), timeout)?,
        };
        log_loss(container.name(), loss);

        // A start may have been under way. With `--rm`, the container is gone then.
        let has_not_run = || {
            engine
                .containers()
                .get(container.id())
                .is_ok_and(|now| now.state.started_at == container.state.started_at)
        };
        Ok(match container.state.status {
            Status::Created | Status::Exited if has_not_run() => StatusCode::NOT_MODIFIED,
            _ => StatusCode::NO_CONTENT,
        })
    });
    Ok(response::empty(status.await?))
}

pub(super) async fn restart(call: Call) -> Result<Response> {
    let timeout = call.query.number("t")?;
    let signal = call.query.text("signal").map(str::to_owned);
    change(&call, move |engine, name| {
        let loss = engine
            .containers()
            .restart(name, signal.as_deref(), timeout)?;
        log_loss(name, loss);
        Ok(())
    })
    .await
}

/// Docker's responses to a stop have no place for a warning.
fn log_loss(name: &str, loss: Option<safeguards::stop::Loss>) {
    if let Some(loss) = loss {
        tracing::warn!("container {name} {loss}");
    }
}

pub(super) async fn kill(call: Call) -> Result<Response> {
    let signal = call.query.text("signal").map(str::to_owned);
    change(&call, move |engine, name| {
        engine.containers().kill(name, signal.as_deref())
    })
    .await
}

pub(super) async fn pause(call: Call) -> Result<Response> {
    change(&call, |engine, id| engine.containers().pause(id)).await
}

pub(super) async fn unpause(call: Call) -> Result<Response> {
    change(&call, |engine, id| engine.containers().unpause(id)).await
}

pub(super) async fn rename(call: Call) -> Result<Response> {
    let new = call.query.text("name").unwrap_or_default().to_owned();
    change(&call, move |engine, name| {
        engine.containers().rename(name, &new)
    })
    .await
}

pub(super) async fn remove(call: Call) -> Result<Response> {
    let force = call.query.flag("force");
    let volumes = call.query.flag("v");
    change(&call, move |engine, name| {
        engine.containers().remove(name, force, volumes)
    })
    .await
}

fn change<Work>(call: &Call, work: Work) -> impl Future<Output = Result<Response>> + use<Work>
where
    Work: FnOnce(&Engine, &str) -> engine::Result<()> + Send + 'static,
{
    call.blocking(|engine, name| {
        work(engine, name)?;
        Ok(response::no_content())
    })
}
