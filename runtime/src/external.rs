//! Another OCI runtime, such as runc, that creates the processes of a container in our place. It is
//! called with runc's command line.
//!
//! It only creates, starts, signals, executes and deletes. The container has its record here like
//! any other, with the cgroups that both runtimes take from `linux.cgroupsPath`. So status,
//! statistics, limits and freezing need nothing of it.

use std::fs::{self, File};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::errno::Errno;
use nix::sys::prctl::{get_child_subreaper, set_child_subreaper};
use nix::unistd::Pid;
use oci_spec::runtime::Process;
use serde_json::Value;

use crate::detach;
use crate::error::{Error, ErrorKind, Result};
use crate::options::Stdio;
use crate::process::sync::Channel;
use crate::rootfs::{self, RootPlan};
use crate::sys::{pidfd, process};

/// Another runtime, and the container that it runs.
#[derive(Clone, Debug)]
pub(crate) struct External {
    program: PathBuf,
    /// The container's state directory. It is the bundle of the other runtime, and contains its
    /// state.
    directory: PathBuf,
    id: String,
}

/// A process that the other runtime has created. It is a child of the caller, which has become a
/// subreaper for this.
#[derive(Debug)]
pub(crate) struct Adopted {
    pub(crate) pid: i32,
    pub(crate) pidfd: OwnedFd,
    /// The master of its terminal, if it has one.
    pub(crate) terminal: Option<OwnedFd>,
}

impl External {
    /// `directory` is the state directory of the container `id`.
    pub(crate) fn new(program: &Path, directory: &Path, id: &str) -> External {
        External {
            program: program.to_owned(),
            directory: directory.to_owned(),
            id: id.to_owned(),
        }
    }

    /// Creates the container from the [`standard_config`] in its state directory. The calling
    /// process must have one thread.
    pub(crate) fn create(&self, root: &RootPlan, stdio: Stdio, terminal: bool) -> Result<Adopted> {
        let call = Call::new(self)?;
        let mut command = call.command("create");
        command.arg("--bundle").arg(&self.directory);
        rootfs::while_attached(root, || call.adopt(command, stdio, terminal))
    }

    /// Starts the program of the created container.
    pub(crate) fn start(&self) -> Result<()> {
        self.run(&["start", &self.id])
    }

    /// Sends a signal to the container's init, which a sandbox does not show to the host.
    pub(crate) fn kill(&self, signal: i32) -> Result<()> {
        self.run(&["kill", &self.id, &signal.to_string()])
    }

    /// Executes a process in the container. The calling process must have one thread.
    pub(crate) fn exec(
        &self,
        spec: &Process,
        stdio: Stdio,
        reset_inherited: bool,
    ) -> Result<Adopted> {
        let call = Call::new(self)?;
        let path = call.directory.join("process.json");
        serde_json::to_vec(spec)
            .map_err(std::io::Error::from)
            .and_then(|text| fs::write(&path, text))
            .map_err(Error::sys("write", path.display()))?;
        let mut command = call.command("exec");
        command.args(["--detach", "--process"]).arg(path);
        if reset_inherited {
            let reset = || {
                detach::reset_inherited();
                Ok(process::reset_signals()?)
            };
            // SAFETY: the caller has one thread, so no lock is held in the forked process.
            unsafe { command.pre_exec(reset) };
        }
        call.adopt(command, stdio, spec.terminal() == Some(true))
    }

    /// Lets the runtime remove what it has created. A failure is ignored: the container may never
    /// have existed there, or the runtime may have been uninstalled, and the caller removes
    /// processes, cgroups and state anyway.
    pub(crate) fn delete(&self) {
        let mut command = self.command();
        command.args(["delete", "--force", &self.id]);
        let null = std::process::Stdio::null;
        let Ok(mut child) = command.stdin(null()).stdout(null()).stderr(null()).spawn() else {
            return;
        };
        // A sandbox waits until its helper processes are gone, and a subreaper has inherited them.
        while get_child_subreaper() == Ok(true) {
            match nix::sys::wait::wait() {
                Ok(ended) if ended.pid() == Some(Pid::from_raw(child.id().cast_signed())) => return,
                Ok(_) | Err(Errno::EINTR) => {}
                Err(_) => break,
            }
        }
        let _ = child.wait();
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.env_clear().env("PATH", detach::PATH);
        command.arg("--root").arg(self.directory.join("external"));
        command
    }

    fn run(&self, arguments: &[&str]) -> Result<()> {
        let output = self.command().args(arguments).output();
        let output = output.map_err(Error::sys("execute", self.program.display()))?;
        if output.status.success() {
            Ok(())
        } else {
            Err(self.failure(&String::from_utf8_lossy(&output.stderr), output.status))
        }
    }

    /// The error of a call that has failed. `log` has lines of text or of JSON.
    fn failure(&self, log: &str, status: std::process::ExitStatus) -> Error {
        let message = last_message(log).unwrap_or_else(|| status.to_string());
        let program = self.program.display();
        Error::new(kind_of(&message), format!("{program}: {message}"))
    }
}

/// A call that leaves a process behind. The runtime passes its own streams on to that process, so
/// it reports through files.
struct Call<'a> {
    runtime: &'a External,
    /// Has these files, and is removed after the call.
    directory: PathBuf,
}

