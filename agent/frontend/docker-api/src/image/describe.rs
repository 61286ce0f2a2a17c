//! Shows images: the list, the details of one, and its history.

use std::collections::BTreeMap;

use docker_objects::object::extended;
use engine::docker::image::{FILTERS, created, describe, digests, find, labels, matching, tags};
use engine::{Digest, DiskUsage, Engine, HistoryEntry, ImageSummary, Platform, StoredObject};
use serde_json::{Value, json};
use spec::filter::Filter;

use super::platform::Platforms;
use crate::error::Result;
use crate::http::{ApiVersion, Call, Response, response};

/// The media type of a manifest that names none.
const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

pub(super) async fn list(call: Call) -> Result<Response> {
    let mut filters = call.query.filters(FILTERS)?;
    // Older clients have this parameter instead.
    filters.extend(call.query.text("filter").map(|pattern| Filter {
        key: "reference".to_owned(),
        value: pattern.to_owned(),
    }));
    let version = call.version;
    let with_shared_sizes = call.query.flag("shared-size");
    let with_manifests = call.query.flag("manifests");

    let images = call.blocking(move |engine, _| {
        let mut images = summaries(engine, &filters, version)?;
        if with_shared_sizes {
            let usage = engine.images().store()?.disk_usage();
            add_shared_sizes(&mut images, &usage.map_err(engine::Error::from)?);
        }
        if with_manifests {
            add_manifests(engine, &mut images)?;
        }
        Ok(images)
    });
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

/// Sets the bytes that each of these [`summaries`] shares with other images.
pub(crate) fn add_shared_sizes(images: &mut [Value], usage: &DiskUsage) {
    for image in images {
        let id: Option<Digest> = image["Id"].as_str().and_then(|id| id.parse().ok());
        let is_shared = |object: &StoredObject| {
            object.images.len() > 1 && id.as_ref().is_some_and(|id| object.images.contains(id))
        };
        image["SharedSize"] = json!(usage.sum(is_shared));
    }
}

/// Adds the one manifest that each of these images has.
fn add_manifests(engine: &Engine, images: &mut [Value]) -> Result<()> {
    let store = engine.images().store()?;
    let containers = engine.containers().list(true)?;

    for shown in images {
        let id = shown["Id"].as_str().unwrap_or_default().to_owned();
        let image = match engine.images().get(&id) {
            // It was removed a moment ago.
            Err(engine::Error::NoImage(_)) => continue,
            found => found?,
        };
        let manifest = store
            .read_blob(&image.manifest)
            .map_err(engine::Error::from)?;
        let blobs = store
            .blobs_of(&image.manifest)
            .map_err(engine::Error::from)?;

        let document: Value = serde_json::from_slice(&manifest).unwrap_or_default();
        let content: u64 = blobs.iter().map(|(_, size)| size).sum();
        let Platform {
            os,
            architecture,
            variant,
        } = Platform::of_config(&image.config);
        let users: Vec<&str> = containers
            .iter()
            .filter(|container| container.record.image_id == id)
            .map(engine::Container::id)
            .collect();

        shown["Manifests"] = json!([{
            "ID": image.manifest.to_string(),
            "Kind": "image",
            "Available": true,
            "Descriptor": {
                "mediaType": document["mediaType"].as_str().unwrap_or(OCI_MANIFEST),
                "digest": image.manifest.to_string(),
                "size": manifest.len(),
            },
            "Size": { "Content": content, "Total": content + image.size },
            "ImageData": {
                "Platform": { "os": os, "architecture": architecture, "variant": variant.unwrap_or_default() },
                "Size": { "Unpacked": image.size },
                "Containers": users,
            },
        }]);
    }
    Ok(())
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
    let platforms = Platforms::of(&call.query, "platform")?;
    let with_manifests = call.query.flag("manifests");

    let shown = call.blocking(move |engine, name| {
        let image = find(engine, name)?;
        platforms.check(engine, name)?;

        let mut shown = details(&image, &engine.images().document(&image.id)?, version);
        if with_manifests {
            add_manifests(engine, std::slice::from_mut(&mut shown))?;
        }
        Ok(shown)
    });
    Ok(response::json(&shown.await?))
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
    let platforms = Platforms::of(&call.query, "platform")?;
    let found = call.blocking(move |engine, name| {
        platforms.check(engine, name)?;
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
