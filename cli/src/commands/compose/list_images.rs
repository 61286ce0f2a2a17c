//! `minictl compose images`.

use std::collections::BTreeSet;

use engine::{Container, ImageSummary, Reference};
use serde_json::{Value, json};
use spec::units;

use crate::arguments::compose::images::ImagesArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};
use crate::output::short_id;

const COLUMNS: Columns = Columns {
    all: &[
        ("ContainerName", "CONTAINER"),
        ("Repository", "REPOSITORY"),
        ("Tag", "TAG"),
        ("ID", "IMAGE ID"),
        ("Size", "SIZE"),
    ],
    shown: &["ContainerName", "Repository", "Tag", "ID", "Size"],
};

pub(super) fn list(args: &ImagesArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let (opened, containers) = project.replicas(&args.services, invocation)?;
    if args.quiet {
        let ids: BTreeSet<&str> = containers.iter().map(image_id).collect();
        print(&ids.iter().map(|id| format!("{id}\n")).collect::<String>())?;
        return Ok(0);
    }
    let images = opened.engine.images().list()?;
    let rows: Vec<Value> = containers.iter().map(|one| row(one, &images)).collect();
    print(&match args.format.as_deref() {
        // Docker Compose prints one list here, not one object for each line.
        Some("json") => format!("{}\n", Value::Array(rows)),
        format => listing(&rows, &COLUMNS, format)?,
    })?;
    Ok(0)
}

/// In hexadecimal, without the name of the hash.
fn image_id(container: &Container) -> &str {
    container.record.image_id.trim_start_matches("sha256:")
}

fn row(container: &Container, images: &[ImageSummary]) -> Value {
    let record = &container.record;
    let image = images
        .iter()
        .find(|one| one.id.to_string() == record.image_id);
    let name: Option<Reference> = record.image.parse().ok();
    json!({
        "ContainerName": container.name(),
        "Repository": name.as_ref().map(Reference::familiar_name),
        "Tag": name.as_ref().and_then(Reference::tag).unwrap_or("<none>"),
        "ID": short_id(image_id(container), false),
        "Size": image.map(|image| units::decimal(image.size)),
    })
}