impl Call<'_> {
    fn new(runtime: &External) -> Result<Call<'_>> {
        let name = format!("call-{}", std::process::id());
        let directory = runtime.directory.join(name);
        // A killed process with the same ID may have left it.
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir(&directory).map_err(Error::sys("make", directory.display()))?;
        Ok(Call { runtime, directory })
    }

    fn command(&self, verb: &str) -> Command {
        let mut command = self.runtime.command();
        command.arg("--log").arg(self.directory.join("log"));
        command.args(["--log-format", "json", verb, "--pid-file"]);
        command.arg(self.directory.join("pid"));
        // SAFETY: the caller has one thread, so no lock is held in the forked process.
        unsafe { command.pre_exec(|| Ok(process::reset_signals()?)) };
        command
    }

    fn adopt(&self, mut command: Command, stdio: Stdio, terminal: bool) -> Result<Adopted> {
        set_child_subreaper(true).map_err(Error::sys("become", "a subreaper"))?;
        let console = terminal.then(|| self.listen(&mut command)).transpose()?;
        let stdio = if terminal { Stdio::null()? } else { stdio };
        if let Stdio::Given([input, output, errors]) = stdio {
            command.stdin(input).stdout(output).stderr(errors);
        }
        let status = command.arg(&self.runtime.id).status();
        let status = status.map_err(Error::sys("execute", self.runtime.program.display()))?;
        let read = |name: &str| fs::read_to_string(self.directory.join(name)).unwrap_or_default();
        let pid = match read("pid").trim().parse() {
            Ok(pid) if status.success() => pid,
            _ => return Err(self.runtime.failure(&read("log"), status)),
        };
        Ok(Adopted {
            pid,
            pidfd: pidfd::open(pid).map_err(Error::sys("open", format!("process {pid}")))?,
            terminal: console.map(|(socket, _)| receive(&socket)).transpose()?,
        })
    }

    /// Adds a socket for the terminal to the command. Its path leads through the returned
    /// descriptor, because the real one is too long.
    fn listen(&self, command: &mut Command) -> Result<(UnixListener, File)> {
        let failed = || Error::sys("create a socket in", self.directory.display());
        let directory = File::open(&self.directory).map_err(failed())?;
        let pid = std::process::id();
        let fd = directory.as_raw_fd();
        let path = format!("/proc/{pid}/fd/{fd}/console");
        let socket = UnixListener::bind(&path).map_err(failed())?;
        socket.set_nonblocking(true).map_err(failed())?;
        command.arg("--console-socket").arg(path);
        Ok((socket, directory))
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        // What stays is removed with the container.
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// Takes the terminal that the runtime has sent before its exit.
fn receive(socket: &UnixListener) -> Result<OwnedFd> {
    let (stream, _) = socket
        .accept()
        .map_err(Error::sys("receive", "the terminal"))?;
    let (_, master) = Channel::new(stream.into()).receive(&mut [0; 256])?;
    master.ok_or_else(|| Error::new(ErrorKind::Io, "the runtime has sent no terminal"))
}

/// Our `config.json` as other runtimes understand it: without the mount of the root, and with paths
/// that are valid in other processes and in another bundle.
pub(crate) fn standard_config(config: &[u8], root: &RootPlan) -> Result<Vec<u8>> {
    let mut config: Value = serde_json::from_slice(config)
        .map_err(|error| Error::caused(ErrorKind::InvalidSpec, "read config.json", error))?;
    config["root"]["path"] = root.path.display().to_string().into();
    if let (Some(_), Some(mounts)) = (&root.overlay, config["mounts"].as_array_mut()) {
        mounts.remove(0);
    }
    let namespaces = config.pointer_mut("/linux/namespaces");
    for namespace in namespaces
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        let path = namespace["path"].as_str().unwrap_or_default();
        if let Some(rest) = path.strip_prefix("/proc/self/") {
            namespace["path"] = format!("/proc/{}/{rest}", std::process::id()).into();
        }
    }
    Ok(config.to_string().into_bytes())
}

/// The last line of a runtime's log, or its `msg` if it is JSON.
fn last_message(log: &str) -> Option<String> {
    let line = log.lines().rfind(|line| !line.trim().is_empty())?;
    let entry = serde_json::from_str::<Value>(line).unwrap_or_default();
    Some(entry["msg"].as_str().unwrap_or(line).trim().to_owned())
}

/// Runtimes have only one exit code for errors, so their words have to tell whether the container's
/// program is at fault.
fn kind_of(message: &str) -> ErrorKind {
    let message = message.to_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| message.contains(word));
    match has(&["exec: ", "executable", "failed to load"]) {
        true if has(&["permission denied", "is a directory"]) => ErrorKind::CommandNotExecutable,
        true if has(&["not found", "no such file"]) => ErrorKind::CommandNotFound,
        _ => ErrorKind::Io,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_other_runtimes_are_read() {
        fn check(log: &str, message: &str, kind: ErrorKind) {
            assert_eq!(last_message(log).as_deref(), Some(message));
            assert_eq!(kind_of(message), kind, "{message}");
        }
        check(
            "{\"msg\":\"old\"}\n{\"msg\":\"exec: \\\"x\\\": executable file not found in $PATH\"}\n\n",
            "exec: \"x\": executable file not found in $PATH",
            ErrorKind::CommandNotFound,
        );
        check(
            "exec: \"/etc\": permission denied\n",
            "exec: \"/etc\": permission denied",
            ErrorKind::CommandNotExecutable,
        );
        check(
            "open /x: no such file",
            "open /x: no such file",
            ErrorKind::Io,
        );
        assert_eq!(last_message(" \n"), None);
    }
}
