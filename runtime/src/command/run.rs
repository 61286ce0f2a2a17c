//! `minirun run` and `minirun restore`

use std::path::PathBuf;

use lexopt::prelude::*;

use super::arguments::{usage, value};
use super::checkpoint::common_option;
use super::create::Arguments;
use super::foreground::Foreground;
use super::global::Global;
use super::start;
use super::stdio::StdioForwarder;
use crate::error::Result;
use crate::notify::Proxy;
use crate::options::{CheckpointOptions, CreateOptions, StartBarrier};

pub(super) const HELP: &str = "\
Create and start a container, wait until it exits, and delete it

Usage: minirun run [OPTIONS] ID

Options:
  -d, --detach  Exit as soon as the container runs
      --keep    Don't delete the container when it exits

All options of 'minirun create' can be used too.
";

pub(super) const RESTORE_HELP: &str = "\
Create a container from a checkpoint, wait until it exits, and delete it

Usage: minirun restore [OPTIONS] ID

Options:
      --image-path DIR  Read the checkpoint from this directory (default: ./checkpoint)
      --work-path DIR   Write the log of CRIU to this directory (default: that of the checkpoint)

Repeat the options of 'minirun checkpoint' that allow something. Those of 'minirun run' can be used too.
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    run_from(None, global, parser)
}

pub(super) fn restore(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    run_from(Some(CheckpointOptions::default()), global, parser)
}

fn run_from(
    mut checkpoint: Option<CheckpointOptions>,
    global: &Global,
    parser: &mut lexopt::Parser,
) -> Result<i32> {
    let mut arguments = Arguments::default();
    let mut detach = false;
    let mut keep = false;
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("detach") | Short('d') => detach = true,
            Long("keep") => keep = true,
            Short('b') => arguments.bundle = PathBuf::from(value(parser)?),
            Long(name) => {
                let name = name.to_owned();
                if let Some(options) = &mut checkpoint
                    && common_option(options, &name, parser)?
                {
                    continue;
                }
                arguments.option(&name, parser)?;
            }
            Value(given) => arguments.id.set(given)?,
            other => return Err(usage(other.unexpected())),
        }
    }
    let (id, bundle, mut options) = arguments.finish(global)?;
    // Restored processes run already.
    let is_restored = checkpoint.is_some();
    options.checkpoint = checkpoint;
    if detach {
        let options = CreateOptions {
            start_barrier: StartBarrier::Open,
            ..options
        };
        global.runtime.create(&id, &bundle, options)?;
        if is_restored {
            return Ok(0);
        }
        return start::start(global, &id).map(|()| 0).or_else(|error| {
            // Remove the container if it did not start.
            global.runtime.delete(&id, true).and(Err(error))
        });
    }
    let foreground = Foreground::new()?;
    let options = CreateOptions {
        die_with_parent: true,
        terminal: Foreground::terminal(options.terminal),
        ..options
    };
    let mut created = global.runtime.create(&id, &bundle, options)?;
    let waited = Proxy::listen(&global.runtime.directory(&id), created.pid).and_then(|proxy| {
        if !is_restored {
            created.start()?;
        }
        if let Some(proxy) = proxy {
            proxy.forward_in_background();
        }
        let terminal = created.terminal.take();
        foreground.wait(&created.pidfd, terminal, StdioForwarder::default())
    });
    // Reaps a process that has failed to start.
    drop(created);
    if keep && waited.is_ok() {
        return waited;
    }
    let deleted = global.runtime.delete(&id, true);
    waited.and_then(|code| deleted.map(|()| code))
}
