//! Collects the facts for `why`. What can't be read, such as the log on a node that is down, is
//! left out.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::fs;
use std::time::Duration;

use api::v1::{ListServicesRequest, LogsRequest, ServiceView, TaskView};
use engine::{Container, Engine, ErrorKind, LogOptions, Protocol};
use project::labels;
use tonic::Status;

use super::container;
use super::listeners::{self, Listener};
use super::service;
use crate::failure::Failure;
use crate::remote::Client;
use crate::task::view::tasks;

/// How many lines of a log are shown.
const LOG_LINES: u64 = 10;
/// How long a node may take to send them.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);

/// The container of this name, or those of a compose project or service. Empty if there are none.
pub(super) fn containers(engine: &Engine, name: &str) -> Result<Vec<container::Facts>, Failure> {
    let all = all_containers(engine)?;
    let mut found = all.clone();
    // Names come first: `db` may also be the beginning of an ID.
    match found.iter().any(|container| container.name() == name) {
        true => found.retain(|one| one.name() == name || labels::final_name(one) == name),
        false => found.retain(|container| {
            let names = [
                labels::get(container, labels::PROJECT),
                labels::service(container),
            ];
            !name.is_empty() && names.contains(&name) && !labels::is_one_off(container)
        }),
    }
    if found.is_empty() && name.len() >= 4 {
        match engine.container(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            other => found.push(other?),
        }
    }
    Ok(facts(engine, found, &all))
}

/// The containers of a compose project, without those of `compose run`.
pub(super) fn project(engine: &Engine, name: &str) -> Result<Vec<container::Facts>, Failure> {
    let all = all_containers(engine)?;
    let mut found = all.clone();
    found.retain(|one| labels::get(one, labels::PROJECT) == name && !labels::is_one_off(one));
    Ok(facts(engine, found, &all))
}

/// The oldest first.
fn all_containers(engine: &Engine) -> Result<Vec<Container>, Failure> {
    Ok(engine.containers(true)?.into_iter().rev().collect())
}

fn facts(engine: &Engine, found: Vec<Container>, all: &[Container]) -> Vec<container::Facts> {
    let of_network = LazyCell::new(|| engine.network_problems());
    let of_disk = Vec::from_iter(engine.disk_problem());
    let facts = |container: Container| container::Facts {
        host_problems: match container.endpoints.is_empty() {
            true => of_disk.clone(),
            false => [&of_disk[..], &of_network, &of_site(engine, &container)].concat(),
        },
        is_job: labels::is_awaited_job(&container, all),
        ..of_container(engine, container)
    };
    found.into_iter().map(facts).collect()
}

fn of_site(engine: &Engine, container: &Container) -> Vec<String> {
    let Some(site) = &container.record.spec.http else {
        return Vec::new();
    };
    match engine.sync_sites("") {
        Ok(all) => all
            .into_iter()
            .filter(|it| it.service == site.service)
            .map(|it| it.text)
            .collect(),
        Err(error) => vec![sys::error::chain(&error)],
    }
}

fn of_container(engine: &Engine, container: Container) -> container::Facts {
    let record = &container.record;
    let options = LogOptions {
        tail: Some(LOG_LINES),
        ..LogOptions::default()
    };
    let mut log = Vec::new();
    let _ = engine.logs(&record.id, &options, &mut |entry| {
        log.extend_from_slice(entry.bytes);
        true
    });
    let image = engine.image(&record.image);
    container::Facts {
        listeners: container.state.pid.and_then(listeners_of),
        host_problems: Vec::new(),
        has_newer_image: image.is_ok_and(|image| image.id.to_string() != record.image_id),
        is_unfinished_update: project::is_unfinished_update(engine, &container),
        is_job: false,
        log: lines(&log),
        container,
    }
}

fn lines(log: &[u8]) -> Vec<String> {
    String::from_utf8_lossy(log)
        .lines()
        .map(str::to_owned)
        .collect()
}

