//! Manifest lists, which give images for several platforms one name: one file per verb.

mod annotate;
mod create;
mod inspect;
mod lists;
mod push;
mod rm;

use crate::arguments::manifest::ManifestCommand;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn perform(command: ManifestCommand, invocation: &Invocation) -> Outcome {
    match command {
        ManifestCommand::Create(args) => create::create(&args, invocation),
        ManifestCommand::Annotate(args) => annotate::annotate(args, invocation),
        ManifestCommand::Inspect(args) => inspect::inspect(&args, invocation),
        ManifestCommand::Push(args) => push::push(&args, invocation),
        ManifestCommand::Rm(args) => rm::remove(&args, invocation),
    }
}
