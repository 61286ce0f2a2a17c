//! `/services/ID/logs` and `/tasks/ID/logs`.

use std::collections::BTreeMap;

use api::v1::{LogLine, LogsRequest};
use engine::LogStream;
use http::Method;
use jiff::Timestamp;

use super::managers::{Managers, ask};
use super::{services, tasks};
use crate::error::{ApiError, Result};
use crate::http::frame::Framing;
use crate::http::{Call, Response, Route, response};

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/services/{}/logs", of_service),
        Route::new(Method::GET, "/tasks/{}/logs", of_task),
    ]
}

async fn of_service(call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let service = services::get(&managers, &call.name).await?;
    let request = LogsRequest {
        service: service.id,
        ..LogsRequest::default()
    };
    send(call, managers, request, service.spec.task.container.tty).await
}

async fn of_task(call: Call) -> Result<Response> {
    let managers = Managers::of(&call.state).await?;
    let task = tasks::get(&managers, &call.name).await?;
    let service = services::get(&managers, &task.service_id).await?;
    let request = LogsRequest {
        task: task.id,
        ..LogsRequest::default()
    };
    send(call, managers, request, service.spec.task.container.tty).await
}

async fn send(call: Call, managers: Managers, request: LogsRequest, tty: bool) -> Result<Response> {
    let query = &call.query;
    let stdout = query.flag("stdout");
    let stderr = query.flag("stderr");
    if !stdout && !stderr {
        return Err(ApiError::invalid(
            "must specify at least one of 'stdout' or 'stderr'",
        ));
    }
    let request = LogsRequest {
        follow: query.flag("follow"),
        // `all` and negative numbers mean everything.
        tail: query.text("tail").and_then(|tail| tail.parse().ok()),
        since_ms: query.time("since")?.map_or(0, Timestamp::as_millisecond),
        ..request
    };
    let framing = Framing {
        tty,
        stdout,
        stderr,
    };
    let has_timestamps = query.flag("timestamps");
    let has_details = query.flag("details");
    let mut replies = ask!(managers, logs, request).await?;
    let content_type = framing.content_type(call.version);
    Ok(response::stream(content_type, move |sender| async move {
        let mut details = BTreeMap::new();
        while let Some(reply) = replies.message().await? {
            if !reply.warning.is_empty() {
                tracing::warn!("{}", reply.warning);
            }
            let mut output = Vec::new();
            for line in reply.lines {
                if has_details && !details.contains_key(&line.task_id) {
                    details.insert(line.task_id.clone(), details_of(&managers, &line).await);
                }
                let time = match Timestamp::from_nanosecond(line.at_ns.into()) {
                    Ok(time) if has_timestamps => format!("{time:.9} "),
                    _ => String::new(),
                };
                let details = details.get(&line.task_id).map_or("", String::as_str);
                let stream = if line.stderr {
                    LogStream::Stderr
                } else {
                    LogStream::Stdout
                };
                framing.append(
                    &mut output,
                    stream,
                    &[time.as_bytes(), details.as_bytes(), &line.data],
                );
            }
            sender.send(output).await?;
        }
        Ok(())
    }))
}

/// The IDs by which the docker command names the source of a line. Those of a task that was removed
/// meanwhile are empty.
async fn details_of(managers: &Managers, line: &LogLine) -> String {
    let task = tasks::get(managers, &line.task_id)
        .await
        .unwrap_or_default();
    format!(
        "com.docker.swarm.node.id={},com.docker.swarm.service.id={},com.docker.swarm.task.id={} ",
        task.node_id, task.service_id, line.task_id
    )
}
