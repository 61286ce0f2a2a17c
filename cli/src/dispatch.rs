//! Parses a command line, and runs it here or forwards it.

use std::ffi::OsString;
use std::process::ExitCode;

use client::{Endpoint, Target};
use remote::{Caller, Forwarding};

use crate::arguments::reach::Program;
use crate::command_line::CommandLine;
use crate::command_line::verb::Verb;
use crate::failure::{Failure, Outcome};
use crate::invocation::{Invocation, ThisHost};
use crate::{arguments, commands};

/// Runs a program. `perform` gets its command line, unless that is a mistake or asks for help.
pub(crate) fn main(perform: impl FnOnce(CommandLine) -> Outcome) -> ExitCode {
    sys::signals::reset_inherited();
    sys::streams::make_blocking();
    ExitCode::from(run(std::env::args_os().collect(), perform) as u8)
}

/// Parses words for `perform`, and returns the exit code.
pub(crate) fn run(words: Vec<OsString>, perform: impl FnOnce(CommandLine) -> Outcome) -> i32 {
    match arguments::parse(words, CommandLine::read) {
        Ok(line) => perform(line).unwrap_or_else(Failure::report),
        Err(error) => arguments::refuse(&error, CommandLine::tree),
    }
}

/// Runs a command that was typed on this machine, where its verb says that it runs.
pub(crate) fn typed_here(line: CommandLine, this_host: Option<&'static dyn ThisHost>) -> Outcome {
    if line.verb.starts_with("internal ") {
        console::debug_log::start_in_background(line.global.internal_debug_file.clone());
    } else {
        console::debug_log::start(line.global.debug);
    }

    let program = match this_host {
        Some(_) => Program::Complete,
        None => Program::Client,
    };
    let verb = Verb::from(line.command);
    let reach = verb.reach();
    let code = reach.failure_code;
    let not_begun = |failure: Failure| failure.with_code(code);

    let global = line.global;
    let target = reach.target(program, global.host.as_deref(), global.context.as_deref());
    let mut target = target.map_err(not_begun)?;
    if let Some(target) = target.as_ref().filter(|target| target.ignores_key()) {
        console::warn(&format!(
            "MINI_KEY is not used, because {} takes precedence",
            target.setting
        ));
    }
    let is_for_stand_in = match &mut target {
        Some(target) if reach.accepts_stand_in => use_stand_in(target).map_err(not_begun)?,
        _ => false,
    };

    let invocation = Invocation::new(global, target, this_host, Caller::default());
    if reach.is_forwarded(program) {
        if let Some(host) = invocation.ssh_host() {
            let forwarded = reach.into_forwarding().and_then(|needs| {
                remote::forward(
                    host,
                    Forwarding {
                        is_for_stand_in,
                        ..needs
                    },
                )
            });
            return forwarded.map_err(|error| match error {
                remote::Error::Refused(_) => not_begun(error.into()),
                remote::Error::Connection(_) | remote::Error::Io(_) => error.into(),
            });
        }
        if program == Program::Client && matches!(verb, Verb::Host(_)) {
            invocation.require_host().map_err(not_begun)?;
            return Err(not_begun(Failure::new(format!(
                "this minictl runs `{}` only over ssh; add `-H ssh://USER@HOST`",
                line.verb
            ))));
        }
    }
    if !reach.can_ask_daemon() {
        invocation.require_local().map_err(not_begun)?;
    }
    commands::perform(verb, &invocation)
}

/// Points a context whose host is off to another manager. Returns whether it has.
fn use_stand_in(target: &mut Target) -> Result<bool, Failure> {
    let (Endpoint::Ssh(host), Some(context)) = (&target.endpoint, target.context()) else {
        return Ok(false);
    };
    // The node `self` is the host that was named.
    if std::env::args_os().any(|word| word == "self") {
        return Ok(false);
    }
    let Some(other) = client::stand_in::find(context, host)? else {
        return Ok(false);
    };

    console::warn(&format!(
        "{host} can't be reached, so this command goes to the manager {other}"
    ));
    target.endpoint = Endpoint::Ssh(other);
    Ok(true)
}
