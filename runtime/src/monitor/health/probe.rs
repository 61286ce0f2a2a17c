//! Runs a probe in a process that is forked from the monitor: executes the program in the
//! container, waits for it until the timeout, and stores and reports the result.

use std::fs::File;
use std::io::Write;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::WaitStatus;
use nix::unistd::{Pid, getsid, pipe2, read};

use super::super::relay::nonblocking;
use super::file::{self, Entry};
use super::prober::ProbeConfig;
use super::{Health, Status, next_health};
use crate::cgroup::Cgroups;
use crate::log::rfc3339;
use crate::process::exec::{self, StartedProcess};
use crate::process::sync::{Channel, Report};
use crate::state::Init;
use crate::sys::{descriptors, pidfd, process};
use crate::{Error, ErrorKind, ExecOptions, Result, Stdio};

/// How many bytes of the output are kept.
const MAX_OUTPUT: usize = 4096;
/// How many times that much is read before other events are handled.
const MAX_READS: u32 = 64;
/// Exit code of a probe that was not executed or did not end in time, as in Docker.
const NO_EXIT_CODE: i32 = -1;
/// How long a killed probe may take to end, or a container that is stopping.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the session's processes are killed, because more may be forked meanwhile.
const KILL_ATTEMPTS: u32 = 20;
const KILL_INTERVAL: Duration = Duration::from_millis(5);

/// Runs a probe and writes its exit code to `report`: four bytes, or none if there is no result.
/// Call this only in a process that was just forked from the monitor.
pub(super) fn run(
    config: &ProbeConfig,
    health: Health,
    since_start: Duration,
    report: OwnedFd,
) -> ! {
    // This process must not hold the monitor's descriptors, above all its lock.
    // SAFETY: nothing that the monitor owned is used here, and nothing is dropped: the process ends
    // by _exit(2).
    unsafe { descriptors::close_all_but(vec![report.as_raw_fd()]) };
    if let Some(entry) = probe(config, report.as_fd()) {
        let exit_code = entry.exit_code;
        let next = next_health(&config.check, health, exit_code, since_start);
        // If the disk is full, the monitor still gets the exit code, and writes the status with the
        // next result.
        let _ = file::add(&config.file, next, entry);
        let _ = File::from(report).write_all(&exit_code.to_le_bytes());
        if next.status != health.status {
            announce(config, next.status);
        }
    }
    process::exit_now(0)
}

/// Executes the command for a new status. Returns if there is none, or it can't be executed.
fn announce(config: &ProbeConfig, status: Status) {
    let status = match status {
        Status::Starting => "starting",
        Status::Healthy => "healthy",
        Status::Unhealthy => "unhealthy",
    };
    if let Some((program, arguments)) = config.on_change.split_first() {
        let _ = Command::new(program).args(arguments).arg(status).exec();
    }
}

/// The result; `None` if the container is paused or stopping, or the monitor has ended.
fn probe(config: &ProbeConfig, report: BorrowedFd<'_>) -> Option<Entry> {
    let start = SystemTime::now();
    let (record, init) = config.runtime.running_init(&config.id).ok()?;
    let first = pidfd::open(init.pid).ok()?;
    if !init.alive() {
        return None;
    }
    let cgroups = Cgroups::from_paths(&record.cgroups);
    crate::detach::reset_oom_score();
    let end = run_probe(config, &cgroups, report);
    let stopped = SystemTime::now();
    let (exit_code, output) = match end {
        Ok(Outcome::Exited(exit_code, output)) => (exit_code, output),
        Ok(Outcome::TimedOut(output)) => {
            (NO_EXIT_CODE, timeout_message(config.check.timeout, &output))
        }
        Ok(Outcome::Aborted) => return None,
        // If the container is stopping, a failure says nothing about its health.
        Ok(Outcome::Killed(_)) | Err(_) if container_is_stopping(first.as_fd(), &end) => {
            return None;
        }
        Ok(Outcome::Killed(output)) => (128 + libc::SIGKILL, output),
        Err(error) => (NO_EXIT_CODE, error.chain()),
    };
    Some(Entry {
        start: rfc3339(start),
        end: rfc3339(stopped),
        exit_code,
        output,
    })
}

/// How a probe ended.
enum Outcome {
    Exited(i32, String),
    /// Killed by somebody else with SIGKILL.
    Killed(String),
    TimedOut(String),
    /// The container is paused, or the monitor has ended.
    Aborted,
}

