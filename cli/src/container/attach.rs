//! `minictl attach`: this terminal, to a container that already runs.

use spec::detach::DetachKeys;

use crate::container::foreground::{self, Foreground};
use crate::container::suggest::explain;
use crate::context::Context;
use crate::failure::Outcome;

/// Attach this terminal to a running container
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl attach shell   # ctrl-p ctrl-q leaves it running")]
pub(crate) struct Args {
    /// Don't attach standard input
    #[arg(long)]
    no_stdin: bool,
    /// Forward signals to the container
    #[arg(long = "sig-proxy", value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = clap::ArgAction::Set, hide_possible_values = true)]
    proxy_signals: bool,
    /// Set the key sequence that detaches from the container
    #[arg(long, value_name = "KEYS", default_value = "ctrl-p,ctrl-q", value_parser = str::parse::<DetachKeys>)]
    detach_keys: DetachKeys,
    /// Name or ID
    pub(crate) container: String,
}

/// Stays with the container until it ends or we leave.
pub(crate) fn attach(args: Args, context: &Context) -> Outcome {
    let engine = context.engine()?;
    let container =
        engine
            .container(&args.container)
            .map_err(explain(context, "attach", &args.container))?;
    let stdin = container.record.process.stdin && !args.no_stdin;
    if stdin && container.record.process.tty {
        crate::terminal::require_terminal()?;
    }
    let foreground = Foreground {
        stdin,
        stdout: true,
        stderr: true,
        tty: container.record.process.tty,
        detach_keys: args.detach_keys,
        proxy_signals: args.proxy_signals,
    };
    foreground::attach(&engine, container.id(), foreground)
}
