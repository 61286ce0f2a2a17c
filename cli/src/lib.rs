#![forbid(unsafe_code)]
//! `minictl`: how a person talks to containers and to clusters. It reads a command line spelt as
//! Docker spells it. Containers of this host are `engine`'s, which does the work in this very
//! process; a cluster is `minid`'s, which is asked over its socket. It decides nothing itself and
//! keeps no state but names for daemons.

mod alert;
mod archive_file;
mod arguments;
mod build_cache;
mod caller;
mod certificate;
mod cluster;
mod cluster_images;
mod command;
mod completion;
mod compose;
mod compose_files;
mod config;
mod container;
mod context;
mod contexts;
mod docker_socket;
mod events;
mod failure;
mod forward;
mod image;
mod inspect;
mod internal;
mod key;
mod lab;
mod login;
mod logout;
mod manifest;
mod network;
mod node;
mod output;
mod progress;
mod provision;
mod reach;
mod registry;
mod remote;
mod secret;
mod service;
mod stack;
mod stored_file;
mod system;
mod task;
mod terminal;
mod ui;
mod volume;
mod wait;
mod why;

use std::ffi::OsString;
use std::process::ExitCode;

use command::{Command, CommandLine, Noun};
use context::Context;
use failure::{Failure, Outcome};
use internal::InternalCommand;

/// The program `minictl`.
pub fn main() -> ExitCode {
    sys::name_service::use_built_in_sources();
    sys::signals::reset_inherited();
    sys::process::make_streams_blocking();
    let code = run(std::env::args_os().collect());
    ExitCode::from(code as u8)
}

fn run(words: Vec<OsString>) -> i32 {
    match arguments::parse(words) {
        Ok(line) => perform(line).unwrap_or_else(Failure::report),
        Err(error) => arguments::refuse(&error),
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
        return command::perform(line.command, &Context::new(line.global, None));
    }
    let context = reach::context_for(&line.verb, line.global)?;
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
