//! `minictl image inspect`: an image, in Docker's shape.

use std::collections::BTreeSet;

use engine::Engine;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::container::inspect::several;
use crate::context::Context;
use crate::failure::Outcome;

/// Show details of images
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl image inspect -f '{{.Config.Cmd}}' redis:7")]
pub(crate) struct Args {
    /// Format the output: json, or a template such as '{{.Id}}'
    #[arg(short, long, value_name = "FORMAT")]
    format: Option<String>,
    /// Names or IDs
    #[arg(required = true, value_name = "IMAGE")]
    images: Vec<String>,
}

/// Prints those that are there; 1 when one is not.
pub(crate) fn inspect(args: Args, context: &Context) -> Outcome {
    let engine = context.engine()?;
    several(&args.images, args.format.as_deref(), |name| {
        Ok(object_of(&engine, name)?)
    })
}

/// The image of this name, in Docker's shape.
pub(crate) fn object_of(engine: &Engine, name: &str) -> Result<Value, engine::Error> {
    let image = engine.image(name)?;
    let id = image.id.to_string();
    let summary = engine
        .images()?
        .into_iter()
        .find(|summary| summary.id.to_string() == id);
    let names: Vec<String> = summary
        .iter()
        .flat_map(|summary| &summary.references)
        .map(ToString::to_string)
        .collect();
    let digests: BTreeSet<String> = summary
        .iter()
        .flat_map(|summary| &summary.digests)
        .map(|(name, digest)| format!("{}@{digest}", name.familiar_name()))
        .collect();
    let stored =
        summary.and_then(|summary| Timestamp::from_second(summary.stored.try_into().ok()?).ok());
    // The image's own config keeps the names of the OCI image specification, which are also
    // Docker's.
    let own = engine.image_document(&image.id)?;
    let last_step = own["history"].as_array().and_then(|steps| steps.last());
    Ok(json!({
        "Id": id,
        "RepoTags": names.iter().filter(|name| !name.contains('@')).collect::<Vec<_>>(),
        "RepoDigests": digests,
        "Parent": "",
        "Comment": last_step.and_then(|step| step["comment"].as_str()).unwrap_or_default(),
        "Created": own["created"],
        "Author": own["author"].as_str().unwrap_or_default(),
        "Architecture": own["architecture"],
        "Variant": own["variant"].as_str().unwrap_or_default(),
        "Os": own["os"],
        "Size": image.size,
        "Config": own["config"],
        "RootFS": { "Type": "layers", "Layers": own["rootfs"]["diff_ids"] },
        "History": own["history"],
        "Metadata": { "LastTagTime": stored.map(|time| time.to_string()) },
    }))
}
