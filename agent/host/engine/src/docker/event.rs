//! Events in Docker's shapes, and their filters. Pure.

use serde_json::{Value, json};
use spec::filter::{Filter, passes};

use crate::events::{Event, EventKind};

/// The keys of the filters.
pub const FILTERS: [&str; 13] = [
    "type",
    "event",
    "name",
    "label",
    "scope",
    "container",
    "image",
    "network",
    "volume",
    "service",
    "node",
    "secret",
    "config",
];

/// The JSON of Docker's API.
pub fn json(event: &Event) -> Value {
    let mut object = json!({
        "Type": event.kind,
        "Action": event.action,
        "Actor": { "ID": event.id, "Attributes": event.attributes },
        "scope": "local",
        "time": event.time.as_second(),
        "timeNano": i64::try_from(event.time.as_nanosecond()).ok(),
    });
    // Docker's older names, which many scripts use.
    if matches!(event.kind, EventKind::Container | EventKind::Image) {
        object["status"] = json!(event.action);
        object["id"] = json!(event.id);
    }
    if let Some(image) = event.attributes.get("image") {
        object["from"] = json!(image);
    }
    object
}

/// The fields for templates: the names of Docker's Go type, and those that the events of a cluster
/// have.
pub fn fields(event: &Event) -> Value {
    let json = json(event);
    json!({
        "Type": event.kind,
        "Action": event.action,
        "Actor": json["Actor"],
        "Scope": json["scope"],
        "Time": json["time"],
        "TimeNano": json["timeNano"],
        "Status": json["status"],
        "From": json["from"],
        "ID": event.id,
        "Name": event.attributes.get("name").unwrap_or(&event.id),
        "Detail": null,
        "Version": null,
    })
}

/// Whether an event matches the filters. `event` has the shape of [`fields`].
pub fn matches(filters: &[Filter], event: &Value) -> bool {
    let text = |field: &str| event[field].as_str().unwrap_or_default();
    let kind = text("Type");
    let action = text("Action");
    let name = text("Name");
    let attribute = |name: &str| event["Actor"]["Attributes"][name].as_str();
    let is_named = |value: &str| name == value || text("ID").starts_with(value);
    passes(filters, |key, value| match key {
        "type" => kind == value,
        "scope" => text("Scope") == value,
        // `health_status` also matches `health_status: healthy`.
        "event" => action == value || action.split(':').next() == Some(value),
        // The name of a service also matches its tasks.
        "name" => name == value || name.starts_with(&format!("{value}.")),
        "label" => match value.split_once('=') {
            Some((label, value)) => attribute(label) == Some(value),
            None => attribute(value).is_some(),
        },
        "image" if kind == "container" => is_image(text("From"), value),
        "image" => kind == key && (is_named(value) || is_image(name, value)),
        _ => kind == key && is_named(value),
    })
}

/// Whether `value` is this image, with or without its tag.
fn is_image(image: &str, value: &str) -> bool {
    let rest = image.strip_prefix(value);
    rest.is_some_and(|rest| {
        rest.is_empty() || (rest.starts_with([':', '@']) && !rest.contains('/'))
    })
}
