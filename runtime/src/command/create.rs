//! `minirun create`

use std::path::PathBuf;

use lexopt::prelude::*;

use super::arguments::{Id, parsed, usage, value};
use super::global::Global;
use crate::error::Result;
use crate::id::ContainerId;
use crate::options::{CreateOptions, StartBarrier, Terminal};
use crate::{detach, notify};

pub(super) const HELP: &str = "\
Create a container from a bundle, without starting its program

Usage: minirun create [OPTIONS] ID

Options:
  -b, --bundle DIR           Use the bundle in this directory (default: the working directory)
      --pid-file FILE        Write the process ID to this file
      --console-socket PATH  Send the terminal's file descriptor to this Unix socket
      --pidfd-socket PATH    Send the process's pidfd to this Unix socket
      --no-pivot             Change the root without pivot_root(2)
      --no-new-keyring       Keep the caller's session keyring
      --preserve-fds N       Pass N more file descriptors to the container, starting with 3
";

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let mut arguments = Arguments::default();
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Short('b') => arguments.bundle = PathBuf::from(value(parser)?),
            Long(name) => {
                let name = name.to_owned();
                arguments.option(&name, parser)?;
            }
            Value(given) => arguments.id.set(given)?,
            other => return Err(usage(other.unexpected())),
        }
    }
    let (id, bundle, mut options) = arguments.finish(global)?;
    options.start_barrier = StartBarrier::Open;
    global.runtime.create(&id, &bundle, options).map(|_| 0)
}

/// The common arguments of `create` and `run`.
#[derive(Debug)]
pub(super) struct Arguments {
    pub(super) id: Id,
    pub(super) bundle: PathBuf,
    options: CreateOptions,
}

impl Default for Arguments {
    fn default() -> Self {
        Arguments {
            id: Id::default(),
            bundle: PathBuf::from("."),
            options: CreateOptions::default(),
        }
    }
}

impl Arguments {
    /// Parses a long option.
    pub(super) fn option(&mut self, name: &str, parser: &mut lexopt::Parser) -> Result<()> {
        let options = &mut self.options;
        match name {
            "bundle" => self.bundle = PathBuf::from(value(parser)?),
            "pid-file" => options.pid_file = Some(PathBuf::from(value(parser)?)),
            "console-socket" => options.terminal = Terminal::Socket(PathBuf::from(value(parser)?)),
            "pidfd-socket" => options.pidfd_socket = Some(PathBuf::from(value(parser)?)),
            "no-pivot" => options.no_pivot = true,
            "no-new-keyring" => options.no_new_keyring = true,
            "preserve-fds" => options.preserve_fds = parsed(parser)?,
            // Accepted for compatibility: the caller has to be the subreaper itself.
            "no-subreaper" => {}
            _ => return Err(usage(Long(name).unexpected())),
        }
        Ok(())
    }

    /// Completes the options from the environment, and resets what the container must not inherit
    /// from this process.
    pub(super) fn finish(self, global: &Global) -> Result<(ContainerId, PathBuf, CreateOptions)> {
        let mut options = CreateOptions {
            cgroup_driver: global.cgroup_driver,
            notify_socket: notify::manager_socket().is_some(),
            ..self.options
        };
        pass_activated_sockets(&mut options);
        detach::reset_for_container();
        Ok((self.id.get()?, self.bundle, options))
    }
}

/// Passes on the sockets that systemd has opened for this process (sd_listen_fds(3)). Preserved
/// descriptors follow them.
fn pass_activated_sockets(options: &mut CreateOptions) {
    let number = |name: &str| std::env::var(name).ok()?.parse::<u32>().ok();
    let is_for_us = number("LISTEN_PID").is_none_or(|pid| pid == std::process::id());
    let Some(count) = number("LISTEN_FDS").filter(|count| is_for_us && *count > 0) else {
        return;
    };
    options.preserve_fds = options.preserve_fds.saturating_add(count);
    options.env = vec![format!("LISTEN_FDS={count}"), "LISTEN_PID=1".to_owned()];
    if let Ok(names) = std::env::var("LISTEN_FDNAMES") {
        options.env.push(format!("LISTEN_FDNAMES={names}"));
    }
}
