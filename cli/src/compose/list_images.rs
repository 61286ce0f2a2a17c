//! `minictl compose images`.

use std::collections::BTreeSet;

use engine::{Container, ImageSummary, Reference};
use serde_json::{Value, json};
use spec::units;

use super::source::ProjectArgs;
use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::output::format::{Columns, listing};
use crate::output::short_id;

/// List the images of the project's containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose images web")]
pub(crate) struct Args {
    /// Print only IDs
    #[arg(short, long)]
    quiet: bool,
    /// Format the output: table, json, or a template such as '{{.Repository}}:{{.Tag}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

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

pub(super) fn list(args: &Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let (opened, containers) = project.replicas(&args.services, context)?;
    if args.quiet {
        let ids: BTreeSet<&str> = containers.iter().map(image_id).collect();
        print(&ids.iter().map(|id| format!("{id}\n")).collect::<String>())?;
        return Ok(0);
    }
    let images = opened.engine.images()?;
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
