//! An event of this host as a line of text. Pure.

use engine::Event;

/// `2026-01-02T03:04:05.000000000Z container die 4f2a… (exitCode=1, name=web)`
pub(crate) fn line(event: &Event) -> String {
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

#[cfg(test)]
mod tests {
    use engine::EventKind;
    use engine::docker::event::json;
    use serde_json::json;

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
