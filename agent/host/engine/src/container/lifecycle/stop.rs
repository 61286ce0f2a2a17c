//! Stops a container and waits for its exit. A pidfd reports the exit. The monitor's lock is free
//! once the exit is recorded.
//!
//! The monitor releases its lock when it executes the exit command. Either the exit command or a
//! waiting client then cleans up, whichever takes the container's lock first. So the exit command
//! may run after a stop has returned.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use safeguards::stop::{GRACE_PERIOD, HandlerWatch, Loss, Program};
use spec::restart::RestartPolicy;
use sys::files::if_there;
use sys::lock::wait_until_free;

use crate::base::Base;
use crate::container::lifecycle::operation::Operation;
use crate::container::lifecycle::process::{
    KILL_TIMEOUT, Process, has_stop_handler, process, send,
};
use crate::container::lifecycle::remove;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::host;
use crate::record::lifecycle::stored::{self, StoredState};
use crate::record::lifecycle::{DesiredState, Input, Step, StoppedBy, Termination};
use crate::record::{ExitStatus, Record, orphan, records, restart, running};
use crate::run;
use crate::state::lock;
use crate::state::lock::Lock;

/// How long a start that is under way is waited for.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// The goal of a stop by a person.
pub(crate) const BY_PERSON: DesiredState = DesiredState::Stopped(StoppedBy::Person);

/// Stores that a container is to stop on the way to `goal`, and stops it. Returns the loss if it
/// had to be killed.
pub(crate) fn stop(
    base: &Base,
    record: &Record,
    timeout: Option<i64>,
    goal: DesiredState,
) -> Result<Option<Loss>> {
    let Some(lock) = Lock::wait(&base.layout.container(&record.id))? else {
        return Ok(None);
    };
    wait_while_starting(base, record)?;
    let termination = termination(record, timeout)?;
    let mut state = remove::open_state(base, record)?;
    let was_running = state.get().run().is_some();
    let was_active = was_running || state.get().is_restarting();

    // A restart has begun its own operation, which lasts longer.
    let mut _operation = None;
    if was_running && goal != DesiredState::Restarted {
        _operation = if_possible(Operation::begin(base, &record.id));
    }
    state.apply(Input::End(goal, Some(termination)))?;
    let is_on_disk = state.is_on_disk();
    let loss = take_steps(base, record, lock)?;
    if was_active {
        events::record(base, Event::container("stop", record));
    }

    if goal == BY_PERSON && !is_on_disk && record.spec.restart != RestartPolicy::No {
        return Err(Error::Environment(format!(
            "container {} has stopped, but the next boot may start it: the disk is full or read-only; stop it again when that is repaired",
            record.name
        )));
    }
    Ok(loss)
}

