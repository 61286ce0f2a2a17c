//! Runs the hooks of a specification.

use std::collections::BTreeMap;
use std::ffi::{CString, OsStr};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{SIGKILL, killpg};
use nix::unistd::Pid;
use oci_spec::runtime::{Hook, Hooks};
use serde_json::{Value, json};

use crate::error::{Error, ErrorKind, Result};
use crate::logging;
use crate::state::{OCI_VERSION, Record, Status};
use crate::sys::{pidfd, reexec};

/// How many bytes from the end of a hook's output are part of its error.
const QUOTED_OUTPUT: u64 = 1024;

/// The container, as hooks and the seccomp agent are told about it.
#[derive(Clone, Debug)]
pub(crate) struct HookState {
    pub(crate) id: String,
    /// The ID of init in the PID namespace that the hook runs in.
    pub(crate) pid: i32,
    bundle: PathBuf,
    annotations: BTreeMap<String, String>,
}

impl HookState {
    pub(crate) fn of(record: &Record) -> HookState {
        HookState {
            id: record.id.clone(),
            pid: record.init.map_or(0, |init| init.pid),
            bundle: record.bundle.clone(),
            annotations: record.annotations.clone(),
        }
    }

    /// The state of the OCI runtime specification.
    pub(crate) fn as_json(&self, status: Status) -> Value {
        json!({
            "ociVersion": OCI_VERSION,
            "id": self.id,
            "status": status,
            "pid": self.pid,
            "bundle": self.bundle.to_string_lossy(),
            "annotations": self.annotations,
        })
    }
}

/// A point in the life of a container at which hooks run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum HookPoint<'a> {
    Prestart,
    CreateRuntime,
    CreateContainer,
    /// The `startContainer` hooks, with the environment of the container's program. That of the
    /// runtime must not get into the container.
    StartContainer(&'a [CString]),
    Poststart,
    Poststop,
}

/// Checks that the hooks are valid.
pub(crate) fn check(hooks: &Hooks) -> Result<()> {
    for hook in all(hooks) {
        if !hook.path().is_absolute() {
            return Err(Error::invalid(format!(
                "hook {}: its path must be absolute",
                hook.path().display()
            )));
        }
        if hook.timeout().is_some_and(|seconds| seconds <= 0) {
            return Err(Error::invalid(format!(
                "hook {}: its timeout must be more than 0",
                hook.path().display()
            )));
        }
    }
    Ok(())
}

fn all(hooks: &Hooks) -> impl Iterator<Item = &Hook> {
    [
        prestart(hooks),
        hooks.create_runtime(),
        hooks.create_container(),
        hooks.start_container(),
        hooks.poststart(),
        hooks.poststop(),
    ]
    .into_iter()
    .flatten()
    .flatten()
}

/// The deprecated `prestart` hooks, which are still in use.
#[allow(deprecated)] // The field is deprecated in the specification, not gone.
fn prestart(hooks: &Hooks) -> &Option<Vec<Hook>> {
    hooks.prestart()
}

/// Whether there are poststart or poststop hooks.
pub(crate) fn any_later(hooks: &Hooks) -> bool {
    [hooks.poststart(), hooks.poststop()]
        .into_iter()
        .flatten()
        .any(|list| !list.is_empty())
}

/// Whether there are hooks that run outside of the container while it is created.
pub(crate) fn any_in_runtime(hooks: &Hooks) -> bool {
    prestart(hooks).is_some() || hooks.create_runtime().is_some()
}

/// Runs the hooks of a point in order, with the container's state on their standard input. Stops
/// after the first failure, except for poststop hooks, whose failures are only warnings.
pub(crate) fn run(point: HookPoint<'_>, hooks: &Hooks, state: &HookState) -> Result<()> {
    let (name, hooks, status) = match point {
        HookPoint::Prestart => ("prestart", prestart(hooks), Status::Created),
        HookPoint::CreateRuntime => ("createRuntime", hooks.create_runtime(), Status::Created),
        HookPoint::CreateContainer => {
            ("createContainer", hooks.create_container(), Status::Created)
        }
        HookPoint::StartContainer(_) => {
            ("startContainer", hooks.start_container(), Status::Created)
        }
        HookPoint::Poststart => ("poststart", hooks.poststart(), Status::Running),
        HookPoint::Poststop => ("poststop", hooks.poststop(), Status::Stopped),
    };
    for hook in hooks.iter().flatten() {
        let done = run_one(hook, command(hook, point, state), &state.as_json(status))
            .map_err(|error| error.within(format!("{name} hook {}", hook.path().display())));
        match (done, point) {
            (Err(error), HookPoint::Poststop) => logging::warn(&error.chain()),
            (done, _) => done?,
        }
    }
    Ok(())
}

