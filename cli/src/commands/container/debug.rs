//! Runs a temporary container with tools beside another one, for `minictl debug`.

use engine::{DebugSpec, Engine, ErrorKind, RunSpec};
use spec::ContainerConfig;
use spec::detach::DetachKeys;
use spec::mode::{PidMode, Sharing};
use spec::network::NetworkAttach;
use sys::lease::ProcessLease;

use super::create;
use super::foreground::{self, Foreground};
use super::request::Request;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// The exit code of a container that was killed, as all are when the first process of their PID
/// namespace ends.
const KILLED: i32 = 137;

/// Runs the tools beside the container with the ID `target`, and returns their exit code. They end
/// with this process, also if that is killed.
pub(crate) fn run_beside(
    engine: &Engine,
    target: &str,
    tools: DebugSpec,
    invocation: &Invocation,
) -> Outcome {
    let containers = engine.containers();
    let before = containers.get(target)?;
    let foreground = Foreground {
        caller: invocation.caller.clone(),
        stdin: true,
        stdout: true,
        stderr: true,
        tty: tools.tty,
        detach_keys: DetachKeys::none(),
        // A hangup must end this process, whatever the tools make of it.
        proxy_signals: false,
    };

    let lease = ProcessLease::new()?;
    let request = Request {
        spec: run_spec(target, tools, &lease),
        quiet: false,
        cidfile: None,
    };
    let id = create::make(engine, &request, invocation)?;
    let outcome = foreground::start(engine, &id, foreground);
    match containers.remove(&id, true, true) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }

    let code = outcome?;
    let has_gone_on = || {
        let now = containers.get(target);
        now.is_ok_and(|now| now.is_alive() && now.state.started_at == before.state.started_at)
    };
    if code == KILLED && !has_gone_on() {
        let name = before.name();
        let text = format!("{name} has stopped or was replaced, which has ended this session");
        return Err(Failure::new(text).with_code(KILLED));
    }
    Ok(code)
}

fn run_spec(target: &str, tools: DebugSpec, lease: &ProcessLease) -> RunSpec {
    let ptrace = "SYS_PTRACE".parse().expect("this is a capability");
    RunSpec {
        container: ContainerConfig {
            image: tools.image,
            command: tools.command,
            tty: tools.tty,
            stdin: true,
            pid: PidMode(Sharing::Container(target.to_owned())),
            cap_add: vec![ptrace],
            ..ContainerConfig::default()
        },
        networks: vec![NetworkAttach::Container(target.to_owned())],
        lease_file: Some(lease.path().to_owned()),
        remove: true,
        ..RunSpec::default()
    }
}
