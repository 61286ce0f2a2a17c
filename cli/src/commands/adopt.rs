//! `minictl adopt`: becomes the program that does the work, in `agent/frontend/adopt`.

use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::json;

use crate::arguments::standalone::AdoptArgs;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Returns only if the program can't be executed.
pub(crate) fn adopt(args: &AdoptArgs, invocation: &Invocation) -> Outcome {
    let config = invocation.config()?;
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
        .envs(invocation.global.debug.then_some(("MINI_DEBUG", "1")))
        .exec();
    Err(Failure::new(format!("can't run minid: {error}")))
}