/// Whether the container is stopping. A missing program is not a sign of that.
fn container_is_stopping(first: BorrowedFd<'_>, end: &Result<Outcome>) -> bool {
    let program = [
        ErrorKind::CommandNotFound,
        ErrorKind::CommandNotExecutable,
        ErrorKind::InvalidSpec,
    ];
    match end {
        Err(error) if program.contains(&error.kind()) => false,
        _ => pidfd::wait_end(first, KILL_TIMEOUT).unwrap_or(true),
    }
}

/// Returns the message for a probe that timed out, which is the same as Docker's.
fn timeout_message(timeout: Duration, output: &str) -> String {
    match output {
        "" => format!("Health check exceeded timeout ({timeout:?})"),
        _ => format!("Health check exceeded timeout ({timeout:?}): {output}"),
    }
}

fn run_probe(config: &ProbeConfig, cgroups: &Cgroups, report: BorrowedFd<'_>) -> Result<Outcome> {
    let deadline = Instant::now() + config.check.timeout;
    let container = config.runtime.stored_spec(&config.id)?;
    let spec = exec::init_process_with(&container, config.check.args.clone());
    let failed = || Error::sys::<Errno>("make", "a pipe");
    let (output, theirs) = pipe2(OFlag::O_CLOEXEC).map_err(failed())?;
    nonblocking(&output).map_err(Error::sys("configure", "a pipe"))?;
    let errors = theirs
        .try_clone()
        .map_err(Error::sys("copy", "a descriptor"))?;
    let null = File::open("/dev/null").map_err(Error::sys("open", "/dev/null"))?;
    let options = ExecOptions {
        stdio: Stdio::Given([null.into(), theirs, errors]),
        ..ExecOptions::default()
    };
    match exec::spawn(&config.runtime, &config.id, &container, &spec, options) {
        Ok(started) => {
            RunningProbe::new(started, output, deadline).wait_for_outcome(cgroups, report)
        }
        Err(error) if error.kind() == ErrorKind::WrongStatus => Ok(Outcome::Aborted),
        Err(error) => Err(error),
    }
}

struct RunningProbe {
    pid: i32,
    pidfd: OwnedFd,
    /// Until the program is executed.
    channel: Option<Channel>,
    executing: bool,
    /// `None` after all writers have closed it.
    output: Option<OwnedFd>,
    captured: Vec<u8>,
    truncated: bool,
    deadline: Instant,
}

impl RunningProbe {
    fn new(started: StartedProcess, output: OwnedFd, deadline: Instant) -> RunningProbe {
        RunningProbe {
            pid: started.pid,
            pidfd: started.pidfd,
            channel: started.channel,
            executing: false,
            output: Some(output),
            captured: Vec::with_capacity(MAX_OUTPUT),
            truncated: false,
            deadline,
        }
    }

