//! `minictl volume inspect`.

use engine::Engine;
use serde_json::{Value, json};

use crate::context::Context;
use crate::failure::{Failure, Outcome};
use crate::output::inspect::several;

/// Show details of this host's volumes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl volume inspect -f '{{.Mountpoint}}' data")]
pub(crate) struct Args {
    /// Format the output: json, or a template such as '{{.Mountpoint}}'
    #[arg(short, long, value_name = "FORMAT")]
    format: Option<String>,
    /// Names
    #[arg(required = true, value_name = "VOLUME")]
    volumes: Vec<String>,
}

/// Prints those that are there; 1 when one is not.
pub(crate) fn inspect(args: Args, context: &Context) -> Outcome {
    let engine = context.engine()?;
    several(
        &args.volumes,
        args.format.as_deref(),
        |name| match super::cluster::elsewhere(&engine, name, context) {
            Some(place) => Err(Failure::new(format!("{place}; inspect it there"))),
            None => Ok(object_of(&engine, name)?),
        },
    )
}

/// The volume of this name, in Docker's shape.
pub(crate) fn object_of(engine: &Engine, name: &str) -> Result<Value, engine::Error> {
    let volume = engine.volume(name)?;
    let mut object = engine::docker::volume::describe(&volume);
    object["Anonymous"] = json!(volume.is_anonymous());
    Ok(object)
}