fn command(hook: &Hook, point: HookPoint<'_>, state: &HookState) -> Command {
    let mut command = Command::new(hook.path());
    if let Some((name, rest)) = hook.args().as_deref().and_then(|args| args.split_first()) {
        command.arg0(name).args(rest);
    }
    // Without an environment of its own, a hook inherits one, as with other runtimes.
    match (hook.env(), point) {
        (Some(own), _) => set_environment(&mut command, own.iter().map(String::as_bytes)),
        (None, HookPoint::StartContainer(env)) => {
            set_environment(&mut command, env.iter().map(CString::as_bytes));
        }
        (None, _) => drop(command.env_remove(reexec::MARK)),
    }
    let in_container = matches!(
        point,
        HookPoint::CreateContainer | HookPoint::StartContainer(_)
    );
    if !in_container && state.bundle.is_dir() {
        command.current_dir(&state.bundle);
    }
    command.process_group(0);
    command
}

fn set_environment<'a>(command: &mut Command, variables: impl Iterator<Item = &'a [u8]>) {
    command.env_clear();
    for variable in variables {
        let mut parts = variable
            .splitn(2, |byte| *byte == b'=')
            .map(OsStr::from_bytes);
        if let Some((name, value)) = parts.next().zip(parts.next()) {
            command.env(name, value);
        }
    }
}

fn run_one(hook: &Hook, mut command: Command, state: &Value) -> Result<()> {
    let (mut child, mut output) = spawn(&mut command, state.to_string().as_bytes())
        .map_err(Error::sys("execute", hook.path().display()))?;
    let status = wait(&mut child, hook.timeout())?;
    if status.success() {
        return Ok(());
    }
    let message = match tail(&mut output).unwrap_or_default().trim() {
        "" => format!("it failed with {status}"),
        said => format!("it failed with {status}: {said}"),
    };
    Err(Error::new(ErrorKind::Io, message))
}

/// Starts a hook, and returns the file with its output. Its streams are files in memory: unlike
/// pipes they never block, and our own streams belong to the container.
fn spawn(command: &mut Command, state: &[u8]) -> std::io::Result<(Child, File)> {
    let file = || memfd_create(c"hook", MFdFlags::MFD_CLOEXEC).map(File::from);
    let mut input = file()?;
    let output = file()?;
    input.write_all(state)?;
    input.rewind()?;
    command.stdin(input);
    command
        .stdout(output.try_clone()?)
        .stderr(output.try_clone()?);
    Ok((command.spawn()?, output))
}

/// Waits for a hook. After `timeout` seconds, its process group is killed.
fn wait(child: &mut Child, timeout: Option<i64>) -> Result<ExitStatus> {
    if let Some(seconds) = timeout {
        let pid = child.id().cast_signed();
        let limit = Duration::from_secs(u32::try_from(seconds).unwrap_or(u32::MAX).into());
        let ended = pidfd::open(pid).and_then(|process| pidfd::wait_end(process.as_fd(), limit));
        if !ended.map_err(Error::sys("wait for", "it"))? {
            killpg(Pid::from_raw(pid), SIGKILL).map_err(Error::sys("kill", "it"))?;
            let _ = child.wait();
            return Err(Error::new(
                ErrorKind::Io,
                format!("timed out after {seconds} s"),
            ));
        }
    }
    child.wait().map_err(Error::sys("wait for", "it"))
}

fn tail(output: &mut File) -> std::io::Result<String> {
    let start = output.metadata()?.len().saturating_sub(QUOTED_OUTPUT);
    output.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    output.take(QUOTED_OUTPUT).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hooks_get_the_state_and_must_succeed() {
        let check = |json: serde_json::Value, refused: Option<&str>| {
            let hooks: Hooks = serde_json::from_value(json!({"poststart": [json]})).unwrap();
            let state = HookState {
                id: "c1".to_owned(),
                pid: 1,
                bundle: PathBuf::from("/"),
                annotations: BTreeMap::new(),
            };
            let done = run(HookPoint::Poststart, &hooks, &state);
            match (done, refused) {
                (Ok(()), None) => {}
                (Err(error), Some(part)) => {
                    assert!(error.chain().contains(part), "{json}: {}", error.chain())
                }
                (done, _) => panic!("{json}: {done:?}"),
            }
        };
        let shell = |script: &str| serde_json::json!({"path": "/bin/sh", "args": ["sh", "-c", script], "env": ["A=1"], "timeout": 20});
        check(shell("grep -q c1"), None);
        check(shell("test \"$A\" = 1 && test -z \"$HOME\""), None);
        check(shell("echo why >&2; exit 3"), Some("3: why"));
        check(serde_json::json!({"path": "/no/such"}), Some("/no/such"));
        check(serde_json::json!({"path": "/bin/true"}), None);
        check(
            serde_json::json!({"path": "/bin/sh", "args": ["sh", "-c", "sleep 60"], "timeout": 1}),
            Some("timed out after 1 s"),
        );
    }
}
