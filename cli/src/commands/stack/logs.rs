//! `minictl stack logs`.

use crate::commands::service::logs::{LogOptions, of_stack};
use crate::failure::Outcome;
use crate::invocation::Invocation;

/// Show the logs of all services of a stack
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl stack logs -f --tail 20 blog")]
pub(crate) struct Args {
    #[command(flatten)]
    options: LogOptions,
    /// Name of the stack
    #[arg(value_name = "STACK")]
    stack: String,
}

pub(crate) fn logs(args: &Args, invocation: &Invocation) -> Outcome {
    of_stack(&invocation.client()?, &args.stack, &args.options, &Some)
}
