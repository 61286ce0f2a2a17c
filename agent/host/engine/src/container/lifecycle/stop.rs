//! Stops a container and waits for its exit without polling. A pidfd reports the exit. The
//! monitor's lock is free once the exit is recorded.
//!
//! The monitor releases its lock when it executes the exit command. Either the exit command or a
//! waiting client then cleans up, whichever takes the container's lock first. So the exit command
//! may run after a stop has returned.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use spec::stop::{GRACE_PERIOD, Loss, Program};
use sys::files::Durable;
use sys::lock::wait_until_free;
use sys::process::pidfd;

use crate::base::Base;
use crate::container::Containers;
use crate::container::lifecycle::remove;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::record::restart::StoppedBy;
use crate::record::{ExitStatus, Record, Status, orphan, records, restart, running};
use crate::run;
use crate::state::lock::Lock;
use crate::state::{json, lock};

/// How long after SIGKILL a process may stay; only one that hangs in the kernel does.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of a stop signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stopped {
    /// The container has ended. The loss is set if it had to be killed.
    Ended(Option<Loss>),
    /// It is a worker that is finishing a job: see [`Containers::overtime`].
    InOvertime,
}

impl Containers<'_> {
    /// Works like [`stop`](Self::stop) for a container that the caller has drained. With
    /// `allows_overtime`, a worker that is finishing a job is left for the caller to kill.
    pub fn stop_drained(
        &self,
        id: &str,
        timeout: Option<i64>,
        allows_overtime: bool,
    ) -> Result<Stopped> {
        let record = records::find(&self.base.layout, id)?;
        stop_now(
            self.base,
            &record,
            timeout,
            StoppedBy::Person,
            allows_overtime,
        )
    }

    /// Returns the time since a worker in overtime got its signal; `None` for any other container.
    pub fn overtime(&self, id: &str) -> Result<Option<Duration>> {
        let signalled: Option<Timestamp> = json::read(&self.base.layout.overtime(id))?;
        Ok(signalled
            .filter(|_| running::status(&self.base.runtime, id).is_some())
            .map(|at| Timestamp::now().duration_since(at).unsigned_abs()))
    }
}

pub(crate) fn stop(base: &Base, name: &str, timeout: Option<i64>) -> Result<Vec<Loss>> {
    let record = records::find(&base.layout, name)?;
    stop_by(base, &record, timeout, StoppedBy::Person)
}

/// Drains and stops a container. Returns what that has cut short.
pub(crate) fn stop_by(
    base: &Base,
    record: &Record,
    timeout: Option<i64>,
    by: StoppedBy,
) -> Result<Vec<Loss>> {
    let (_withdrawal, of_drain) = Containers::new(base).drain(record, timeout).unzip();
    let mut losses: Vec<Loss> = of_drain.into_iter().flatten().collect();
    if let Stopped::Ended(of_kill) = stop_now(base, record, timeout, by, false)? {
        losses.extend(of_kill);
    }
    Ok(losses)
}

/// Stops a container, and keeps its restart policy from starting it again.
fn stop_now(
    base: &Base,
    record: &Record,
    timeout: Option<i64>,
    by: StoppedBy,
    allows_overtime: bool,
) -> Result<Stopped> {
    let was_restarting = restart::prevent(&base.layout, record, by)?;
    if running::status(&base.runtime, &record.id).is_none()
        && let Some(_lock) = Lock::wait(&base.layout.container(&record.id))?
    {
        wait_while_starting(base, record)?;
    }
    let process = process(base, record)?;
    let stopped = match &process {
        Some(process) => terminate(base, record, process, timeout, allows_overtime)?,
        None => {
            wait_for_cleanup(base, record)?;
            Stopped::Ended(None)
        }
    };
    if was_restarting || process.is_some() {
        events::record(base, Event::container("stop", record));
    }
    if by == StoppedBy::Person {
        restart::check_recorded(&base.layout, record)?;
    }
    Ok(stopped)
}

