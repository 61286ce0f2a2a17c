//! Taking containers away, and whatever the dead have left. Every step may be repeated.

use std::time::{Duration, Instant};
use std::{fs, io, thread};

use images::StoreError;
use sys::files::{Durable, if_there};

use crate::base::Base;
use crate::container::lifecycle::operation::Operation;
use crate::container::lifecycle::stop;
use crate::container::log_forwarding;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::record::lifecycle::stored::{self, StoredState};
use crate::record::lifecycle::{DesiredState, Input, Phase, Step};
use crate::record::{
    ExitStatus, MountKind, Record, Status, id, observe, orphan, records, running, short,
};
use crate::run;
use crate::state::lock::Lock;
use crate::state::{json, lock};
use crate::volume::{self, Volumes, crash};

/// How long a removal that is under way is waited for.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn remove(base: &Base, name: &str, force: bool, volumes: bool) -> Result<()> {
    let removed = find_and_remove(base, name, force, volumes);
    if removed.is_err() {
        wait_for_removal(base, name)?;
    }
    removed
}

/// Waits if another process is removing the container with this name or full ID. That container
/// can't be found any more, but it may still have its name, its ports and its networks.
fn wait_for_removal(base: &Base, name: &str) -> Result<()> {
    let layout = &base.layout;
    let id = match id::check_name(name) {
        _ if id::is_id(name) => Some(name.to_owned()),
        Ok(name) => records::owner(layout, name)?,
        Err(_) => None,
    };
    // The caller may hold other locks, so it must not block on this one.
    let deadline = Instant::now() + REMOVAL_TIMEOUT;
    while let Some(id) = &id
        && layout.removed_record(id).exists()
        && lock::is_held(&layout.container(id))?
        && Instant::now() < deadline
    {
        thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}

fn find_and_remove(base: &Base, name: &str, force: bool, volumes: bool) -> Result<()> {
    let layout = &base.layout;
    let id = records::find_id(layout, name)?;
    let record = match records::read(layout, &id) {
        Err(Error::DamagedContainer { .. }) if force => return damaged(base, &id, volumes),
        other => other?.ok_or_else(|| Error::container(name))?,
    };
    let refusal = |why: String| Error::State {
        operation: "remove",
        object: format!("container {}", record.name),
        why,
    };
    let Some(_lock) = Lock::wait(&layout.container(&id))? else {
        // It was run with --rm, or another command has removed it.
        return Ok(());
    };
    let mark = layout.protected_mark(&id);
    if let Some(why) = json::read_text(&mark)? {
        return Err(refusal(format!("{why}, or delete {}", mark.display())));
    }

    stop::wait_while_starting(base, &record)?;
    let status = observe::state(layout, &base.runtime, &record)?.status;
    if !force && !matches!(status, Status::Created | Status::Exited) {
        return Err(refusal(format!(
            "it is {status}; stop it first, or remove it with --force"
        )));
    }

    let mut _operation = None;
    if matches!(status, Status::Running | Status::Paused) {
        _operation = stop::if_possible(Operation::begin_kill(base, &id));
        stop::kill_for_removal(base, &record, volumes)?;
    }
    let has_ended_with_rm = record.spec.remove && status != Status::Created;
    locked(
        base,
        &mut open_state(base, &record)?,
        volumes || has_ended_with_rm,
    )
}

pub(crate) fn set_protected(base: &Base, name: &str, why: Option<&str>) -> Result<()> {
    let layout = &base.layout;
    let id = records::find_id(layout, name)?;
    let _lock = Lock::wait(&layout.container(&id))?.ok_or_else(|| Error::container(name))?;
    // A removal may have been interrupted.
    records::read(layout, &id)?.ok_or_else(|| Error::container(name))?;
    if stored::read(layout, &id)?.is_being_removed() {
        return Err(Error::container(name));
    }
    let mark = layout.protected_mark(&id);
    match why {
        Some(why) => json::write_bytes(&mark, why.as_bytes(), Durable::Yes),
        None => json::remove(&mark),
    }
}

/// Removes a container whose record is damaged. Kills it if it runs.
fn damaged(base: &Base, id: &str, volumes: bool) -> Result<()> {
    let layout = &base.layout;
    let Some(_lock) = Lock::wait(&layout.container(id))? else {
        return Ok(());
    };
    begin_removal(base, id)?;
    remove_without_record(base, id, volumes)
}

/// Removes a container that doesn't run; the caller holds its lock.
fn locked(base: &Base, state: &mut StoredState<'_>, volumes: bool) -> Result<()> {
    let layout = &base.layout;
    let record = state.record;
    begin_removal(base, &record.id)?;
    end_run(base, state)?;
    stored::forget(layout, &record.id)?;
    base.store()?.remove_snapshot(&record.id)?;
    if volumes {
        remove_anonymous_volumes(base, record)?;
    }
    records::drop_name(layout, &record.name, &record.id)?;
    log_forwarding::remove_if_sent(layout, &record.id)?;
    json::remove_tree(&layout.container(&record.id))?;
    events::record(base, Event::container("destroy", record));
    Ok(())
}

/// Marks a container as removed: from here on it doesn't exist. If its removal is interrupted, the
/// next command finishes it.
fn begin_removal(base: &Base, id: &str) -> Result<()> {
    let from = base.layout.record(id);
    let to = base.layout.removed_record(id);
    let renamed = if_there(fs::rename(&from, &to)).map_err(Error::io("remove", &from))?;
    if renamed.is_some() && !base.layout.temporary_mark(id).exists() {
        json::sync_parent(&to)?;
    }
    Ok(())
}

/// Removes a temporary container if a power failure has damaged it. The caller holds its lock.
pub(crate) fn remove_if_torn(base: &Base, id: &str) -> Result<()> {
    let is_torn = base.layout.temporary_mark(id).exists()
        && (matches!(
            records::read(&base.layout, id),
            Err(Error::DamagedContainer { .. })
        ) || matches!(
            base.store()?.snapshot(id),
            Err(StoreError::Malformed { .. })
        ));
    if is_torn {
        begin_removal(base, id)?;
        remove_without_record(base, id, true)?;
    }
    Ok(())
}

/// Cleans up after the last run of a container and records its exit as an event, unless that was
/// done. The caller holds its lock.
pub(crate) fn end_run(base: &Base, state: &mut StoredState<'_>) -> Result<()> {
    let record = state.record;
    let has_ended = state.get().phase == Phase::Ended;
    let exit = state.get().last_exit.clone().filter(|_| has_ended);
    if let Some(exit) = &exit {
        record_exit(base, &record.id, exit);
        // A container must end even if its disk takes no writes.
        if let Err(error) = crash::note_exit(base, record, exit, state.get().wanted) {
            tracing::warn!(%error, "can't note whether a container has closed its data");
        }
    }

    if base.layout.run_container(&record.id).exists() {
        tear_down(base, &record.id)?;
    } else if has_ended {
        // The runtime has lost its files too, and no longer knows the cgroup.
        runtime::cgroup::destroy(&record.cgroup_path())
            .map_err(running::failed("clean up", &record.name))?;
        tear_down(base, &record.id)?;
    }
    state.apply(Input::TornDown)?;

    if let Some(exit) = exit {
        events::record_mounts(base, "unmount", record);
        if exit.oom_killed {
            events::record(base, Event::container("oom", record));
        }
        let died = Event::container("die", record).with("exitCode", exit.exit_code);
        events::record(base, died.with("execDuration", exit.run_time().as_secs()));
    }
    Ok(())
}

/// Removes everything that a run of the container has created: network, runtime state, cgroup,
/// files below /run.
pub(crate) fn tear_down(base: &Base, id: &str) -> Result<()> {
    run::delete(&base.runtime, id)?;
    let endpoints = base.networks.endpoints_of(id)?;
    base.networks.release(id)?;
    for endpoint in &endpoints {
        events::record(base, Event::endpoint("disconnect", endpoint));
    }
    json::remove_tree(&base.layout.run_container(id))
}

fn remove_anonymous_volumes(base: &Base, record: &Record) -> Result<()> {
    for mount in &record.mounts {
        let MountKind::Volume {
            name,
            anonymous: true,
        } = &mount.kind
        else {
            continue;
        };
        Volumes::new(base).delete_if_unused(name)?;
    }
    Ok(())
}

/// Removes what its maker or remover has left of a container without a record; the caller holds its
/// lock.
pub(crate) fn remove_incomplete(base: &Base, id: &str) -> Result<()> {
    let layout = &base.layout;
    if let Some(record) = json::read::<Record>(&layout.removed_record(id)).unwrap_or(None) {
        let mut state = open_state(base, &record)?;
        let volumes =
            record.spec.remove || state.get().wanted == DesiredState::Removed { volumes: true };
        return locked(base, &mut state, volumes);
    }
    // If it has only lost its record, its volumes may have data.
    let traces = [layout.removed_record(id), layout.state(id), layout.exit(id)];
    remove_without_record(base, id, !traces.iter().any(|path| path.exists()))
}

fn remove_without_record(base: &Base, id: &str, volumes: bool) -> Result<()> {
    let layout = &base.layout;
    stored::forget(layout, id)?;
    if layout.run_container(id).exists() {
        tear_down(base, id)?;
    }
    base.store()?.remove_snapshot(id)?;
    for volume in volume::readable(&layout.volumes())?.0 {
        if volumes && volume.anonymous_of.as_deref() == Some(id) {
            Volumes::new(base).delete_if_unused(&volume.name)?;
        }
    }
    for name in json::names(&layout.names())? {
        records::drop_name(layout, &name, id)?;
    }
    json::remove_tree(&layout.container(id))
}

/// Gives a name to a container. Frees the name first if a killed command left it to another
/// container.
pub(crate) fn take_name(base: &Base, name: &str, id: &str) -> Result<()> {
    wait_for_removal(base, name)?;
    match records::take_name(&base.layout, name, id) {
        Err(Error::NameTaken { .. }) if free_name(base, name)? => {
            records::take_name(&base.layout, name, id)
        }
        other => other,
    }
}

/// Frees a name that no container uses: its container is incomplete, removed, or has another name
/// because a rename was interrupted. Does nothing while another command works on that container.
/// Returns whether the name is free.
pub(crate) fn free_name(base: &Base, name: &str) -> Result<bool> {
    let layout = &base.layout;
    let Some(id) = records::owner(layout, name)? else {
        return Ok(true);
    };
    // A record that can't be read may have this name.
    let is_in_use = || match records::read(layout, &id) {
        Ok(record) => record.is_some_and(|record| record.name == name),
        Err(_) => true,
    };
    if is_in_use() {
        return Ok(false);
    }
    let directory = layout.container(&id);
    let lock = Lock::attempt(&directory)?;
    if (lock.is_none() && directory.exists()) || is_in_use() {
        return Ok(false);
    }
    match records::read(layout, &id)? {
        Some(record) => base.networks.rename(&id, &record.name)?,
        None => remove_incomplete(base, &id)?,
    }
    records::drop_name(layout, name, &id)?;
    Ok(true)
}

/// Does the exit command's work, unless a command that waited for the exit has done it.
pub(crate) fn cleanup(base: &Base, id: &str) -> Result<()> {
    if !id::is_id(id) {
        return Err(Error::container(id));
    }
    match Lock::wait(&base.layout.container(id))? {
        Some(_lock) => settle(base, id),
        None => Ok(()),
    }
}

/// Cleans up after a container unless it runs. The caller holds its lock.
pub(crate) fn settle(base: &Base, id: &str) -> Result<()> {
    match records::read(&base.layout, id)? {
        Some(record) => clean_up(base, &mut open_state(base, &record)?),
        None => remove_incomplete(base, id),
    }
}

/// Records that the host has gone down under a container, and cleans up. The caller holds its lock.
pub(crate) fn settle_after_boot(base: &Base, id: &str) -> Result<()> {
    if let Some(record) = records::read(&base.layout, id)? {
        StoredState::open(&base.layout, &record)?.apply(Input::HostWentDown)?;
    }
    settle(base, id)
}

/// Opens the state of a container, and ends a run that has lost its monitor. The caller holds the
/// container's lock.
pub(crate) fn open_state<'a>(base: &'a Base, record: &'a Record) -> Result<StoredState<'a>> {
    let layout = &base.layout;
    let id = &record.id;
    // A monitor reports the exit before it ends, so this comes first.
    let has_monitor = lock::is_held(&layout.monitor_lock(id))?;
    let mut state = StoredState::open(layout, record)?;
    if state.get().run().is_some() && !has_monitor {
        if layout.run_container(id).exists() {
            state.apply(Input::MonitorKilled)?;
        } else if orphan::find(layout, id)?.is_none() {
            state.apply(Input::HostWentDown)?;
        }
    }
    // The starter may have been killed before it could do this.
    note_process(base, &mut state)?;
    Ok(state)
}

/// Stores the first process of a run, if it has one and that is not known yet.
pub(crate) fn note_process(base: &Base, state: &mut StoredState<'_>) -> Result<()> {
    if state.get().run().is_some_and(|run| run.process.is_none())
        && let Some(status) = running::status(&base.runtime, &state.record.id)
        && let Some(process) = orphan::identify(status.pid)?
    {
        state.apply(Input::Launched(process))?;
    }
    Ok(())
}

/// Removes the rest of a run that has ended, or the whole container if that is wanted.
pub(crate) fn clean_up(base: &Base, state: &mut StoredState<'_>) -> Result<()> {
    match state.next_step()? {
        Step::Remove { volumes } => locked(base, state, volumes),
        _ if state.get().run().is_some() => Ok(()),
        // A start that has failed or was killed leaves files too.
        _ => end_run(base, state),
    }
}

/// Writes the exit status to the monitor's lock file. Clients that wait for the exit keep it open,
/// and can read it even if the container is removed.
fn record_exit(base: &Base, id: &str, exit: &ExitStatus) {
    if let Ok(bytes) = serde_json::to_vec(exit)
        && let Ok(file) = fs::File::options()
            .write(true)
            .open(base.layout.monitor_lock(id))
    {
        // Only a client that waits for a container with --rm needs it, and it reports an error if
        // the file is empty.
        let _ = io::Write::write_all(&mut &file, &bytes);
    }
}

pub(crate) fn rename(base: &Base, name: &str, new: &str) -> Result<()> {
    let new = id::check_name(new)?;
    let layout = &base.layout;
    let found = records::find(layout, name)?;
    let Some(_lock) = Lock::wait(&layout.container(&found.id))? else {
        return Err(Error::container(name));
    };
    let mut record = records::read(layout, &found.id)?.ok_or_else(|| Error::container(name))?;
    if record.name == new {
        return Err(Error::Invalid(format!(
            "container {} already has the name {new:?}",
            short(&record.id)
        )));
    }
    take_name(base, new, &record.id)?;
    json::sync_parent(&layout.name(new))?;
    let old = std::mem::replace(&mut record.name, new.to_owned());
    if let Err(error) = json::write(&layout.record(&record.id), &record, Durable::Yes) {
        records::drop_name(layout, new, &record.id)?;
        return Err(error);
    }
    events::record(
        base,
        Event::container("rename", &record).with("oldName", format!("/{old}")),
    );
    // Other containers on its networks find it by the new name.
    let renamed = base.networks.rename(&record.id, new);
    records::drop_name(layout, &old, &record.id)?;
    Ok(renamed?)
}
