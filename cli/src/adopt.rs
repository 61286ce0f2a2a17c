//! `minictl adopt`: becomes the program that does the work, in `agent/frontend/adopt`.

use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::json;
use spec::duration::Span;

use crate::context::Context;
use crate::failure::{Failure, Outcome};

/// Move the containers of Docker, or the stacks of a Swarm, to mini
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Without --apply or --undo, it prints a plan and changes nothing. If it is interrupted, the same command continues.

Values of --accept:
  addresses  fixed addresses of containers
  files      files that a container has written outside its volumes
  options    options that have no effect in mini
  rm         Docker's own container, if it was started with --rm
  socket     Docker's socket in a container, which does not show mini's containers
  volumes    volumes that are not copied; the plan says why

Examples:
  minictl adopt
  minictl adopt --apply --accept files shop
  minictl adopt --undo shop
  minictl adopt --swarm --apply")]
pub(crate) struct Args {
    /// Compose projects, containers or stacks, each with all that shares its networks or data
    /// [default: all that run]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Carry out the plan
    #[arg(long)]
    apply: bool,
    /// Go back to Docker, whose volumes have the data from before the move
    #[arg(long, conflicts_with_all = ["apply", "stop_first"])]
    undo: bool,
    /// Move the services of the Swarm that this host manages; needs ssh to its other nodes
    #[arg(long)]
    swarm: bool,
    /// Move although the plan says that this is not carried over
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    #[arg(value_parser = ["addresses", "files", "options", "rm", "socket", "volumes"])]
    accept: Vec<String>,
    /// Never run a container twice, even if it has no data; this causes a pause
    #[arg(long)]
    stop_first: bool,
    /// Go back if the containers are not ready after this long
    #[arg(long, value_name = "DURATION", default_value = "2m")]
    wait_timeout: Span,
    /// Reach dockerd through this socket
    #[arg(
        long,
        value_name = "PATH",
        default_value = "/run/docker.sock",
        env = "MINI_ADOPT_SOCKET",
        hide_env_values = true
    )]
    docker_socket: String,
    /// Work for the manager that moves a Swarm, on standard input and output
    #[arg(long, hide = true)]
    node: bool,
}

/// Returns only if the program can't be executed.
pub(crate) fn adopt(args: &Args, context: &Context) -> Outcome {
    let config = context.config()?;
    let program = sys::program::find("minid")
        .ok_or_else(|| Failure::new("minid is neither beside minictl nor in PATH; install it"))?;
    let path = |path| serde_json::to_value(path).map_err(std::io::Error::from);
    let options = json!({
        "names": args.names,
        "apply": args.apply,
        "undo": args.undo,
        "swarm": args.swarm,
        "accept": args.accept,
        "stop_first": args.stop_first,
        "wait_timeout": args.wait_timeout.0,
        "docker_socket": args.docker_socket,
        "node": args.node,
        "data_root": path(config.data_root)?,
        "run_root": path(config.run_root)?,
        "cgroup_parent": config.cgroup_parent,
        "minictl": path(config.minictl)?,
    });
    let error = Command::new(program)
        .arg0("mini-adopt")
        .arg(options.to_string())
        .exec();
    Err(Failure::new(format!("can't run minid: {error}")))
}
