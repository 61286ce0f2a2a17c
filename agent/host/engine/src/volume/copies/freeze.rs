//! Keeps containers from writing to volumes: none starts, and those that run are frozen.
//!
//! A second process, the guard, thaws them and runs their hooks if this one dies or takes too long.
//! If both are killed, the next command finds the mark of the pause.

use std::io::{self, BufRead, PipeWriter, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use spec::duration::Span;
use spec::volume::{AFTER_SNAPSHOT_LABEL, BEFORE_SNAPSHOT_LABEL, MAX_PAUSE_LABEL};
use sys::files::Durable;

use super::store::{Place, refusal};
use crate::container::request::ExecSpec;
use crate::container::{Record, Status, records};
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::oci::run;
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::Volume;

const DEFAULT_MAX_PAUSE: Duration = Duration::from_secs(10);
const HOOK_TIMEOUT: Duration = Duration::from_secs(300);

impl Engine {
    /// Keeps containers with these volumes from starting, and returns those that run already.
    pub(super) fn block_starts(&self, volumes: &[Volume]) -> Result<(Vec<Lock>, Vec<Record>)> {
        let directories = volumes
            .iter()
            .map(|volume| self.directory_of(volume, &Place::Live));
        let mut locks = Vec::new();
        // Everybody locks volumes in the order of their names.
        for directory in directories.collect::<Result<std::collections::BTreeSet<_>>>()? {
            locks.extend(Lock::wait(&directory)?);
        }
        let mut running = Vec::new();
        for record in records::all(&self.layout)? {
            if volumes.iter().any(|volume| volume.is_used_by(&record)) {
                let state = records::observe(&self.layout, &self.runtime, &record.id)?;
                running.extend(
                    matches!(state.status, Status::Running | Status::Paused).then_some(record),
                );
            }
        }
        Ok((locks, running))
    }

    /// Keeps containers with these volumes from starting, and fails if any runs already.
    pub(super) fn require_stopped(
        &self,
        operation: &'static str,
        volumes: &[Volume],
    ) -> Result<Vec<Lock>> {
        let (locks, running) = self.block_starts(volumes)?;
        let names = running
            .into_iter()
            .map(|record| record.name)
            .collect::<Vec<_>>()
            .join(" ");
        match volumes.first().filter(|_| !names.is_empty()) {
            Some(volume) => Err(refusal(
                operation,
                volume,
                format!("it is in use; run `minictl stop {names}` first"),
            )),
            None => Ok(locks),
        }
    }

    /// The work of the guard. Each line of its input is a limit in milliseconds, which holds until
    /// the next line, or `done`.
    pub fn guard_pause(&self, containers: &[String]) {
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            io::stdin()
                .lock()
                .lines()
                .map_while(io::Result::ok)
                .try_for_each(|line| sender.send(line))
        });
        // The guard has no output, so it ignores failures.
        let for_all = |action: fn(&Engine, &str) -> Result<()>| {
            for id in containers {
                drop(action(self, id));
            }
        };
        let mut limit = Duration::MAX;
        loop {
            match lines.recv_timeout(limit) {
                Ok(line) if line == "done" => break,
                Ok(line) => limit = line.parse().map_or(Duration::MAX, Duration::from_millis),
                Err(RecvTimeoutError::Timeout) => for_all(thaw),
                Err(RecvTimeoutError::Disconnected) => {
                    for_all(release);
                    let records = containers
                        .iter()
                        .flat_map(|id| records::find(&self.layout, id));
                    records.for_each(|record| drop(hook(self, &record, AFTER_SNAPSHOT_LABEL)));
                    break;
                }
            }
        }
        runtime::detach::end(&self.config.cgroup_parent);
    }
}

/// The containers that write to some volumes, between their hooks.
pub(super) struct Writers<'a> {
    engine: &'a Engine,
    records: Vec<Record>,
    guard: Option<PipeWriter>,
}

