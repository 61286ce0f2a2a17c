//! `minictl compose ps` for a stack.

use std::collections::BTreeSet;

use console::print_stderr;
use jiff::Timestamp;
use model::{Health, Service, ServiceSpec, Task, TaskState};
use serde_json::{Value, json};

use super::deployed::{Replica, Stack};
use crate::arguments::compose::information::PsArgs;
use crate::commands::compose::ps;
use crate::commands::compose::source::ProjectSource;
use crate::commands::service::spec::port;
use crate::commands::task::view::current;
use crate::failure::{Outcome, print};
use crate::maintenance_notes::note_services;
use crate::output::age::{ago, moment_of};
use crate::output::format::{Columns, listing};
use crate::output::short_id;

const COLUMNS: Columns = Columns {
    all: ps::COLUMNS.all,
    shown: &["Name", "Image", "Node", "Status", "Ports"],
};

pub(super) fn list(mut args: PsArgs, stack: &Stack, source: &ProjectSource) -> Outcome {
    args.read_filters()?;
    let PsArgs {
        all,
        quiet,
        only_services,
        status,
        // They are part of `status` now.
        filters: _,
        orphans,
        no_trunc,
        format,
        services,
    } = args;
    let mut replicas = stack.replicas(&services)?;
    replicas.retain(|replica| {
        let task = &replica.task;
        let service = stack.deployed().find(|known| known.id == task.service_id);
        let is_one_off = service.is_none();
        let is_held = service.is_some_and(Service::is_stopped) && !task.is_live();
        let has_state = if status.is_empty() {
            all || !(task.status.state().is_final() || is_held)
        } else {
            status.iter().any(|wanted| wanted == state(task))
        };
        has_state && (all || !is_one_off)
    });
    if !orphans && let Some(files) = source.selection(&services)?.files {
        let names: BTreeSet<&String> = files.services.iter().map(|service| &service.name).collect();
        replicas.retain(|replica| names.contains(&replica.service));
    }
    let text = if only_services {
        let names: BTreeSet<&String> = replicas.iter().map(|replica| &replica.service).collect();
        names.iter().map(|name| format!("{name}\n")).collect()
    } else if quiet {
        let ids = replicas.iter().map(Replica::id);
        ids.map(|id| format!("{id}\n")).collect()
    } else {
        let rows = replicas.iter().map(|replica| {
            let mut row = row(stack, replica, no_trunc);
            // Scripts for Compose expect the name of the container from `--format`.
            if format.is_none() {
                row["Name"] = replica.view.name.as_str().into();
            }
            row
        });
        listing(&rows.collect::<Vec<_>>(), &COLUMNS, format.as_deref())?
    };
    print(&text)?;

    if !quiet && !only_services && format.is_none() {
        note_services(stack.deployed());
        for service in stack.services(&services)? {
            if let Some(kind) = service.suspended().filter(|_| service.is_stopped()) {
                let name = &service.spec.name;
                print_stderr(&format!("Service {name} is {kind}\n"));
            }
        }
    }
    Ok(0)
}

/// Returns the state that a container has whose task has come this far.
fn state(task: &Task) -> &'static str {
    match task.status.state() {
        TaskState::Starting | TaskState::Running if task.status.paused => "paused",
        TaskState::Starting | TaskState::Running => "running",
        TaskState::Complete | TaskState::Shutdown | TaskState::Failed => "exited",
        TaskState::Rejected | TaskState::Orphaned => "dead",
        TaskState::Remove => "removing",
        _ => "created",
    }
}

fn row(stack: &Stack, replica: &Replica, full: bool) -> Value {
    let Replica {
        task,
        service,
        view,
    } = replica;
    let known = stack.deployed().find(|known| known.id == task.service_id);
    let unknown = ServiceSpec::default();
    let spec = known.map_or(&unknown, |known| &known.spec);
    let container = &spec.task.container;

    let now = Timestamp::now();
    let created = Timestamp::from(task.meta.created_at);
    let waiting = view.waiting.as_ref().map_or("", |waiting| &waiting.detail);
    let is_probed = task.is_live() && !view.node_is_down;
    let health =
        Some(task.status.health()).filter(|health| is_probed && *health != Health::Unprobed);
    let mut status = current(task, waiting, view.node_is_down, now);
    if let Some(health) = health {
        status = format!("{status} ({health})");
    }

    let image = match view.image.split_once('@') {
        Some((name, _)) if !full => name,
        _ => &view.image,
    };
    let words = container.entrypoint.iter().chain(&container.command);
    let words = words.flat_map(|line| line.words.iter().cloned());
    let shared = known.into_iter().flat_map(|known| &known.allocation.ports);
    let shared = shared.filter(|port| port.mode() != model::PublishMode::Host);
    let ports = shared.chain(&task.ports).filter(|_| task.is_live());
    let labels = container.labels.iter();
    let mounts = container.mounts.iter();
    let networks = spec.task.networks.iter();
    json!({
        "ID": short_id(replica.id(), full),
        "Name": replica.name(),
        "Image": image,
        "Command": joined(words, " "),
        "Project": stack.name,
        "Service": service,
        "CreatedAt": moment_of(task.meta.created_at),
        "RunningFor": ago(created, now),
        "Status": status,
        "State": state(task),
        "Health": health.map(|health| health.to_string()).unwrap_or_default(),
        "ExitCode": task.status.exit_code.unwrap_or(0),
        "Ports": joined(ports.map(port::shown), ", "),
        "Labels": joined(labels.map(|(name, value)| format!("{name}={value}")), ","),
        "Mounts": joined(mounts.map(|mount| mount.source.clone()), ","),
        "Networks": joined(networks.map(|attached| attached.network.clone()), ","),
        "Node": view.node_name,
    })
}

fn joined(parts: impl Iterator<Item = String>, separator: &str) -> String {
    parts.collect::<Vec<_>>().join(separator)
}
