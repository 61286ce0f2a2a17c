//! Shows images: the list, the details of one, and its history.

use std::collections::BTreeMap;

use docker_objects::object::extended;
use engine::docker::image::{FILTERS, created, describe, digests, find, labels, matching, tags};
use engine::{Engine, HistoryEntry, ImageSummary};
use serde_json::{Value, json};
use spec::filter::Filter;

use crate::error::Result;
use crate::http::{ApiVersion, Call, Response, response};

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
    let containers = engine.containers().list(true)?;
    let show = |image: &ImageSummary| {
        let id = image.id.to_string();
        let users = containers.iter().filter(|user| user.record.image_id == id);
        Some(summary(
            image,
            &labels(engine, image)?,
            users.count(),
            version,
        ))
    };
    Ok(matching(engine, filters)?.iter().filter_map(show).collect())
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
        "Created": created(image).unwrap_or_default().as_second(),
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
        Ok((engine.images().document(&image.id)?, image))
    });
    let (config, image) = found.await?;
    Ok(response::json(&details(&image, &config, version)))
}

/// An image, with the fields that clients of this version expect.
fn details(image: &ImageSummary, config: &Value, version: ApiVersion) -> Value {
    let mut details = describe(image, config);
    if version < ApiVersion(50) {
        let former = json!({
            "Hostname": "", "Domainname": "", "Image": "", "Tty": false, "OpenStdin": false,
            "StdinOnce": false, "AttachStdin": false, "AttachStdout": false, "AttachStderr": false,
        });
        details["Config"] = extended(details["Config"].take(), former);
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

pub(super) async fn history(call: Call) -> Result<Response> {
    let found = call.blocking(|engine, name| {
        Ok((
            find(engine, name)?,
            engine.images().history(&engine.images().get(name)?)?,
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
