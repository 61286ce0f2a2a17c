//! Manifest lists, which give images for several platforms one name: one file per verb.

mod annotate;
mod create;
mod inspect;
mod lists;
mod push;
mod rm;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

/// Manage manifest lists, which give images for several platforms one name
#[derive(Debug, Subcommand)]
pub(crate) enum ManifestCommand {
    Create(create::Args),
    Annotate(annotate::Args),
    Inspect(inspect::Args),
    Push(push::Args),
    Rm(rm::Args),
}

pub(crate) fn perform(command: ManifestCommand, context: &Context) -> Outcome {
    match command {
        ManifestCommand::Create(args) => create::create(&args, context),
        ManifestCommand::Annotate(args) => annotate::annotate(args, context),
        ManifestCommand::Inspect(args) => inspect::inspect(&args, context),
        ManifestCommand::Push(args) => push::push(&args, context),
        ManifestCommand::Rm(args) => rm::remove(&args, context),
    }
}
