//! `/system/df`: the disk usage of images, containers, volumes and the build cache.

use builder::{CacheItem, CacheKind};
use engine::docker::{status, volume};
use engine::{Engine, StoredObject};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::container_cache;
use crate::error::{ApiError, Result};
use crate::http::{ApiVersion, Call, Response, response};
use crate::image;

const TYPES: [&str; 4] = ["image", "container", "volume", "build-cache"];

pub(super) async fn disk_usage(call: Call) -> Result<Response> {
    let asked = call.query.all("type");
    if let Some(unknown) = asked.iter().find(|name| !TYPES.contains(name)) {
        let known = TYPES.join(", ");
        return Err(ApiError::invalid(format!(
            "invalid type {unknown:?}: use one of {known}"
        )));
    }
    let [with_images, with_containers, with_volumes, with_cache] =
        TYPES.map(|name| asked.is_empty() || asked.contains(&name));
    let version = call.version;
    let usage = call.blocking(move |engine, _| {
        let images = with_images.then(|| images(engine, version)).transpose()?;
        let (size, images) = images.unzip();
        Ok(json!({
            "LayersSize": size.unwrap_or(0),
            "Images": images,
            "Containers": with_containers.then(|| containers(engine)).transpose()?,
            "Volumes": with_volumes.then(|| volumes(engine)).transpose()?,
            "BuildCache": with_cache.then(|| build_cache(engine)).transpose()?,
        }))
    });
    Ok(response::json(&usage.await?))
}

/// The bytes of all images, and each image with the bytes that it has on the disk and shares with
/// others.
fn images(engine: &Engine, version: ApiVersion) -> Result<(u64, Vec<Value>)> {
    let store = engine
        .images()
        .store()?
        .disk_usage()
        .map_err(engine::Error::from)?;
    let mut images = image::summaries(engine, &[], version)?;
    for image in &mut images {
        let id = image["Id"].as_str().and_then(|id| id.parse().ok());
        let has = |object: &StoredObject| id.as_ref().is_some_and(|id| object.images.contains(id));
        image["Size"] = json!(store.sum(has));
    }
    image::add_shared_sizes(&mut images, &store);
    Ok((store.sum(|object| !object.images.is_empty()), images))
}

fn containers(engine: &Engine) -> Result<Vec<Value>> {
    let mut summaries = Vec::new();
    for container in engine.containers().list(true)? {
        let size = engine.containers().size(&container.record)?;
        let mut summary = container_cache::summary(&container, engine.config());
        summary["Names"] = json!([format!("/{}", container.name())]);
        summary["Status"] = json!(status::status(&container, Timestamp::now()));
        summary["SizeRw"] = json!(size.map(|size| size.writable));
        summary["SizeRootFs"] = json!(size.map(|size| size.total));
        summaries.push(summary);
    }
    Ok(summaries)
}

fn volumes(engine: &Engine) -> Result<Vec<Value>> {
    let containers = engine.containers().list(true)?;
    let with_usage = |volume| {
        let mut object = volume::describe(&volume);
        object["UsageData"] = json!({
            "Size": engine::size_of_tree(&volume.path),
            "RefCount": volume::users(&volume, &containers),
        });
        object
    };
    Ok(engine
        .volumes()
        .list()?
        .into_iter()
        .map(with_usage)
        .collect())
}

fn build_cache(engine: &Engine) -> Result<Vec<Value>> {
    let describe = |item: CacheItem| {
        let last_used = Timestamp::try_from(item.last_used).unwrap_or_default();
        let is_step = item.kind == CacheKind::Step;
        json!({
            "ID": item.id,
            "Type": item.kind.record_type(),
            "Description": item.description,
            "InUse": !is_step && !item.used_by.is_empty(),
            "Shared": is_step && !item.used_by.is_empty(),
            "Size": item.size,
            "CreatedAt": last_used,
            "LastUsedAt": last_used,
        })
    };
    Ok(builder::cache_usage(engine)?
        .into_iter()
        .map(describe)
        .collect())
}
