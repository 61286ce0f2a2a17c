//! `minictl internal sites`: the engine starts it with the first container that has a site.

use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Configure this host's HTTP ingress and renew its certificates, until no container needs it
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) fn serve(invocation: &Invocation) -> Outcome {
    sites::serve(&invocation.engine_without_heal()?).map_err(|error| Failure::of(&error))?;
    Ok(0)
}
