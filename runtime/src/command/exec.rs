//! `minirun exec`

use std::path::PathBuf;

use lexopt::prelude::*;
use oci_spec::runtime::{LinuxCapabilities, Process};

use super::arguments::{Id, parsed, text, usage, value};
use super::foreground::Foreground;
use super::global::Global;
use super::stdio::StdioForwarder;
use crate::capabilities;
use crate::error::{Error, Result};
use crate::id::ContainerId;
use crate::options::{ExecOptions, Stdio, Terminal};
use crate::process::exec::init_process_with;
use crate::spec::process::{parse_user, read};

pub(super) const HELP: &str = "\
Run another process in a container

Usage: minirun exec [OPTIONS] ID [PROGRAM [ARG...]]

Options:
  -p, --process FILE         Read the process from this JSON file (process in the OCI runtime specification);
                             without it, the container's own settings apply, with the changes below
  -t, --tty                  Allocate a terminal
  -u, --user UID[:GID]       Run as this user
  -g, --additional-gids GID  Add a supplementary group; can be repeated
  -e, --env NAME=VALUE       Set an environment variable; can be repeated
      --cwd DIR              Set the working directory
  -c, --cap NAME             Add a capability; can be repeated
      --no-new-privs         Prevent the process from gaining privileges
      --apparmor PROFILE     Run with this AppArmor profile
      --ignore-paused        Wait if the container is paused, instead of failing
      --cgroup PATH          Run in this cgroup below the container's own; on cgroup v1, CONTROLLER[,...]:PATH
                             chooses it only for these controllers
  -d, --detach               Exit as soon as the process runs
      --null-stdio           Connect the standard streams to /dev/null
      --pipe-stdio           Relay the standard streams through pipes; without this option, the process gets the
                             caller's own streams, which should then be pipes, not files or devices
      --reset-inherited      Reset priorities, limits and CPU affinity instead of inheriting the caller's
      --pid-file FILE        Write the process ID to this file
      --console-socket PATH  Send the terminal's file descriptor to this Unix socket
      --pidfd-socket PATH    Send the process's pidfd to this Unix socket
      --preserve-fds N       Pass N more file descriptors to the process, starting with 3
";

/// The exit code that tells a failure of the runtime from the usual one of a program.
const FAILED: i32 = 255;

#[derive(Default)]
struct Arguments {
    id: Id,
    process: Option<PathBuf>,
    command: Vec<String>,
    options: ExecOptions,
    detach: bool,
    pipes: bool,
    tty: bool,
    user: Option<String>,
    groups: Vec<u32>,
    env: Vec<String>,
    cwd: Option<PathBuf>,
    capabilities: Vec<String>,
    no_new_privileges: bool,
    apparmor: Option<String>,
}

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    let arguments = parse(parser)?;
    // With --pipe-stdio, the exit code is that of the engine's own command.
    let is_like_runc = !arguments.pipes;
    match execute(global, arguments) {
        Err(error) if is_like_runc && error.exit_code() == 1 => {
            crate::logging::error(&error.chain());
            Ok(FAILED)
        }
        other => other,
    }
}

fn execute(global: &Global, mut arguments: Arguments) -> Result<i32> {
    let mut options = std::mem::take(&mut arguments.options);
    let detach = arguments.detach;
    let pipes = arguments.pipes;
    if detach && pipes {
        return Err(Error::invalid(
            "--pipe-stdio can't be combined with --detach, because no process would be left to relay the streams",
        ));
    }
    let id = std::mem::take(&mut arguments.id).get()?;
    let process = process(global, &id, arguments)?;
    if detach && process.terminal() == Some(true) && matches!(options.terminal, Terminal::Caller) {
        return Err(Error::invalid(
            "a terminal with --detach needs --console-socket",
        ));
    }
    // With --pipe-stdio, the caller is an engine, whose users expect the output of a real terminal.
    if !pipes {
        options.terminal = Foreground::terminal(options.terminal);
    }
    crate::detach::reset_for_container();
    let foreground = if detach {
        None
    } else {
        Some(Foreground::new()?)
    };
    let mut forwarder = StdioForwarder::default();
    if pipes && process.terminal() != Some(true) {
        (options.stdio, forwarder) = StdioForwarder::pipes()?;
    }
    let mut executed = global.runtime.exec(&id, &process, options)?;
    match foreground {
        Some(foreground) => foreground.wait(&executed.pidfd, executed.terminal.take(), forwarder),
        None => Ok(0),
    }
}

