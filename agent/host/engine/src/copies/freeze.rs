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
use crate::base::Base;
use crate::container::Containers;
use crate::copies::handle::Copies;
use crate::error::{Error, Result};
use crate::record::request::ExecSpec;
use crate::record::{Record, Status, observe, records, running};
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::Volume;

const DEFAULT_MAX_PAUSE: Duration = Duration::from_secs(10);
const HOOK_TIMEOUT: Duration = Duration::from_secs(300);

impl Copies<'_> {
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
        for record in records::all(&self.base.layout)? {
            if volumes.iter().any(|volume| volume.is_used_by(&record)) {
                let state = observe::state(&self.base.layout, &self.base.runtime, &record)?;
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
        let for_all = |action: fn(&Base, &str) -> Result<()>| {
            for id in containers {
                drop(action(self.base, id));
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
                        .flat_map(|id| records::find(&self.base.layout, id));
                    records.for_each(|record| drop(hook(self.base, &record, AFTER_SNAPSHOT_LABEL)));
                    break;
                }
            }
        }
        runtime::detach::end(&self.base.config.cgroup_parent);
    }
}

/// The containers that write to some volumes, between their hooks.
pub(super) struct Writers<'a> {
    base: &'a Base,
    records: Vec<Record>,
    guard: Option<PipeWriter>,
}

impl<'a> Writers<'a> {
    /// Calls `work` between the hooks. Those for afterwards run whatever happens.
    pub(super) fn with<T>(
        base: &'a Base,
        volumes: &[Volume],
        work: impl FnOnce(&Self) -> Result<T>,
    ) -> Result<T> {
        let (_locks, mut records) = Copies::new(base).block_starts(volumes)?;
        records.retain(|record| volumes.iter().any(|volume| volume.is_written_by(record)));
        records.sort_by(|one, other| one.id.cmp(&other.id));
        let guard =
            start_guard(base, &records).map_err(Error::io("start", "the guard of the pause"))?;
        let writers = Writers {
            base,
            records,
            guard,
        };

        let before = writers
            .records
            .iter()
            .try_for_each(|record| hook(base, record, BEFORE_SNAPSHOT_LABEL));
        let done = before.and_then(|()| work(&writers));
        let after = writers.for_all(|record| hook(base, record, AFTER_SNAPSHOT_LABEL));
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
        let base = self.base;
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
            .map(|record| Lock::wait(&base.layout.container(&record.id)));
        let _locks = locks.collect::<Result<Vec<_>>>()?;

        let began = Instant::now();
        self.tell_guard(&limit.as_millis().max(1).to_string())?;
        let done = self.freeze_all().and_then(|frozen| work().map(|()| frozen));
        let escaped = done
            .iter()
            .flatten()
            .copied()
            .find(|record| status(base, &record.id) != Some(Status::Paused));
        let thawed = self.for_all(|record| release(base, &record.id));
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

    /// Freezes the containers and returns them, without those that have ended meanwhile: these
    /// write nothing any more, and can't start again before the snapshot is done.
    fn freeze_all(&self) -> Result<Vec<&Record>> {
        let mut frozen = Vec::new();
        for record in &self.records {
            let paused = freeze(self.base, record);
            if has_processes(self.base, record)? {
                paused?;
                frozen.push(record);
            }
        }
        Ok(frozen)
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

fn start_guard(base: &Base, records: &[Record]) -> io::Result<Option<PipeWriter>> {
    if records.is_empty() {
        return Ok(None);
    }
    let words = [base.launcher(), base.internal_command("guard-pause")].concat();
    let (input, guard) = io::pipe()?;
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .args(records.iter().map(|record| &record.id))
        .stdin(input);
    sys::background::StartingProcess::spawn(&mut command)?.ready()?;
    Ok(Some(guard))
}

/// The status can't tell: it is `Running` until the monitor has recorded the exit.
fn has_processes(base: &Base, record: &Record) -> Result<bool> {
    let state = observe::state(&base.layout, &base.runtime, record)?;
    Ok(state.pid.is_some())
}

fn status(base: &Base, id: &str) -> Option<Status> {
    running::status(&base.runtime, id).map(|running| running.status)
}

/// A container that a person has paused gets no mark, and stays paused.
fn freeze(base: &Base, record: &Record) -> Result<()> {
    if status(base, &record.id) != Some(Status::Running) {
        return Ok(());
    }
    json::write_bytes(&base.layout.pause_mark(&record.id), &[], Durable::No)?;
    base.runtime
        .pause(&running::container_id(&record.id)?)
        .map_err(running::failed("pause", &record.name))
}

fn release(base: &Base, id: &str) -> Result<()> {
    thaw(base, id).and_then(|()| json::remove(&base.layout.pause_mark(id)))
}

/// Leaves the mark, because the guard may come just before the container is frozen.
fn thaw(base: &Base, id: &str) -> Result<()> {
    if !base.layout.pause_mark(id).exists() {
        return Ok(());
    }
    match base.runtime.resume(&running::container_id(id)?) {
        Err(error) if status(base, id) == Some(Status::Paused) => {
            Err(running::failed("unpause", id)(error))
        }
        _ => Ok(()),
    }
}

/// Runs the shell command that a label of a running container has.
fn hook(base: &Base, record: &Record, label: &str) -> Result<()> {
    let script = record.spec.container.labels.get(label);
    let Some(script) = script.filter(|_| status(base, &record.id) == Some(Status::Running)) else {
        return Ok(());
    };
    let command = ["/bin/sh", "-c", script].map(str::to_owned).into();
    let mut command = Containers::new(base).exec_command(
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
