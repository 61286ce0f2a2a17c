//! Services as rows of a table: `service ls` and `stack services` alike.

use std::time::SystemTime;

use api::v1::ServiceView;
use docker_objects::service::{FILTERS, matches};
use model::{PortSpec, RolloutState, Service, ServiceMode};
use serde_json::{Value, json};
use spec::Timestamp;
use spec::duration::rough;

use super::spec::port;
use crate::failure::{Outcome, print};
use crate::maintenance_notes::note_services;
use crate::output::filter::{Filter, parse_all, passes};
use crate::output::format::{Columns, listing};
use crate::output::{joined, short_id};

const COLUMNS: Columns = Columns {
    all: &[
        ("ID", "ID"),
        ("Name", "NAME"),
        ("Mode", "MODE"),
        ("Replicas", "REPLICAS"),
        ("Image", "IMAGE"),
        ("Ports", "PORTS"),
        ("State", "STATE"),
        ("Labels", "LABELS"),
    ],
    shown: &["ID", "Name", "Mode", "Replicas", "Image", "Ports"],
};

/// Flags of every list of services.
#[derive(Debug, clap::Args)]
pub(crate) struct ListingArgs {
    /// Print only IDs
    #[arg(short, long)]
    quiet: bool,
    /// Show only services that match: id, name, mode or label
    #[arg(short, long = "filter", value_name = "KEY=VALUE")]
    filters: Vec<String>,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
}

pub(crate) fn show(mut views: Vec<ServiceView>, args: &ListingArgs) -> Outcome {
    let filters = parse_all(&args.filters, FILTERS)?;
    views.retain(|view| fits(&filters, &service(view)));
    views.sort_by_cached_key(|view| service(view).spec.name);
    if args.quiet {
        for view in &views {
            print(&format!("{}\n", short_id(&service(view).id, false)))?;
        }
        return Ok(0);
    }
    let rows: Vec<Value> = views.iter().map(row).collect();
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;

    if args.format.is_none() {
        note_services(views.iter().filter_map(|view| view.service.as_ref()));
    }
    Ok(0)
}

fn service(view: &ServiceView) -> Service {
    view.service.clone().unwrap_or_default()
}

fn fits(filters: &[Filter], service: &Service) -> bool {
    passes(filters, |key, value| matches(service, key, value))
}

fn row(view: &ServiceView) -> Value {
    let service = service(view);
    json!({
        "ID": short_id(&service.id, false),
        "Name": service.spec.name,
        "Mode": mode(service.spec.mode.as_ref()),
        "Replicas": replicas(view, &service),
        "Image": images(view, &service),
        "Ports": ports(&service),
        "State": state(view, &service),
        "Labels": joined(&service.spec.labels),
    })
}

/// `replicated`, `global job`.
pub(super) fn mode(mode: Option<&ServiceMode>) -> &'static str {
    match mode {
        None | Some(ServiceMode::Replicated(_)) => "replicated",
        Some(ServiceMode::Global(_)) => "global",
        Some(ServiceMode::ReplicatedJob(_)) => "replicated job",
        Some(ServiceMode::GlobalJob(_)) => "global job",
    }
}

/// The images of the running tasks, or that of the spec if none runs.
fn images(view: &ServiceView, service: &Service) -> String {
    let wanted = std::slice::from_ref(&service.spec.task.container.image);
    let images = match view.images.as_slice() {
        [] => wanted,
        running => running,
    };
    let mut names: Vec<&str> = images
        .iter()
        .map(|image| {
            image
                .split_once('@')
                .map_or(image.as_str(), |(name, _)| name)
        })
        .collect();
    names.dedup();
    names.join(", ")
}

/// `2/3`, `2/3 (max 1 per node)`, `1/2 (3/5 completed)`, `3/3 (update paused)`.
pub(crate) fn replicas(view: &ServiceView, service: &Service) -> String {
    let count = format!("{}/{}", view.running, view.wanted);
    let completed = |total: u64| format!("{}/{total} completed", view.completed);
    let most = service.spec.task.placement.max_replicas_per_node;
    let mut notes = match &service.spec.mode {
        _ if let Some(due_at) = service.next_run => {
            let left = due_at - Timestamp::from(SystemTime::now());
            vec![format!("next run in {}", rough(left))]
        }
        _ if !service.spec.schedules().is_empty() => vec!["no next run".to_owned()],
        _ if service.spec.triggers.is_some() => vec!["manual".to_owned()],
        Some(ServiceMode::ReplicatedJob(job)) => vec![completed(job.completions)],
        Some(ServiceMode::GlobalJob(_)) => vec![completed(view.wanted)],
        _ if view.completed > 0 && view.running == 0 => vec![completed(view.wanted)],
        _ if most > 0 => vec![format!("max {most} per node")],
        _ => Vec::new(),
    };
    notes.extend(stopped(view, service).map(str::to_owned));
    if notes.is_empty() {
        count
    } else {
        format!("{count} ({})", notes.join(", "))
    }
}