impl<'a> Writers<'a> {
    /// Calls `work` between the hooks. Those for afterwards run whatever happens.
    pub(super) fn with<T>(
        engine: &'a Engine,
        volumes: &[Volume],
        work: impl FnOnce(&Self) -> Result<T>,
    ) -> Result<T> {
        let (_locks, mut records) = engine.block_starts(volumes)?;
        records.retain(|record| volumes.iter().any(|volume| volume.is_written_by(record)));
        records.sort_by(|one, other| one.id.cmp(&other.id));
        let guard =
            start_guard(engine, &records).map_err(Error::io("start", "the guard of the pause"))?;
        let writers = Writers {
            engine,
            records,
            guard,
        };

        let before = writers
            .records
            .iter()
            .try_for_each(|record| hook(engine, record, BEFORE_SNAPSHOT_LABEL));
        let done = before.and_then(|()| work(&writers));
        let after = writers.for_all(|record| hook(engine, record, AFTER_SNAPSHOT_LABEL));
        // It isn't needed any more.
        let _ = writers.tell_guard("done");
        done.and_then(|done| after.map(|()| done))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Calls `work` while all are frozen, and returns how long they were. Fails if any was thawed
    /// before its end. Without `limit`, the labels of the containers give it.
    pub(super) fn frozen(
        &self,
        limit: Option<Duration>,
        work: impl FnOnce() -> Result<()>,
    ) -> Result<Duration> {
        if self.is_empty() {
            return work().map(|()| Duration::ZERO);
        }
        let engine = self.engine;
        let labels = self
            .records
            .iter()
            .filter_map(|record| record.spec.container.labels.get(MAX_PAUSE_LABEL));
        let limits = labels
            .map(|text| Ok(text.parse::<Span>()?.0))
            .collect::<Result<Vec<_>>>()?;
        let limit = limit
            .or(limits.into_iter().min())
            .unwrap_or(DEFAULT_MAX_PAUSE);
        let locks = self
            .records
            .iter()
            .map(|record| Lock::wait(&engine.layout.container(&record.id)));
        let _locks = locks.collect::<Result<Vec<_>>>()?;

        let began = Instant::now();
        self.tell_guard(&limit.as_millis().max(1).to_string())?;
        let done = self
            .records
            .iter()
            .try_for_each(|record| freeze(engine, record))
            .and_then(|()| work());
        let escaped = self
            .records
            .iter()
            .find(|record| status(engine, &record.id) != Some(Status::Paused));
        let thawed = self.for_all(|record| release(engine, &record.id));
        let took = began.elapsed();
        let _ = self.tell_guard("thawed");
        if took >= limit {
            return Err(Error::Refused(format!(
                "the snapshot was given up: it needs a pause of {took:.1?}, and the limit is {limit:?}; raise `max-pause`, or keep volumes on xfs or btrfs"
            )));
        }
        done.and(thawed)?;
        escaped.map_or(Ok(took), |record| {
            Err(Error::Refused(format!(
                "container {} was stopped or resumed during the snapshot; try again",
                record.name
            )))
        })
    }

    /// Goes on after a failure, and returns the first.
    fn for_all(&self, action: impl Fn(&Record) -> Result<()>) -> Result<()> {
        self.records
            .iter()
            .map(action)
            .collect::<Vec<_>>()
            .into_iter()
            .collect()
    }

    fn tell_guard(&self, line: &str) -> Result<()> {
        let told = self
            .guard
            .as_ref()
            .map_or(Ok(()), |mut guard| writeln!(guard, "{line}"));
        told.map_err(Error::io("reach", "the guard of the pause"))
    }
}

fn start_guard(engine: &Engine, records: &[Record]) -> io::Result<Option<PipeWriter>> {
    if records.is_empty() {
        return Ok(None);
    }
    let words = [engine.launcher(), engine.internal_command("guard-pause")].concat();
    let (input, guard) = io::pipe()?;
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .args(records.iter().map(|record| &record.id))
        .stdin(input);
    sys::background::Starting::spawn(&mut command)?.ready()?;
    Ok(Some(guard))
}

fn status(engine: &Engine, id: &str) -> Option<Status> {
    run::status(&engine.runtime, id).map(|running| running.status)
}

/// A container that a person has paused gets no mark, and stays paused.
fn freeze(engine: &Engine, record: &Record) -> Result<()> {
    if status(engine, &record.id) != Some(Status::Running) {
        return Ok(());
    }
    json::write_bytes(&engine.layout.pause_mark(&record.id), &[], Durable::No)?;
    engine
        .runtime
        .pause(&run::container_id(&record.id)?)
        .map_err(run::failed("pause", &record.name))
}

fn release(engine: &Engine, id: &str) -> Result<()> {
    thaw(engine, id).and_then(|()| json::remove(&engine.layout.pause_mark(id)))
}

/// Leaves the mark, because the guard may come just before the container is frozen.
fn thaw(engine: &Engine, id: &str) -> Result<()> {
    if !engine.layout.pause_mark(id).exists() {
        return Ok(());
    }
    match engine.runtime.resume(&run::container_id(id)?) {
        Err(error) if status(engine, id) == Some(Status::Paused) => {
            Err(run::failed("unpause", id)(error))
        }
        _ => Ok(()),
    }
}

/// Runs the shell command that a label of a running container has.
fn hook(engine: &Engine, record: &Record, label: &str) -> Result<()> {
    let script = record.spec.container.labels.get(label);
    let Some(script) = script.filter(|_| status(engine, &record.id) == Some(Status::Running))
    else {
        return Ok(());
    };
    let command = ["/bin/sh", "-c", script].map(str::to_owned).into();
    let mut command = engine.exec_command(
        &record.id,
        &ExecSpec {
            command,
            ..ExecSpec::default()
        },
    )?;
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let child = child.map_err(Error::io("run the hook of", &record.name))?;
    let pid = Pid::from_raw(child.id().cast_signed());
    let (sender, ended) = mpsc::channel();
    std::thread::spawn(move || sender.send(sys::program::finish(child)));
    let why = match ended.recv_timeout(HOOK_TIMEOUT) {
        Ok(Ok(output)) if output.status.success() => return Ok(()),
        Ok(Ok(output)) => {
            let said = String::from_utf8_lossy(&output.stderr);
            format!(
                "({}) {:.300}",
                output.status,
                said.trim().lines().last().unwrap_or_default()
            )
        }
        Ok(Err(error)) => format!("({error})"),
        Err(_) => {
            // The runtime passes it on. The process may have ended just now.
            let _ = kill(pid, Signal::SIGTERM);
            format!("(no end after {HOOK_TIMEOUT:?})")
        }
    };
    Err(Error::Refused(format!(
        "the hook {label} of container {} has failed {}",
        record.name,
        why.trim_end()
    )))
}