    fn wait_for_outcome(mut self, cgroups: &Cgroups, report: BorrowedFd<'_>) -> Result<Outcome> {
        loop {
            let remaining = self.deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return Ok(self.kill(cgroups));
            }
            let [exited, monitor_ended, has_report] = self.wait(report, remaining)?;
            if monitor_ended {
                // The container ends with its monitor, as soon as the probe is reaped.
                self.kill_all(cgroups);
                return Ok(Outcome::Aborted);
            }
            if has_report {
                self.read_channel()?;
            }
            self.read_output();
            if exited && self.channel.is_none() {
                return self.result();
            }
        }
    }

    /// Waits for an event. Returns whether the process has ended, whether the monitor has, and
    /// whether the channel is readable.
    fn wait(&self, report: BorrowedFd<'_>, remaining: Duration) -> Result<[bool; 3]> {
        // Rounded up, so that the last millisecond is not spent in a loop.
        let timeout = PollTimeout::try_from(remaining + Duration::from_micros(999))
            .unwrap_or(PollTimeout::MAX);
        let readable = |fd| PollFd::new(fd, PollFlags::POLLIN);
        // Poll always reports an error for a pipe without a reader.
        let mut fds = vec![
            readable(self.pidfd.as_fd()),
            PollFd::new(report, PollFlags::empty()),
        ];
        fds.extend(
            self.channel
                .as_ref()
                .map(|channel| readable(channel.as_fd())),
        );
        fds.extend(self.output.as_ref().map(|output| readable(output.as_fd())));
        match poll(&mut fds, timeout) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(errno) => return Err(Error::sys("wait for", "a probe")(errno)),
        }
        let any = |place: usize| fds.get(place).is_some_and(|fd| fd.any() == Some(true));
        Ok([any(0), any(1), self.channel.is_some() && any(2)])
    }

    /// Reads a report of the child before it executes the program.
    fn read_channel(&mut self) -> Result<()> {
        let Some(channel) = &self.channel else {
            return Ok(());
        };
        let failure = match channel.next()? {
            Some(Report::Created) => {
                // If the child is gone, the channel ends.
                let _ = channel.resume();
                return Ok(());
            }
            Some(Report::Executing) => {
                self.executing = true;
                return Ok(());
            }
            None if self.executing => {
                self.channel = None;
                return Ok(());
            }
            Some(Report::Failed(error)) => error,
            _ => Error::new(
                ErrorKind::Io,
                "the probe ended before its program was executed",
            ),
        };
        let _ = pidfd::signal(self.pidfd.as_fd(), libc::SIGKILL);
        if pidfd::wait_end(self.pidfd.as_fd(), KILL_TIMEOUT).unwrap_or(false) {
            let _ = pidfd::reap(self.pidfd.as_fd());
        }
        Err(failure)
    }

    /// Reads all available output. The excess is read and discarded, so that the program does not
    /// block.
    fn read_output(&mut self) {
        let mut chunk = [0; MAX_OUTPUT];
        // Stops after some reads, because the program may write forever.
        for _ in 0..MAX_READS {
            let Some(output) = &self.output else { return };
            match read(output, &mut chunk) {
                Ok(0) => self.output = None,
                Ok(length) => {
                    let room = MAX_OUTPUT - self.captured.len();
                    self.captured.extend_from_slice(&chunk[..length.min(room)]);
                    self.truncated |= length > room;
                }
                Err(Errno::EINTR) => {}
                Err(_) => return,
            }
        }
    }

    fn result(mut self) -> Result<Outcome> {
        let status = pidfd::reap(self.pidfd.as_fd());
        self.read_output();
        let output = text(&self.captured, self.truncated);
        Ok(match status {
            Ok(WaitStatus::Signaled(_, Signal::SIGKILL, _)) => Outcome::Killed(output),
            Ok(status) => Outcome::Exited(pidfd::exit_code(status), output),
            Err(_) => Outcome::Exited(NO_EXIT_CODE, output),
        })
    }

    /// Kills the program and everything that it has started.
    fn kill(mut self, cgroups: &Cgroups) -> Outcome {
        if cgroups.is_frozen() {
            // If it is frozen, it dies when it is thawed.
            self.kill_session(cgroups);
            return Outcome::Aborted;
        }
        self.kill_all(cgroups);
        self.read_output();
        Outcome::TimedOut(text(&self.captured, self.truncated))
    }

    /// Kills all processes of the session, including new ones, and reaps the program.
    fn kill_all(&self, cgroups: &Cgroups) {
        for _ in 0..KILL_ATTEMPTS {
            if self.kill_session(cgroups) == 0 {
                break;
            }
            std::thread::sleep(KILL_INTERVAL);
        }
        // The program is reaped last, so that its ID stays that of the session.
        if pidfd::wait_end(self.pidfd.as_fd(), KILL_TIMEOUT).unwrap_or(false) {
            let _ = pidfd::reap(self.pidfd.as_fd());
        }
    }

    /// Kills all processes of the session once. Returns how many there were besides the program.
    fn kill_session(&self, cgroups: &Cgroups) -> usize {
        let _ = pidfd::signal(self.pidfd.as_fd(), libc::SIGKILL);
        let all = cgroups.pids().unwrap_or_default();
        let members = all.into_iter().filter(|pid| {
            *pid != self.pid
                && getsid(Some(Pid::from_raw(*pid))) == Ok(Pid::from_raw(self.pid))
                && Init::of(*pid).is_ok_and(Init::alive)
        });
        members
            .inspect(|pid| {
                // This fails only if the process has ended meanwhile.
                let _ = kill(Pid::from_raw(*pid), Signal::SIGKILL);
            })
            .count()
    }
}

/// The output as text. If it is truncated, it ends between two characters, and is marked like
/// Docker does.
fn text(bytes: &[u8], truncated: bool) -> String {
    if !truncated {
        return String::from_utf8_lossy(bytes).into_owned();
    }
    let whole = match std::str::from_utf8(bytes) {
        Err(error) if error.error_len().is_none() => error.valid_up_to(),
        _ => bytes.len(),
    };
    String::from_utf8_lossy(&bytes[..whole]).into_owned() + "..."
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_cut_between_characters() {
        fn check(bytes: &[u8], truncated: bool, expected: &str) {
            assert_eq!(text(bytes, truncated), expected);
        }
        check(b"", false, "");
        check("wohl \u{e4}".as_bytes(), false, "wohl \u{e4}");
        check(b"wohl \xc3", true, "wohl ...");
        check(b"wohl \xc3", false, "wohl \u{fffd}");
        check(b"\xff ok", true, "\u{fffd} ok...");
    }
}
