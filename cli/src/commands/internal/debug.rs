//! `minictl internal debug`: a node starts it for `minictl debug` in a stack.

use engine::DebugSpec;

use crate::commands::container::debug::run_beside;
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Run a temporary container with the processes and the network of another one
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Give it a terminal
    #[arg(long)]
    tty: bool,
    /// The ID of the other container
    target: String,
    /// The image with the tools
    image: String,
    /// The command to run instead of the image's
    command: Vec<String>,
}

pub(crate) fn debug(args: Args, invocation: &Invocation) -> Outcome {
    let tools = DebugSpec {
        image: args.image,
        command: args.command,
        tty: args.tty,
    };
    run_beside(&invocation.engine()?, &args.target, tools, invocation)
}
