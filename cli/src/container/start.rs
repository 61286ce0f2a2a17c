//! `minictl start`: containers that were created or have ended.

use engine::Stdio;
use spec::detach::DetachKeys;

use crate::container::foreground::{self, Foreground};
use crate::container::suggest::explain;
use crate::context::Context;
use crate::failure::{Failure, Outcome, for_each, print, print_error};

/// Start stopped containers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl start -ai job")]
pub(crate) struct Args {
    /// Attach to the output, forward signals and exit with the container's exit code
    #[arg(short, long)]
    attach: bool,
    /// Attach standard input
    #[arg(short, long)]
    interactive: bool,
    /// Set the key sequence that detaches from the container
    #[arg(long, value_name = "KEYS", default_value = "ctrl-p,ctrl-q", value_parser = str::parse::<DetachKeys>)]
    detach_keys: DetachKeys,
    /// Names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    containers: Vec<String>,
}

/// Starts each and prints its name, or stays with the only one.
pub(crate) fn start(args: Args, context: &Context) -> Outcome {
    let engine = context.engine()?;
    if !args.attach && !args.interactive {
        return for_each(&args.containers, |name| {
            let started = engine
                .start(name, Stdio::Detached)
                .map_err(explain(context, "start", name))?;
            started
                .warnings
                .iter()
                .for_each(|warning| print_error(warning));
            print(&format!("{name}\n"))
        });
    }
    let [name] = args.containers.as_slice() else {
        return Err(Failure::new(
            "only one container can be started with -a or -i at a time",
        ));
    };
    let container = engine
        .container(name)
        .map_err(explain(context, "start", name))?;
    let stdin = args.interactive && container.record.process.stdin;
    if stdin && container.record.process.tty {
        crate::terminal::require_terminal()?;
    }
    let foreground = Foreground {
        stdin,
        stdout: true,
        stderr: true,
        tty: container.record.process.tty,
        detach_keys: args.detach_keys,
        proxy_signals: true,
    };
    foreground::start(&engine, container.id(), foreground)
}
