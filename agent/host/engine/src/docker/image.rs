//! Images in Docker's JSON, and their filters.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use images::{ImageSummary, Reference};
use jiff::{Timestamp, ZonedDateTime};
use serde_json::{Value, json};
use spec::filter::{self, Filter};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::image::matches_reference;
use spec::moment::parse_moment;

/// The keys of the filters.
pub const FILTERS: &[&str] = &["dangling", "reference", "label", "before", "since", "until"];

/// The images that match, the newest first. Their `digests` have only the names that match.
pub fn matching(engine: &Engine, filters: &[Filter]) -> Result<Vec<ImageSummary>> {
    let dangling = filter::switch(filters, "dangling")?;
    let (since, before) = period(engine, filters)?;
    let mut images = engine.images().list()?;
    images.sort_by_key(|image| Reverse(created(image)));
    images.retain_mut(|image| {
        image.digests.retain(|name, _| {
            filter::passes(filters, |key, value| {
                key != "reference" || is_like(name, value)
            })
        });
        filter::passes(filters, |key, value| match key {
            "dangling" => dangling == Some(image.references.is_empty()),
            "label" => labels(engine, image).is_some_and(|all| filter::has_label(&all, value)),
            "reference" => !image.digests.is_empty(),
            "since" => created(image).is_some_and(|time| time > since),
            _ => created(image).is_some_and(|time| time < before),
        })
    });
    Ok(images)
}

/// The labels of an image; `None` if it was removed since it was listed.
pub fn labels(engine: &Engine, image: &ImageSummary) -> Option<BTreeMap<String, String>> {
    let config = engine.images().document(&image.id).ok()?;
    Some(serde_json::from_value(config["config"]["Labels"].clone()).unwrap_or_default())
}

/// The times between which the filters want an image to be created.
fn period(engine: &Engine, filters: &[Filter]) -> Result<(Timestamp, Timestamp)> {
    let time_of = |name: &str| {
        let unknown = || {
            Error::Invalid(format!(
                "image {name} does not say when it was built; compare with another one"
            ))
        };
        created(&find(engine, name)?).ok_or_else(unknown)
    };
    let mut since = Timestamp::MIN;
    let mut before = Timestamp::MAX;
    for Filter { key, value } in filters {
        match key.as_str() {
            "since" => since = since.max(time_of(value)?),
            "before" => before = before.min(time_of(value)?),
            "until" => before = before.min(parse_moment(value, &ZonedDateTime::now())?),
            _ => {}
        }
    }
    Ok((since, before))
}

/// An image as `image inspect` shows it. `config` is its configuration document.
pub fn describe(image: &ImageSummary, config: &Value) -> Value {
    let text = |value: &Value| json!(value.as_str().unwrap_or_default());
    let last_step = config["history"].as_array().and_then(|steps| steps.last());
    let stored = Timestamp::from_second(image.stored as i64).unwrap_or_default();
    let mut details = json!({
        "Id": image.id.to_string(),
        "RepoTags": tags(image),
        "RepoDigests": digests(image),
        "Parent": "",
        "Comment": text(&last_step.unwrap_or(&Value::Null)["comment"]),
        "Created": created(image).map_or_else(String::new, |time| time.to_string()),
        "DockerVersion": "",
        "Author": text(&config["author"]),
        "Config": defaults(&config["config"]),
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
    details
}

/// The defaults for containers, with the fields that Docker shows even if they are empty.
fn defaults(config: &Value) -> Value {
    let mut defaults = json!({
        "Cmd": null, "Entrypoint": null, "Env": null, "Labels": null, "OnBuild": null,
        "Volumes": null, "User": "", "WorkingDir": "",
    });
    for (name, value) in config.as_object().into_iter().flatten() {
        defaults[name] = value.clone();
    }
    defaults
}

/// Finds an image by name or ID.
pub fn find(engine: &Engine, name: &str) -> Result<ImageSummary> {
    let id = engine.images().get(name)?.id;
    let found = engine
        .images()
        .list()?
        .into_iter()
        .find(|image| image.id == id);
    found.ok_or_else(|| Error::NotFound {
        what: "image",
        name: name.to_owned(),
    })
}

/// When it was built, if it says so.
pub fn created(image: &ImageSummary) -> Option<Timestamp> {
    image.created.as_ref()?.parse().ok()
}

fn is_like(name: &Reference, pattern: &str) -> bool {
    matches_reference(
        &name.familiar_name(),
        name.tag().unwrap_or_default(),
        pattern,
    )
}

/// Returns an image's names of the form `REPOSITORY:TAG`.
pub fn tags(image: &ImageSummary) -> Vec<String> {
    let tags = image.digests.keys().filter(|name| name.digest().is_none());
    tags.map(Reference::to_string).collect()
}

/// Returns an image's names of the form `REPOSITORY@DIGEST`.
pub fn digests(image: &ImageSummary) -> BTreeSet<String> {
    let names = image.digests.iter();
    names
        .map(|(name, digest)| format!("{}@{digest}", name.familiar_name()))
        .collect()
}
