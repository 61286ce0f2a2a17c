//! Listing and inspecting containers.

use std::sync::Arc;

use engine::docker::filter::ContainerFilter;
use engine::docker::links::Links;
use engine::docker::{inspect, status};
use engine::{Container, Engine};
use http::StatusCode;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::error::Result;
use crate::http::{ApiVersion, Call, Response, response};

pub(super) async fn list(call: Call) -> Result<Response> {
    let mut filters = call.query.filters(&ContainerFilter::KEYS)?;
    // Older clients send these as parameters.
    for key in ["before", "since"] {
        let (key, value) = (key.to_owned(), call.query.text(key).map(str::to_owned));
        filters.extend(value.map(|value| spec::filter::Filter { key, value }));
    }
    let limit = call.query.number::<i64>("limit")?;
    let limit = limit.and_then(|limit| usize::try_from(limit).ok().filter(|limit| *limit > 0));
    let all = call.query.flag("all");
    let with_size = call.query.flag("size");
    let state = Arc::clone(&call.state);
    call.blocking(move |engine, _| {
        let filter = ContainerFilter::new(
            filters,
            |name| engine.containers().get(name),
            |name| engine.images().id_of(name),
        )?;
        let all = all || limit.is_some() || filter.asks_for_state();
        let mut chosen = state.containers.list(engine, &state.events)?;
        let links = Links::of(chosen.iter().map(|one| &one.container));
        if !all {
            chosen.retain(|one| one.container.is_active());
        }
        chosen.retain(|one| filter.matches(&one.container));
        chosen.truncate(limit.unwrap_or(usize::MAX));
        let now = Timestamp::now();
        let mut items = Vec::new();
        for one in chosen {
            let mut changing = json!({
                "Names": links.names_of(&one.container),
                "Status": status::status(&one.container, now),
            });
            if with_size {
                add_size(&mut changing, &one.container, engine)?;
            }
            items.push(one.json_with(&changing));
        }
        let body = format!("[{}]\n", items.join(","));
        Ok(response::with_body(StatusCode::OK, response::JSON, body))
    })
    .await
}

pub(super) async fn inspect(call: Call) -> Result<Response> {
    let with_size = call.query.flag("size");
    let version = call.version;
    call.blocking(move |engine, name| {
        let container = engine.containers().get(name)?;
        let mut object = inspect::with_network_ids(&container, engine);
        if with_size {
            add_size(&mut object, &container, engine)?;
        }
        // Earlier versions have the short ID among the aliases too. The default network has no
        // aliases, and tools create a container again from what they see here.
        let id = json!(container.short_id());
        let networks = object["NetworkSettings"]["Networks"].as_object_mut();
        for (network, endpoint) in networks.into_iter().flatten() {
            if version < ApiVersion(45)
                && network != spec::network::DEFAULT_NETWORK
                && endpoint["DNSNames"]
                    .as_array()
                    .is_some_and(|names| names.contains(&id))
                && let Some(aliases) = endpoint["Aliases"].as_array_mut()
            {
                aliases.insert(0, id.clone());
            }
        }
        // Docker shows options that were not set as null.
        for section in ["Config", "HostConfig"] {
            let fields = object[section].as_object_mut().into_iter().flatten();
            for (_, value) in fields.filter(|(_, value)| **value == json!([])) {
                *value = Value::Null;
            }
        }
        Ok(response::json(&object))
    })
    .await
}

fn add_size(object: &mut Value, container: &Container, engine: &Engine) -> Result<()> {
    if let Some(size) = engine.containers().size(&container.record)? {
        object["SizeRw"] = json!(size.writable);
        object["SizeRootFs"] = json!(size.total);
    }
    Ok(())
}
