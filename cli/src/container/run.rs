//! `minictl run`: creates and starts a container, and waits for its exit unless detached.

use engine::Stdio;
use spec::detach::DetachKeys;

use crate::container::foreground::{self, Foreground};
use crate::container::options::Options;
use crate::container::{create, request};
use crate::context::Context;
use crate::failure::{Outcome, from_start, print_error, print_id};

/// Create a container from an image and start it
#[derive(Debug, clap::Args)]
#[command(
    disable_help_flag = true,
    override_usage = "minictl run [OPTIONS] IMAGE [COMMAND] [ARG...]",
    after_help = "Options must come before the image; everything after it is the command to run.\n\n\
        Examples:\n  minictl run -it --rm debian bash\n  \
        minictl run -d --name web -p 8080:80 -v data:/srv -e MODE=test --memory 256m nginx\n  \
        minictl run -d --health-cmd 'redis-cli ping' --health-interval 10s redis"
)]
pub(crate) struct Args {
    /// Run in the background and print the container ID
    #[arg(short, long)]
    pub(crate) detach: bool,
    /// Attach only this stream: stdin, stdout or stderr; without stdout and stderr, print the
    /// container ID
    #[arg(
        short,
        long,
        value_name = "STREAM",
        ignore_case = true,
        hide_possible_values = true,
        conflicts_with = "detach"
    )]
    pub(crate) attach: Vec<Stream>,
    /// Forward signals to the container
    #[arg(long = "sig-proxy", value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = clap::ArgAction::Set, hide_possible_values = true)]
    pub(crate) proxy_signals: bool,
    /// Set the key sequence that detaches from the container
    #[arg(long, value_name = "KEYS", default_value = "ctrl-p,ctrl-q", value_parser = str::parse::<DetachKeys>)]
    pub(crate) detach_keys: DetachKeys,
    #[command(flatten)]
    pub(crate) options: Options,
}

/// A standard stream of the container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Stream {
    Stdin,
    Stdout,
    Stderr,
}

/// Runs the container; the exit code is its own when we have waited for it.
pub(crate) fn run(args: Args, context: &Context) -> Outcome {
    let interactive = args.options.interactive;
    let tty = args.options.tty;
    if !args.detach && interactive && tty {
        crate::terminal::require_terminal()?;
    }
    let request = request::read(args.options)?;
    let engine = context.engine().map_err(|failure| failure.with_code(125))?;
    let container = create::make(&engine, &request, context)?;
    if args.detach {
        let started = engine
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
            stdin: interactive,
            stdout,
            stderr,
            tty,
            detach_keys: args.detach_keys,
            proxy_signals: args.proxy_signals,
        },
    )
}
