//! `minirun checkpoint`

use lexopt::prelude::*;

use super::arguments::{Id, text, usage, value};
use super::global::Global;
use crate::error::{Error, Result};
use crate::options::CheckpointOptions;

pub(super) const HELP: &str = "\
Save the processes of a container with CRIU, and delete the container

Usage: minirun checkpoint [OPTIONS] ID

Options:
      --image-path DIR   Keep the checkpoint in this directory (default: ./checkpoint)
      --work-path DIR    Write the log of CRIU to this directory (default: that of the checkpoint)
      --leave-running    Let the container continue
      --pre-dump         Save only its memory, and let it continue, so that a later checkpoint is quicker
      --parent-path DIR  Save only what has changed since this --pre-dump; relative to --image-path
      --tcp-established  Allow open TCP connections
      --ext-unix-sk      Allow Unix sockets that are connected to other processes
      --file-locks       Allow file locks
      --shell-job        Allow a terminal or session that belongs to the caller's shell
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let mut id = Id::default();
    let mut options = CheckpointOptions::default();
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("leave-running") => options.leave_running = true,
            Long("pre-dump") => options.pre_dump = true,
            Long("parent-path") => options.parent_path = Some(text(parser)?),
            Long(name) => {
                let name = name.to_owned();
                if !common_option(&mut options, &name, parser)? {
                    return Err(usage(Long(&name).unexpected()));
                }
            }
            Value(given) => id.set(given)?,
            other => return Err(usage(other.unexpected())),
        }
    }
    global.runtime.checkpoint(&id.get()?, &options).map(|()| 0)
}

/// Parses a long option if both `checkpoint` and `restore` have it, and returns whether they do.
pub(super) fn common_option(
    options: &mut CheckpointOptions,
    name: &str,
    parser: &mut lexopt::Parser,
) -> Result<bool> {
    match name {
        "image-path" => options.image_path = value(parser)?.into(),
        "work-path" => options.work_path = Some(value(parser)?.into()),
        "tcp-established" => options.tcp_established = true,
        "ext-unix-sk" => options.external_unix_sockets = true,
        "file-locks" => options.file_locks = true,
        "shell-job" => options.shell_job = true,
        // Accepted for compatibility: network interfaces are never saved.
        "empty-ns" if value(parser)? == "network" => {}
        "empty-ns" => return Err(Error::invalid("--empty-ns can only be network")),
        _ => return Ok(false),
    }
    Ok(true)
}
