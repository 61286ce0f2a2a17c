//! `minictl internal sites`: the engine starts it with the first container that has a site.

use crate::context::Context;
use crate::failure::{Failure, Outcome};

/// Configure this host's HTTP ingress and renew its certificates, until no container needs it
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) fn serve(context: &Context) -> Outcome {
    sites::serve(&context.engine_without_heal()?).map_err(|error| Failure::of(&error))?;
    Ok(0)
}
