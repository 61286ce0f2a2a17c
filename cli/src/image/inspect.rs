//! `minictl image inspect`: an image, in Docker's shape.

use docker_objects::object::extended;
use engine::Engine;
use engine::docker::image::{describe, find};
use serde_json::{Value, json};

use crate::context::Context;
use crate::failure::Outcome;
use crate::output::inspect::several;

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
    let image = find(engine, name)?;
    let config = engine.image_document(&image.id)?;
    let extra = json!({ "History": config["history"], "Variant": "" });
    Ok(extended(describe(&image, &config), extra))
}
