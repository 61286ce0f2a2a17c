//! Shows images: the list, the details of one, and its history.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use engine::{Engine, HistoryEntry, ImageSummary, Reference};
use jiff::Timestamp;
use serde_json::{Value, json};
use spec::filter::{self, Filter};

use crate::error::{ApiError, Result};
use crate::filters::{moment, switch};
use crate::http::{ApiVersion, Call, Response, response};

const FILTERS: &[&str] = &["before", "dangling", "label", "reference", "since", "until"];

pub(super) async fn list(call: Call) -> Result<Response> {
    let mut filters = call.query.filters(FILTERS)?;
    // Older clients have this parameter instead.
    filters.extend(call.query.text("filter").map(|pattern| Filter {
        key: "reference".to_owned(),
        value: pattern.to_owned(),
    }));
    let version = call.version;
    let images = call.blocking(move |engine, _| summaries(engine, &filters, version));
    Ok(response::json(&images.await?))
}

/// The images that match, the newest first.
pub(crate) fn summaries(
    engine: &Engine,
    filters: &[Filter],
    version: ApiVersion,
) -> Result<Vec<Value>> {
    let dangling = switch(filters, "dangling")?;
    let (since, before) = period(engine, filters)?;
    let containers = engine.containers(true)?;
    let mut images = engine.images()?;
    images.sort_by_key(|image| Reverse(created(image)));
    let mut summaries = Vec::new();
    for mut image in images {
        // It may have been removed meanwhile.
        let Ok(config) = engine.image_document(&image.id) else {
            continue;
        };
        let labels: BTreeMap<String, String> =
            serde_json::from_value(config["config"]["Labels"].clone()).unwrap_or_default();
        let matches = filter::passes(filters, |key, value| match key {
            "dangling" => dangling == Some(image.references.is_empty()),
            "label" => filter::has_label(&labels, value),
            "reference" => image.references.iter().any(|name| is_like(name, value)),
            "since" => created(&image) > since,
            _ => created(&image) < before,
        });
        if !matches {
            continue;
        }
        image.digests.retain(|name, _| {
            filter::passes(filters, |key, value| {
                key != "reference" || is_like(name, value)
            })
        });
        let id = image.id.to_string();
        let users = containers.iter().filter(|user| user.record.image_id == id);
        summaries.push(summary(&image, &labels, users.count(), version));
    }
    Ok(summaries)
}

/// The times between which the filters want an image to be created.
fn period(engine: &Engine, filters: &[Filter]) -> Result<(Timestamp, Timestamp)> {
    let (mut since, mut before) = (Timestamp::MIN, Timestamp::MAX);
    for Filter { key, value } in filters {
        match key.as_str() {
            "since" => since = since.max(created(&find(engine, value)?)),
            "before" => before = before.min(created(&find(engine, value)?)),
            "until" => before = before.min(moment(value, Timestamp::now())?),
            _ => {}
        }
    }
    Ok((since, before))
}

fn summary(
    image: &ImageSummary,
    labels: &BTreeMap<String, String>,
    containers: usize,
    version: ApiVersion,
) -> Value {
    let mut summary = json!({
        "Id": image.id.to_string(),
        "ParentId": "",
        "RepoTags": tags(image),
        "RepoDigests": digests(image),
        "Created": created(image).as_second(),
        "Size": image.size,
        "SharedSize": -1,
        "Labels": labels,
        "Containers": containers,
    });
    if version < ApiVersion(44) {
        summary["VirtualSize"] = json!(image.size);
    }
    if version < ApiVersion(43) && image.references.is_empty() {
        summary["RepoTags"] = json!(["<none>:<none>"]);
        summary["RepoDigests"] = json!(["<none>@<none>"]);
    }
    summary
}

pub(super) async fn inspect(call: Call) -> Result<Response> {
    let version = call.version;
    let found = call.blocking(|engine, name| {
        let image = find(engine, name)?;
        Ok((engine.image_document(&image.id)?, image))
    });
    let (config, image) = found.await?;
    Ok(response::json(&details(&image, &config, version)))
}

