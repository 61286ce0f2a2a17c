//! Hides the options of volumes from clients of the read-only socket.

use serde_json::Value;
use spec::volume::option_for_readers;

use super::{Response, response};
use crate::error::{ApiError, Result};

/// The routes whose answers describe volumes or mounts.
const ROUTES: [&str; 9] = [
    "/system/df",
    "/containers/json",
    "/containers/{}/json",
    "/volumes",
    "/volumes/{}",
    "/services",
    "/services/{}",
    "/tasks",
    "/tasks/{}",
];

/// Returns the answer of a route as a read-only client may see it.
pub(super) async fn for_readers(route: &str, answer: Response) -> Result<Response> {
    if !ROUTES.contains(&route) || !answer.status().is_success() {
        return Ok(answer);
    }
    let unreadable = |why: String| ApiError::new(http::StatusCode::INTERNAL_SERVER_ERROR, why);
    let bytes = axum::body::to_bytes(answer.into_body(), usize::MAX).await;
    let bytes = bytes.map_err(|error| unreadable(error.to_string()))?;
    let mut value =
        serde_json::from_slice(&bytes).map_err(|error| unreadable(error.to_string()))?;
    hide_options(&mut value, "");
    Ok(response::json(&value))
}

/// `name` is the key under which the value is found.
fn hide_options(value: &mut Value, name: &str) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| hide_options(item, name)),
        Value::Object(fields) => {
            let is_volume = name == "DriverConfig" || fields.contains_key("Mountpoint");
            if is_volume && let Some(Value::Object(options)) = fields.get_mut("Options") {
                for (name, value) in options {
                    *value = option_for_readers(name, value.as_str().unwrap_or_default()).into();
                }
            }
            for (name, value) in fields {
                hide_options(value, name);
            }
        }
        _ => {}
    }
}
