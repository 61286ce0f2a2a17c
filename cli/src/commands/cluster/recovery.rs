//! Follows a restored cluster while it gets its volumes back and starts its services. The managers
//! do that by themselves, so interrupting the command stops nothing.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use api::v1::{ListServicesRequest, ListTasksRequest, ServiceView, VolumeSummary};
use client::Client;
use console::instant::{age, time};
use model::reason::sentences;
use model::{Health, Task, TaskState};
use spec::Timestamp;

use crate::failure::{Failure, Outcome, print};
use crate::{cluster_volumes, restored_sites};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long it waits while nothing is being restored or started.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// Prints each volume that is back. Returns when all services run and their sites answer, or when
/// the rest needs a person.
pub(super) fn follow(client: &Client) -> Outcome {
    print("\n")?;
    let mut shown = BTreeSet::new();
    let mut last_progress = Instant::now();
    loop {
        let volumes = cluster_volumes::list(client)?;
        for volume in volumes.iter().filter(|volume| is_back(volume)) {
            if shown.insert(volume.id.clone()) {
                last_progress = Instant::now();
                print(&format!(
                    "Restored {} on {} as of {} ({} ago)\n",
                    volume.name,
                    volume.node,
                    time(Timestamp::from_millis(volume.rewound_to_ms)),
                    age(Timestamp::from_millis(volume.rewound_to_ms))
                ))?;
                cluster_volumes::warn_of_undone(volume);
            }
        }
        let mut services = services(client)?;
        let count = services.len();
        let mut has_running_job = false;
        for view in &services {
            if let Some(job) = view.service.as_ref().filter(|job| job.rerun.is_some()) {
                has_running_job |= view.running > 0;
                if shown.insert(job.id.clone()) {
                    print(&format!("Job {} runs again\n", job.spec.name))?;
                }
            }
        }
        services.retain(|service| !service.converged);
        if services.is_empty() && volumes.iter().all(is_settled) {
            refuse_doubted(&volumes)?;
            restored_sites::wait_for_all(client)?;
            print(&format!("All services are back ({count})\n"))?;
            return Ok(0);
        }
        if has_running_job || volumes.iter().any(is_downloading) || has_first_start_ahead(client)? {
            last_progress = Instant::now();
        } else if last_progress.elapsed() > IDLE_TIMEOUT {
            return Ok(unfinished(&volumes, &services).report());
        }
        sleep(POLL_INTERVAL);
    }
}

/// Fails if the data of a volume has come from a backup that a drill speaks against.
fn refuse_doubted(volumes: &[VolumeSummary]) -> Result<(), Failure> {
    let doubted = volumes.iter().filter(|volume| volume.is_doubted);
    let lines: Vec<String> = doubted
        .flat_map(|volume| &volume.problems)
        .map(|problem| format!("\n  {problem}"))
        .collect();
    if lines.is_empty() {
        return Ok(());
    }
    Err(Failure::new(format!(
        "the cluster is restored and its services run, but:{}",
        lines.concat()
    )))
}

fn is_back(volume: &VolumeSummary) -> bool {
    volume.has_backups && volume.backup_owner != volume.id && !volume.awaits_restore
}

fn is_settled(volume: &VolumeSummary) -> bool {
    // Without a service that has backups of it, nothing restores it yet.
    !(volume.awaits_restore && volume.has_backups)
        && volume.relocation.is_empty()
        && !volume.is_ahead_of_code
}

/// A restore that has failed before is a problem, and is not waited for.
fn is_downloading(volume: &VolumeSummary) -> bool {
    volume.has_backups
        && volume.awaits_restore
        && !volume.relocation.is_empty()
        && volume.problems.is_empty()
}

fn services(client: &Client) -> Result<Vec<ServiceView>, Failure> {
    let reply = client.list_services(ListServicesRequest::default());
    Ok(reply?.services)
}

/// Whether a task is on its way to serve, in a slot that has not failed on that node yet.
fn has_first_start_ahead(client: &Client) -> Result<bool, Failure> {
    let reply = client.list_tasks(ListTasksRequest::default())?;
    let tasks: Vec<Task> = reply
        .tasks
        .into_iter()
        .filter_map(|view| view.task)
        .collect();
    let is_starting = |task: &&Task| match task.status.state() {
        _ if task.desired_state() != TaskState::Running => false,
        TaskState::Running => task.status.health() == Health::Starting,
        state => (TaskState::Assigned..TaskState::Running).contains(&state),
    };
    let has_failed_before = |task: &Task| {
        tasks.iter().any(|other| {
            (&other.service_id, other.slot, &other.node_id)
                == (&task.service_id, task.slot, &task.node_id)
                && other.status.state().is_final()
        })
    };
    let mut starting = tasks.iter().filter(is_starting);
    Ok(starting.any(|task| !has_failed_before(task)))
}

fn unfinished(volumes: &[VolumeSummary], services: &[ServiceView]) -> Failure {
    let mut lines = vec!["the cluster is restored, but this is not back yet:".to_owned()];
    let awaited = volumes
        .iter()
        .filter(|volume| volume.awaits_restore || volume.is_ahead_of_code || volume.is_doubted);
    let problems = awaited.flat_map(|volume| &volume.problems);
    lines.extend(problems.map(|problem| format!("  {problem}")));
    for view in services {
        let name = view
            .service
            .as_ref()
            .map_or("", |service| &service.spec.name);
        lines.push(format!(
            "  service {name}: {}",
            sentences(&view.reasons).join("; ")
        ));
    }
    lines.push(
        "The managers go on by themselves, also with nodes that join later. `minictl doctor` shows what is left."
            .to_owned(),
    );
    Failure::new(lines.join("\n"))
}