fn details(image: &ImageSummary, config: &Value, version: ApiVersion) -> Value {
    let text = |value: &Value| json!(value.as_str().unwrap_or_default());
    let last_step = config["history"].as_array().and_then(|steps| steps.last());
    let stored = Timestamp::from_second(image.stored as i64).unwrap_or_default();
    let mut details = json!({
        "Id": image.id.to_string(),
        "RepoTags": tags(image),
        "RepoDigests": digests(image),
        "Parent": "",
        "Comment": text(&last_step.unwrap_or(&Value::Null)["comment"]),
        "Created": created(image),
        "DockerVersion": "",
        "Author": text(&config["author"]),
        "Config": defaults(&config["config"], version),
        "Architecture": config["architecture"],
        "Os": config["os"],
        "Size": image.size,
        "GraphDriver": { "Name": "overlay2", "Data": null },
        "RootFS": { "Type": "layers", "Layers": config["rootfs"]["diff_ids"] },
        "Metadata": { "LastTagTime": stored },
    });
    if config["variant"].is_string() {
        details["Variant"] = config["variant"].clone();
    }
    // Docker no longer has this field, and Compose 1 can't recreate a container without it.
    details["ContainerConfig"] = details["Config"].clone();
    if version < ApiVersion(45) {
        details["Container"] = json!("");
    }
    if version < ApiVersion(44) {
        details["VirtualSize"] = json!(image.size);
    }
    details
}

/// The defaults for containers, with the empty fields that clients of this version expect.
fn defaults(config: &Value, version: ApiVersion) -> Value {
    let mut defaults = json!({
        "Cmd": null, "Entrypoint": null, "Env": null, "Labels": null, "OnBuild": null, "Volumes": null, "User": "", "WorkingDir": "",
    });
    if version < ApiVersion(50) {
        for name in ["Hostname", "Domainname", "Image"] {
            defaults[name] = json!("");
        }
        for name in [
            "AttachStdin",
            "AttachStdout",
            "AttachStderr",
            "Tty",
            "OpenStdin",
            "StdinOnce",
        ] {
            defaults[name] = json!(false);
        }
    }
    for (name, value) in config.as_object().into_iter().flatten() {
        defaults[name] = value.clone();
    }
    defaults
}

pub(super) async fn history(call: Call) -> Result<Response> {
    let found = call.blocking(|engine, name| {
        Ok((
            find(engine, name)?,
            engine.image_history(&engine.image(name)?)?,
        ))
    });
    let (image, history) = found.await?;
    let item = |entry: &HistoryEntry| {
        json!({
            "Id": "<missing>",
            "Tags": null,
            "Created": entry.created.unwrap_or_default().as_second(),
            "CreatedBy": entry.created_by,
            "Size": entry.size,
            "Comment": entry.comment,
        })
    };
    let mut items: Vec<Value> = history.iter().map(item).collect();
    // Only the last step is an image of its own.
    if let Some(last) = items.first_mut() {
        last["Id"] = json!(image.id.to_string());
        last["Tags"] = json!(tags(&image));
    }
    Ok(response::json(&items))
}

fn find(engine: &Engine, name: &str) -> Result<ImageSummary> {
    let id = engine.image(name)?.id;
    let found = engine.images()?.into_iter().find(|image| image.id == id);
    found.ok_or_else(|| ApiError::no_such("image", name))
}

fn created(image: &ImageSummary) -> Timestamp {
    let created = image.created.as_ref().and_then(|text| text.parse().ok());
    created.unwrap_or_default()
}

fn is_like(name: &Reference, pattern: &str) -> bool {
    engine::matches_reference(
        &name.familiar_name(),
        name.tag().unwrap_or_default(),
        pattern,
    )
}

fn tags(image: &ImageSummary) -> Vec<String> {
    let tags = image.digests.keys().filter(|name| name.digest().is_none());
    tags.map(Reference::to_string).collect()
}

fn digests(image: &ImageSummary) -> BTreeSet<String> {
    let names = image.digests.iter();
    names
        .map(|(name, digest)| format!("{}@{digest}", name.familiar_name()))
        .collect()
}
