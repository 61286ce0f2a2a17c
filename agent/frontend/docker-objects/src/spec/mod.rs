//! Translates the spec of a service between Docker's form and ours. Pure.

mod container;
mod keep;
mod labels;
mod mounts;
mod service;
mod spelling;
mod task;
#[cfg(test)]
mod tests;

use bollard_stubs::models as docker;
use model::{ServiceSpec, TaskSpec};
use serde_json::{Value, json};

pub(super) use labels::show as show_labels;
pub use labels::unknown as unknown_labels;
pub(super) use service::{show_endpoint, show_port};

use super::names::Names;
use crate::any_case;
use crate::error::{Invalid, Result};

/// The key of a health check: as Docker and its clients write it, and as the published schema has
/// it.
const HEALTH_CHECK: (&str, &str) = ("Healthcheck", "HealthCheck");

/// Reads the spec of a new service. Errors name the field.
pub fn read(spec: Value, names: &Names) -> Result<ServiceSpec> {
    let spec: docker::ServiceSpec = any_case::from_value(spec)
        .map_err(|error| Invalid::new(format!("invalid service spec: {error}")))?;
    let written = json!(spec);
    let mut spec = service::read(spec, names)?;
    spec.spelling = spelling::record(&written, &json!(service::show(&spec, names)));
    Ok(spec)
}

/// Reads the spec of an update. Settings that the client could not see in the `current` spec stay
/// as they are.
pub fn read_update(spec: Value, current: &ServiceSpec, names: &Names) -> Result<ServiceSpec> {
    let mut requested = read(spec, names)?;
    keep::unchanged(&mut requested, &read(show(current, names), names)?, current);
    Ok(requested)
}

/// A spec in Docker's form, without registry credentials.
pub fn show(spec: &ServiceSpec, names: &Names) -> Value {
    let mut shown = json!(service::show(spec, names));
    spelling::restore(&mut shown, &spec.spelling);
    rename_in_container(
        shown.get_mut("TaskTemplate"),
        HEALTH_CHECK.1,
        HEALTH_CHECK.0,
    );
    shown
}

pub(super) fn show_task(task: &TaskSpec, names: &Names) -> Value {
    let mut shown = json!(task::show(task, names));
    rename_in_container(Some(&mut shown), HEALTH_CHECK.1, HEALTH_CHECK.0);
    shown
}

fn rename_in_container(task: Option<&mut Value>, from: &str, to: &str) {
    let container = task.and_then(|task| task.get_mut("ContainerSpec")?.as_object_mut());
    if let Some(container) = container
        && let Some(value) = container.remove(from)
    {
        container.insert(to.to_owned(), value);
    }
}
