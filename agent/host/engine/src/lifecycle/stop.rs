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

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use sys::lock::wait_until_free;
use sys::process::pidfd;

use crate::container::records;
use crate::container::{ExitStatus, Record, Status};
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::events::Event;
use crate::lifecycle::orphan;
use crate::lifecycle::remove;
use crate::lifecycle::restart::{self, StoppedBy};
use crate::oci::run;
use crate::state::lock::{self, Lock};

/// Seconds between the stop signal and SIGKILL, as in Docker.
const TIMEOUT: i64 = 10;
/// How long after SIGKILL a process may stay; only one that hangs in the kernel does.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn stop(engine: &Engine, name: &str, timeout: Option<i64>) -> Result<()> {
    let record = records::find(&engine.layout, name)?;
    stop_by(engine, &record, timeout, StoppedBy::Person)
}

/// Stops a container, and keeps its restart policy from starting it again.
pub(crate) fn stop_by(
    engine: &Engine,
    record: &Record,
    timeout: Option<i64>,
    by: StoppedBy,
) -> Result<()> {
    let was_restarting = restart::prevent(&engine.layout, record, by)?;
    if run::status(&engine.runtime, &record.id).is_none()
        && let Some(_lock) = Lock::wait(&engine.layout.container(&record.id))?
    {
        wait_while_starting(engine, record)?;
    }
    let process = process(engine, record)?;
    match &process {
        Some(process) => terminate(engine, record, process, timeout)?,
        None => wait_for_cleanup(engine, record)?,
    }
    if was_restarting || process.is_some() {
        engine.record_event(Event::container("stop", record));
    }
    match by {
        StoppedBy::Person => restart::check_recorded(&engine.layout, record),
        StoppedBy::Shutdown => Ok(()),
    }
}

/// Waits for a monitor that is still starting the container, although its client was killed. The
/// caller holds the container's lock.
pub(crate) fn wait_while_starting(engine: &Engine, record: &Record) -> Result<()> {
    let layout = &engine.layout;
    let id = &record.id;
    let deadline = Instant::now() + remove::START_TIMEOUT;
    while lock::is_held(&layout.monitor_lock(id))?
        && !layout.exit(id).exists()
        && run::status(&engine.runtime, id).is_none()
        && !run::has_stopped(&engine.runtime, id)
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
    engine: &Engine,
    record: &Record,
    process: &Process,
    timeout: Option<i64>,
) -> Result<()> {
    let timeout = timeout
        .or(record.spec.container.stop_timeout)
        .unwrap_or(TIMEOUT);
    let timeout = u64::try_from(timeout).ok().map(Duration::from_secs);
    let signal = spec::signal::parse(&record.process.stop_signal)?;
    engine.leave_site(record);
    send(engine, record, signal)?;
    if process.paused && signal != libc::SIGKILL {
        // A frozen process can't heed the signal.
        run::resume(engine, record)?;
    }
    if process.wait(timeout)? {
        wait_for_cleanup(engine, record)
    } else {
        end(engine, record)
    }
}

/// Ends a container with SIGKILL and waits until it is tidied up.
pub(crate) fn end(engine: &Engine, record: &Record) -> Result<()> {
    if let Some(process) = process(engine, record)? {
        send(engine, record, libc::SIGKILL)?;
        if !process.wait(Some(KILL_TIMEOUT))? {
            return Err(Error::State {
                operation: "stop",
                object: format!("container {}", record.name),
                why: "its process is stuck in the kernel and can't be killed; check for a disk or network file system that does not respond"
                    .to_owned(),
            });
        }
    }
    wait_for_cleanup(engine, record)
}

/// Sends a signal to the first process. SIGKILL and the stop signal count as a stop; others, such
/// as SIGHUP for a reload, leave the restart policy in force.
pub(crate) fn kill(engine: &Engine, name: &str, signal: i32) -> Result<()> {
    let record = records::find(&engine.layout, name)?;
    let stop_signal = spec::signal::parse(&record.process.stop_signal)?;
    if [libc::SIGKILL, stop_signal].contains(&signal)
        && restart::prevent(&engine.layout, &record, StoppedBy::Person)?
    {
        return Ok(());
    }
    let Some(process) = process(engine, &record)? else {
        return Err(not_running("kill", &record));
    };
    send(engine, &record, signal)?;
    if signal == libc::SIGKILL && process.wait(Some(KILL_TIMEOUT))? {
        wait_for_cleanup(engine, &record)?;
    }
    Ok(())
}

