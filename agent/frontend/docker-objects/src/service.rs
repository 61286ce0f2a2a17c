//! Services.

use api::v1::ServiceView;
use model::{Rollout, RolloutState, Service, ServiceMode, ServiceSpec, UpdateConfig};
use serde_json::{Value, json};
use spec::filter::has_label;

use crate::names::{Names, with_prefix};
use crate::object::{object, some, time, without_nulls};
use crate::spec as translate;

/// The keys of Docker's filters.
pub const FILTERS: &[&str] = &["id", "name", "label", "mode", "runtime"];

/// Whether one of [`FILTERS`] holds.
pub fn matches(service: &Service, key: &str, value: &str) -> bool {
    match key {
        "id" => service.id.starts_with(value),
        "name" => model::swarm_name(&service.spec.name).starts_with(&model::swarm_name(value)),
        "label" => has_label(&translate::show_labels(&service.spec), value),
        "mode" => mode_name(&service.spec) == value,
        _ => value == "container",
    }
}

/// Fills in the defaults that `service inspect` shows.
pub fn insert_defaults(spec: &mut ServiceSpec) {
    spec.task.container.stop_grace_ms.get_or_insert(10_000);
    for config in [&mut spec.update, &mut spec.rollback] {
        let config = config.get_or_insert(UpdateConfig {
            parallelism: 1,
            ..UpdateConfig::default()
        });
        config.monitor_ms = some(config.monitor_ms).unwrap_or(5_000);
    }
}

fn mode_name(spec: &ServiceSpec) -> &'static str {
    match spec.mode {
        None | Some(ServiceMode::Replicated(_)) => "replicated",
        Some(ServiceMode::Global(_)) => "global",
        Some(ServiceMode::ReplicatedJob(_)) => "replicated-job",
        Some(ServiceMode::GlobalJob(_)) => "global-job",
    }
}

/// A service, without registry credentials.
pub fn show(service: &Service, names: &Names) -> Value {
    let ports: Vec<_> = service
        .allocation
        .ports
        .iter()
        .map(translate::show_port)
        .collect();
    let addresses = service.allocation.vips.iter().filter_map(|vip| {
        let address = with_prefix(&vip.address, names.network(&vip.network_id)?);
        Some(json!({ "NetworkID": vip.network_id, "Addr": address }))
    });
    let job = json!({ "JobIteration": { "Index": service.job_iteration } });
    let fields = json!({
        "Spec": translate::show(&service.spec, names),
        "PreviousSpec": service.previous.as_ref().map(|spec| translate::show(spec, names)),
        "Endpoint": without_nulls(json!({
            "Spec": translate::show_endpoint(&service.spec.endpoint),
            "Ports": some(ports),
            "VirtualIPs": some(addresses.collect::<Vec<_>>()),
        })),
        "UpdateStatus": current_rollout(service).map(show_rollout),
        "JobStatus": service.spec.is_job().then_some(job),
    });
    object(&service.id, &service.meta, fields)
}

fn current_rollout(service: &Service) -> Option<&Rollout> {
    let rollout = service.rollout.as_ref()?;
    // Docker forgets a finished update with the next change. `docker service scale` would take it
    // for its own, and not wait.
    let is_finished = matches!(
        rollout.state(),
        RolloutState::Completed | RolloutState::RolledBack
    );
    let previous = service.previous.as_ref();
    if is_finished && previous.is_some_and(|previous| previous.task == service.spec.task) {
        return None;
    }
    Some(rollout)
}

/// The field `UpdateStatus`.
pub fn show_rollout(rollout: &Rollout) -> Value {
    without_nulls(json!({
        "State": rollout.state().to_string(),
        "StartedAt": time(rollout.started_at),
        "CompletedAt": rollout.completed_at.and_then(time),
        "Message": rollout.message,
    }))
}

/// The field `ServiceStatus`.
pub fn show_counts(spec: &ServiceSpec, view: &ServiceView) -> Value {
    let desired = match spec.mode {
        Some(ServiceMode::ReplicatedJob(job)) => some(job.concurrent).unwrap_or(job.completions),
        Some(ServiceMode::GlobalJob(_)) => view.wanted.saturating_sub(view.completed),
        _ => view.wanted,
    };
    json!({
        "RunningTasks": view.running,
        "DesiredTasks": desired,
        "CompletedTasks": view.completed,
    })
}
