//! Waiting for the exit or the removal of a container.

use std::sync::Arc;

use engine::{Container, Event, EventKind};
use serde_json::json;

use crate::descriptor::Process;
use crate::error::{ApiError, Result};
use crate::event_feed::Subscription;
use crate::http::{Call, Response, response};
use crate::state::State;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Condition {
    NotRunning,
    NextExit,
    Removed,
}

/// Sends the headers at once: `docker run` starts the container when it has them.
pub(super) async fn wait(call: Call) -> Result<Response> {
    let condition = match call.query.text("condition") {
        None | Some("not-running") => Condition::NotRunning,
        Some("next-exit") => Condition::NextExit,
        Some("removed") => Condition::Removed,
        Some(other) => {
            return Err(ApiError::invalid(format!(
                "invalid condition {other:?}: use not-running, next-exit or removed"
            )));
        }
    };
    // Subscribe first, so that no exit is missed.
    let events = call.state.events.subscribe(&call.state.engine)?;
    let container = call.blocking(|engine, name| Ok(engine.containers().get(name)?));
    let container = container.await?;
    if condition == Condition::NotRunning && !container.is_active() {
        let mut answer = json!({ "StatusCode": container.state.exit_code.unwrap_or(0) });
        if let Some(error) = container.state.error {
            answer["Error"] = json!({ "Message": error });
        }
        return Ok(response::json(&answer));
    }
    Ok(response::stream(response::JSON, move |body| async move {
        let code = exit_code(&call.state, &container, condition, events).await?;
        Ok(body.json(&json!({ "StatusCode": code })).await?)
    }))
}

async fn exit_code(
    state: &Arc<State>,
    container: &Container,
    condition: Condition,
    mut events: Subscription,
) -> Result<i32> {
    let id = container.id();
    let mut code = container.state.exit_code.unwrap_or(0);
    // The event of an earlier exit may still be on its way.
    let mut has_run = container.is_alive();
    let mut process = Process::of(&state.engine, id)?;
    loop {
        let event = tokio::select! {
            biased;
            event = events.recv() => event.map_err(ApiError::internal)?,
            () = process.ended() => {
                process = Process::default();
                let record = container.record.clone();
                state.blocking(move |engine| Ok(engine.containers().wait_for_cleanup(&record)?)).await?;
                continue;
            }
        };
        if event.kind != EventKind::Container || event.id != id {
            continue;
        }
        match event.action.as_str() {
            "start" => (has_run, process) = (true, Process::of(&state.engine, id)?),
            "die" if has_run && condition != Condition::Removed => return Ok(code_in(&event)),
            "die" => code = code_in(&event),
            // It was stopped while it waited for its restart.
            "stop" if !has_run && condition == Condition::NotRunning => return Ok(code),
            "destroy" => return Ok(code),
            _ => {}
        }
    }
}

fn code_in(event: &Event) -> i32 {
    let code = event.attributes.get("exitCode");
    code.and_then(|code| code.parse().ok()).unwrap_or_default()
}
