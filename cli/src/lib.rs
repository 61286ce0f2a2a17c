#![forbid(unsafe_code)]
//! `minictl`: how a person talks to containers and to clusters. It reads a command line spelt as
//! Docker spells it. Containers of this host are `engine`'s, which does the work in this very
//! process; a cluster is `minid`'s, which is asked over its socket. It decides nothing itself and
//! keeps no state but names for daemons.

mod archive_file;
mod arguments;
mod build_cache;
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
mod image;
mod inspect;
mod internal;
mod lab;
mod login;
mod logout;
mod manifest;
mod network;
mod node;
mod output;
mod progress;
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

use std::process::ExitCode;

use command::CommandLine;

/// The program `minictl`.
pub fn main() -> ExitCode {
    sys::signals::reset_inherited();
    sys::process::make_streams_blocking();
    let code = match arguments::parse(std::env::args_os().collect()) {
        Ok(line) => perform(line),
        Err(error) => arguments::refuse(&error),
    };
    ExitCode::from(code as u8)
}

fn perform(line: CommandLine) -> i32 {
    let context = reach::context_for(&line.verb, line.global);
    match context.and_then(|context| command::perform(line.command, &context)) {
        Ok(code) => code,
        Err(failure) => failure.report(),
    }
}
