//! An event of this host in Docker's shapes. Pure.

use engine::{Event, EventKind};
use serde_json::{Value, json};

/// `2026-01-02T03:04:05.000000000Z container die 4f2a… (exitCode=1, name=web)`
pub(super) fn line(event: &Event) -> String {
    let attributes = event.attributes.iter();
    let attributes: Vec<String> = attributes
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let line = format!(
        "{:.9} {} {} {} ({})",
        event.time,
        event.kind,
        event.action,
        event.id,
        attributes.join(", ")
    );
    // Labels come from images, and must not be able to forge a line.
    line.replace(char::is_control, " ")
}

/// The JSON of Docker's API.
pub(super) fn json(event: &Event) -> Value {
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

/// The fields for templates: the names of Docker's Go type, and those that the events of a cluster have.
pub(super) fn fields(event: &Event) -> Value {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_has_dockers_shapes() {
        let attributes = [("image", "nginx"), ("name", "web"), ("note", "a\nb")];
        let event = Event {
            time: "2026-01-02T03:04:05.5Z".parse().unwrap(),
            kind: EventKind::Container,
            action: "start".to_owned(),
            id: "4f2a".to_owned(),
            attributes: attributes.map(|(a, b)| (a.to_owned(), b.to_owned())).into(),
        };
        assert_eq!(
            line(&event),
            "2026-01-02T03:04:05.500000000Z container start 4f2a (image=nginx, name=web, note=a b)"
        );
        let expected = json!({
            "status": "start", "id": "4f2a", "from": "nginx", "Type": "container", "Action": "start",
            "Actor": { "ID": "4f2a", "Attributes": { "image": "nginx", "name": "web", "note": "a\nb" } },
            "scope": "local", "time": 1_767_323_045, "timeNano": 1_767_323_045_500_000_000_i64,
        });
        assert_eq!(json(&event), expected);
    }
}
