//! `minictl run`: creates and starts a container, and waits for its exit unless detached.

use console::print_error;
use engine::Stdio;

use crate::arguments::container::lifecycle::{RunArgs, Stream};
use crate::commands::container::foreground::{self, Foreground};
use crate::commands::container::{create, request};
use crate::failure::{Outcome, from_start, print_id};
use crate::invocation::Invocation;

/// Runs the container; the exit code is its own when we have waited for it.
pub(crate) fn run(args: RunArgs, invocation: &Invocation) -> Outcome {
    let interactive = args.options.interactive;
    let tty = args.options.tty;
    if !args.detach && interactive && tty {
        crate::terminal::require_terminal()?;
    }
    let request = request::read(args.options, &invocation.caller)?;
    let engine = invocation
        .engine()
        .map_err(|failure| failure.with_code(125))?;
    let container = create::make(&engine, &request, invocation)?;
    if args.detach {
        let started = engine
            .containers()
            .start(&container, Stdio::Detached)
            .map_err(from_start)?;
        started
            .warnings
            .iter()
            .for_each(|warning| print_error(warning));
        print_id(&container, &format!("container {container} was started"))?;
        return Ok(0);
    }
    let shows = |stream| args.attach.is_empty() || args.attach.contains(&stream);
    let stdout = shows(Stream::Stdout);
    let stderr = shows(Stream::Stderr);
    if !stdout && !stderr {
        print_id(&container, &format!("container {container} was created"))?;
    }
    foreground::start(
        &engine,
        &container,
        Foreground {
            caller: invocation.caller.clone(),
            stdin: interactive,
            stdout,
            stderr,
            tty,
            detach_keys: args.detach_keys,
            proxy_signals: args.proxy_signals,
        },
    )
}
