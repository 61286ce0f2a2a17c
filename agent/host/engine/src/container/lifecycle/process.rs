//! Signals the first process of a container, and waits for it with a pidfd.

use std::fs;
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use sys::process::pidfd;

use crate::base::Base;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::record::{Record, Status, orphan, running};
use crate::run;

/// How long after SIGKILL a process may stay; only one that hangs in the kernel does.
pub(super) const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// Programs that run as process 1 only to pass signals on to their child.
const INITS: [&str; 4] = ["tini", "tini-static", "dumb-init", "catatonit"];

/// The first process of a running container.
pub(crate) struct Process {
    descriptor: OwnedFd,
    pub(super) pid: i32,
    pub(crate) paused: bool,
    /// The monitor of an [orphan], which has no lock to wait for, and the
    /// file in which it reports the exit.
    monitor: Option<(OwnedFd, PathBuf)>,
}

impl Process {
    /// Polls readable once the process has ended.
    pub(crate) fn descriptor(&self) -> &OwnedFd {
        &self.descriptor
    }

    pub(crate) fn into_descriptor(self) -> OwnedFd {
        self.descriptor
    }

    pub(super) fn wait_after_kill(&self, record: &Record) -> Result<()> {
        if self.wait(Some(KILL_TIMEOUT))? {
            return Ok(());
        }
        Err(Error::State {
            operation: "stop",
            object: format!("container {}", record.name),
            why: "its process is stuck in the kernel and can't be killed; check for a disk or network file system that does not respond"
                .to_owned(),
        })
    }

    /// Waits for the exit. Returns false after the timeout.
    pub(super) fn wait(&self, timeout: Option<Duration>) -> Result<bool> {
        let has_exited = Self::wait_for(&self.descriptor, timeout)?;
        if has_exited && let Some((monitor, exit_file)) = &self.monitor {
            // The monitor lives on as the exit command, which may need a lock that we hold.
            let deadline = Instant::now() + KILL_TIMEOUT;
            while !exit_file.exists() && Instant::now() < deadline {
                if Self::wait_for(monitor, Some(Duration::from_millis(2)))? {
                    break;
                }
            }
        }
        Ok(has_exited)
    }

    pub(super) fn wait_for(process: &OwnedFd, timeout: Option<Duration>) -> Result<bool> {
        let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        loop {
            let left = match deadline {
                None => PollTimeout::NONE,
                Some(deadline) => {
                    let left = deadline.saturating_duration_since(Instant::now());
                    // Rounded up, so that the last millisecond is not spent in a loop.
                    PollTimeout::try_from(left + Duration::from_micros(999))
                        .unwrap_or(PollTimeout::MAX)
                }
            };
            let mut descriptors = [PollFd::new(process.as_fd(), PollFlags::POLLIN)];
            match poll(&mut descriptors, left) {
                Ok(0) if deadline.is_some_and(|deadline| Instant::now() >= deadline) => {
                    return Ok(false);
                }
                Ok(0) | Err(Errno::EINTR) => {}
                Ok(_) => return Ok(true),
                Err(errno) => {
                    return Err(Error::errno("wait for", "the container's process")(errno));
                }
            }
        }
    }
}

/// `None` when the container doesn't run.
pub(crate) fn process(base: &Base, record: &Record) -> Result<Option<Process>> {
    let look = || -> Result<_> {
        if let Some(status) = running::status(&base.runtime, &record.id) {
            return Ok(Some(status));
        }
        let orphan = orphan::find(&base.layout, &record.id)?;
        Ok(orphan.map(|orphan| running::RunStatus {
            pid: orphan.pid,
            status: Status::Running,
        }))
    };
    let Some(status) = look()? else {
        return Ok(None);
    };
    let descriptor = match pidfd(status.pid) {
        Ok(descriptor) => descriptor,
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => return Ok(None),
        Err(error) => return Err(Error::io("open", "the container's process")(error)),
    };
    // The same still, so the descriptor is not that of a later process with the same number.
    let same = look()?.is_some_and(|again| again.pid == status.pid);
    Ok(same.then_some(Process {
        descriptor,
        pid: status.pid,
        paused: status.status == Status::Paused,
        monitor: orphan::find(&base.layout, &record.id)?
            .and_then(|orphan| pidfd(orphan.monitor).ok())
            .map(|monitor| (monitor, base.layout.exit(&record.id))),
    }))
}

/// `SIGKILL` thaws a paused container too.
pub(super) fn send(base: &Base, record: &Record, signal: i32) -> Result<()> {
    // First, so that it comes before the event of the exit.
    events::record(
        base,
        Event::container("kill", record).with("signal", signal),
    );
    if let Some(orphan) = orphan::find(&base.layout, &record.id)? {
        let sent = Signal::try_from(signal)
            .and_then(|signal| nix::sys::signal::kill(Pid::from_raw(orphan.pid), signal));
        sent.map_err(Error::errno("signal", "the container's process"))?;
        return runtime::cgroup::thaw(&record.cgroup_path())
            .map_err(running::failed("unpause", &record.name));
    }
    match run::kill(base, record, signal) {
        // It has exited meanwhile.
        Err(Error::Runtime { .. }) if running::status(&base.runtime, &record.id).is_none() => {
            Ok(())
        }
        other => other,
    }
}

/// Whether the process that gets a container's stop signal has a handler for it. That is `first`,
/// its process 1, or the child of an init. A program may also block the signal, and take it with
/// sigwait(3) or signalfd(2).
pub(crate) fn has_stop_handler(base: &Base, record: &Record, first: i32) -> bool {
    let Ok(signal) = spec::signal::parse(&record.process.stop_signal) else {
        return false;
    };

    let is_in_mask = |pid, field| {
        let mask = status_field(pid, field).unwrap_or_default();
        u64::from_str_radix(&mask, 16).is_ok_and(|mask| (mask >> (signal - 1)) & 1 == 1)
    };
    let handles = |pid| is_in_mask(pid, "SigCgt:") || is_in_mask(pid, "SigBlk:");
    let is_init = |pid| {
        (pid == first && record.spec.container.init)
            || status_field(pid, "Name:").is_some_and(|name| INITS.contains(&&*name))
    };

    if !is_init(first) {
        return handles(first);
    }

    // Only a container that has ended meanwhile has no processes.
    let pids = run::pids(base, record).unwrap_or_default();
    pids.into_iter().any(|pid| {
        let parent = status_field(pid, "PPid:").and_then(|parent| parent.parse().ok());
        !is_init(pid) && parent.is_some_and(is_init) && handles(pid)
    })
}

/// Reads a line of proc_pid_status(5); `None` if the process has ended.
fn status_field(pid: i32, name: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix(name))?;
    Some(value.trim().to_owned())
}
