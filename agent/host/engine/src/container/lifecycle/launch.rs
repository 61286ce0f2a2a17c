//! Starts the monitor and reads its report.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::PathBuf;
use std::process::Command;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socketpair};
use nix::sys::wait::waitpid;
use nix::unistd::{Pid, pipe2};
use serde::Deserialize;
use spec::ContainerConfig;
use spec::restart::RestartPolicy;
use sys::process::spawn_detached;

use crate::base::Base;
use crate::container::attach::AttachClient;
use crate::error::{Error, ErrorKind, Result};
use crate::networking::plan::{NetworkPlan, plan};
use crate::record::request::Stdio;
use crate::record::{Record, short};

/// The arguments of the monitor.
pub(crate) struct Launch<'a> {
    pub(crate) base: &'a Base,
    pub(crate) record: &'a Record,
    pub(crate) stdio: Stdio,
    /// A health check was written.
    pub(crate) probed: bool,
    /// Locked by the monitor while it keeps the network of an exited container; `None` if the
    /// network ends with the container.
    pub(crate) linger_file: Option<PathBuf>,
    /// The container only runs while this lease is renewed.
    pub(crate) lease_file: Option<PathBuf>,
    /// The monitor's lock, which the monitor inherits: it is never free while the monitor runs.
    pub(crate) lock: OwnedFd,
    /// Namespaces and sockets that it keeps open as long as the container lives, under their own
    /// numbers.
    pub(crate) inherited: Vec<OwnedFd>,
}

/// When a log file is full, and how many are kept.
const LOG_SIZE: u64 = 10 << 20;
const LOG_FILES: u32 = 3;
/// More than any report.
const MAX_REPORT_SIZE: u64 = 64 << 10;

/// Starts the monitor and the container in it; returns when the container's process has been
/// executed.
pub(crate) fn launch(launch: Launch<'_>) -> Result<Option<AttachClient>> {
    let (reader, writer) = pipe2(OFlag::O_CLOEXEC).map_err(Error::errno("make", "a pipe"))?;
    let mut command = Command::new(&launch.base.config.minirun);
    arguments(&mut command, &launch)?;
    command
        .arg("--report-fd")
        .arg(writer.as_raw_fd().to_string());
    command
        .arg("--lock-fd")
        .arg(launch.lock.as_raw_fd().to_string());
    let mut inherited = launch.inherited;
    inherited.extend([writer, launch.lock]);
    let mut attach = None;
    if let Stdio::Attached { .. } = launch.stdio {
        let (ours, theirs) = socketpair(
            AddressFamily::Unix,
            SockType::SeqPacket,
            None,
            SockFlag::SOCK_CLOEXEC,
        )
        .map_err(Error::errno("make", "a pair of sockets"))?;
        command
            .arg("--attach-fd")
            .arg(theirs.as_raw_fd().to_string());
        inherited.push(theirs);
        attach = Some(AttachClient::new(ours));
    }
    command.arg(&launch.record.id);
    // Our own descriptors are close-on-exec already. Inherited ones (a lock of the calling script,
    // a pipe that is read to its end) would stay open as long as the container runs.
    runtime::close_on_exec_from(3).map_err(Error::errno("mark", "inherited descriptors"))?;
    sys::debug_log::child_process(
        command.get_program(),
        ["monitor", launch.record.id.as_str()],
    );
    let child = spawn_detached(&launch.base.minirun(), &command, &inherited)
        .map_err(|source| not_started(&launch.base.config.minirun, source))?;
    // Close our copies: the report ends when the monitor closes its own.
    drop(inherited);
    let mut report = Vec::new();
    let read = File::from(reader)
        .take(MAX_REPORT_SIZE)
        .read_to_end(&mut report);
    reap(Pid::from_raw(child))?;
    read.map_err(Error::io("read", "the monitor's report"))?;
    match serde_json::from_slice::<Report>(&report) {
        Ok(Report {
            error: None,
            pid: Some(_),
        }) => Ok(attach),
        Ok(Report {
            error: Some(failure),
            ..
        }) => Err(Error::Start {
            container: launch.record.name.clone(),
            kind: kind(&failure.kind),
            message: without_id(failure.message, &launch.record.id),
        }),
        _ => Err(Error::Environment(format!(
            "can't start container {}: its monitor exited without a report; either it was killed, or {} is another version",
            launch.record.name,
            launch.base.config.minirun.display()
        ))),
    }
}

