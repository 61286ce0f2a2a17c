//! The command line of `minirun`. It is compatible with runc. Each command has a file.

mod arguments;
mod checkpoint;
mod create;
mod delete;
mod detach;
mod events;
mod exec;
mod features;
mod foreground;
mod global;
mod init;
mod kill;
mod list;
mod monitor;
mod pause;
mod ps;
mod resume;
mod run;
mod spec;
mod start;
mod state;
mod stdio;
mod update;

use std::path::PathBuf;
use std::process::ExitCode;

use lexopt::prelude::*;

use crate::error::{Error, Result};
use crate::logging::{self, Format, Log};
use crate::options::CgroupDriver;
use crate::runtime::Runtime;
use crate::state::OCI_VERSION;
use arguments::usage;
use global::{Global, print};

const HELP: &str = "\
Run OCI containers

Usage: minirun [OPTIONS] COMMAND

Commands:
  create      Create a container from a bundle, without starting its program
  start       Start the program of a created container
  run         Create and start a container, wait until it exits, and delete it
  exec        Run another process in a container
  state       Show the state of a container as JSON
  list        List containers
  ps          List the processes of a container
  kill        Send a signal to a container
  delete      Delete a stopped container
  pause       Pause all processes of a container
  resume      Resume a paused container
  update      Update the limits of a container
  events      Show the resource usage of a container
  checkpoint  Save the processes of a container
  restore     Create a container from saved processes
  spec        Create a config.json to start from
  features    Print the features of minirun as JSON
  monitor     Start a container and monitor it
  init        Run a program as a child of a minimal init process
  detach      Run a program in the background, independent of its caller

Options:
      --root DIR           Store the state of containers in this directory (default: /run/minirun;
                           without root: $XDG_RUNTIME_DIR/minirun)
      --log FILE           Write errors and warnings to this file
      --log-format FORMAT  Set the format of that file: text (default) or json
      --systemd-cgroup     Let systemd create a scope for each container (linux.cgroupsPath is SLICE:PREFIX:NAME)
      --debug              Print all warnings to standard error
      --version            Print version
  -h, --help               Print help

Run 'minirun COMMAND --help' for more information on a command.
";

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    ::sys::signals::reset_inherited();
    match dispatch() {
        Ok(code) => ExitCode::from(u8::try_from(code).unwrap_or(255)),
        Err(error) => {
            logging::error(&error.chain());
            ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(1))
        }
    }
}

type Verb = fn(&Global, &mut lexopt::Parser) -> Result<i32>;

/// Name, function, help, and whether the process enters a container.
const VERBS: [(&str, Verb, &str, bool); 20] = [
    ("create", create::run, create::HELP, true),
    ("start", start::run, start::HELP, false),
    ("run", run::run, run::HELP, true),
    ("exec", exec::run, exec::HELP, true),
    ("state", state::run, state::HELP, false),
    ("list", list::run, list::HELP, false),
    ("ps", ps::run, ps::HELP, false),
    ("kill", kill::run, kill::HELP, false),
    ("delete", delete::run, delete::HELP, false),
    ("pause", pause::run, pause::HELP, false),
    ("resume", resume::run, resume::HELP, false),
    ("update", update::run, update::HELP, false),
    ("events", events::run, events::HELP, false),
    ("checkpoint", checkpoint::run, checkpoint::HELP, false),
    ("restore", run::restore, run::RESTORE_HELP, false),
    ("spec", spec::run, spec::HELP, false),
    ("features", features::run, features::HELP, false),
    ("monitor", monitor::run, monitor::HELP, true),
    ("init", init::run, init::HELP, false),
    ("detach", detach::run, detach::HELP, false),
];

fn dispatch() -> Result<i32> {
    let mut parser = lexopt::Parser::from_env();
    let mut log = Log::default();
    let mut root = None;
    let mut cgroup_driver = CgroupDriver::Cgroupfs;
    let verb = loop {
        match parser.next().map_err(usage)? {
            Some(Long("root")) => root = Some(PathBuf::from(parser.value().map_err(usage)?)),
            Some(Long("log")) => log.file = Some(PathBuf::from(parser.value().map_err(usage)?)),
            Some(Long("log-format")) => {
                log.format = parser
                    .value()
                    .map_err(usage)?
                    .parse_with(Format::parse)
                    .map_err(usage)?
            }
            Some(Long("debug")) => log.debug = true,
            Some(Long("systemd-cgroup")) => cgroup_driver = CgroupDriver::Systemd,
            // Accepted for compatibility with runc, and ignored.
            Some(Long("rootless")) => drop(parser.optional_value()),
            Some(Long("criu")) => drop(parser.value().map_err(usage)?),
            Some(Long("version") | Short('v')) => return print(&version()),
            Some(Long("help") | Short('h')) => return print(HELP),
            Some(Value(verb)) => break verb.to_string_lossy().into_owned(),
            Some(other) => return Err(usage(other.unexpected())),
            None => return print(HELP).map(|_| 1),
        }
    };
    logging::init(log);
    let Some((_, run, help, enters)) = VERBS.iter().find(|(name, ..)| *name == verb) else {
        return Err(Error::invalid(format!(
            "unknown command {verb:?}; see `minirun --help`"
        )));
    };
    if arguments::asks_for_help(&verb) {
        return print(help);
    }
    if *enters {
        crate::sys::reexec::protect()?;
    }
    let global = Global {
        runtime: Runtime::new(absolute(root.unwrap_or_else(default_root))?),
        cgroup_driver,
    };
    run(&global, &mut parser)
}

/// Podman names no state directory, and an ordinary user can't write to `/run`.
fn default_root() -> PathBuf {
    let own = std::env::var_os("XDG_RUNTIME_DIR")
        .filter(|directory| !directory.is_empty() && crate::sys::is_rootless());
    own.map_or_else(|| PathBuf::from("/run"), PathBuf::from)
        .join("minirun")
}

fn absolute(path: PathBuf) -> Result<PathBuf> {
    std::path::absolute(&path).map_err(Error::sys("find", path.display()))
}

fn version() -> String {
    format!("minirun version {}\nspec: {OCI_VERSION}\n", sys::VERSION)
}

#[cfg(test)]
mod tests {
    use super::{HELP, VERBS};

    #[test]
    fn wording_of_the_help() {
        let verbs = VERBS.map(|(verb, _, help, _)| format!("\n$ minirun {verb} --help\n{help}"));
        let text = format!("$ minirun --help\n{HELP}{}", verbs.concat());
        insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
            insta::assert_snapshot!("minirun", text);
        });
    }
}