/// The sockets in the network namespace of a process; `None` if it has ended.
fn listeners_of(pid: i32) -> Option<Vec<Listener>> {
    let mut found = Vec::new();
    for protocol in [Protocol::Tcp, Protocol::Udp] {
        let read = |suffix: &str| fs::read_to_string(format!("/proc/{pid}/net/{protocol}{suffix}"));
        // A kernel may have no IPv6.
        let tables = read("").ok()? + &read("6").unwrap_or_default();
        found.extend(listeners::parse(&tables, protocol));
    }
    Some(found)
}

/// The service of this name, the service of such a task, or the services of such a stack. Empty if
/// there are none.
pub(super) fn services(
    client: &Client,
    engine: Option<&Engine>,
    name: &str,
) -> Result<Vec<service::Facts>, Failure> {
    let list = |stack: &str| {
        let stack = stack.to_owned();
        let reply = client.call(
            ListServicesRequest { stack },
            |channel, request| async move { api::control(channel).list_services(request).await },
        );
        reply.map(|reply| reply.services)
    };
    let mut tasks = tasks(client, "", "", "")?;
    tasks.sort_by_key(|view| Reverse(view.task.as_ref().map(|task| task.meta.created_ms)));
    // IDs are recognized in their short form, as lists show them, or longer.
    let is_id = |id: &str| name.len() >= 12 && id.starts_with(name);
    let is_service = |view: &ServiceView| {
        view.service
            .as_ref()
            .is_some_and(|it| it.spec.name == name || is_id(&it.id))
    };
    let is_task =
        |view: &TaskView| view.name == name || view.task.as_ref().is_some_and(|it| is_id(&it.id));

    let mut views = list("")?;
    let mut only = None;
    if views.iter().any(is_service) {
        views.retain(is_service);
    } else if let Some(task) = tasks.iter().find(|view| is_task(view)).cloned() {
        views.retain(|view| {
            view.service
                .as_ref()
                .is_some_and(|it| it.spec.name == task.service_name)
        });
        tasks.retain(is_task);
        only = Some(task.name);
    } else {
        views = match list(name) {
            Err(failure) if failure.is_not_found() => Vec::new(),
            other => other?,
        };
    }
    let facts = |view| service::Facts {
        only: only.clone(),
        ..of_service(client, engine, view, &tasks)
    };
    Ok(views.into_iter().map(facts).collect())
}

fn of_service(
    client: &Client,
    engine: Option<&Engine>,
    view: ServiceView,
    all: &[TaskView],
) -> service::Facts {
    let id = view.service.as_ref().map(|service| &service.id);
    let is_own = |view: &&TaskView| view.task.as_ref().map(|task| &task.service_id) == id;
    let tasks: Vec<TaskView> = all.iter().filter(is_own).cloned().collect();
    let local = |view: &TaskView| {
        let task = view
            .task
            .as_ref()
            .filter(|task| task.is_live() && task.is_wanted())?;
        let container = engine?.container(&task.status.container_id).ok()?;
        Some(of_container(engine?, container))
    };
    let log = service::telling_task(&tasks).map(|task| log_of(client, &task.id));
    service::Facts {
        containers: tasks.iter().filter_map(local).collect(),
        log: log.unwrap_or_default(),
        only: None,
        view,
        tasks,
    }
}

fn log_of(client: &Client, task: &str) -> Vec<String> {
    let request = LogsRequest {
        task: task.to_owned(),
        tail: Some(LOG_LINES),
        ..LogsRequest::default()
    };
    let mut log = Vec::new();
    let read = async {
        let mut stream = api::control(client.channel())
            .logs(request)
            .await?
            .into_inner();
        while let Some(reply) = stream.message().await? {
            reply
                .lines
                .iter()
                .for_each(|line| log.extend_from_slice(&line.data));
        }
        Ok::<(), Status>(())
    };
    let _ = client.run(async { tokio::time::timeout(LOG_TIMEOUT, read).await });
    lines(&log)
}
