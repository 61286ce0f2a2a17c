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
    shown
}

pub(super) fn show_task(task: &TaskSpec, names: &Names) -> Value {
    json!(task::show(task, names))
}
