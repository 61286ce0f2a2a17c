//! `minirun detach`

use std::os::unix::process::CommandExt;
use std::process::Command;

use lexopt::prelude::*;

use super::arguments::{text, usage};
use super::global::Global;
use crate::detach::detach;
use crate::error::{Error, Result};
use crate::sys::descriptors;

pub(super) const HELP: &str = "\
Run a program in the background that inherits only the standard streams from its caller: no cgroups, session,
priorities, limits, environment variables or other open files

Usage: minirun detach [OPTIONS] PROGRAM [ARG...]

Options:
      --cgroup-parent PATH  Run the program next to the containers in this cgroup (default: mini)
";

pub(super) fn run(_: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let mut cgroup_parent = "mini".to_owned();
    let program = loop {
        match parser.next().map_err(usage)? {
            Some(Long("cgroup-parent")) => cgroup_parent = text(parser)?,
            Some(Value(program)) => break program,
            Some(other) => return Err(usage(other.unexpected())),
            None => return Err(Error::invalid("minirun detach needs a program")),
        }
    };
    let mut command = Command::new(&program);
    command
        .args(parser.raw_args().map_err(usage)?)
        .env_clear()
        .env("PATH", crate::detach::PATH);
    descriptors::close_on_exec_from(3).map_err(Error::sys("mark", "inherited descriptors"))?;
    detach(&cgroup_parent)?;
    Err(Error::sys("execute", program.display())(command.exec()))
}