/// Waits for the next exit of a container that runs or is restarting, as Docker does.
pub(crate) fn wait(engine: &Engine, name: &str) -> Result<ExitStatus> {
    let record = records::find(&engine.layout, name)?;
    orphan::refuse(&engine.layout, &record, "wait for")?;
    restart::wait_while_pending(engine, &record.id)?;
    wait_for(engine, &record)
}

fn wait_for(engine: &Engine, record: &Record) -> Result<ExitStatus> {
    let layout = &engine.layout;
    if let Some((mut file, path)) = monitor_lock(engine, record)? {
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
                tidy(engine, record)?;
            }
        }
    }
    match records::exit(layout, &record.id)? {
        Some(exit) => Ok(exit),
        // It was restarted at this moment.
        None if layout.run_container(&record.id).exists() => wait_for(engine, record),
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
pub(crate) fn wait_for_cleanup(engine: &Engine, record: &Record) -> Result<()> {
    if let Some((file, path)) = monitor_lock(engine, record)?
        && run::status(&engine.runtime, &record.id).is_none()
    {
        wait_until_free(&file).map_err(Error::io("wait for the lock on", &path))?;
        tidy(engine, record)?;
    }
    Ok(())
}

/// Opens the file that the monitor has locked; `None` if the container doesn't run. Takes the
/// container's lock: between the start and the moment when the monitor has its lock, other
/// processes must not touch the file.
fn monitor_lock(engine: &Engine, record: &Record) -> Result<Option<(File, PathBuf)>> {
    let Some(_lock) = Lock::wait(&engine.layout.container(&record.id))? else {
        return Ok(None);
    };
    let path = engine.layout.monitor_lock(&record.id);
    match File::open(&path) {
        Ok(file) => Ok(Some((file, path))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("open", &path)(error)),
    }
}

fn tidy(engine: &Engine, record: &Record) -> Result<()> {
    let layout = &engine.layout;
    if let Some(_lock) = Lock::wait(&layout.container(&record.id))?
        && layout.run_container(&record.id).exists()
        && !lock::is_held(&layout.monitor_lock(&record.id))?
    {
        remove::mark_dead(
            engine,
            &record.id,
            137,
            "the monitor of the container was killed",
        )?;
        runtime::detach::tidy(&engine.config.cgroup_parent);
        restart::attend(engine, &record.id)?;
    }
    Ok(())
}

/// The first process of a running container.
pub(crate) struct Process {
    descriptor: OwnedFd,
    pub(crate) paused: bool,
    /// The monitor of an [orphan](crate::lifecycle::orphan), which has no lock to wait for.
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
pub(crate) fn process(engine: &Engine, record: &Record) -> Result<Option<Process>> {
    let look = || -> Result<_> {
        if let Some(status) = run::status(&engine.runtime, &record.id) {
            return Ok(Some(status));
        }
        let orphan = orphan::find(&engine.layout, &record.id)?;
        Ok(orphan.map(|orphan| run::RunStatus {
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
        monitor: orphan::find(&engine.layout, &record.id)?
            .and_then(|orphan| pidfd(orphan.monitor).ok()),
    }))
}

/// `SIGKILL` thaws a paused container too.
fn send(engine: &Engine, record: &Record, signal: i32) -> Result<()> {
    // First, so that it comes before the event of the exit.
    engine.record_event(Event::container("kill", record).with("signal", signal));
    if let Some(orphan) = orphan::find(&engine.layout, &record.id)? {
        let sent = Signal::try_from(signal)
            .and_then(|signal| nix::sys::signal::kill(Pid::from_raw(orphan.pid), signal));
        sent.map_err(Error::errno("signal", "the container's process"))?;
        return runtime::cgroup::thaw(&record.cgroup_path())
            .map_err(run::failed("unpause", &record.name));
    }
    match run::kill(engine, record, signal) {
        // It has exited meanwhile.
        Err(Error::Runtime { .. }) if run::status(&engine.runtime, &record.id).is_none() => Ok(()),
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
