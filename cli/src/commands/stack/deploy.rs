//! `minictl stack deploy`.

use super::up;
use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::registry::Resolve;

/// Deploy a stack with the newest version of each image, as Swarm does
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(after_help = "\
Example: minictl stack deploy -c compose.yaml blog

It works like 'stack up --resolve-image always', and has the same exit codes. But it replaces tasks one by one, \
and a task that fails pauses the update instead of undoing it.")]
pub(crate) struct Args {
    #[command(flatten)]
    pub(super) up: up::Args,
}

pub(crate) fn deploy(mut args: Args, invocation: &Invocation) -> Outcome {
    args.up
        .deploy
        .options
        .resolve_image
        .get_or_insert(Resolve::Always);
    args.up.rolls_like_swarm = true;
    up::up(&args.up, invocation)
}
