//! `minictl docker-socket`: becomes the server of Docker's API.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use crate::context::Context;
use crate::failure::{Failure, Outcome};

const PROGRAM: &str = "mini-docker-api";

/// Serve Docker's API, for tools that need a Docker socket
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl docker-socket
  minictl docker-socket /tmp/docker.sock -- --group developers

To start it only when a tool connects: systemctl enable --now mini-docker.socket")]
pub(crate) struct Args {
    /// Listen on this socket [default: /run/docker.sock, or $XDG_RUNTIME_DIR/docker.sock without
    /// root]
    #[arg(value_name = "PATH")]
    socket: Option<PathBuf>,
    /// Pass these options to the server (see mini-docker-api --help)
    #[arg(last = true, value_name = "OPTION")]
    options: Vec<OsString>,
}

/// Returns only if the server can't be executed. It keeps this process's ID, to which systemd has
/// addressed its sockets.
pub(crate) fn serve(args: Args, context: &Context) -> Outcome {
    let config = context.config()?;
    let program = sys::program::find(PROGRAM).ok_or_else(|| {
        Failure::new(format!(
            "{PROGRAM} is neither beside minictl nor in PATH; create it as a hard link to minid"
        ))
    })?;
    let mut command = Command::new(program);
    command.arg("--data-root").arg(config.data_root);
    command.arg("--run-root").arg(config.run_root);
    command.arg("--cgroup-parent").arg(config.cgroup_parent);
    for registry in config.insecure_registries {
        command.arg("--insecure-registry").arg(registry);
    }
    if let Some(socket) = args.socket {
        command.arg("--socket").arg(socket);
    }
    let error = command.args(args.options).exec();
    Err(Failure::new(format!("can't run {PROGRAM}: {error}")))
}
