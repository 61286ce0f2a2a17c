//! `minictl volume inspect`.

use engine::Engine;
use serde_json::{Value, json};

use crate::arguments::volume::local::InspectArgs;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::output::inspect::several;

/// Prints those that are there; 1 when one is not.
pub(crate) fn inspect(args: InspectArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    several(
        &args.volumes,
        args.format.as_deref(),
        |name| match super::cluster::elsewhere(&engine, name, invocation) {
            Some(place) => Err(Failure::new(format!("{place}; inspect it there"))),
            None => Ok(object_of(&engine, name)?),
        },
    )
}

/// The volume of this name, in Docker's shape.
pub(crate) fn object_of(engine: &Engine, name: &str) -> Result<Value, engine::Error> {
    let volume = engine.volumes().get(name)?;
    let mut object = engine::docker::volume::describe(&volume);
    object["Anonymous"] = json!(volume.is_anonymous());
    Ok(object)
}