/// A host that has no room for another file or process must still be able to stop a container.
pub(crate) fn if_possible(operation: Result<Operation<'_>>) -> Option<Operation<'_>> {
    if let Err(error) = &operation {
        tracing::debug!(%error, "no process will finish this stop if its caller dies");
    }
    operation.ok()
}

/// Takes the remaining steps of a stop that has begun.
pub(crate) fn finish(base: &Base, record: &Record) -> Result<()> {
    if let Some(lock) = Lock::wait(&base.layout.container(&record.id))? {
        wait_while_starting(base, record)?;
        remove::open_state(base, record)?;
        take_steps(base, record, lock)?;
    }
    Ok(())
}

fn termination(record: &Record, timeout: Option<i64>) -> Result<Termination> {
    let timeout = timeout.or(record.spec.container.stop_timeout);
    Ok(Termination {
        signal: spec::signal::parse(&record.process.stop_signal)?,
        grace: match timeout {
            Some(seconds) => u64::try_from(seconds).ok().map(Duration::from_secs),
            None => Some(GRACE_PERIOD),
        },
    })
}

/// Waits for a monitor that is still starting the container, although its client was killed. The
/// caller holds the container's lock.
pub(crate) fn wait_while_starting(base: &Base, record: &Record) -> Result<()> {
    let layout = &base.layout;
    let id = &record.id;
    let deadline = Instant::now() + START_TIMEOUT;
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

/// Signals, awaits and kills the current run as its stored state says, and cleans up. The
/// container's lock is released while the process is waited for.
fn take_steps(base: &Base, record: &Record, lock: Lock) -> Result<Option<Loss>> {
    let process = process(base, record)?;
    let has_handler = |process: &Process| has_stop_handler(base, record, process.pid);
    let mut handler = HandlerWatch::new(process.as_ref().is_some_and(has_handler));

    let mut lock = Some(lock);
    let mut loss = None;
    while let Some(process) = &process
        && lock.is_some()
        && !process.wait(Some(Duration::ZERO))?
    {
        let mut state = StoredState::open(&base.layout, record)?;
        let handles_signal = has_handler(process);
        if handler.must_repeat_signal(handles_signal)
            && let Some(stop) = state.get().stop()
            && stop.signalled_at.is_some()
        {
            send(base, record, stop.termination.signal)?;
        }

        match state.next_step()? {
            Step::Signal(signal) => {
                send(base, record, signal)?;
                if process.paused && signal != libc::SIGKILL {
                    // A frozen process can't heed the signal.
                    run::resume(base, record)?;
                }
                state.apply(Input::Signalled(host::uptime()?))?;
            }
            Step::AwaitExit(timeout) => {
                drop(lock.take());
                let pause = timeout.unwrap_or(Duration::MAX).min(HandlerWatch::INTERVAL);
                if !process.wait(Some(pause))? {
                    lock = Lock::wait(&base.layout.container(&record.id))?;
                }
            }
            Step::Kill(termination) => {
                let program = Program {
                    is_worker: false,
                    handles_signal,
                };

                send(base, record, libc::SIGKILL)?;
                drop(lock.take());
                process.wait_after_kill(record)?;
                loss = termination
                    .grace
                    .and_then(|after| Loss::of_kill(after, program));
            }
            _ => break,
        }
    }

    drop(lock);
    wait_for_monitor(base, record)?;
    tidy(base, record)?;
    Ok(loss)
}

/// Stores that a container is to be removed, kills it, and waits for its monitor. The caller holds
/// its lock, so the exit command removes it only if the caller dies.
pub(crate) fn kill_for_removal(base: &Base, record: &Record, volumes: bool) -> Result<()> {
    let at_once = Termination {
        signal: libc::SIGKILL,
        grace: Some(Duration::ZERO),
    };
    let process = process(base, record)?;
    let removal = Input::End(DesiredState::Removed { volumes }, Some(at_once));
    StoredState::open(&base.layout, record)?.apply(removal)?;
    if let Some(process) = process {
        send(base, record, libc::SIGKILL)?;
        process.wait_after_kill(record)?;
    }

    let path = base.layout.monitor_lock(&record.id);
    let waited = File::open(&path).and_then(|file| wait_until_free(&file));
    if_there(waited)
        .map(drop)
        .map_err(Error::io("wait for the lock on", &path))
}

/// Sends a signal to the first process. SIGKILL and the stop signal count as a stop; others, such
/// as SIGHUP for a reload, leave the restart policy in force.
pub(crate) fn kill(base: &Base, name: &str, signal: i32) -> Result<()> {
    let record = records::find(&base.layout, name)?;
    let stop_signal = spec::signal::parse(&record.process.stop_signal)?;
    if [libc::SIGKILL, stop_signal].contains(&signal)
        && let Some(_lock) = Lock::wait(&base.layout.container(&record.id))?
    {
        let mut state = StoredState::open(&base.layout, &record)?;
        let was_restarting = state.get().is_restarting();
        state.apply(Input::End(BY_PERSON, None))?;
        if was_restarting {
            return remove::clean_up(base, &mut state);
        }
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
    let state = stored::read(layout, &record.id)?;
    if state.run().is_some() {
        // It was restarted at this moment, or has lost its files.
        orphan::refuse(layout, record, "wait for")?;
        tidy(base, record)?;
        if layout.record(&record.id).exists() {
            return wait_for(base, record);
        }
    }
    match state.last_exit {
        Some(exit) => Ok(exit),
        // Made and never started: nothing to wait for, as in Docker.
        None if layout.record(&record.id).exists() => Ok(ExitStatus::default()),
        None => Err(Error::container(&record.name)),
    }
}

/// Waits until the monitor is done, and cleans up unless its exit command has done so. Doesn't wait
/// for a container that runs again.
pub(crate) fn wait_for_cleanup(base: &Base, record: &Record) -> Result<()> {
    if wait_for_monitor(base, record)? {
        tidy(base, record)?;
    }
    Ok(())
}

/// Waits for the monitor of a container whose process has ended. Returns whether there was one.
fn wait_for_monitor(base: &Base, record: &Record) -> Result<bool> {
    match monitor_lock(base, record)? {
        Some((file, path)) if running::status(&base.runtime, &record.id).is_none() => {
            wait_until_free(&file).map_err(Error::io("wait for the lock on", &path))?;
            Ok(true)
        }
        _ => Ok(false),
    }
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
        && !lock::is_held(&layout.monitor_lock(&record.id))?
    {
        remove::settle(base, &record.id)?;
        runtime::detach::tidy(&base.config.cgroup_parent);
        restart::attend(base, &record.id)?;
    }
    Ok(())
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
