//! `minictl lab exec`: a command on a node.

use std::ffi::OsString;

use ::lab::Error;

use super::args::LabArgs;
use crate::failure::{Failure, Outcome};

/// Run a command on a node of a lab (default: a shell)
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl lab exec node1 -- minictl node ls")]
pub(crate) struct Args {
    #[command(flatten)]
    lab: LabArgs,
    /// Name of the node, or 'switch' for the host that connects them
    node: String,
    /// Command and its arguments
    #[arg(
        value_name = "COMMAND",
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    command: Vec<OsString>,
}

/// Executes the command. Exit code 127 if it doesn't exist, 126 if it can't be executed.
pub(crate) fn exec(args: Args) -> Outcome {
    let Err(error) = args.lab.lab()?.exec(&args.node, &args.command);
    let code = match &error {
        Error::System {
            operation: "execute",
            ..
        } => 126 + i32::from(error.is_not_found()),
        _ => 1,
    };
    Err(Failure::from(error).with_code(code))
}