fn arguments(command: &mut Command, launch: &Launch<'_>) -> Result<()> {
    let base = launch.base;
    let layout = &base.layout;
    let record = launch.record;
    let id = &record.id;
    let spec = &record.spec;
    let log = if spec.container.discard_logs {
        PathBuf::from("/dev/null")
    } else {
        layout.log(id, spec.container.log.driver)
    };
    let (log_size, log_files) = rotation(&spec.container)?;
    command
        .arg("--root")
        .arg(layout.runtime())
        .arg("monitor")
        .arg("--bundle")
        .arg(layout.container(id))
        .arg("--cgroup-parent")
        .arg(&base.config.cgroup_parent)
        .arg("--log")
        .arg(log)
        .arg("--log-max-size")
        .arg(log_size.to_string())
        .arg("--log-max-files")
        .arg(log_files.to_string())
        .arg("--exit-file")
        .arg(layout.exit(id))
        .arg("--attach-socket")
        .arg(layout.attach_socket(id));
    if record.process.stdin {
        command.arg("--stdin");
    }
    if let Some(runtime) = &spec.runtime {
        command.arg("--runtime").arg(runtime);
    }
    if let Some(lease) = &launch.lease_file {
        command.arg("--lease-file").arg(lease);
    }
    for socket in &launch.inherited {
        if let Some(target) = network::forward_target(socket) {
            command.arg(format!("--forward={}={target}", socket.as_raw_fd()));
        }
    }
    if launch.probed {
        command
            .arg("--health-check")
            .arg(layout.health_check(id))
            .arg("--health-file")
            .arg(layout.health(id));
        words(command, "--health-command=", base.health_command(id));
    }
    words(command, "--exit-command=", base.exit_command(id));
    if spec.restart != RestartPolicy::No {
        words(command, "--watchdog-command=", base.watchdog_command());
    }
    // One without networks may be connected to some later.
    if matches!(plan(spec), Ok(NetworkPlan::Networks(_) | NetworkPlan::None)) {
        words(command, "--firewall-command=", base.firewall_command());
        command.arg("--firewall-lock").arg(layout.firewall_lock());
        let resolver = base.networks.resolver_file();
        command.arg("--resolver-file").arg(resolver);
    }
    if let Some(file) = &launch.linger_file {
        command.arg("--linger-file").arg(file);
        if let Some(linger) = spec.linger {
            let milliseconds = linger.as_millis().to_string();
            command.arg("--linger-timeout").arg(milliseconds);
        }
        words(command, "--linger-command=", base.linger_command());
    }
    // The monitor outlives us: nothing of our environment, terminal or directory stays with it.
    command.env_clear().env("PATH", runtime::detach::PATH);
    Ok(())
}

/// The size of a log file in bytes (0: it is never rotated), and the number of files.
fn rotation(container: &ContainerConfig) -> Result<(u64, u32)> {
    let size = container.log_max_size.map_or(LOG_SIZE, |size| size.0);
    let files = container.log_max_files.unwrap_or(LOG_FILES);
    if container.discard_logs || size == 0 {
        return Ok((0, files));
    }
    if !container.log.driver.forwards() {
        return Ok((size, files));
    }
    // Right after a rotation, the lines that wait for the receiver are all in the older files.
    let older = files.saturating_sub(1).max(1);
    let buffer = container.log.settings()?.buffer.map_or(0, |size| size.0);
    Ok((size.max(buffer.div_ceil(older.into())), older + 1))
}

/// A command as options of one word each, so that a word that begins with a dash is not taken for
/// an option.
fn words(command: &mut Command, option: &str, words: Vec<OsString>) {
    for word in words {
        let mut argument = OsString::from(option);
        argument.push(word);
        command.arg(argument);
    }
}

/// Waits for the process that started the monitor. Its exit status says nothing about the monitor
/// itself.
fn reap(child: Pid) -> Result<()> {
    loop {
        match waitpid(child, None) {
            Err(Errno::EINTR) => {}
            other => {
                return other
                    .map(drop)
                    .map_err(Error::errno("wait for", "the monitor"));
            }
        }
    }
}

#[derive(Debug, Deserialize)]
struct Report {
    #[serde(default)]
    pid: Option<i32>,
    #[serde(default)]
    error: Option<Failure>,
}

#[derive(Debug, Deserialize)]
struct Failure {
    kind: String,
    message: String,
}

/// Removes the prefix with the id: the error already has the container's name.
fn without_id(message: String, id: &str) -> String {
    match message.strip_prefix(&format!("create container {}: ", short(id))) {
        Some(rest) => rest.to_owned(),
        None => message,
    }
}

fn kind(name: &str) -> ErrorKind {
    runtime::ErrorKind::from_name(name).map_or(ErrorKind::Environment, ErrorKind::from)
}

fn not_started(minirun: &std::path::Path, source: io::Error) -> Error {
    match source.kind() {
        io::ErrorKind::NotFound => Error::Environment(format!(
            "runtime {} not found: install minirun next to minictl, or set MINI_MINIRUN to its path",
            minirun.display()
        )),
        _ => Error::io("execute", minirun)(source),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_log_has_room_for_waiting_lines() {
        for (driver, name, value, expected) in [
            ("local", "max-file", "1", (10 << 20, 1)),
            ("syslog", "max-file", "1", (10 << 20, 2)),
            ("syslog", "max-buffer-size", "4m", (10 << 20, 3)),
            ("syslog", "max-buffer-size", "100m", (50 << 20, 3)),
            ("none", "max-size", "1m", (0, 3)),
        ] {
            let mut container = ContainerConfig::default();
            let driver = driver.parse().unwrap();
            let options = [(name.into(), value.into())].into();
            container
                .set_log(spec::log::LogConfig { driver, options })
                .unwrap();
            assert_eq!(rotation(&container).unwrap(), expected, "{name}={value}");
        }
    }
}
