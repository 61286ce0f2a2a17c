//! `minictl image inspect`: an image, in Docker's shape.

use docker_objects::object::extended;
use engine::Engine;
use engine::docker::image::{describe, find};
use serde_json::{Value, json};

use crate::arguments::image::store::InspectArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::output::inspect::several;

/// Prints those that are there; 1 when one is not.
pub(crate) fn inspect(args: InspectArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    several(&args.images, args.format.as_deref(), |name| {
        Ok(object_of(&engine, name)?)
    })
}

/// The image of this name, in Docker's shape.
pub(crate) fn object_of(engine: &Engine, name: &str) -> Result<Value, engine::Error> {
    let image = find(engine, name)?;
    let config = engine.images().document(&image.id)?;
    let extra = json!({ "History": config["history"], "Variant": "" });
    Ok(extended(describe(&image, &config), extra))
}
