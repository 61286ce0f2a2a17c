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

use crate::arguments::image::ImageCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn perform(command: ImageCommand, invocation: &Invocation) -> Outcome {
    match command {
        ImageCommand::Ls(args) => ls::list(args, invocation),
        ImageCommand::Build(args) => build::build(*args, invocation),
        ImageCommand::Pull(args) => pull::pull(args, invocation),
        ImageCommand::Push(args) => push::push(&args, invocation),
        ImageCommand::Tag(args) => tag::tag(&args, invocation),
        ImageCommand::Save(args) => save::save(&args, invocation),
        ImageCommand::Load(args) => load::load(&args, invocation),
        ImageCommand::History(args) => history::history(&args, invocation),
        ImageCommand::Verify(args) => verify::verify(&args, invocation),
        ImageCommand::Rm(args) => rm::remove(args, invocation),
        ImageCommand::Inspect(args) => inspect::inspect(args, invocation),
        ImageCommand::Import(args) => import::import(args, invocation),
        ImageCommand::Prune(args) => prune::prune(args, invocation),
    }
}
