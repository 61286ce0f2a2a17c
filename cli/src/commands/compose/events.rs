//! `minictl compose events`.

use engine::{Event, EventKind};
use project::labels;
use serde_json::json;

use crate::arguments::compose::information::EventsArgs;
use crate::commands::compose::source::ProjectSource;
use crate::commands::events::{host_event, of_host};
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(super) fn events(
    args: &EventsArgs,
    project: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let (opened, _) = project.replicas(&args.services, invocation)?;
    let since = args.since.as_deref();
    let until = args.until.as_deref();
    of_host(&opened.engine, since, until, |event| {
        let is_own = event.kind == EventKind::Container
            && event.attributes.get(labels::PROJECT) == Some(&opened.name);
        match event.attributes.get(labels::SERVICE).filter(|_| is_own) {
            Some(service) if args.services.is_empty() || args.services.contains(service) => {
                print(&format!("{}\n", text(event.clone(), service, args.json)))
            }
            _ => Ok(()),
        }
    })
}

/// The event without the labels that every container of a project has.
fn text(mut event: Event, service: &str, as_json: bool) -> String {
    let is_internal =
        |name: &str| name.starts_with("com.docker.compose.") || name.starts_with("mini.compose.");
    event.attributes.retain(|name, _| !is_internal(name));
    if !as_json {
        return host_event::line(&event);
    }
    let object = json!({
        "time": event.time,
        "type": event.kind,
        "service": service,
        "id": event.id,
        "action": event.action,
        "attributes": event.attributes,
    });
    object.to_string()
}
