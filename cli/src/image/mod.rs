//! Images: one file per verb.

pub(crate) mod build;
pub(crate) mod history;
pub(crate) mod import;
pub(crate) mod inspect;
pub(crate) mod load;
pub(crate) mod ls;
pub(crate) mod prune;
pub(crate) mod pull;
pub(crate) mod push;
pub(crate) mod rm;
pub(crate) mod save;
pub(crate) mod search;
pub(crate) mod tag;
pub(crate) mod upload;
mod verify;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Outcome;

/// Manage images
#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Build(Box<build::Args>),
    Pull(pull::Args),
    Push(push::Args),
    Tag(tag::Args),
    Save(save::Args),
    Load(load::Args),
    History(history::Args),
    Verify(verify::Args),
    #[command(visible_alias = "remove")]
    Rm(rm::Args),
    Inspect(inspect::Args),
    Import(import::Args),
    Prune(prune::Args),
}

pub(crate) fn perform(command: ImageCommand, context: &Context) -> Outcome {
    match command {
        ImageCommand::Ls(args) => ls::list(args, context),
        ImageCommand::Build(args) => build::build(*args, context),
        ImageCommand::Pull(args) => pull::pull(args, context),
        ImageCommand::Push(args) => push::push(&args, context),
        ImageCommand::Tag(args) => tag::tag(&args, context),
        ImageCommand::Save(args) => save::save(&args, context),
        ImageCommand::Load(args) => load::load(&args, context),
        ImageCommand::History(args) => history::history(&args, context),
        ImageCommand::Verify(args) => verify::verify(&args, context),
        ImageCommand::Rm(args) => rm::remove(args, context),
        ImageCommand::Inspect(args) => inspect::inspect(args, context),
        ImageCommand::Import(args) => import::import(args, context),
        ImageCommand::Prune(args) => prune::prune(args, context),
    }
}