/// Waits for a monitor that is still starting the container, although its client was killed. The
/// caller holds the container's lock.
pub(crate) fn wait_while_starting(base: &Base, record: &Record) -> Result<()> {
    let layout = &base.layout;
    let id = &record.id;
    let deadline = Instant::now() + remove::START_TIMEOUT;
    while lock::is_held(&layout.monitor_lock(id))?
        && !layout.exit(id).exists()
        && running::status(&base.runtime, id).is_none()
        && !running::has_stopped(&base.runtime, id)
    {
        if Instant::now() >= deadline {
            return Err(Error::State {
                operation: "wait for",
                object: format!("container {}", record.name),
                why: "an earlier start has not finished; try again later".to_owned(),
            });
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}

/// Sends the stop signal, and SIGKILL after the timeout.
fn terminate(
    base: &Base,
    record: &Record,
    process: &Process,
    timeout: Option<i64>,
    allows_overtime: bool,
) -> Result<Stopped> {
    let containers = Containers::new(base);
    let timeout = timeout.or(record.spec.container.stop_timeout);
    let grace = match timeout {
        Some(seconds) => u64::try_from(seconds).ok().map(Duration::from_secs),
        None => Some(GRACE_PERIOD),
    };
    // A server closes its ports when it gets the signal.
    let is_worker = allows_overtime && containers.get(&record.id)?.is_worker();

    let signal = spec::signal::parse(&record.process.stop_signal)?;
    let signalled = Timestamp::now();
    send(base, record, signal)?;
    if process.paused && signal != libc::SIGKILL {
        // A frozen process can't heed the signal.
        run::resume(base, record)?;
    }
    if process.wait(grace)? {
        wait_for_cleanup(base, record)?;
        return Ok(Stopped::Ended(None));
    }

    let program = Program {
        is_worker,
        handles_signal: containers
            .get(&record.id)
            .is_ok_and(|now| containers.handles_stop_signal(&now)),
    };
    if program.gets_overtime(timeout.is_some()) {
        json::write(&base.layout.overtime(&record.id), &signalled, Durable::No)?;
        return Ok(Stopped::InOvertime);
    }
    end(base, record)?;
    Ok(Stopped::Ended(
        grace.and_then(|after| Loss::of_kill(after, program)),
    ))
}

/// Ends a container with SIGKILL and waits until it is tidied up.
pub(crate) fn end(base: &Base, record: &Record) -> Result<()> {
    if let Some(process) = process(base, record)? {
        send(base, record, libc::SIGKILL)?;
        if !process.wait(Some(KILL_TIMEOUT))? {
            return Err(Error::State {
                operation: "stop",
                object: format!("container {}", record.name),
                why: "its process is stuck in the kernel and can't be killed; check for a disk or network file system that does not respond"
                    .to_owned(),
            });
        }
    }
    wait_for_cleanup(base, record)
}

/// Sends a signal to the first process. SIGKILL and the stop signal count as a stop; others, such
/// as SIGHUP for a reload, leave the restart policy in force.
pub(crate) fn kill(base: &Base, name: &str, signal: i32) -> Result<()> {
    let record = records::find(&base.layout, name)?;
    let stop_signal = spec::signal::parse(&record.process.stop_signal)?;
    if [libc::SIGKILL, stop_signal].contains(&signal)
        && restart::prevent(&base.layout, &record, StoppedBy::Person)?
    {
        return Ok(());
    }
    let Some(process) = process(base, &record)? else {
        return Err(not_running("kill", &record));
    };
    send(base, &record, signal)?;
    if signal == libc::SIGKILL && process.wait(Some(KILL_TIMEOUT))? {
        wait_for_cleanup(base, &record)?;
    }
    Ok(())
}

/// Waits for the next exit of a container that runs or is restarting, as Docker does.
pub(crate) fn wait(base: &Base, name: &str) -> Result<ExitStatus> {
    let record = records::find(&base.layout, name)?;
    orphan::refuse(&base.layout, &record, "wait for")?;
    restart::wait_while_pending(base, &record.id)?;
    wait_for(base, &record)
}

fn wait_for(base: &Base, record: &Record) -> Result<ExitStatus> {
    let layout = &base.layout;
    if let Some((mut file, path)) = monitor_lock(base, record)? {
        wait_until_free(&file).map_err(Error::io("wait for the lock on", &path))?;
        // The cleanup writes the exit status to the file. If the exit command hasn't done that yet,
        // we do.
        for attempt in 0..2 {
            let mut word = Vec::new();
            file.rewind()
                .and_then(|()| file.read_to_end(&mut word))
                .map_err(Error::io("read", &path))?;
            if let Ok(exit) = serde_json::from_slice(&word) {
                return Ok(exit);
            }
            if attempt == 0 {
                tidy(base, record)?;
            }
        }
    }
    match records::exit(layout, &record.id)? {
        Some(exit) => Ok(exit),
        // It was restarted at this moment.
        None if layout.run_container(&record.id).exists() => wait_for(base, record),
        // Made and never started: nothing to wait for, as in Docker.
        None if layout.record(&record.id).exists() => Ok(ExitStatus {
            exit_code: 0,
            signal: None,
            oom_killed: false,
            pid: None,
            started_at: None,
            finished_at: None,
            error: None,
        }),
        None => Err(Error::container(&record.name)),
    }
}

/// Waits until the monitor is done, and cleans up unless its exit command has done so. Doesn't wait
/// for a container that runs again.
pub(crate) fn wait_for_cleanup(base: &Base, record: &Record) -> Result<()> {
    if let Some((file, path)) = monitor_lock(base, record)?
        && running::status(&base.runtime, &record.id).is_none()
    {
        wait_until_free(&file).map_err(Error::io("wait for the lock on", &path))?;
        tidy(base, record)?;
    }
    Ok(())
}

/// Opens the file that the monitor has locked; `None` if the container doesn't run. Takes the
/// container's lock: between the start and the moment when the monitor has its lock, other
/// processes must not touch the file.
fn monitor_lock(base: &Base, record: &Record) -> Result<Option<(File, PathBuf)>> {
    let Some(_lock) = Lock::wait(&base.layout.container(&record.id))? else {
        return Ok(None);
    };
    let path = base.layout.monitor_lock(&record.id);
    match File::open(&path) {
        Ok(file) => Ok(Some((file, path))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("open", &path)(error)),
    }
}

fn tidy(base: &Base, record: &Record) -> Result<()> {
    let layout = &base.layout;
    if let Some(_lock) = Lock::wait(&layout.container(&record.id))?
        && layout.run_container(&record.id).exists()
        && !lock::is_held(&layout.monitor_lock(&record.id))?
    {
        remove::mark_dead(
            base,
            &record.id,
            137,
            "the monitor of the container was killed",
        )?;
        runtime::detach::tidy(&base.config.cgroup_parent);
        restart::attend(base, &record.id)?;
    }
    Ok(())
}

/// The first process of a running container.
pub(crate) struct Process {
    descriptor: OwnedFd,
    pub(crate) paused: bool,
    /// The monitor of an [orphan](crate::record::orphan), which has no lock to wait for.
    monitor: Option<OwnedFd>,
}

impl Process {
    /// Polls readable once the process has ended.
    pub(crate) fn descriptor(&self) -> &OwnedFd {
        &self.descriptor
    }

    pub(crate) fn into_descriptor(self) -> OwnedFd {
        self.descriptor
    }

    /// Waits for the exit. Returns false after the timeout.
    fn wait(&self, timeout: Option<Duration>) -> Result<bool> {
        let has_exited = Self::wait_for(&self.descriptor, timeout)?;
        if has_exited && let Some(monitor) = &self.monitor {
            Self::wait_for(monitor, Some(KILL_TIMEOUT))?;
        }
        Ok(has_exited)
    }

    fn wait_for(process: &OwnedFd, timeout: Option<Duration>) -> Result<bool> {
        let deadline = timeout.map(|timeout| Instant::now() + timeout);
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
        paused: status.status == Status::Paused,
        monitor: orphan::find(&base.layout, &record.id)?
            .and_then(|orphan| pidfd(orphan.monitor).ok()),
    }))
}

/// `SIGKILL` thaws a paused container too.
fn send(base: &Base, record: &Record, signal: i32) -> Result<()> {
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

pub(crate) fn not_running(operation: &'static str, record: &Record) -> Error {
    Error::State {
        operation,
        object: format!("container {}", record.name),
        why: format!(
            "it is not running; start it with `minictl start {}`",
            record.name
        ),
    }
}
