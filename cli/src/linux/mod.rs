//! The complete `minictl`, which can also act on the host where it runs.

mod host;

use std::ffi::OsString;
use std::process::ExitCode;

use crate::command::{self, Command, CommandLine, Noun};
use crate::context::Context;
use crate::failure::{Failure, Outcome};
use crate::internal::InternalCommand;
use crate::{arguments, caller, forward, reach};
use host::Linux;

/// The program `minictl`.
pub fn main() -> ExitCode {
    sys::name_service::use_built_in_sources();
    sys::signals::reset_inherited();
    sys::streams::make_blocking();
    let code = run(std::env::args_os().collect());
    ExitCode::from(code as u8)
}

fn run(words: Vec<OsString>) -> i32 {
    match arguments::parse(words, CommandLine::read) {
        Ok(line) => perform(line).unwrap_or_else(Failure::report),
        Err(error) => arguments::refuse(&error, CommandLine::tree),
    }
}

fn perform(line: CommandLine) -> Outcome {
    if let Command::Internal(Noun {
        verb: InternalCommand::Forwarded(args),
    }) = &line.command
    {
        return Ok(run(args.receive()?));
    }
    if caller::link().is_some() {
        // This is the host that the command line names.
        return command::perform(line.command, &Context::new(line.global, None, Some(&Linux)));
    }
    let context = reach::context_for(&line.verb, line.global, Some(&Linux))?;
    let (Some(host), Some(forwarding)) = (context.ssh_host(), reach::forwarding(&line.verb)) else {
        return command::perform(line.command, &context);
    };
    caller::record(forwarding.shares_logins);
    if forwarding.runs_here_first {
        match command::perform(line.command, &context) {
            Err(failure) if failure.is_forward() => {}
            finished => return finished,
        }
    }
    forward::forward(host, &line.verb)
}