/// Why the service doesn't match its spec, even if its tasks run.
fn stopped(view: &ServiceView, service: &Service) -> Option<&'static str> {
    match service.rollout.as_ref().map(model::Rollout::state) {
        Some(RolloutState::Paused) => Some("update paused"),
        Some(RolloutState::RollbackPaused) => Some("rollback paused"),
        Some(RolloutState::RolledBack) if view.failed => Some("rolled back"),
        _ if view.failed => Some("failed"),
        _ if view.run_failed => Some("last run failed"),
        _ if view.failing => Some("failing"),
        _ => None,
    }
}

/// The published ports, as assigned by the managers.
fn ports(service: &Service) -> String {
    let chosen = &service.allocation.ports;
    let ports = if chosen.is_empty() {
        &service.spec.endpoint.ports
    } else {
        chosen
    };
    let mut ports: Vec<&PortSpec> = ports.iter().filter(|port| port.published != 0).collect();
    ports.sort_by_key(|port| (port.published, port.protocol));
    let shown = ports.iter().map(|port| port::shown(port));
    shown.collect::<Vec<_>>().join(", ")
}

/// In a word.
fn state(view: &ServiceView, service: &Service) -> String {
    let rollout = service.rollout.as_ref().map(model::Rollout::state);
    match (view.converged, rollout) {
        _ if service.removing => "removing".to_owned(),
        _ if view.failed => rollout.map_or_else(|| "failed".to_owned(), |state| state.to_string()),
        _ if view.failing => "failing".to_owned(),
        (true, _) => "converged".to_owned(),
        (false, Some(state)) if state.moves() => state.to_string(),
        (false, _) => "converging".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use model::{Placement, ReplicatedJob, ServiceAllocation, ServiceSpec, TaskSpec};

    use super::*;

    fn view(mode: ServiceMode, most: u64) -> ServiceView {
        let spec = ServiceSpec {
            name: "web".to_owned(),
            mode: Some(mode),
            task: TaskSpec {
                placement: Placement {
                    max_replicas_per_node: most,
                    ..Placement::default()
                },
                ..TaskSpec::default()
            },
            ..ServiceSpec::default()
        };
        ServiceView {
            running: 1,
            wanted: 2,
            completed: 3,
            service: Some(Service {
                spec,
                ..Service::default()
            }),
            ..ServiceView::default()
        }
    }

    #[test]
    fn replicas_read_as_docker_writes_them() {
        fn check(mode: ServiceMode, most: u64, expected: &str) {
            let view = view(mode, most);
            assert_eq!(row(&view)["Replicas"], expected);
        }
        let replicated = ServiceMode::Replicated(model::Replicated { replicas: 2 });
        check(replicated.clone(), 0, "1/2");
        check(replicated, 1, "1/2 (max 1 per node)");
        let job = ReplicatedJob {
            completions: 5,
            concurrent: 2,
        };
        check(ServiceMode::ReplicatedJob(job), 0, "1/2 (3/5 completed)");
    }

    #[test]
    fn running_tasks_and_obstacles_are_shown() {
        fn check(running: &[&str], change: impl FnOnce(&mut ServiceView), expected: (&str, &str)) {
            let mut view = view(ServiceMode::Global(model::Global {}), 0);
            view.images = running.iter().map(|image| (*image).to_owned()).collect();
            let service = view.service.as_mut().unwrap();
            service.spec.task.container.image = "web:2@sha256:bb".to_owned();
            change(&mut view);
            let row = row(&view);
            assert_eq!(
                (row["Replicas"].as_str(), row["Image"].as_str()),
                (Some(expected.0), Some(expected.1))
            );
        }
        let rolls = |state: RolloutState| {
            move |view: &mut ServiceView| {
                view.failed = !state.moves();
                view.service.as_mut().unwrap().rollout = Some(model::Rollout {
                    state: state.into(),
                    ..model::Rollout::default()
                });
            }
        };
        check(&[], |_| {}, ("1/2", "web:2"));
        check(&[], |view| view.failing = true, ("1/2 (failing)", "web:2"));
        check(
            &["web:1@sha256:aa"],
            rolls(RolloutState::Paused),
            ("1/2 (update paused)", "web:1"),
        );
        check(
            &["web:1", "web:2"],
            rolls(RolloutState::Updating),
            ("1/2", "web:1, web:2"),
        );
        check(
            &["web:1"],
            rolls(RolloutState::RolledBack),
            ("1/2 (rolled back)", "web:1"),
        );
    }

    #[test]
    fn ports_are_those_that_were_chosen() {
        let mut view = view(ServiceMode::Global(model::Global {}), 0);
        let port = |published, target| PortSpec {
            published,
            target,
            ..PortSpec::default()
        };
        let service = view.service.as_mut().unwrap();
        service.spec.endpoint.ports = vec![port(0, 80)];
        assert_eq!(ports(service), "");
        service.allocation = ServiceAllocation {
            ports: vec![port(30001, 80), port(30000, 81)],
            ..ServiceAllocation::default()
        };
        assert_eq!(ports(service), "*:30000->81/tcp, *:30001->80/tcp");
        let row = row(&view);
        for (field, _) in COLUMNS.all {
            assert!(row.get(field).is_some(), "{field}");
        }
    }
}
