//! Schedules the probes, and starts a process for each.

use std::ffi::OsString;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::unistd::{pipe2, read};

use super::super::memory;
use super::super::options::Options;
use super::{Check, Health, file, next_health, probe, probe_delay};
use crate::sys::clone::{self, Cloned};
use crate::sys::pidfd;
use crate::{ContainerId, Error, ErrorKind, Result, Runtime};

/// How long a killed probe process may take to end.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

/// What to probe, and how.
#[derive(Debug)]
pub(in crate::monitor) struct ProbeConfig {
    pub(super) runtime: Runtime,
    pub(super) id: ContainerId,
    pub(super) check: Check,
    /// The file for the results.
    pub(super) file: PathBuf,
    /// Runs when the status has changed.
    pub(super) on_change: Vec<OsString>,
}

/// Schedules the probes of one container. A running probe is killed on drop.
#[derive(Debug)]
pub(in crate::monitor) struct Prober {
    config: ProbeConfig,
    /// When the container was started.
    started: Instant,
    health: Health,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    /// Until the next probe.
    Waiting(Instant),
    /// A probe is running.
    Probing {
        /// Since the container's start.
        since_start: Duration,
        /// Gets the exit code.
        result: OwnedFd,
        process: OwnedFd,
    },
}

/// What the prober waits for.
#[derive(Debug)]
pub(in crate::monitor) enum Wait<'a> {
    /// The result of a probe, or the end of its process.
    Result(BorrowedFd<'a>),
    /// The next probe.
    Time(Duration),
}

impl Prober {
    /// Reads the health check, if there is one, and creates the file for its results.
    pub(in crate::monitor) fn prepare(options: &Options) -> Result<Option<ProbeConfig>> {
        let (Some(path), Some(file)) = (&options.health_check, &options.health_file) else {
            return Ok(None);
        };
        let text = std::fs::read(path).map_err(Error::sys("read", path.display()))?;
        let check: Check = serde_json::from_slice(&text).map_err(|error| {
            Error::caused(
                ErrorKind::InvalidSpec,
                format!("read {}", path.display()),
                error,
            )
        })?;
        if check.args.is_empty() || check.interval.is_zero() || check.start_interval.is_zero() {
            return Err(Error::invalid(format!(
                "read {}: a health check needs args and intervals above zero",
                path.display()
            )));
        }
        file::begin(file).map_err(Error::sys("write", file.display()))?;
        Ok(Some(ProbeConfig {
            runtime: options.runtime.clone(),
            id: options.id.clone(),
            check,
            file: file.clone(),
            on_change: options.health_command.clone(),
        }))
    }

    /// Creates a prober for a container that was started `now`.
    pub(in crate::monitor) fn new(config: ProbeConfig, now: Instant) -> Prober {
        let first = probe_delay(&config.check, Health::UNKNOWN, Duration::ZERO);
        Prober {
            config,
            started: now,
            health: Health::UNKNOWN,
            phase: Phase::Waiting(now + first),
        }
    }

    /// What it waits for.
    pub(in crate::monitor) fn next_wait(&self, now: Instant) -> Wait<'_> {
        match &self.phase {
            Phase::Waiting(until) => Wait::Time(until.saturating_duration_since(now)),
            Phase::Probing { result, .. } => Wait::Result(result.as_fd()),
        }
    }

    /// Starts a probe that is due, or reads the result if it is `ready`.
    pub(in crate::monitor) fn serve(&mut self, ready: bool, now: Instant) {
        match &self.phase {
            Phase::Waiting(until) if now >= *until => self.probe(now),
            Phase::Probing {
                since_start,
                result,
                ..
            } if ready => {
                let mut code = [0; 4];
                match read(result, &mut code) {
                    Err(Errno::EINTR | Errno::EAGAIN) => return,
                    Ok(4) => {
                        let code = i32::from_le_bytes(code);
                        self.health =
                            next_health(&self.config.check, self.health, code, *since_start);
                    }
                    // Without a result, the health does not change.
                    _ => {}
                }
                self.schedule_next(now);
                memory::release();
            }
            _ => {}
        }
    }

    fn schedule_next(&mut self, now: Instant) {
        let age = now.saturating_duration_since(self.started);
        self.phase = Phase::Waiting(now + probe_delay(&self.config.check, self.health, age));
    }

    fn probe(&mut self, now: Instant) {
        let since_start = now.saturating_duration_since(self.started);
        let Ok((result, report)) = pipe2(OFlag::O_CLOEXEC) else {
            return self.schedule_next(now);
        };
        match clone::clone(0, None) {
            Ok(Cloned::Child) => probe::run(&self.config, self.health, since_start, report),
            Ok(Cloned::Parent(_, process)) => {
                self.phase = Phase::Probing {
                    since_start,
                    result,
                    process,
                }
            }
            // If the fork fails, it may succeed later.
            Err(_) => self.schedule_next(now),
        }
    }
}

impl Drop for Prober {
    fn drop(&mut self) {
        if let Phase::Probing { process, .. } = &self.phase {
            // It must not write its result during the cleanup. If this fails, it was reaped
            // already.
            let _ = pidfd::signal(process.as_fd(), libc::SIGKILL);
            let _ = pidfd::wait_end(process.as_fd(), KILL_TIMEOUT);
        }
    }
}