fn parse(parser: &mut lexopt::Parser) -> Result<Arguments> {
    let mut parsed_all = Arguments::default();
    let arguments = &mut parsed_all;
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("process") | Short('p') => arguments.process = Some(PathBuf::from(value(parser)?)),
            Long("tty") | Short('t') => arguments.tty = true,
            Long("user") | Short('u') => arguments.user = Some(text(parser)?),
            Long("additional-gids") | Short('g') => arguments.groups.push(parsed(parser)?),
            Long("env") | Short('e') => arguments.env.push(text(parser)?),
            Long("cwd") => arguments.cwd = Some(PathBuf::from(value(parser)?)),
            Long("cap") | Short('c') => arguments.capabilities.push(text(parser)?),
            Long("no-new-privs") => arguments.no_new_privileges = true,
            Long("cgroup") => arguments.options.cgroup = Some(text(parser)?),
            Long("detach") | Short('d') => arguments.detach = true,
            Long("null-stdio") => arguments.options.stdio = Stdio::null()?,
            Long("reset-inherited") => arguments.options.reset_inherited = true,
            Long("pipe-stdio") => arguments.pipes = true,
            Long("pid-file") => arguments.options.pid_file = Some(PathBuf::from(value(parser)?)),
            Long("console-socket") => {
                arguments.options.terminal = Terminal::Socket(PathBuf::from(value(parser)?))
            }
            Long("pidfd-socket") => {
                arguments.options.pidfd_socket = Some(PathBuf::from(value(parser)?))
            }
            Long("preserve-fds") => arguments.options.preserve_fds = parsed(parser)?,
            Long("ignore-paused") => arguments.options.ignore_paused = true,
            Long("apparmor") => arguments.apparmor = Some(text(parser)?),
            Value(given) if !arguments.id.is_set() => arguments.id.set(given)?,
            Value(given) => {
                // The rest are arguments of the program.
                let rest = parser.raw_args().map_err(usage)?;
                for word in std::iter::once(given).chain(rest) {
                    arguments.command.push(word.string().map_err(usage)?);
                }
            }
            other => return Err(usage(other.unexpected())),
        }
    }
    Ok(parsed_all)
}

/// The process from the file, or that of the container's init with changes.
fn process(global: &Global, id: &ContainerId, arguments: Arguments) -> Result<Process> {
    let mut process = match &arguments.process {
        Some(path) => read(path)?,
        None => {
            if arguments.command.is_empty() {
                return Err(Error::invalid(
                    "no program given: add one after the ID, or use --process FILE",
                ));
            }
            // A missing container is reported before errors in the arguments.
            global.runtime.running_init(id)?;
            init_process_with(&global.runtime.stored_spec(id)?, arguments.command)
        }
    };
    if arguments.tty {
        process.set_terminal(Some(true));
    }
    if let Some(user) = &arguments.user {
        let (uid, gid) = parse_user(user)?;
        let mut user = process.user().clone();
        user.set_gid(gid.unwrap_or(user.gid())).set_uid(uid);
        process.set_user(user);
    }
    if !arguments.groups.is_empty() {
        let mut user = process.user().clone();
        let own = user.additional_gids().clone().unwrap_or_default();
        user.set_additional_gids(Some([own, arguments.groups].concat()));
        process.set_user(user);
    }
    if !arguments.env.is_empty() {
        let mut env = process.env().clone().unwrap_or_default();
        env.extend(arguments.env);
        process.set_env(Some(env));
    }
    if let Some(cwd) = arguments.cwd {
        process.set_cwd(cwd);
    }
    if arguments.apparmor.is_some() {
        process.set_apparmor_profile(arguments.apparmor);
    }
    if arguments.no_new_privileges {
        process.set_no_new_privileges(Some(true));
    }
    if !arguments.capabilities.is_empty() {
        let sets = process.capabilities().clone().unwrap_or_else(empty);
        process.set_capabilities(Some(with(sets, &arguments.capabilities)?));
    }
    Ok(process)
}

fn empty() -> LinuxCapabilities {
    let mut sets = LinuxCapabilities::default();
    let none = || Some(Default::default());
    sets.set_bounding(none())
        .set_effective(none())
        .set_permitted(none())
        .set_inheritable(none())
        .set_ambient(none());
    sets
}

fn with(mut sets: LinuxCapabilities, names: &[String]) -> Result<LinuxCapabilities> {
    for name in names {
        let capability = capabilities::parse(name)?;
        let add = |set: &Option<oci_spec::runtime::Capabilities>| {
            let mut set = set.clone().unwrap_or_default();
            set.insert(capability);
            Some(set)
        };
        let bounding = add(sets.bounding());
        let effective = add(sets.effective());
        let permitted = add(sets.permitted());
        sets.set_bounding(bounding)
            .set_effective(effective)
            .set_permitted(permitted);
        // Without this, users other than root lose it when the program is executed.
        if sets
            .inheritable()
            .iter()
            .any(|set| set.contains(&capability))
        {
            sets.set_ambient(add(sets.ambient()));
        }
    }
    Ok(sets)
}
