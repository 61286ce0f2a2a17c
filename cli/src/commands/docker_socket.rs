//! `minictl docker-socket`: becomes the server of Docker's API.

use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::arguments::standalone::DockerSocketArgs;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

const PROGRAM: &str = "mini-docker-api";

/// Returns only if the server can't be executed. It keeps this process's ID, to which systemd has
/// addressed its sockets.
pub(crate) fn serve(args: DockerSocketArgs, invocation: &Invocation) -> Outcome {
    let config = invocation.config()?;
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
